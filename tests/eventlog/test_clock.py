"""Tests of ``vizd.eventlog.clock``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.eventlog.clock import MAX_CORRECTION_MS, SLOWDOWN_DIVISOR, STEP_FOLLOWED_AFTER_MS, LogClock

START_MS = 1_764_547_200_000
HOUR_MS = 3_600_000


class LogClockTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = LogClock(START_MS, 0)
        self.monotonic_ms = 0

    def advance(self, duration_ms: int, ahead_ms: int = 0, step_ms: int = 1_000) -> int:
        """Let time pass, and return the time of the log since the start.

        :param ahead_ms: the wall clock minus the true time.
        """
        for _ in range(duration_ms // step_ms):
            self.monotonic_ms += step_ms
            now_ms = self.clock.read(START_MS + self.monotonic_ms + ahead_ms, self.monotonic_ms)
        return now_ms - START_MS

    def test_it_follows_small_corrections_of_the_wall_clock(self) -> None:
        self.assertEqual(self.advance(10_000, ahead_ms=MAX_CORRECTION_MS), 11_000)
        self.assertEqual(self.advance(10_000, ahead_ms=200), 20_200)

    def test_it_ignores_a_wall_clock_that_is_wrong_for_less_than_a_minute(self) -> None:
        for ahead_ms in (24 * HOUR_MS, -HOUR_MS, -START_MS):
            before_ms = self.monotonic_ms
            wrong_for_ms = STEP_FOLLOWED_AFTER_MS - 1_000
            self.assertEqual(self.advance(wrong_for_ms, ahead_ms), before_ms + wrong_for_ms)
            self.advance(1_000)

    def test_it_ignores_a_wall_clock_that_keeps_jumping(self) -> None:
        for number in range(100):
            self.advance(10_000, ahead_ms=HOUR_MS * (number % 7 - 3))
        self.assertEqual(self.advance(1_000), 1_001_000)

    def test_it_follows_a_step_ahead_that_lasts(self) -> None:
        duration_ms = STEP_FOLLOWED_AFTER_MS + 1_000
        self.assertEqual(self.advance(duration_ms, ahead_ms=HOUR_MS), HOUR_MS + duration_ms)

    def test_after_a_step_back_that_lasts_it_is_slower_until_both_agree(self) -> None:
        self.advance(STEP_FOLLOWED_AFTER_MS, -HOUR_MS)
        before_ms = self.advance(1_000, -HOUR_MS)
        self.assertEqual(self.advance(80_000, -HOUR_MS) - before_ms, 80_000 - 80_000 // SLOWDOWN_DIVISOR)
        self.assertEqual(self.advance(HOUR_MS * SLOWDOWN_DIVISOR, -HOUR_MS), self.monotonic_ms - HOUR_MS)

    def test_it_continues_at_the_end_of_a_log_that_is_ahead(self) -> None:
        self.assertEqual(self.clock.read(START_MS + 50, 50, START_MS + HOUR_MS), START_MS + HOUR_MS)
        self.assertEqual(self.clock.read(START_MS + 100, 100, START_MS + HOUR_MS), START_MS + HOUR_MS + 50)

    @given(st.lists(st.tuples(st.integers(0, 20_000), st.integers(0, 2**64)), min_size=1, max_size=50))
    def test_whatever_the_wall_clock_does_it_is_at_most_slowed_down(self, steps: list[tuple[int, int]]) -> None:
        clock = LogClock(START_MS, 0)
        monotonic_ms = 0
        before_ms = START_MS
        for passed_ms, wall_ms in steps:
            monotonic_ms += passed_ms
            now_ms = clock.read(wall_ms, monotonic_ms)
            self.assertGreaterEqual(now_ms - before_ms, passed_ms - passed_ms // SLOWDOWN_DIVISOR)
            before_ms = now_ms
