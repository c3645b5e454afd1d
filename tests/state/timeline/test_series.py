"""Tests of ``vizd.state.timeline.series``."""

from collections.abc import Iterable
from itertools import pairwise

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import examples, given
from vizd.state.timeline.series import TIERS, Series, finest_width_s

SMALL_TIERS = ((1, 20), (5, 100), (10, 400))
"""The width and the lifetime of each tier, in seconds. They are small, for short tests."""


def joined(records: Iterable[bytes]) -> bytes:
    return b"".join(records)


def read(series: Series, from_s: int, to_s: int, step_s: int) -> dict[int, bytes]:
    """Return the joined records of each step."""
    steps: dict[int, bytes] = {}
    for second, record in series.read(from_s, to_s, step_s):
        start_s = second - second % step_s
        steps[start_s] = steps.get(start_s, b"") + record
    return steps


class SeriesTests(SynchronousTestCase):
    @examples(50)
    @given(
        st.lists(st.tuples(st.integers(0, 9), st.binary(min_size=1, max_size=3), st.booleans()), max_size=80),
        st.sampled_from((1, 2, 5, 10, 15, 20)),
        st.integers(0, 60),
        st.integers(0, 20),
    )
    def test_a_step_has_all_its_records_whenever_the_series_was_compacted(
        self, puts: list[tuple[int, bytes, bool]], step_s: int, first_step: int, count: int
    ) -> None:
        series = Series(joined, SMALL_TIERS)
        added = []
        second = 0
        for distance, record, is_compacted in puts:
            second += distance
            series.add_record(second, record)
            added.append((second, record))
            if is_compacted:
                series.compact(second, 0)
        from_s = first_step * step_s
        to_s = from_s + count * step_s
        width_s = max(width for width, _ in SMALL_TIERS if step_s % width == 0)
        kept_s = second - next(keep_s for width, keep_s in SMALL_TIERS if width == width_s)
        expected: dict[int, bytes] = {}
        for at, record in added:
            if from_s <= at < to_s:
                expected[at - at % step_s] = expected.get(at - at % step_s, b"") + record
        found = read(series, from_s, to_s, step_s)
        self.assertEqual(
            {at: record for at, record in found.items() if at > kept_s},
            {at: record for at, record in expected.items() if at > kept_s},
        )
        self.assertLessEqual(found.keys(), expected.keys())

    def test_records_that_are_too_old_for_their_tier_or_for_the_log_are_deleted(self) -> None:
        series = Series(joined, SMALL_TIERS)
        for second in range(1_000):
            series.add_record(second, b"x")
            series.compact(second, 0)
        self.assertEqual(min(read(series, 0, 1_000, 1)), 979)
        self.assertEqual(min(read(series, 0, 1_000, 5)), 900)
        self.assertEqual(min(read(series, 0, 1_000, 10)), 600)
        series.compact(999, 975)
        self.assertEqual((min(read(series, 0, 1_000, 5)), min(read(series, 0, 1_000, 10))), (975, 970))
        series.compact(10**12, 10**12)
        self.assertTrue(series.is_empty)

    def test_a_reader_gets_records_that_are_deleted_while_it_reads(self) -> None:
        series = Series(joined, SMALL_TIERS)
        for second in range(10):
            series.add_record(second, b"%d" % second)
        reading = series.read(0, 10, 1)
        first = next(reading)
        series.compact(10**6, 10**6)
        self.assertEqual([first, *reading], [(second, b"%d" % second) for second in range(10)])

    def test_beyond_the_limit_the_oldest_records_are_deleted(self) -> None:
        series = Series(joined, SMALL_TIERS)
        for second in range(400):
            series.add_record(second, bytes(50))
            series.compact(second, 0)
        series.shrink_to(10_000)
        self.assertLessEqual(series.memory_bytes, 10_000)
        self.assertEqual(max(read(series, 0, 400, 10)), 390)
        series.shrink_to(0)
        self.assertTrue(series.is_empty)

    def test_answers_do_not_use_the_oldest_minute_of_a_tier(self) -> None:
        for width_s, keep_s in TIERS:
            self.assertEqual(finest_width_s(keep_s - 60), width_s)
        self.assertEqual([finest_width_s(minutes * 60) for minutes in (0, 5, 15, 60, 1_440)], [1, 1, 5, 10, 60])
        self.assertEqual(finest_width_s(10**9), 60)

    def test_each_width_divides_the_next_one(self) -> None:
        for (finer_s, _), (coarser_s, _) in pairwise(TIERS):
            self.assertEqual(coarser_s % finer_s, 0)
