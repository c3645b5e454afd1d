"""Tests of ``vizd.state.timeline.histogram``."""

from collections import Counter

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state.timeline.histogram import BINS, ERROR, bin_of, middle_of, percentiles

U32 = st.integers(0, 2**32 - 1) | st.integers(0, 300) | st.integers(0, 31).map(lambda bit: 1 << bit)


def nearest_rank(values: list[int], percent: int) -> int:
    """Return the percentile by its definition: the lowest value that at least ``percent`` of all do not exceed."""
    for candidate in sorted(values):
        not_above = [value for value in values if value <= candidate]
        if len(not_above) * 100 >= percent * len(values):
            return candidate
    raise ValueError("there are no values")


class HistogramTests(SynchronousTestCase):
    def test_the_number_of_a_bin_fits_into_a_byte(self) -> None:
        self.assertEqual((BINS, bin_of(2**32 - 1), bin_of(0)), (240, 239, 0))

    def test_durations_below_16_ms_are_exact(self) -> None:
        self.assertEqual([middle_of(bin_of(ms)) for ms in range(16)], list(range(16)))

    @given(U32, U32)
    def test_the_middle_of_a_bin_is_within_the_error_bound_and_bins_are_in_order(self, one: int, other: int) -> None:
        self.assertLessEqual(abs(middle_of(bin_of(one)) - one), one * ERROR)
        low, high = sorted((one, other))
        self.assertLessEqual(bin_of(low), bin_of(high))
        self.assertEqual(bin_of(middle_of(bin_of(one))), bin_of(one))

    @given(st.lists(U32, min_size=1, max_size=60), st.lists(st.integers(1, 100), max_size=4))
    def test_a_percentile_is_within_the_error_bound(self, values: list[int], percents: list[int]) -> None:
        for percent, found in zip(percents, percentiles(Counter(map(bin_of, values)), percents), strict=True):
            expected = nearest_rank(values, percent)
            self.assertLessEqual(abs(found - expected), expected * ERROR)
