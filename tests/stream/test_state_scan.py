"""Tests of ``vizd.stream.state_scan``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, draft, followed, memory_log, window_event
from vizd.stream import state_scan
from vizd.stream.filter import Filter
from vizd.stream.state_scan import StateScan

EVERYTHING = 2**63


class StateScanTests(SynchronousTestCase):
    """Scans of the state of a small cluster."""

    def setUp(self) -> None:
        self.log = memory_log()
        self.projection = followed(self.log)

    def append(self, *events: WindowEvent) -> None:
        self.log.append(draft(self.log.head.end_ms or 1_000, events))

    def scan(self, most: int = EVERYTHING, newer_than_ms: int | None = None, **limits: list[int]) -> StateScan:
        return StateScan(self.projection.view(), Filter.of(**limits), most, newer_than_ms)

    def heats(self, count: int, first: int = 0, node: int = 1) -> list[WindowEvent]:
        return [window_event("SlotHeat", node=node, slot=slot) for slot in range(first, first + count)]

    def through(self, walk: StateScan) -> list[bytes]:
        """Return all events that the scan finds."""
        while not walk.is_complete:
            walk.scan_entries(EVERYTHING)
        return list(walk.fragments)

    def test_it_finds_transitions_then_phases_then_gauges_the_newest_first_in_each_class(self) -> None:
        events = [
            window_event("Wal.Fsync"),
            window_event("Swim.Alive", node=1),
            window_event("Lsm.L0Stall"),
            window_event("Swim.Alive", node=2),
            window_event("Cache", name="x"),
            window_event("Raft.VoteReq"),
        ]
        self.append(*events)
        right = [events[at][1] for at in (3, 1, 2, 4, 0)]
        self.assertEqual(self.through(self.scan()), right)

    def test_a_step_ends_when_it_has_found_enough_events(self) -> None:
        for first in range(0, 4_000, 1_000):
            self.append(*self.heats(1_000, first))
        walk = self.scan()
        walk.scan_entries(10)
        self.assertTrue(10 <= len(walk) < 2_000, len(walk))
        self.assertFalse(walk.is_complete)

    def test_a_step_ends_after_a_number_of_entries(self) -> None:
        self.patch(state_scan, "ENTRIES_PER_STEP", 600)
        for first in range(0, 4_000, 1_000):
            self.append(*self.heats(1_000, first))
        walk = self.scan(nodes=[7])
        walk.scan_entries(10)
        self.assertEqual((len(walk), walk.is_complete), (0, False), "it ends although it has found nothing")
        self.assertEqual((self.through(walk), walk.is_truncated), ([], False))

    def test_scans_with_one_filter_test_each_entry_once_although_their_views_differ(self) -> None:
        self.patch(state_scan, "ENTRIES_PER_STEP", 600)
        self.append(*self.heats(4_000, node=1), *self.heats(2, node=2))
        # It is shared only while somebody holds it.
        event_filter = Filter.of(nodes=[2])
        earlier = self.scan(nodes=[2])
        self.through(self.scan(nodes=[2]))
        self.append(*self.heats(2, first=1, node=2))

        later = self.scan(nodes=[2])
        for walk in (later, earlier):
            walk.scan_entries(EVERYTHING)
            self.assertTrue(walk.is_complete, "one step is enough")
        self.assertEqual(later.fragments, [text for _, text in reversed(self.heats(3, node=2))])
        self.assertEqual(earlier.fragments, [text for _, text in reversed(self.heats(2, node=2))])
        self.assertEqual(event_filter.state_rows.tested_count, 4_004)

    def test_events_that_were_taken_are_not_returned_again(self) -> None:
        self.append(*self.heats(5))
        walk = self.scan()
        walk.scan_entries(EVERYTHING)
        (_, first), (_, rest) = walk.take_events(2), walk.take_events(99)
        self.assertEqual([*first, *rest], [text for _, text in reversed(self.heats(5))])
        self.assertEqual((len(walk), list(walk.take_events(1)[1])), (0, []))

    def test_only_events_that_pass_the_filter_are_found(self) -> None:
        self.append(*self.heats(3, node=1), *self.heats(2, node=2))
        self.assertEqual(self.through(self.scan(nodes=[2])), [text for _, text in reversed(self.heats(2, node=2))])

    def test_it_finds_no_more_than_the_maximum_and_reports_if_there_are_more(self) -> None:
        self.append(*self.heats(5))
        for most, is_truncated in ((4, True), (5, False), (6, False)):
            walk = self.scan(most)
            self.assertEqual((len(self.through(walk)), walk.is_truncated), (min(most, 5), is_truncated))

    def test_it_can_be_limited_to_later_events(self) -> None:
        self.append(*self.heats(3))
        before_ms = self.log.head.end_ms
        self.append(*self.heats(2, 1))
        self.assertEqual(len(self.through(self.scan(newer_than_ms=before_ms))), 2)
        self.assertEqual(self.through(self.scan(newer_than_ms=self.log.head.end_ms)), [])

    def test_events_that_were_found_can_be_dropped(self) -> None:
        self.append(*self.heats(6))
        walk = self.scan()
        self.through(walk)
        walk.keep_events([b'"slot":3' in text or b'"slot":4' in text for text in walk.fragments])
        self.assertEqual(list(walk.take_events(9)[1]), [text for _, text in reversed(self.heats(2, 3))])

    def test_later_events_do_not_change_the_result(self) -> None:
        self.append(*self.heats(3))
        walk = self.scan()
        self.append(*self.heats(10))
        self.assertEqual(len(self.through(walk)), 3)
