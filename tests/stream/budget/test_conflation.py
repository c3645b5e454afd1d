"""Tests of ``vizd.stream.budget.conflation``."""

from collections.abc import Iterable

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.events.catalogue import TYPES
from vizd.stream.budget.conflation import MAX_LOGS, Conflation
from vizd.stream.budget.window_digest import WindowDigest

EVENT_BYTES = 20
PLENTY = 1 << 30


class WaitingEvents:
    """A conflation, and windows of events that can be distinguished."""

    def __init__(self, max_keys: int = 10**6) -> None:
        self.waiting = Conflation()
        self.max_keys = max_keys
        self.events = 0

    def window(
        self,
        gauges: Iterable[object] = (),
        phases: Iterable[object] = (),
        logs: Iterable[object] = (),
        transitions: Iterable[object] = (),
        size_bytes: int = EVENT_BYTES,
    ) -> None:
        """Add a window with an event for each of these keys or names. They are counted as Wal."""

        def event(name: object) -> bytes:
            self.events += 1
            return b"%s@%d" % (str(name).encode(), self.events) + b" " * (size_bytes - len(f"{name}@{self.events}"))

        before = self.events
        of_phases = {b"%s" % str(key).encode(): (self.events, event(key)) for key in phases}
        of_gauges = {b"%s" % str(key).encode(): (self.events, event(key)) for key in gauges}
        of_logs = [(self.events, event(name)) for name in logs]
        urgent = [event(name) for name in transitions]
        count = self.events - before
        counts = [count] + [0] * (len(TYPES) - 1)
        self.waiting.add_digest(WindowDigest(count, counts, urgent, of_logs, of_phases, of_gauges), self.max_keys)

    def take(self, events: int, largest: int = PLENTY, max_events: int = 10**6) -> list[str]:
        """Return the names of what is sent if ``events`` events fit."""
        taken = self.waiting.take_events(events * (EVENT_BYTES + 1), largest, max_events, lambda event: event)
        return [event.decode().split("@")[0] for _, event in taken]


class NewestOfEachKeyTests(SynchronousTestCase):
    """Phases and gauges."""

    def test_only_the_newest_event_of_a_waiting_key_is_sent(self) -> None:
        line = WaitingEvents()
        for _ in range(3):
            line.window(gauges=["a", "b"])
        taken = line.waiting.take_events(PLENTY, PLENTY, 99, lambda event: event.strip())
        self.assertEqual(taken, [(4, b"a@5"), (5, b"b@6")])
        self.assertEqual((line.waiting.other_count, line.take(99)), (0, []))

    def test_a_key_that_changes_keeps_its_place_in_the_queue(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["first", "second", "third"])
        line.window(gauges=["third", "first"])
        self.assertEqual([line.take(1) for _ in range(3)], [["first"], ["second"], ["third"]])

    def test_each_of_1000_keys_is_sent_within_one_round_although_some_change_all_the_time(self) -> None:
        line = WaitingEvents()
        since: dict[str, int] = {}
        for turn in range(200):
            changed = [turn * 7 % 1_000, *range(50), *(turn * 131 + each * 3 for each in range(200))]
            keys = dict.fromkeys(f"{each % 1_000}" for each in (changed if turn else range(1_000)))
            for key in keys:
                since.setdefault(key, turn)
            line.window(gauges=keys)
            for key in line.take(100):
                self.assertLess(turn - since.pop(key), 10, "1,000 keys at 100 a batch")
        self.assertLess(max(200 - turn for turn in since.values()), 11)

    def test_the_oldest_place_is_that_of_an_event_that_still_waits(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["a", "b"], logs=["c"])
        self.assertEqual(line.waiting.oldest_place(), 0)
        line.window(gauges=["a"])
        self.assertEqual(line.waiting.oldest_place(), 1)
        line.take(2)
        self.assertEqual((line.waiting.oldest_place(), line.waiting.has_values), (2, False))

    @given(st.lists(st.tuples(st.sets(st.integers(0, 12)), st.sets(st.integers(20, 25)), st.integers(0, 6))))
    def test_the_last_event_that_is_sent_of_a_key_is_its_newest(
        self, windows: list[tuple[set[int], set[int], int]]
    ) -> None:
        line, went, newest = WaitingEvents(), list[str](), dict[str, str]()
        for gauges, phases, room in [*windows, *[(set[int](), set[int](), 100)] * 3]:
            before = line.events
            line.window(gauges=gauges, phases=phases)
            newest |= {str(key): f"{key}@{before + 1 + at}" for at, key in enumerate([*phases, *gauges])}
            taken = line.waiting.take_events(room * (EVENT_BYTES + 1), PLENTY, 99, lambda event: event.strip())
            went += [event.decode() for _, event in taken]
        self.assertEqual(len(went), len(set(went)), "no event is sent twice")
        self.assertEqual({text.split("@")[0]: text for text in went}, newest)


