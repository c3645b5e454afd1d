"""Tests of ``vizd.state.timeline.fsync_tally``."""

from collections import Counter

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.search import given
from vizd.state.timeline.fsync_tally import EXACT_MS, FsyncTally
from vizd.state.timeline.histogram import ERROR, bin_of

DURATIONS = st.integers(0, 40) | st.integers(0, 2**32 - 1) | st.sampled_from((9_999, EXACT_MS - 1, EXACT_MS, 2**32 - 1))
OWNERS = st.none() | st.integers(0, 12) | st.just(2**32 - 1)


def add_to(tally: FsyncTally, *events: WindowEvent) -> None:
    tally.count_fsyncs([facet for facet, _ in events], [text for _, text in events])


class FsyncTallyTests(SynchronousTestCase):
    @given(st.lists(st.tuples(st.integers(1, 4), DURATIONS, OWNERS), max_size=50), st.integers(0, 50))
    def test_each_fsync_is_counted_for_its_node_in_its_bin(
        self, fsyncs: list[tuple[int, int, int | None]], first: int
    ) -> None:
        events = [window_event("Wal.Fsync", node=node, ms=ms, seg=ms, owner=owner) for node, ms, owner in fsyncs]
        tally = FsyncTally(lambda node: node)
        add_to(tally, *events[:first])
        add_to(tally, *events[first:])
        taken = tally.take_counts()
        self.assertEqual(set(taken), {node for node, _, _ in fsyncs})
        for node, (bins, longest_ms) in taken.items():
            durations_ms = [ms for fsync_node, ms, _ in fsyncs if fsync_node == node]
            self.assertEqual(bins, dict(Counter(map(bin_of, durations_ms))))
            expected_ms = max(durations_ms)
            allowed_error_ms = expected_ms * ERROR if expected_ms >= EXACT_MS else 0
            self.assertLessEqual(abs(longest_ms - expected_ms), allowed_error_ms)
        self.assertEqual(tally.take_counts(), {})

    def test_a_node_without_an_index_is_not_counted_until_it_has_one(self) -> None:
        indexes: dict[int, int] = {}
        tally = FsyncTally(indexes.get)
        add_to(tally, window_event("Wal.Fsync", node=5, ms=1))
        indexes[5] = 77
        add_to(tally, window_event("Wal.Fsync", node=5, ms=2))
        self.assertEqual(tally.take_counts(), {77: ({2: 1}, 2)})
        indexes[5] = 78
        add_to(tally, window_event("Wal.Fsync", node=5, ms=3))
        self.assertEqual(tally.take_counts(), {78: ({3: 1}, 3)})

    def test_a_fragment_without_a_duration_is_not_counted(self) -> None:
        facet, text = window_event("Wal.Fsync", node=1, ms=5)
        tally = FsyncTally(lambda node: node)
        tally.count_fsyncs([facet] * 4, [b"", b"}}}}", text.replace(b'"ms":5', b'"ms":null'), text])
        self.assertEqual(tally.take_counts(), {1: ({5: 1}, 5)})
