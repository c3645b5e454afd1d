"""Tests of ``vizd.eventlog.redis.clock``."""

import time

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.redis import OTHER, Logs, numbered_events
from tests.support.log_lines import logged
from vizd.eventlog.redis.clock import RedisClock

HOUR_MS = 3_600_000


class ClockTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = RedisClock()

    def test_small_differences_are_ignored(self) -> None:
        for time_ms in (1_000, 1_090, 900):
            self.clock.process_time(time_ms, 1_000, 1_001)
            self.assertEqual(self.clock.ahead_ms, 0)

    def test_a_large_difference_is_known_until_the_clock_is_set(self) -> None:
        self.clock.process_time(time_ms=HOUR_MS + 1_001, sent_ms=1_000, received_ms=1_002)
        self.assertEqual(self.clock.ahead_ms, HOUR_MS)
        self.clock.process_time(HOUR_MS + 2_050, 2_000, 2_002)
        self.assertEqual(self.clock.ahead_ms, HOUR_MS, "a change of 50 ms is ignored")
        self.clock.process_time(3_001, 3_000, 3_004)
        self.assertEqual(self.clock.ahead_ms, 0)

    def test_a_difference_is_a_warning_and_its_end_is_not(self) -> None:
        with logged() as lines:
            self.clock.process_time(1_001, 6_000, 6_002)
            self.clock.process_time(7_001, 7_000, 7_002)
        self.assertEqual([level.name for level, _ in lines], ["warn", "info"])
        self.assertIn("is 5.0 s ahead of that of Redis", lines[0][1])
        self.assertIn("agrees with that of Redis again", lines[1][1])

    def test_a_slow_answer_does_not_change_the_difference(self) -> None:
        self.clock.process_time(1_010, 1_000, 6_000)
        self.clock.process_time(5_990, 1_000, 6_000)
        self.assertEqual(self.clock.ahead_ms, 0)


class WrongClockTests(Logs):
    """Three daemons, whose clocks are an hour ahead, right, and an hour behind."""

    async def test_the_log_has_the_time_of_redis(self) -> None:
        url = self.redis().url
        clocks = [lambda: time.time() + 3_600, time.time, lambda: time.time() - 3_600]
        logs = [await self.opened(url, nodes=(node,), wall_s=wall_s) for node, wall_s in enumerate(clocks, 1)]
        started_ms = int(time.time() * 1_000)
        for number in range(30):
            log = logs[number % 3]
            log.append(numbered_events(number, 0, OTHER, log.now_ms()))
            await log.flush()
        await self.until(lambda: logs[1].head.seq == 30)
        window = logs[1].window_after(logs[1].oldest)
        assert window is not None
        ended_ms = int(time.time() * 1_000)
        self.assertTrue(
            started_ms - 1_000 < window.start_ms < ended_ms + 1_000, (started_ms, window.start_ms, ended_ms)
        )
        # Each window is 50 ms long and starts at the end of the one before.
        self.assertLess((logs[1].head.end_ms or 0), ended_ms + 30 * 50)