class OrderTests(SynchronousTestCase):
    """Which events are sent if not all of them fit."""

    def test_a_flood_of_gauges_does_not_delay_phases_and_logs(self) -> None:
        line = WaitingEvents()
        since: dict[str, int] = {}
        for turn in range(60):
            line.window(gauges=range(5_000), phases=[f"phase {turn}"], logs=[f"log {turn}"])
            since |= {f"phase {turn}": turn, f"log {turn}": turn}
            for name in set(line.take(10)) & since.keys():
                self.assertLess(turn - since.pop(name), 3, "each class is the first one of every third batch")
        self.assertLessEqual(len(since), 6)

    def test_a_flood_of_logs_does_not_delay_gauges(self) -> None:
        line = WaitingEvents()
        line.window(logs=range(400), gauges=["gauge"])
        self.assertIn("gauge", line.take(10) + line.take(10) + line.take(10))

    def test_events_of_all_classes_are_sent_in_order_of_arrival(self) -> None:
        line = WaitingEvents()
        for turn in range(3):
            line.window(gauges=[f"gauge {turn}"])
            line.window(logs=[f"log {turn}"])
            line.window(phases=[f"phase {turn}"])
        self.assertEqual(line.take(99), [f"{kind} {turn}" for turn in range(3) for kind in ("gauge", "log", "phase")])

    def test_an_event_needs_one_byte_more_than_its_size(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["a", "b"])
        room = 2 * (EVENT_BYTES + 1)
        self.assertEqual(len(line.waiting.take_events(room - 1, PLENTY, 99, lambda event: event)), 1)

    def test_the_size_of_an_event_is_that_of_its_encoding(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["a", "b", "c"])
        taken = line.waiting.take_events(8, PLENTY, 99, lambda event: event[:3])
        self.assertEqual(taken, [(0, b"a@1"), (1, b"b@2")])

    def test_if_nothing_fits_all_events_continue_to_wait(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["a"], logs=["b"], phases=["c"])
        for room in (0, -100_000):
            self.assertEqual(line.take(room), [])
        self.assertEqual(line.waiting.other_count, 3)

    def test_no_more_events_are_sent_than_a_message_may_have(self) -> None:
        line = WaitingEvents()
        line.window(gauges=range(10), logs=range(10))
        self.assertEqual((len(line.take(99, max_events=7)), line.waiting.other_count), (7, 13))

    def test_an_event_that_never_fits_is_dropped_and_does_not_block_others(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["too large"], size_bytes=2_000)
        line.window(gauges=["a"], phases=["b"])
        self.assertEqual(line.take(99, largest=1_500), ["b", "a"])
        self.assertEqual((line.waiting.other_count, line.waiting.counted_events), (0, 3), "it is still counted")


