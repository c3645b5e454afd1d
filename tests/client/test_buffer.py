"""Tests of ``vizd.client.buffer``, with examples and with a simple model that searches lists."""

from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)
from twisted.trial.unittest import TestCase

from tests.support.search import examples
from vizd.client.buffer import SendBuffer
from vizd.events.catalogue import EventClass

DROP_ORDER = [EventClass.GAUGE, EventClass.LOG, EventClass.PHASE, EventClass.TRANSITION]


def filled(*classes: EventClass, max_events: int = 100, max_bytes: int = 10_000) -> SendBuffer:
    """Return a buffer on a stream with a high limit, with one event of each of ``classes``: b"0", b"1" .."""
    buffer = SendBuffer(max_events, max_bytes)
    buffer.rewind(0, 1_000)
    for number, event_class in enumerate(classes):
        buffer.add(b"%d" % number, event_class)
    return buffer


class SendBufferTests(TestCase):
    def test_the_first_event_gets_number_one(self) -> None:
        batch = filled(EventClass.LOG).take(10, 1_000)
        self.assertEqual((batch.first_seq, batch.events), (1, [b"0"]))

    def test_events_of_all_classes_keep_the_order_in_which_they_were_added(self) -> None:
        batch = filled(*DROP_ORDER, *reversed(DROP_ORDER)).take(100, 1_000)
        self.assertEqual(batch.events, [b"%d" % number for number in range(8)])

    def test_while_the_daemon_is_backed_up_other_events_overtake_gauges(self) -> None:
        gauge, log, _, transition = DROP_ORDER
        buffer = filled(gauge, gauge, log, transition, gauge, transition)
        buffer.follow_advice(0, is_backed_up=True)
        self.assertEqual(buffer.take(2, 1_000).events, [b"2", b"3"])
        buffer.follow_advice(0, is_backed_up=False)
        self.assertEqual(buffer.take(9, 1_000).events, [b"0", b"1", b"4", b"5"])

    def test_an_overtaken_gauge_remains_the_oldest_event_until_it_is_stored(self) -> None:
        buffer = filled(EventClass.GAUGE, EventClass.TRANSITION)
        buffer.follow_advice(0, is_backed_up=True)
        self.assertEqual(buffer.take(9, 1_000).events, [b"1", b"0"])
        oldest = []
        for stored_through in range(3):
            buffer.acked(stored_through)
            oldest.append(buffer.oldest)
        self.assertEqual(oldest, [1, 1, 3])

    def test_no_more_is_in_flight_than_the_daemon_advises(self) -> None:
        buffer = filled(*DROP_ORDER)
        buffer.follow_advice(2, is_backed_up=False)
        self.assertEqual(buffer.take(9, 1_000).events, [b"0", b"1"])
        buffer.follow_advice(1, is_backed_up=False)
        self.assertEqual((buffer.sendable, buffer.take(9, 1_000).events), (0, []))
        buffer.received(2)
        self.assertEqual(buffer.take(9, 1_000).events, [b"2"])

    def test_events_that_are_not_stored_are_sent_again_with_the_same_numbers(self) -> None:
        buffer = filled(*DROP_ORDER)
        buffer.take(3, 1_000)
        buffer.acked(1)
        buffer.rewind(1, 1_000)
        batch = buffer.take(100, 1_000)
        self.assertEqual((batch.first_seq, batch.events), (2, [b"1", b"2", b"3"]))

    def test_events_that_are_sent_again_stay_within_the_size_of_a_batch(self) -> None:
        buffer = filled(*DROP_ORDER)
        buffer.take(3, 1_000)
        buffer.rewind(0, 1_000)
        self.assertEqual([buffer.take(100, 2).events for _ in range(2)], [[b"0", b"1"], [b"2", b"3"]])

    def test_acked_events_are_not_sent_again_to_a_daemon_that_lost_its_log(self) -> None:
        buffer = filled(*DROP_ORDER)
        buffer.take(3, 1_000)
        buffer.acked(2)
        buffer.rewind(0, 1_000)
        self.assertEqual(buffer.take(1, 1_000).first_seq, 3)

    def test_a_late_ack_of_an_earlier_stream_skips_the_acked_events(self) -> None:
        buffer = filled(*DROP_ORDER)
        buffer.take(3, 1_000)
        buffer.rewind(0, 1_000)
        buffer.acked(3)
        self.assertEqual(buffer.following_seq, 4)
        self.assertEqual(buffer.take(10, 1_000).events, [b"3"])

    def test_an_ack_of_events_that_were_never_sent_is_rejected(self) -> None:
        buffer = filled(*DROP_ORDER)
        buffer.take(3, 1_000)
        with self.assertRaisesRegex(ValueError, "stored_through 4: no event beyond 3 was ever sent"):
            buffer.acked(4)

    def test_the_daemon_limits_the_events_in_flight_beyond_those_it_has_received(self) -> None:
        buffer = SendBuffer(100, 1_000)
        for _ in range(10):
            buffer.add(b"x", EventClass.LOG)
        buffer.rewind(0, 4)
        self.assertEqual(len(buffer.take(100, 1_000).events), 4)
        self.assertEqual(buffer.sendable, 0)
        buffer.received(3)
        self.assertEqual(len(buffer.take(100, 1_000).events), 3)

    def test_without_a_limit_of_the_daemon_all_events_are_sent(self) -> None:
        buffer = filled(*DROP_ORDER)
        buffer.rewind(0, 0)
        self.assertEqual(len(buffer.take(100, 1_000).events), 4)

    def test_an_event_larger_than_the_limit_of_a_batch_is_sent_alone(self) -> None:
        buffer = SendBuffer(10, 1_000)
        buffer.rewind(0, 10)
        buffer.add(b"x" * 100, EventClass.LOG)
        buffer.add(b"y", EventClass.LOG)
        self.assertEqual(buffer.take(10, 50).events, [b"x" * 100])
        self.assertEqual(buffer.take(10, 50).events, [b"y"])

    def test_gauges_are_dropped_first_then_logs_then_phases_then_transitions(self) -> None:
        buffer = filled(*reversed(DROP_ORDER), max_events=4)
        gone = []
        for _ in range(4):
            before = dict(buffer.dropped)
            buffer.add(b"x", EventClass.TRANSITION)
            gone += [each for each in DROP_ORDER if buffer.dropped[each] > before[each]]
        self.assertEqual(gone, DROP_ORDER)

    def test_within_a_class_the_oldest_event_is_dropped_first(self) -> None:
        buffer = filled(EventClass.GAUGE, EventClass.GAUGE, EventClass.GAUGE, max_events=2)
        self.assertEqual(buffer.take(1, 1_000).events, [b"1"])

    def test_a_new_gauge_is_dropped_instead_of_an_older_transition(self) -> None:
        buffer = filled(EventClass.TRANSITION, EventClass.TRANSITION, EventClass.GAUGE, max_events=2)
        self.assertEqual((buffer.dropped[EventClass.GAUGE], buffer.dropped_total), (1, 1))

    def test_half_of_the_buffer_is_never_in_flight_so_that_a_transition_can_replace_a_gauge(self) -> None:
        buffer = filled(*[EventClass.GAUGE] * 10, max_events=10)
        self.assertEqual(len(buffer.take(100, 1_000).events), 5)
        self.assertEqual(buffer.sendable, 0)
        buffer.add(b"t", EventClass.TRANSITION)
        self.assertEqual(buffer.dropped[EventClass.TRANSITION], 0)

    def test_an_event_larger_than_the_buffer_is_the_only_one_dropped(self) -> None:
        buffer = filled(EventClass.GAUGE, max_bytes=10)
        buffer.add(b"x" * 11, EventClass.TRANSITION)
        self.assertEqual((buffer.dropped[EventClass.TRANSITION], buffer.dropped_total, buffer.waiting), (1, 1, 1))

    def test_restated_events_are_in_separate_batches_after_resent_and_before_waiting_events(self) -> None:
        buffer = filled(*[EventClass.LOG] * 3)
        buffer.take(1, 1_000)
        buffer.rewind(0, 1_000)
        buffer.restate([b"a", b"b"])
        buffer.add(b"3", EventClass.TRANSITION)
        batches = [buffer.take(100, 1_000) for _ in range(4)]
        self.assertEqual(
            [(each.first_seq, each.events, each.restated) for each in batches],
            [(1, [b"0"], False), (2, [b"a", b"b"], True), (4, [b"1", b"2", b"3"], False), (7, [], False)],
        )

    def test_unacked_restated_events_are_restated_once_on_the_next_stream(self) -> None:
        buffer = filled(EventClass.LOG)
        buffer.restate([b"a", b"b"])
        buffer.take(1, 1_000)
        buffer.rewind(0, 1_000)
        buffer.restate([b"a", b"b"])
        batches = [buffer.take(100, 1_000) for _ in range(2)]
        self.assertEqual(
            [(each.first_seq, each.events, each.restated) for each in batches],
            [(1, [b"a", b"b"], True), (3, [b"0"], False)],
        )

    def test_events_that_are_still_in_the_buffer_are_not_restated(self) -> None:
        buffer = filled(EventClass.TRANSITION, EventClass.TRANSITION, EventClass.TRANSITION)
        buffer.take(2, 1_000)
        buffer.acked(1)
        buffer.rewind(1, 1_000)
        buffer.restate([b"0", b"1", b"2"])
        self.assertEqual([buffer.take(100, 1_000).events for _ in range(3)], [[b"1"], [b"0"], [b"2"]])

    def test_a_full_buffer_drops_restated_events_before_waiting_transitions(self) -> None:
        buffer = filled(EventClass.TRANSITION, EventClass.TRANSITION, EventClass.GAUGE, max_events=4)
        buffer.restate([b"a", b"b", b"c"])
        self.assertEqual(buffer.take(100, 1_000).events, [b"b", b"c"])
        buffer.acked(2)
        self.assertEqual(buffer.take(100, 1_000).events, [b"0", b"1"])

    def test_events_above_the_limit_are_dropped_and_counted(self) -> None:
        buffer = filled()
        buffer.limit_event_bytes(4, b"-")
        buffer.add(b"large", EventClass.TRANSITION)
        buffer.add(b"fits", EventClass.LOG)
        self.assertEqual((buffer.dropped[EventClass.TRANSITION], buffer.take(10, 100).events), (1, [b"fits"]))

    def test_a_lower_limit_drops_waiting_events_and_replaces_events_that_have_a_number(self) -> None:
        buffer = filled()
        for event in (b"large 1", b"large 2", b"fits"):
            buffer.add(event, EventClass.LOG)
        buffer.take(1, 100)
        buffer.rewind(0, 1_000)
        buffer.limit_event_bytes(4, b"-")
        batch = buffer.take(10, 100)
        self.assertEqual((batch.first_seq, batch.events, buffer.dropped_total), (1, [b"-", b"fits"], 1))
        buffer.acked(2)
        self.assertEqual((buffer.unacked, buffer.waiting), (0, 0))

    def test_bounds_must_be_positive(self) -> None:
        for bounds in ((0, 1), (1, 0)):
            with self.assertRaisesRegex(ValueError, "both must be 1 or more"):
                SendBuffer(*bounds)


