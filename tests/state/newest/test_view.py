"""Tests of ``vizd.state.newest.view``."""

import gc

from twisted.trial.unittest import TestCase

from tests.support.events.decoded import fsyncs, window
from vizd.state.newest.projection import Projection
from vizd.state.newest.view import View


def view_of_fsyncs(count: int) -> View:
    """Return a view with one fsync of each of ``count`` nodes."""
    projection = Projection(1_000)
    projection.fold(window([event for node in range(1, count + 1) for event in fsyncs(1, node)]))
    return projection.view()


class SlicesOfAView(TestCase):
    def test_a_slice_has_at_most_count_events(self) -> None:
        sizes = [len(part.fragments) for part in view_of_fsyncs(1_000).slices(100)]
        self.assertLessEqual(max(sizes), 100)
        self.assertEqual(sum(sizes), 1_000)
        self.assertLess(len(sizes), 13)

    def test_the_columns_of_a_slice_describe_the_same_events(self) -> None:
        for part in view_of_fsyncs(600).slices():
            for facet, fragment, end_ms in zip(part.facets, part.fragments, part.ends_ms, strict=True):
                self.assertIn(b'"node":%d,' % facet.nodes[0], fragment)
                self.assertEqual(end_ms, 1_050)

    def test_the_view_is_the_same_object_until_the_next_window(self) -> None:
        projection = Projection(1_000)
        self.assertIs(projection.view(), projection.view())
        before = projection.view()
        projection.fold(window([]))
        self.assertIsNot(projection.view(), before)

    def test_chunks_are_released_after_they_were_read(self) -> None:
        slices = view_of_fsyncs(1_200).slices()
        newest = next(slices).fragments[0]
        held_before = len(gc.get_referrers(newest))
        next(slices)
        next(slices)
        self.assertLess(len(gc.get_referrers(newest)), held_before)