class BoundTests(SynchronousTestCase):
    """The limits of what waits."""

    def test_a_key_beyond_the_limit_is_counted_and_does_not_wait(self) -> None:
        line = WaitingEvents(max_keys=3)
        line.window(gauges=["a", "b", "c", "d"])
        self.assertEqual((line.take(99), line.waiting.counted_events), (["a", "b", "c"], 4))

    def test_keys_that_wait_are_updated_even_if_no_others_may_wait(self) -> None:
        line = WaitingEvents(max_keys=2)
        line.window(gauges=["a", "b"])
        line.window(gauges=["c", "a"])
        taken = line.waiting.take_events(PLENTY, PLENTY, 99, lambda event: event.strip())
        self.assertEqual(taken, [(1, b"b@2"), (3, b"a@4")])

    def test_it_may_wait_when_it_changes_below_the_limit(self) -> None:
        line = WaitingEvents(max_keys=1)
        line.window(gauges=["a", "b"])
        line.take(1)
        line.window(gauges=["b"])
        self.assertEqual(line.take(1), ["b"])

    def test_phases_and_gauges_share_the_limit_and_a_smaller_limit_drops_none(self) -> None:
        line = WaitingEvents(max_keys=4)
        line.window(gauges=range(3), phases=["p", "q"])
        self.assertEqual(line.waiting.other_count, 4)
        line.max_keys = 1
        line.window(gauges=range(3), phases=["new"])
        self.assertEqual((line.waiting.other_count, "new" in line.take(99)), (4, False))

    def test_a_phase_replaces_the_gauge_that_came_last(self) -> None:
        line = WaitingEvents(max_keys=3)
        line.window(gauges=["a", "b", "c"])
        line.window(phases=["p"], gauges=["b", "d"])
        line.window(phases=["p"])
        self.assertEqual((sorted(line.take(99)), line.waiting.other_count), (["a", "b", "p"], 0))
        line.window(phases=["p", "q", "r", "s"], gauges=["a"])
        self.assertEqual(line.take(99), ["p", "q", "r"], "there are no more keys than allowed")

    def test_a_flood_of_gauges_beyond_the_limit_delays_no_phase(self) -> None:
        line = WaitingEvents(max_keys=20)
        sent: list[str] = []
        for turn in range(50):
            line.window(gauges=range(turn, turn + 40), phases=[f"phase {turn}"])
            sent += line.take(6)
        phases = [int(name.split()[1]) for name in sent if name.startswith("phase")]
        self.assertEqual(sorted(phases), list(range(len(phases))))
        self.assertGreater(len(phases), 45)

    def test_the_newest_logs_wait(self) -> None:
        line = WaitingEvents()
        for first in range(0, 3 * MAX_LOGS, 100):
            line.window(logs=range(first, first + 100))
        self.assertEqual(line.take(10 * MAX_LOGS), [str(each) for each in range(2 * MAX_LOGS, 3 * MAX_LOGS)])
        line.window(logs=range(5 * MAX_LOGS))
        self.assertEqual(line.waiting.other_count, MAX_LOGS)

    def test_the_sizes_of_waiting_events_are_added_up(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["a"], phases=["b"], logs=["c"], transitions=["d"])
        self.assertEqual(line.waiting.waiting_bytes(), 3 * (EVENT_BYTES + 1))


class CountTests(SynchronousTestCase):
    """The counts."""

    def test_all_events_are_counted_whether_they_are_sent_or_not(self) -> None:
        line = WaitingEvents(max_keys=1)
        line.window(gauges=range(10), logs=range(MAX_LOGS + 10))
        line.window(transitions=range(5))
        self.assertEqual((line.waiting.counted_events, line.waiting.counts[0]), (MAX_LOGS + 25, MAX_LOGS + 25))
        line.take(3)
        self.assertEqual(line.waiting.counted_events, MAX_LOGS + 25, "sending does not reset the counts")

    def test_after_a_report_the_counts_start_again_and_waiting_events_stay(self) -> None:
        line = WaitingEvents()
        line.window(gauges=["a", "b"], transitions=["t"])
        self.assertEqual([event.split(b"@")[0] for event in line.waiting.transitions], [b"t"])
        line.waiting.reset_counts()
        self.assertEqual((line.waiting.counted_events, sum(line.waiting.counts), line.waiting.transitions), (0, 0, []))
        line.window(gauges=["c"])
        self.assertEqual((line.waiting.counted_events, line.take(9)), (1, ["a", "b", "c"]))