class BufferMachine(RuleBasedStateMachine):
    """The same behaviour with lists: what the daemon can receive, and what is kept."""

    @initialize(max_events=st.integers(1, 12), max_bytes=st.integers(8, 40))
    def begin(self, max_events: int, max_bytes: int) -> None:
        self.max_events, self.max_bytes = max_events, max_bytes
        self.buffer = SendBuffer(max_events, max_bytes)
        self.waiting: list[tuple[EventClass, bytes]] = []
        self.given: list[bytes] = []  # Its index + 1 is its seq.
        self.restated: set[bytes] = set()
        self.dropped: list[EventClass] = []
        self.emitted = self.acked = self.sent = self.received = self.max_in_flight = 0

    @rule(event_class=st.sampled_from(EventClass), padding=st.integers(0, 6))
    def add(self, event_class: EventClass, padding: int) -> None:
        self.emitted += 1
        event = b"%d" % self.emitted + b"." * padding
        self.buffer.add(event, event_class)
        self.waiting.append((event_class, event))
        self._drop()

    def _drop(self) -> None:
        while not self._fits():
            each = min(self.waiting, key=lambda each: DROP_ORDER.index(each[0]))
            self.waiting.remove(each)
            self.dropped.append(each[0])

    def _fits(self) -> bool:
        kept = [event for _, event in self.waiting] + self.given[self.acked :]
        return len(kept) <= self.max_events and sum(map(len, kept)) <= self.max_bytes

    @rule(data=st.data(), max_in_flight=st.integers(0, 10))
    def reconnect(self, data: st.DataObject, max_in_flight: int) -> None:
        stored = data.draw(st.integers(0, len(self.given)))
        self.buffer.rewind(stored, max_in_flight)
        self.acked = self.sent = self.received = max(self.acked, stored)
        self.max_in_flight = max_in_flight or self.max_events

    @rule(data=st.data(), count=st.integers(1, 4))
    def reconnect_to_a_daemon_that_asks_for_the_state(self, data: st.DataObject, count: int) -> None:
        self.reconnect(data, 0)
        events = list(dict.fromkeys([*self.given[:1], *(b"again %d" % each for each in range(count))]))
        self.buffer.restate(events)
        kept = self.given[self.acked :] + [event for _, event in self.waiting]
        missing = [event for event in events if event not in kept]
        self.restated.update(missing)
        self.waiting[:0] = [(EventClass.TRANSITION, event) for event in missing]
        self.emitted += len(missing)
        self._drop()

    @rule(max_events=st.integers(0, 10), max_bytes=st.integers(1, 20))
    def take(self, max_events: int, max_bytes: int) -> None:
        room = self.max_in_flight - (self.sent - self.received)
        sendable = self.buffer.sendable
        first_seq = self.sent + 1
        expected: list[bytes] = []
        while len(expected) < min(max_events, room):
            again = self.given[self.sent : self.sent + 1]
            following = again or [event for _, event in self.waiting[:1]]
            if expected and following and (following[0] in self.restated) != (expected[0] in self.restated):
                break
            if not following or (expected and sum(map(len, [*expected, *following])) > max_bytes):
                break
            if not again and not self._may_give(following[0]):
                break
            if not again:
                self.given.append(self.waiting.pop(0)[1])
            self.sent += 1
            expected += following
        batch = self.buffer.take(max_events, max_bytes)
        assert (batch.first_seq, batch.events) == (first_seq, expected)
        assert batch.restated == (expected[:1] != [] and expected[0] in self.restated)
        assert len(expected) <= sendable
        assert not max_events or bool(expected) == bool(sendable)

    def _may_give(self, event: bytes) -> bool:
        unacked = self.given[self.acked :]
        few = len(unacked) < max(1, self.max_events // 2)
        return few and (not unacked or sum(map(len, [*unacked, event])) <= self.max_bytes // 2)

    @rule(data=st.data())
    def ack(self, data: st.DataObject) -> None:
        stored = data.draw(st.integers(0, len(self.given)))
        self.buffer.acked(stored)
        self.acked = max(self.acked, stored)
        self.sent = max(self.sent, stored)
        self.received = max(self.received, stored)

    @rule(data=st.data())
    def receive(self, data: st.DataObject) -> None:
        received = data.draw(st.integers(0, self.sent))
        self.buffer.received(received)
        self.received = max(self.received, received)

    @precondition(lambda self: hasattr(self, "buffer"))
    @invariant()
    def every_event_is_in_one_place(self) -> None:
        buffer = self.buffer
        assert buffer.emitted == buffer.acked_through + buffer.unacked + buffer.waiting + buffer.dropped_total
        assert (buffer.emitted, buffer.waiting) == (self.emitted, len(self.waiting))
        assert (buffer.last_seq, buffer.acked_through) == (len(self.given), self.acked)
        assert buffer.following_seq == self.sent + 1
        assert buffer.dropped == {each: self.dropped.count(each) for each in EventClass}

    @precondition(lambda self: hasattr(self, "buffer"))
    @invariant()
    def the_oldest_is_the_first_not_acked_and_not_dropped(self) -> None:
        kept = self.given[self.acked :] + [event for _, event in self.waiting]
        if kept and kept[0] in self.restated:
            assert self.buffer.oldest == 0
        else:
            assert self.buffer.oldest == (int(kept[0].rstrip(b".")) if kept else self.emitted + 1)


class SendBufferModelTests(TestCase):
    def test_the_buffer_behaves_like_the_model(self) -> None:
        run_state_machine_as_test(BufferMachine, settings=examples(30, steps=40))
