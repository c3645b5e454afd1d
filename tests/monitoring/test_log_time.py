"""Tests of ``vizd.monitoring.log_time``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import memory_log
from tests.support.log_lines import logged
from vizd.eventlog.window_builder import WindowBuilder
from vizd.monitoring.log_time import LogTimeCheck

START_MS = 1_700_000_000_000
MINUTE_MS = 60_000


class LogTimeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.log = memory_log()
        self.passed_ms = 0
        self.error_ms = 0
        self.builder = WindowBuilder(self.log, self.wall_ms(), 0)
        self.check = LogTimeCheck(self.log, self.wall_ms)
        self.log.listen(self.check.log_changes)

    def wall_ms(self) -> int:
        return START_MS + self.passed_ms + self.error_ms

    def run_clock(self, minutes: int, error_ms: int) -> None:
        self.error_ms = error_ms
        for _ in range(60 * minutes):
            self.passed_ms += 1_000
            self.builder.tick([], self.wall_ms(), self.passed_ms)

    def test_a_clock_that_was_ahead_is_reported_until_the_log_has_nearly_caught_up(self) -> None:
        with logged() as lines:
            self.run_clock(2, error_ms=5 * MINUTE_MS)
            self.run_clock(1, error_ms=0)
            self.assertRegex(self.check.problem, "are 5 min ahead of the clock.* agree again in 40 min")
            self.run_clock(40, error_ms=0)
        self.assertIsNone(self.check.problem)
        self.assertEqual([level.name for level, _ in lines], ["warn", "info"])

    def test_a_small_step_back_is_not_reported(self) -> None:
        with logged() as lines:
            self.run_clock(1, error_ms=0)
            self.run_clock(1, error_ms=-20_000)
        self.assertEqual((self.check.ahead_ms, self.check.problem, lines), (20_000, None, []))
