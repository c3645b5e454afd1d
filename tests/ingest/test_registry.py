"""The rules for seqs and node numbers, see ``docs/reference/grpc.md``, "Order" and "One publisher per node"."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule, run_state_machine_as_test
from twisted.trial.unittest import TestCase

from tests.support.search import examples, given
from vizd.eventlog.marks import INTERRUPTED, PublisherId, PublisherMark
from vizd.events.simulations import simulated_incarnation
from vizd.events.watchers import STAND_IN
from vizd.ingest import registry as registry_module
from vizd.ingest.errors import CallError
from vizd.ingest.registry import MAX_NAME_BYTES, MAX_SEQ, KnownPublisher, MessageAccount, Registry, Stream

ONE = PublisherId(1, "one", 0xA)
U64_MAX = 2**64 - 1
NUMBERS = st.integers(0, 40) | st.integers(MAX_SEQ - 9, MAX_SEQ + 1) | st.integers(U64_MAX - 9, U64_MAX)


class Faults(list[CallError]):
    """Collects the errors with which a stream was ended."""

    @property
    def codes(self) -> list[str]:
        return [fault.code for fault in self]


class RegistryTests(TestCase):
    def setUp(self) -> None:
        self.registry = Registry()
        self.ended: dict[PublisherId, Faults] = {}

    def connect(self, publisher: PublisherId = ONE, next_seq: int = 1, acked_through: int = 0) -> Stream:
        return self.connect_and_mark(publisher, next_seq, acked_through)[0]

    def hold(self, publisher: PublisherId) -> Stream:
        """Connect a publisher, which then keeps its number for ``FENCING_MS``."""
        stream = self.connect(publisher)
        self.registry.fence_earlier(stream)
        return stream

    def connect_and_mark(
        self, publisher: PublisherId = ONE, next_seq: int = 1, acked_through: int = 0
    ) -> tuple[Stream, list[PublisherMark]]:
        ended = self.ended.setdefault(publisher, Faults())
        return self.registry.connect(publisher, next_seq, acked_through, ended.append)

    def take(self, stream: Stream, first_seq: int, count: int, dropped: int = 0) -> MessageAccount:
        return self.registry.account_message(stream, first_seq, count, dropped)

    def store(self, stream: Stream) -> list[Stream]:
        """Report everything as stored that was received."""
        known = stream.known
        return self.registry.record_stored_marks([PublisherMark(known.publisher, 1, known.received_through)])

    def assertFault(self, code: str, words: str, call: Callable[..., object], *arguments: object) -> None:
        with self.assertRaises(CallError) as raised:
            call(*arguments)
        self.assertEqual(raised.exception.code, code)
        self.assertIn(words, raised.exception.details)


class Order(RegistryTests):
    def test_events_in_order_are_neither_duplicates_nor_lost(self) -> None:
        stream = self.connect()
        self.assertEqual(self.take(stream, 1, 10), MessageAccount(0, 0))
        self.assertEqual(self.take(stream, 11, 5), MessageAccount(0, 0))
        self.assertEqual(stream.known.received_through, 15)

    def test_a_heartbeat_names_the_next_seq_and_changes_nothing(self) -> None:
        stream = self.connect()
        self.assertEqual(self.take(stream, 1, 0), MessageAccount(0, 0))
        self.take(stream, 1, 10)
        self.assertEqual([self.take(stream, 11, 0) for _ in range(3)], [MessageAccount(0, 0)] * 3)
        self.assertEqual(self.take(stream, 11, 1), MessageAccount(0, 0))

    def test_a_jump_over_seqs_counts_them_as_lost_once(self) -> None:
        stream = self.connect()
        self.take(stream, 1, 10)
        self.assertEqual(self.take(stream, 14, 2), MessageAccount(0, 3))
        self.assertEqual(self.take(stream, 16, 1), MessageAccount(0, 0))
        self.assertEqual(stream.known.lost, 3)

    def test_a_jump_in_a_heartbeat_is_counted_once(self) -> None:
        stream = self.connect()
        self.assertEqual(self.take(stream, 5, 0), MessageAccount(0, 4))
        self.assertEqual(self.take(stream, 5, 0), MessageAccount(0, 0))
        self.assertEqual(self.take(stream, 5, 2), MessageAccount(0, 0))

    def test_seqs_below_next_seq_of_hello_are_lost(self) -> None:
        stream, [mark] = self.connect_and_mark(next_seq=8)
        self.assertEqual((stream.known.lost, mark.lost), (7, 7))
        self.assertEqual(self.take(stream, 8, 3), MessageAccount(0, 0))

    def test_acked_seqs_below_next_seq_of_hello_are_not_lost(self) -> None:
        self.assertEqual(self.connect(next_seq=8, acked_through=7).known.lost, 0)
        self.assertEqual(self.connect(PublisherId(2, "two", 1), next_seq=8, acked_through=5).known.lost, 2)

    def test_a_next_seq_below_acked_through_is_no_loss(self) -> None:
        self.assertEqual(self.connect(next_seq=3, acked_through=7).known.lost, 0)
        self.assertEqual(self.connect(PublisherId(2, "two", 1), next_seq=0).known.lost, 0)

    def test_after_a_reconnect_only_seqs_that_were_not_received_are_lost(self) -> None:
        first = self.connect()
        self.take(first, 1, 10)
        self.registry.disconnect(first)
        second, [mark] = self.connect_and_mark(next_seq=14, acked_through=4)
        self.assertEqual((second.known.lost, mark.lost), (3, 3))

    def test_a_loss_in_a_hello_is_counted_once(self) -> None:
        first = self.connect()
        self.take(first, 1, 10)
        self.registry.disconnect(first)
        second = self.connect(next_seq=14)
        self.registry.disconnect(second)
        third, [mark] = self.connect_and_mark(next_seq=14)
        self.assertEqual(mark.lost, 0)
        self.assertEqual(self.take(third, 14, 1), MessageAccount(0, 0))
        self.assertEqual(third.known.lost, 3)

    def test_each_increase_of_dropped_is_counted(self) -> None:
        stream = self.connect()
        self.assertEqual(self.take(stream, 1, 1, dropped=5), MessageAccount(0, 5))
        self.assertEqual(self.take(stream, 2, 0, dropped=5), MessageAccount(0, 0))
        self.assertEqual(self.take(stream, 2, 1, dropped=7), MessageAccount(0, 2))
        self.assertEqual(self.take(stream, 3, 1, dropped=0), MessageAccount(0, 0))
        self.assertEqual(self.take(stream, 4, 1, dropped=7), MessageAccount(0, 0))

    def test_dropped_is_remembered_after_a_reconnect(self) -> None:
        first = self.connect()
        self.take(first, 1, 1, dropped=5)
        self.registry.disconnect(first)
        self.assertEqual(self.take(self.connect(next_seq=2, acked_through=1), 2, 1, dropped=6), MessageAccount(0, 1))

    def test_a_jump_and_an_increase_of_dropped_add_up(self) -> None:
        stream = self.connect()
        self.assertEqual(self.take(stream, 4, 1, dropped=2), MessageAccount(0, 5))
        self.assertEqual((stream.known.lost, self.registry.totals.lost), (5, 5))

    def test_received_events_are_duplicates_after_a_reconnect_even_before_they_are_stored(self) -> None:
        first = self.connect()
        self.take(first, 1, 10)
        self.registry.disconnect(first)
        second = self.connect()
        self.assertEqual(second.known.stored_through, 0)
        self.assertEqual(self.take(second, 1, 10), MessageAccount(10, 0))
        self.assertEqual(self.take(second, 11, 5), MessageAccount(0, 0))
        self.assertEqual((second.known.duplicates, self.registry.totals.duplicates), (10, 10))

    def test_of_a_message_with_duplicates_the_new_events_are_accepted(self) -> None:
        first = self.connect()
        self.take(first, 1, 10)
        self.registry.disconnect(first)
        self.assertEqual(self.take(self.connect(), 8, 10), MessageAccount(3, 0))

    def test_lost_seqs_that_arrive_after_a_reconnect_are_duplicates(self) -> None:
        first = self.connect()
        self.take(first, 5, 5)
        self.registry.disconnect(first)
        self.assertEqual(self.take(self.connect(), 1, 9), MessageAccount(9, 0), "they have been counted as lost")

    def test_the_acked_seq_of_an_unknown_incarnation_is_trusted(self) -> None:
        stream, [mark] = self.connect_and_mark(next_seq=101, acked_through=100)
        self.assertEqual((stream.known.stored_through, stream.known.received_through), (100, 100))
        self.assertEqual((mark.first_seq, mark.last_seq, mark.lost), (101, 100, 0))
        self.assertEqual(self.take(stream, 99, 4), MessageAccount(2, 0))

    def test_a_known_incarnation_receives_the_stored_seq_of_the_daemon(self) -> None:
        first = self.connect()
        self.take(first, 1, 10)
        self.store(first)
        self.registry.disconnect(first)
        self.assertEqual(self.connect(acked_through=4, next_seq=5).known.stored_through, 10)

    def test_a_node_has_to_restate_its_state_if_the_log_lacks_acked_events(self) -> None:
        first = self.connect(next_seq=101, acked_through=100)
        self.assertTrue(first.known.restate)
        self.registry.disconnect(first)
        again = self.connect(next_seq=101, acked_through=100)
        self.assertTrue(again.known.restate, "the first Welcome may not have arrived")
        self.take(again, 101, 0)
        self.assertFalse(again.known.restate)
        self.registry.disconnect(again)
        self.assertFalse(self.connect(next_seq=101, acked_through=100).known.restate)

    def test_acked_events_that_a_restored_log_lacks_are_lost_once_and_requested_as_state(self) -> None:
        self.registry.add_stored_publisher(KnownPublisher(ONE, 100, 100, 100))
        stream, [mark] = self.connect_and_mark(next_seq=201, acked_through=200)
        self.assertEqual((mark.lost, stream.known.lost, stream.known.restate), (100, 100, True))
        self.assertEqual(self.take(stream, 201, 1), MessageAccount(0, 0))
        self.registry.disconnect(stream)
        again, [mark] = self.connect_and_mark(next_seq=202, acked_through=200)
        self.assertEqual((mark.lost, again.known.restate), (0, False))

    def test_acked_events_that_the_node_can_still_send_are_not_lost(self) -> None:
        self.registry.add_stored_publisher(KnownPublisher(ONE, 100, 100, 100))
        stream, [mark] = self.connect_and_mark(next_seq=151, acked_through=200)
        self.assertEqual(mark.lost, 50)
        self.assertEqual(self.take(stream, 151, 60), MessageAccount(0, 0))

    def test_a_node_does_not_have_to_restate_if_the_log_is_complete(self) -> None:
        first = self.connect()
        self.assertFalse(first.known.restate)
        self.take(first, 1, 10)
        self.store(first)
        self.registry.disconnect(first)
        self.assertFalse(self.connect(next_seq=11, acked_through=10).known.restate)

    def test_seq_0_is_an_error(self) -> None:
        self.assertFault("INVALID_ARGUMENT", "first_seq is 0", self.take, self.connect(), 0, 1)
        self.assertFault("INVALID_ARGUMENT", "first_seq is 0", self.take, self.connect(), 0, 0)

    def test_a_seq_below_the_previous_ones_of_a_stream_is_an_error(self) -> None:
        stream = self.connect()
        self.take(stream, 1, 10)
        self.assertFault("INVALID_ARGUMENT", "first_seq is 10: on this stream", self.take, stream, 10, 1)
        self.assertFault("INVALID_ARGUMENT", "at least 11", self.take, stream, 10, 0)
        self.assertEqual(self.take(stream, 11, 1), MessageAccount(0, 0))

    def test_seqs_that_no_process_can_reach_are_refused(self) -> None:
        self.assertFault("INVALID_ARGUMENT", "Hello.next_seq is", self.connect, ONE, MAX_SEQ + 1)
        self.assertFault("INVALID_ARGUMENT", "Hello.acked_through is", self.connect, ONE, 1, U64_MAX)
        self.assertEqual(self.registry.streams, {})
        stream = self.connect(next_seq=MAX_SEQ, acked_through=MAX_SEQ - 1)
        self.assertFault("INVALID_ARGUMENT", "the last seq of Events is", self.take, stream, MAX_SEQ, 2)
        self.assertFault("INVALID_ARGUMENT", "Events.dropped is", self.take, stream, MAX_SEQ, 1, U64_MAX)
        self.assertEqual(self.take(stream, MAX_SEQ, 1), MessageAccount(0, 0))
        self.assertEqual(stream.known.received_through, MAX_SEQ)

    def test_the_losses_of_all_marks_add_up_to_less_than_64_bits_and_each_counts(self) -> None:
        lost = []
        for incarnation in range(200):
            stream, marks = self.connect_and_mark(PublisherId(1, "one", incarnation), next_seq=MAX_SEQ)
            lost += [marks[-1].lost, self.take(stream, MAX_SEQ, 1, dropped=MAX_SEQ).lost]
            self.registry.disconnect(stream)
        self.assertLess(sum(lost), 2**61)
        self.assertTrue(all(lost))
        self.assertEqual(self.registry.totals.lost, sum(lost))

    def test_an_invalid_message_changes_nothing(self) -> None:
        stream = self.connect()
        self.take(stream, 1, 10, dropped=3)
        before = repr((stream.known, stream.next_seq, self.registry.totals))
        for first_seq, count in ((0, 1), (5, 1), (U64_MAX, 9)):
            with self.assertRaises(CallError):
                self.take(stream, first_seq, count, dropped=9)
        self.assertEqual(repr((stream.known, stream.next_seq, self.registry.totals)), before)


class Acks(RegistryTests):
    def test_events_count_as_stored_when_the_log_reports_them(self) -> None:
        stream = self.connect()
        self.take(stream, 1, 10)
        self.assertEqual(stream.known.stored_through, 0)
        self.assertEqual(self.store(stream), [stream])
        self.assertEqual(stream.known.stored_through, 10)

    def test_each_stream_is_returned_once_for_several_marks(self) -> None:
        one, two = self.connect(), self.connect(PublisherId(2, "two", 1))
        marks = [PublisherMark(each.known.publisher, seq, seq) for seq in (1, 2) for each in (one, two)]
        self.assertEqual(self.registry.record_stored_marks(marks), [one, two])

    def test_the_stored_seq_never_decreases(self) -> None:
        stream = self.connect()
        self.registry.record_stored_marks([PublisherMark(ONE, 1, 9)])
        self.registry.record_stored_marks([PublisherMark(ONE, 1, 4)])
        self.assertEqual(stream.known.stored_through, 9)

    def test_the_stored_seq_of_a_disconnected_publisher_is_remembered(self) -> None:
        stream = self.connect()
        self.take(stream, 1, 10)
        self.registry.disconnect(stream)
        self.assertEqual(self.store(stream), [])
        self.assertEqual(self.connect().known.stored_through, 10)

    def test_marks_of_unknown_publishers_are_ignored(self) -> None:
        self.assertEqual(self.registry.record_stored_marks([PublisherMark(PublisherId(9, "nine", 9), 1, 5)]), [])

    def test_counts_are_kept_by_publisher_and_in_total(self) -> None:
        one, two = self.connect(), self.connect(PublisherId(2, "two", 1))
        self.registry.add_event_counts(one.known, 5, 1, 2)
        self.registry.add_event_counts(two.known, 3, 0, 1)
        self.assertEqual((one.known.received, one.known.invalid, one.known.unknown), (5, 1, 2))
        totals = self.registry.totals
        self.assertEqual((totals.received, totals.invalid, totals.unknown), (8, 1, 3))


class Ownership(RegistryTests):
    def test_a_name_is_required(self) -> None:
        self.assertFault("INVALID_ARGUMENT", "node_name is empty", self.connect, PublisherId(1, "", 1))

    def test_the_length_of_a_name_is_limited_in_bytes(self) -> None:
        self.connect(PublisherId(1, "ü" * (MAX_NAME_BYTES // 2), 1))
        self.assertFault("INVALID_ARGUMENT", "over 256 bytes", self.connect, PublisherId(2, "ü" * 129, 1))

    def test_connecting_and_disconnecting_are_marked(self) -> None:
        stream, [connected] = self.connect_and_mark()
        self.assertEqual((connected.publisher, connected.connected), (ONE, True))
        self.assertEqual((connected.first_seq, connected.last_seq, connected.events), (1, 0, 0))
        self.take(stream, 1, 10)
        [gone] = self.registry.disconnect(stream)
        self.assertEqual((gone.publisher, gone.connected, gone.first_seq, gone.last_seq), (ONE, False, 11, 10))
        self.assertEqual(self.registry.streams, {})

    def test_a_stream_disconnects_once(self) -> None:
        stream = self.connect()
        self.registry.disconnect(stream)
        self.assertEqual(self.registry.disconnect(stream), [])

    def test_a_new_stream_of_the_same_process_replaces_the_old_one_which_is_aborted(self) -> None:
        old = self.connect()
        new, marks = self.connect_and_mark()
        self.assertEqual(self.ended[ONE].codes, ["ABORTED"])
        self.assertEqual([mark.connected for mark in marks], [True])
        self.assertIs(new.known, old.known)
        self.assertIs(self.registry.streams[1], new)

    def test_the_end_of_a_replaced_stream_is_no_disconnect(self) -> None:
        old = self.connect()
        new = self.connect()
        self.assertEqual(self.registry.disconnect(old), [])
        self.assertIs(self.registry.streams[1], new)

    def test_a_new_stream_can_begin_at_seq_1_again(self) -> None:
        self.take(self.connect(), 1, 10)
        self.assertEqual(self.take(self.connect(), 1, 12), MessageAccount(10, 0))

    def test_a_new_incarnation_is_refused_while_the_old_one_sends(self) -> None:
        stream = self.connect()
        self.assertFault("ALREADY_EXISTS", "keeps this number until it ends", self.connect, PublisherId(1, "one", 0xB))
        self.assertEqual((self.registry.streams[1], self.ended[ONE]), (stream, []))
        self.registry.disconnect(stream)
        self.connect()

    def test_a_new_incarnation_does_not_wait_for_the_last_ack_of_the_old_one(self) -> None:
        self.connect().is_finished = True
        stream = self.connect(PublisherId(1, "one", 0xB))
        self.assertIs(self.registry.streams[1], stream)

    def test_a_new_incarnation_replaces_a_silent_one(self) -> None:
        self.registry.mark_silent(self.connect())
        reborn = PublisherId(1, "one", 0xB)
        stream, marks = self.connect_and_mark(reborn)
        self.assertEqual(self.ended[ONE].codes, ["ABORTED"])
        self.assertEqual([(mark.publisher, mark.connected) for mark in marks], [(reborn, True)])
        self.assertEqual((stream.known.stored_through, stream.known.received_through), (0, 0))

    def test_a_new_incarnation_fences_the_old_one_whose_hello_is_then_refused(self) -> None:
        self.registry.mark_silent(self.connect())
        stream = self.hold(PublisherId(1, "one", 0xB))
        self.assertFault("FAILED_PRECONDITION", "two processes have the same number and name", self.connect)
        self.assertIs(self.registry.streams[1], stream, "the refused one has changed nothing")
        self.assertEqual(self.ended[stream.known.publisher], [])

    def test_a_new_incarnation_fences_an_old_one_that_was_not_connected(self) -> None:
        self.registry.disconnect(self.connect())
        self.registry.disconnect(self.hold(PublisherId(1, "one", 0xB)))
        self.assertFault("FAILED_PRECONDITION", "0x000000000000000a", self.connect)
        self.connect(PublisherId(1, "one", 0xB))

    def test_a_process_that_has_lost_its_connection_returns_after_a_short_lived_second_one(self) -> None:
        self.registry.disconnect(self.connect())
        stream = self.connect(PublisherId(1, "one", 0xB))
        self.assertFault("ALREADY_EXISTS", "another process is connected", self.connect)
        self.registry.disconnect(stream)
        self.connect()

    def test_a_process_that_the_daemon_has_interrupted_returns_when_a_second_one_has_ended(self) -> None:
        second = PublisherId(1, "one", 0xB)
        self.registry.disconnect(self.connect(), INTERRUPTED)
        stream = self.hold(second)
        self.assertFault("ALREADY_EXISTS", "another process is connected", self.connect)
        self.registry.disconnect(stream)
        self.registry.disconnect(self.hold(ONE))
        self.assertFault("FAILED_PRECONDITION", "replaced", self.connect, second)

    def test_a_process_that_has_returned_is_fenced_by_its_next_one(self) -> None:
        self.registry.disconnect(self.connect(), INTERRUPTED)
        self.registry.disconnect(self.connect(PublisherId(1, "one", 0xB)))
        self.registry.disconnect(self.connect())
        self.hold(PublisherId(1, "one", 0xC))
        self.assertFault("FAILED_PRECONDITION", "replaced", self.connect)

    def test_a_new_incarnation_fences_all_earlier_ones(self) -> None:
        for incarnation in range(4):
            self.registry.mark_silent(self.connect(PublisherId(1, "one", incarnation)))
        self.hold(PublisherId(1, "one", 4))
        for incarnation in range(4):
            self.assertFault("FAILED_PRECONDITION", "replaced", self.connect, PublisherId(1, "one", incarnation))
        self.connect(PublisherId(1, "one", 4))

    def test_earlier_events_of_a_fenced_incarnation_are_still_stored(self) -> None:
        old = self.connect()
        self.take(old, 1, 10)
        self.registry.mark_silent(old)
        self.connect(PublisherId(1, "one", 0xB))
        self.assertEqual(self.store(old), [])
        self.assertEqual(old.known.stored_through, 10)

    def test_a_second_name_for_a_connected_node_number_is_refused(self) -> None:
        stream = self.connect()
        other = PublisherId(1, "other", 0xC)
        self.assertFault("ALREADY_EXISTS", "node 1 is connected as 'one', so 'other' cannot use", self.connect, other)
        self.assertIs(self.registry.streams[1], stream)
        self.assertEqual(self.ended[ONE], [])

    def test_another_name_can_use_a_disconnected_node_number(self) -> None:
        self.registry.disconnect(self.connect())
        self.connect(PublisherId(1, "other", 0xC))
        self.assertFault("ALREADY_EXISTS", "as 'other'", self.connect)

    def test_two_node_numbers_can_have_the_same_name(self) -> None:
        self.connect(PublisherId(1, "one", 0xA))
        self.connect(PublisherId(2, "one", 0xA))
        self.assertEqual(sorted(self.registry.streams), [1, 2])

    def test_a_silent_node_is_marked_as_disconnected_until_it_sends_something(self) -> None:
        stream = self.connect()
        self.assertEqual([mark.connected for mark in self.registry.mark_silent(stream)], [False])
        self.assertEqual(self.registry.mark_silent(stream), [])
        self.assertEqual([mark.connected for mark in self.registry.mark_active(stream)], [True])
        self.assertEqual(self.registry.mark_active(stream), [])

    def test_the_disconnect_of_a_silent_node_is_not_marked_again(self) -> None:
        stream = self.connect()
        self.registry.mark_silent(stream)
        self.assertEqual(self.registry.disconnect(stream), [])

    def test_a_silent_node_can_be_replaced_by_another_name(self) -> None:
        stream = self.connect()
        self.registry.mark_silent(stream)
        other = PublisherId(1, "other", 0xC)
        _stream, marks = self.connect_and_mark(other)
        self.assertEqual([(mark.publisher, mark.connected) for mark in marks], [(other, True)])
        self.assertEqual(self.ended[ONE].codes, ["ABORTED"])

    def test_a_silent_node_that_opens_a_new_stream_is_connected_again(self) -> None:
        self.registry.mark_silent(self.connect())
        stream, marks = self.connect_and_mark()
        self.assertEqual(([mark.connected for mark in marks], stream.silent), ([True], False))

    def test_a_replaced_stream_cannot_become_silent(self) -> None:
        old = self.connect()
        self.connect()
        self.assertEqual(self.registry.mark_silent(old), [])


class Bounds(RegistryTests):
    def setUp(self) -> None:
        super().setUp()
        self.patch(registry_module, "MAX_KNOWN", 5)

    def test_the_incarnation_that_connected_longest_ago_is_forgotten(self) -> None:
        for node in range(1, 8):
            stream = self.connect(PublisherId(node, "n", 1))
            self.take(stream, 1, 10)
            self.registry.disconnect(stream)
        self.assertEqual(self.connect(PublisherId(1, "n", 1), 31, acked_through=30).known.received_through, 30)
        self.assertEqual(self.connect(PublisherId(7, "n", 1), 31, acked_through=30).known.received_through, 10)

    def test_an_incarnation_that_reconnects_is_not_forgotten(self) -> None:
        for node in (1, 2, 3, 4, 5, 1, 6):
            stream = self.connect(PublisherId(node, "n", 1), acked_through=7)
            self.registry.disconnect(stream)
        self.assertEqual(self.connect(PublisherId(1, "n", 1), acked_through=9).known.received_through, 7)
        self.assertEqual(self.connect(PublisherId(2, "n", 1), acked_through=9).known.received_through, 9)

    def test_the_number_of_known_incarnations_is_limited(self) -> None:
        for number in range(100):
            stream = self.connect(PublisherId(number % 7, f"n{number % 3}", number))
            self.registry.disconnect(stream)
            self.assertLessEqual(len(self.registry._known.by_id), 5)
            self.assertLessEqual(len(self.registry._known._unfenced), 5)

    def test_connected_publishers_are_not_forgotten(self) -> None:
        streams = [self.connect(PublisherId(node, "n", 1)) for node in range(1, 9)]
        for stream in streams:
            self.take(stream, 1, 3)
            self.assertEqual(self.store(stream), [stream])
            self.assertEqual(self.connect(stream.known.publisher).known.stored_through, 3)


@dataclass
class Life:
    """One run of the daemon, and what its log contains about one incarnation.

    :ivar given_up: events without a seq that were counted as lost before this run.
    :ivar jumped: the same for events with a seq.
    """

    registry: Registry = field(default_factory=Registry)
    inbox: list[tuple[PublisherMark, list[int]]] = field(default_factory=list)
    stored: list[int] = field(default_factory=list)
    base: int | None = None
    given_up: int = 0
    jumped: int = 0


class NodeMachine(RuleBasedStateMachine):
    """A correct node with a limited buffer, a network that ends streams, and a daemon that restarts.

    The model is the state of the node: ``made`` is its highest seq, ``oldest_kept`` the lowest one that it can still
    send, and ``sent_through`` the last one that was sent on this stream.
    """

    def __init__(self) -> None:
        super().__init__()
        self.life = Life()
        self.copy: tuple[KnownPublisher, list[int], int] | None = None
        self.stream: Stream | None = None
        self.made = 0
        self.oldest_kept = 1
        self.sent_through = 0
        self.acked_through = 0
        self.arrived_through = 0
        self.gave_up = 0

    @rule(events=st.integers(1, 20))
    def happen(self, events: int) -> None:
        self.made += events

    @rule(events=st.integers(1, 30))
    def overflow(self, events: int) -> None:
        """Drop the oldest events of the buffer, which have seqs already."""
        self.oldest_kept = min(self.oldest_kept + events, self.made + 1)

    @rule(events=st.integers(1, 5))
    def give_up_before_a_seq(self, events: int) -> None:
        self.gave_up += events

    @precondition(lambda self: self.stream is None)
    @rule()
    def connect(self) -> None:
        oldest = max(self.oldest_kept, self.acked_through + 1)
        if self.life.base is None:
            self.life.base = self.acked_through
        stream, marks = self.life.registry.connect(ONE, oldest, self.acked_through, lambda _fault: None)
        self.stream = stream
        self.put(marks)
        self.sent_through = max(stream.known.stored_through, oldest - 1)

    @precondition(lambda self: self.stream is not None)
    @rule(events=st.integers(0, 15), arrives=st.booleans())
    def send(self, events: int, arrives: bool) -> None:
        """Send a message or a heartbeat. If it does not arrive, the stream ends."""
        assert self.stream is not None
        first_seq = max(self.sent_through + 1, self.oldest_kept)
        last_seq = min(first_seq + events - 1, self.made)
        self.sent_through = last_seq
        if not arrives:
            self.cut()
            return
        self.arrived_through = max(self.arrived_through, last_seq)
        count = last_seq - first_seq + 1
        intake = self.life.registry.account_message(self.stream, first_seq, count, self.gave_up)
        new = list(range(first_seq + intake.duplicates, last_seq + 1))
        known = self.stream.known
        self.life.inbox.append((PublisherMark(ONE, first_seq, known.received_through), new))

    @rule(messages=st.integers(1, 3))
    def store(self, messages: int) -> None:
        for mark, seqs in self.life.inbox[:messages]:
            self.life.stored += seqs
            told = self.life.registry.record_stored_marks([mark])
            if self.stream is not None:
                assert told == [self.stream]
        del self.life.inbox[:messages]

    @precondition(lambda self: self.stream is not None)
    @rule()
    def acknowledge(self) -> None:
        assert self.stream is not None
        self.acked_through = max(self.acked_through, self.stream.known.stored_through)

    @precondition(lambda self: self.stream is not None)
    @rule()
    def cut(self) -> None:
        assert self.stream is not None
        self.put(self.life.registry.disconnect(self.stream))
        self.stream = None

    @rule()
    def start_the_daemon_anew(self) -> None:
        """The content of the inbox is lost. It was not acked."""
        self.life = Life()
        self.stream = None

    @precondition(lambda self: self.stream is not None and not self.life.inbox)
    @rule()
    def copy_the_log(self) -> None:
        """Copy the log while it contains everything that was received."""
        assert self.stream is not None
        known = self.stream.known
        self.copy = replace(known, received=0, duplicates=0, lost=0), list(self.life.stored), self.life.base

    @precondition(lambda self: self.copy is not None)
    @rule()
    def restore_the_copy(self) -> None:
        """Restart the daemon with the copy, which lacks what was acked later."""
        assert self.copy is not None
        known, stored, base = self.copy
        jumped = known.accounted_through - base - len(stored)
        through = known.stored_through
        self.life = Life(stored=list(stored), base=base, given_up=known.given_up, jumped=jumped)
        self.life.registry.add_stored_publisher(replace(known, received_through=through))
        self.stream = None

    def put(self, marks: list[PublisherMark]) -> None:
        self.life.inbox += [(mark, []) for mark in marks]

    @invariant()
    def every_seq_is_stored_once_or_counted_lost(self) -> None:
        if self.stream is None:
            return
        known = self.stream.known
        held = self.life.stored + [seq for _mark, seqs in self.life.inbox for seq in seqs]
        assert held == sorted(set(held)), "in order, each once"
        assert self.life.base is not None
        jumped = self.life.jumped + known.lost - (known.given_up - self.life.given_up)
        assert known.accounted_through - self.life.base == len(held) + jumped
        assert all(self.life.base < seq <= known.received_through for seq in held)

    @invariant()
    def only_what_is_stored_is_acked(self) -> None:
        if self.stream is not None:
            pending = [seq for _mark, seqs in self.life.inbox for seq in seqs]
            assert not pending or self.stream.known.stored_through < pending[0]
            assert self.stream.known.stored_through <= self.stream.known.received_through

    @invariant()
    def nothing_is_lost_that_the_node_can_still_send(self) -> None:
        if self.stream is not None:
            gone_or_here = max(self.arrived_through, self.oldest_kept - 1, self.acked_through)
            assert self.stream.known.accounted_through <= gone_or_here


class AnyNode(TestCase):
    def test_every_seq_of_a_correct_node_is_stored_once_or_counted_as_lost(self) -> None:
        run_state_machine_as_test(NodeMachine, settings=examples(37, steps=40))

    @examples(50)
    @given(
        st.lists(
            st.one_of(
                st.tuples(st.just("take"), NUMBERS, st.integers(0, 12)),
                st.tuples(st.just("connect"), NUMBERS, NUMBERS),
                st.tuples(st.just("disconnect"), st.just(0), st.just(0)),
                st.tuples(st.just("silence"), st.just(0), st.just(0)),
            ),
            max_size=30,
        )
    )
    def test_no_seq_is_accepted_twice_for_any_input(self, steps: list[tuple[str, int, int]]) -> None:
        registry = Registry()
        stream, _marks = registry.connect(ONE, 1, 0, lambda _fault: None)
        taken: list[int] = []
        for verb, first, second in steps:
            if verb == "take":
                try:
                    intake = registry.account_message(stream, first, second, 0)
                except CallError:
                    continue
                self.assertLessEqual(0, intake.duplicates)
                self.assertLessEqual(intake.duplicates, second)
                self.assertGreaterEqual(intake.lost, 0)
                taken += range(first + intake.duplicates, first + second)
            elif verb == "connect":
                try:
                    stream, _marks = registry.connect(ONE, first, second, lambda _fault: None)
                except CallError:
                    continue
            elif verb == "disconnect":
                registry.disconnect(stream)
            else:
                registry.mark_silent(stream)
                registry.mark_active(stream)
            known = stream.known
            self.assertEqual(taken, sorted(set(taken)))
            self.assertLessEqual(max(known.accounted_through, known.received_through), MAX_SEQ)
            self.assertLessEqual(known.lost, 2 * MAX_SEQ)


class SimulatedNodeTests(RegistryTests):
    simulated = replace(ONE, incarnation=simulated_incarnation(1, is_forced=False))

    def test_it_does_not_replace_a_real_node(self) -> None:
        stream = self.connect()
        self.assertFault("FAILED_PRECONDITION", "the real node 'one'", self.connect, self.simulated)
        self.assertIs(self.registry.streams[1], stream)

    def test_a_real_node_and_a_stand_in_replace_it_under_any_name(self) -> None:
        for real in (PublisherId(1, "db", 7), PublisherId(1, "db", STAND_IN)):
            self.setUp()
            self.connect(self.simulated)
            self.connect(real)
            self.assertEqual(self.ended[self.simulated].codes, ["ABORTED"])

    def test_a_real_node_returns_after_it_and_is_fenced_by_its_own_next_process(self) -> None:
        self.registry.disconnect(self.connect())
        self.connect(self.simulated)
        self.registry.disconnect(self.connect())
        self.hold(replace(ONE, incarnation=0xB))
        self.assertFault("FAILED_PRECONDITION", "replaced by a newer process", self.connect)

    def test_it_does_not_keep_a_new_real_process_from_fencing_the_old_one(self) -> None:
        self.registry.disconnect(self.connect())
        self.connect(self.simulated)
        self.hold(replace(ONE, incarnation=0xB))
        self.assertFault("FAILED_PRECONDITION", "replaced by a newer process", self.connect)

    def test_its_second_process_is_refused_but_a_forced_one_replaces_it_at_once(self) -> None:
        self.connect(self.simulated)
        second = replace(self.simulated, incarnation=self.simulated.incarnation + 1)
        self.assertFault("ALREADY_EXISTS", "keeps this number", self.connect, second)
        reborn = replace(self.simulated, incarnation=simulated_incarnation(1, is_forced=True))
        _, marks = self.connect_and_mark(reborn)
        expected = [(self.simulated, False), (reborn, True)]
        self.assertEqual([(mark.publisher, mark.connected) for mark in marks], expected)
        self.assertFault("ALREADY_EXISTS", "keeps this number", self.connect, second)

    def test_a_forced_one_replaces_a_real_node_for_good(self) -> None:
        self.connect()
        self.connect(replace(ONE, incarnation=simulated_incarnation(1, is_forced=True)))
        self.assertFault("FAILED_PRECONDITION", "replaced by a newer process", self.connect)
