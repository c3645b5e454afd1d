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

    def test_each_slot_of_a_day_keeps_its_count(self) -> None:
        received = ReceivedCounts()
        starts_ms = range(0, 24 * 3_600_000, SLOT_MS)
        for start_ms in starts_ms:
            received.add(start_ms, 1)
        self.assertEqual({received.count_between(start_ms, start_ms + SLOT_MS) for start_ms in starts_ms}, {1})
