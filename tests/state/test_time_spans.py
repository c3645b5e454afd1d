"""Tests of ``vizd.state.time_spans``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state.time_spans import CoverageSpan, CoverageSpans, merge_adjacent

U64_MAX = 2**64 - 1

SPANS = st.lists(st.tuples(st.integers(0, 5), st.integers(1, 5), st.integers(0, 9)), max_size=40)
"""For each span, its distance to the previous one, its length, and its number of events."""


def placed(shapes: list[tuple[int, int, int]]) -> list[CoverageSpan]:
    """Return the spans for a value of ``SPANS``, from the time 0 on."""
    spans = []
    to_ms = 0
    for distance, length, events in shapes:
        from_ms = to_ms + distance
        to_ms = from_ms + length
        spans.append(CoverageSpan(from_ms, to_ms, events))
    return spans


class SpansTests(SynchronousTestCase):
    @given(SPANS, st.integers(0, 200), st.integers(0, 200))
    def test_spans_that_overlap_a_range_are_returned_uncut(
        self, shapes: list[tuple[int, int, int]], from_ms: int, to_ms: int
    ) -> None:
        spans = CoverageSpans()
        for span in placed(shapes):
            spans.add_span(*span)
        expected = [span for span in placed(shapes) if max(span.from_ms, from_ms) < min(span.to_ms, to_ms)]
        self.assertEqual(spans.overlapping(from_ms, to_ms), expected)
        spans.trim(from_ms)
        self.assertEqual(list(spans), [span for span in placed(shapes) if span.to_ms > from_ms])

    def test_a_span_that_overlaps_the_newest_one_is_merged_with_it(self) -> None:
        spans = CoverageSpans()
        spans.add_span(1_000, 2_000, 3)
        spans.add_span(1_000, 2_000, 4)
        spans.add_span(2_000, 3_000, 1)
        self.assertEqual(list(spans), [(1_000, 2_000, 7), (2_000, 3_000, 1)])

    def test_the_number_of_events_is_limited_to_64_bits(self) -> None:
        spans = CoverageSpans()
        spans.add_span(0, 1, 2**70)
        spans.add_span(0, 1, 5)
        spans.add_span(1, 2, U64_MAX)
        self.assertEqual(list(spans), [(0, 1, U64_MAX), (1, 2, U64_MAX)])
        self.assertEqual(merge_adjacent(spans), [(0, 2, U64_MAX)])

    def test_adjacent_spans_are_merged(self) -> None:
        spans = [CoverageSpan(0, 1, 1), CoverageSpan(1, 3, 2), CoverageSpan(4, 5, 3), CoverageSpan(5, 6, 4)]
        self.assertEqual(merge_adjacent(spans), [(0, 3, 3), (4, 6, 7)])
        self.assertEqual(merge_adjacent([]), [])
