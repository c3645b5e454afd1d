"""Tests of ``vizd.state.timeline.readings``."""

from collections import Counter

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state.timeline.histogram import bin_of
from vizd.state.timeline.readings import StorageReading, merge_readings

READINGS = st.builds(
    StorageReading,
    st.dictionaries(st.integers(0, 239), st.integers(1, 2**34), max_size=240),
    st.integers(0, 2**32 - 1),
    st.none() | st.floats(width=32, allow_nan=False),
)


class ReadingTests(SynchronousTestCase):
    @given(st.lists(READINGS, max_size=5))
    def test_merged_readings_have_the_sums_and_the_highest_values(self, readings: list[StorageReading]) -> None:
        whole = StorageReading()
        whole.add_packed(merge_readings(reading.to_bytes() for reading in readings))
        expected_bins: Counter[int] = Counter()
        for reading in readings:
            expected_bins.update(reading.bins)
        self.assertEqual(whole.bins, dict(expected_bins))
        self.assertEqual(whole.longest_ms, max((reading.longest_ms for reading in readings), default=0))
        pressures = [reading.pressure for reading in readings if reading.pressure is not None]
        self.assertEqual(whole.pressure, max(pressures, default=None))

    def test_a_percentile_is_not_above_the_longest_fsync(self) -> None:
        reading = StorageReading(bins={bin_of(128): 1}, longest_ms=128)
        self.assertEqual(reading.percentiles(50, 99), [128, 128])
