"""Tests of ``vizd.state.received_counts``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state.received_counts import SLOT_MS, ReceivedCounts

ARRIVALS = st.lists(st.tuples(st.integers(0, 25_000), st.integers(1, 9)), max_size=30)
"""For each message, the milliseconds since the previous one, and its number of events."""
TIMES_MS = st.integers(0, 300_000)


class ReceivedTests(SynchronousTestCase):
    @given(ARRIVALS, TIMES_MS, TIMES_MS, TIMES_MS)
    def test_slots_that_overlap_the_range_are_counted_completely(
        self, arrivals: list[tuple[int, int]], from_ms: int, to_ms: int, trimmed_ms: int
    ) -> None:
        received = ReceivedCounts()
        added = []
        at_ms = 0
        for distance_ms, events in arrivals:
            at_ms += distance_ms
            received.add(at_ms, events)
            added.append((at_ms // SLOT_MS * SLOT_MS, events))

        def expected(from_ms: int) -> int:
            if from_ms >= to_ms:
                return 0
            return sum(events for slot_ms, events in added if from_ms < slot_ms + SLOT_MS and slot_ms < to_ms)

        self.assertEqual(received.count_between(from_ms, to_ms), expected(from_ms))
        received.trim(trimmed_ms)
        from_ms = max(from_ms, trimmed_ms)
        self.assertEqual(received.count_between(from_ms, to_ms), expected(from_ms))

    def test_beyond_the_limit_older_slots_are_merged_and_no_event_is_lost(self) -> None:
        received = ReceivedCounts()
        for slot in range(10_000):
            received.add(slot * SLOT_MS, 1)
        self.assertEqual(received.count_between(0, 2**64), 10_000)
        recent = 10_000 - ReceivedCounts.MAX // 2
        self.assertEqual(received.count_between(recent * SLOT_MS, 2**64), ReceivedCounts.MAX // 2)
        self.assertEqual(received.count_between(9_999 * SLOT_MS, 10_000 * SLOT_MS), 1)
