"""Tests of ``ShortHistoryWarning`` in ``vizd.monitoring.announcements``."""

from twisted.logger import capturedLogs
from twisted.trial.unittest import TestCase

from tests.support.eventlog.drafts import draft
from vizd.eventlog.memory import MemoryLog
from vizd.monitoring.announcements import ShortHistoryWarning


class ShortHistoryWarningTests(TestCase):
    def test_it_logs_once_that_the_log_is_shortened_and_once_that_this_has_ended(self) -> None:
        log = MemoryLog("here", 60_000, 400_000)
        log.listen(ShortHistoryWarning(log, 1))
        with capturedLogs() as lines:
            for number in range(1_000):
                log.append(draft(50 * number, 100))
        self.assertEqual([line["log_level"].name for line in lines], ["warn"])
        self.assertEqual(lines[0]["asked"], 1)
        self.assertLess(lines[0]["minutes"], 1)
        with capturedLogs() as lines:
            for number in range(500):
                log.append(draft(10**6 + 1_000 * number, 0))
        self.assertEqual([line["log_level"].name for line in lines], ["info"])

    def test_it_logs_nothing_about_a_log_that_is_not_full(self) -> None:
        log = MemoryLog("here", 60_000, 1 << 30)
        log.listen(ShortHistoryWarning(log, 1))
        with capturedLogs() as lines:
            for number in range(3_000):
                log.append(draft(50 * number, 1))
        self.assertEqual(lines, [])
