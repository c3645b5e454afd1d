"""Tests of ``vizd.state.timeline.readings``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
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
        whole.add_packed(merge_readings(each.to_bytes() for each in readings))
        numbers = {number for each in readings for number in each.bins}
        self.assertEqual(whole.bins, {each: sum(one.bins.get(each, 0) for one in readings) for each in numbers})
        self.assertEqual(whole.longest_ms, max((each.longest_ms for each in readings), default=0))
        pressures = [each.pressure for each in readings if each.pressure is not None]
        self.assertEqual(whole.pressure, max(pressures, default=None))

    def test_a_percentile_is_not_above_the_longest_fsync(self) -> None:
        self.assertEqual(StorageReading({16 + 8 * 3: 1}, 128).percentiles(50, 99), [128, 128])
