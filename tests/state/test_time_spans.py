"""Tests of ``vizd.state.time_spans``."""

from itertools import pairwise

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import examples, given
from vizd.state.time_spans import UNKNOWN_COUNT, Span, Spans, merge_adjacent

U64_MAX = 2**64 - 1

SPANS = st.lists(st.tuples(st.integers(0, 5), st.integers(1, 5), st.integers(0, 9)), max_size=40)
"""For each span, its distance to the previous one, its length, and its number of events."""


def placed(shapes: list[tuple[int, int, int]]) -> list[Span]:
    """Return the spans for a value of ``SPANS``, from the time 0 on."""
    spans = []
    to_ms = 0
    for distance, length, events in shapes:
        from_ms = to_ms + distance
        to_ms = from_ms + length
        spans.append(Span(from_ms, to_ms, events))
    return spans


class SpansTests(SynchronousTestCase):
    @given(SPANS, st.integers(0, 200), st.integers(0, 200))
    def test_spans_that_overlap_a_range_are_returned_uncut(
        self, shapes: list[tuple[int, int, int]], from_ms: int, to_ms: int
    ) -> None:
        spans = Spans()
        for span in placed(shapes):
            spans.add_span(*span)
        expected = [span for span in placed(shapes) if max(span.from_ms, from_ms) < min(span.to_ms, to_ms)]
        self.assertEqual(spans.overlapping(from_ms, to_ms), expected)
        spans.trim(from_ms)
        self.assertEqual(list(spans), [span for span in placed(shapes) if span.to_ms > from_ms])

    def test_a_span_that_overlaps_the_newest_one_is_merged_with_it(self) -> None:
        spans = Spans()
        spans.add_span(1_000, 2_000, 3)
        spans.add_span(1_000, 2_000, 4)
        spans.add_span(2_000, 3_000, 1)
        self.assertEqual(list(spans), [(1_000, 2_000, 7), (2_000, 3_000, 1)])

    def test_the_number_of_events_is_limited_to_64_bits(self) -> None:
        spans = Spans()
        spans.add_span(0, 1, 2**70)
        spans.add_span(0, 1, 5)
        spans.add_span(1, 2, U64_MAX)
        self.assertEqual(list(spans), [(0, 1, U64_MAX), (1, 2, U64_MAX)])
        self.assertEqual(merge_adjacent(spans), [(0, 2, U64_MAX)])

    @examples(8)
    @given(st.integers(0, 2**40), st.lists(st.sampled_from((1, 1, 2, 3, 50, 10_000)), min_size=1_200, max_size=1_500))
    def test_too_many_spans_are_merged_and_still_cover_the_same_times(self, second: int, distances: list[int]) -> None:
        spans = Spans()
        added = []
        for distance in distances:
            second += distance
            added.append(Span(second * 1_000, second * 1_000 + 1_000, distance))
            spans.add_span(*added[-1])
            self.assertLessEqual(len(spans), Spans.MAX)
        kept = list(spans)
        self.assertGreater(len(kept), Spans.MAX // 8)
        self.assertEqual(sum(span.events for span in kept), sum(distances))
        self.assertTrue(all(before.to_ms <= after.from_ms for before, after in pairwise(kept)))
        for span in added:
            self.assertTrue(any(merged.from_ms <= span.from_ms and span.to_ms <= merged.to_ms for merged in kept), span)

    def test_distant_spans_are_merged_last(self) -> None:
        spans = Spans()
        hours = [hour * 3_600_000 for hour in range(100)]
        for hour in hours:
            spans.add_span(hour, hour + 1_000, 1)
        for second in range(600):
            spans.add_span(hours[-1] + 2_000 * second + 2_000, hours[-1] + 2_000 * second + 3_000, 1)
        distant = [span for span in spans if span.from_ms < hours[-1]]
        self.assertEqual(distant, [(hour, hour + 1_000, 1) for hour in hours[:-1]])

    def test_an_unknown_number_stays_unknown_when_too_many_spans_are_merged(self) -> None:
        spans = Spans()
        spans.add_span(0, 1_000, UNKNOWN_COUNT)
        for second in range(1, Spans.MAX + 1):
            spans.add_span(second * 1_000, second * 1_000 + 1_000, 1)
        first, *others = spans
        self.assertEqual(first, (0, 4_000, UNKNOWN_COUNT))
        self.assertTrue(all(span.has_count for span in others))

    def test_adjacent_spans_are_merged(self) -> None:
        spans = [Span(0, 1, 1), Span(1, 3, 2), Span(4, 5, 3), Span(5, 6, 4)]
        self.assertEqual(merge_adjacent(spans), [(0, 3, 3), (4, 6, 7)])
        self.assertEqual(merge_adjacent([]), [])
