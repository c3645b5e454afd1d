"""Tests of ``vizd.monitoring.log_rate_limit``."""

from typing import Any

from twisted.internet.task import Clock
from twisted.logger import Logger, LogLevel
from twisted.trial.unittest import SynchronousTestCase

from vizd.monitoring.log_format import message_of
from vizd.monitoring.log_rate_limit import LogRateLimiter


class LogRateLimiterTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.passed: list[dict[str, Any]] = []
        self.limiter = LogRateLimiter(self.passed.append, self.clock.callLater, self.clock.seconds)
        self.log = Logger(namespace="vizd.x", observer=self.limiter)

    def messages(self) -> list[str]:
        """Return the messages that were forwarded since the last call."""
        messages = [message_of(event) for event in self.passed]
        self.passed.clear()
        return messages

    def test_five_similar_warnings_are_forwarded_and_the_others_summarised_after_a_minute(self) -> None:
        for number in range(1_239):
            self.log.warn("the disk of {node} is full", node=number)
        self.assertEqual(self.messages(), [f"the disk of {number} is full" for number in range(5)])
        self.clock.advance(59.9)
        self.assertEqual(self.messages(), [])
        self.clock.advance(0.1)
        [event] = self.passed
        self.assertEqual(self.messages(), ["... 1,234 more in the last 60 s, such as: the disk of 5 is full"])
        self.assertEqual((event["log_level"], event["log_namespace"], event["more"]), (LogLevel.warn, "vizd.x", 1_234))
        self.assertEqual(event["log_time"], 60)

    def test_each_minute_has_its_own_limit(self) -> None:
        for _ in range(2):
            for _ in range(7):
                self.log.error("no")
            self.clock.advance(60)
            self.assertEqual(self.messages(), ["no"] * 5 + ["... 2 more in the last 60 s, such as: no"])
        self.clock.advance(600)
        self.assertEqual((self.messages(), self.clock.getDelayedCalls()), ([], []))

    def test_events_below_warn_are_not_limited(self) -> None:
        for _ in range(100):
            self.log.info("a client disconnected")
        self.assertEqual(len(self.messages()), 100)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_events_with_another_source_format_or_subject_are_not_similar(self) -> None:
        other = Logger(namespace="vizd.y", observer=self.limiter)
        for _ in range(9):
            self.log.warn("a {x}", x=1)
            self.log.warn("b {x}", x=1)
            other.warn("a {x}", x=1)
            self.log.critical("{rule}", rule="two-leaders", about="two-leaders")
            self.log.critical("{rule}", rule="node-dead", about="node-dead")
        self.assertEqual(len(self.messages()), 25)

    def test_failures_are_limited_and_keep_their_tracebacks(self) -> None:
        for _ in range(6):
            try:
                raise OSError("the disk is full")
            except OSError:
                self.log.failure("a tick failed")
        self.assertEqual([type(event["log_failure"].value) for event in self.passed], [OSError] * 5)

    def test_the_number_of_groups_is_limited_and_further_events_are_one_group(self) -> None:
        for number in range(LogRateLimiter.MAX_GROUPS + 50):
            self.log.warn("{x}", x=number, about=str(number))
        self.assertEqual(len(self.messages()), LogRateLimiter.MAX_GROUPS + 5)
        self.assertEqual(len(self.clock.getDelayedCalls()), LogRateLimiter.MAX_GROUPS + 1)
        self.clock.advance(60)
        self.assertEqual(self.messages(), ["... 45 more in the last 60 s, such as: 1005"])

    def test_flush_writes_the_summaries_at_once(self) -> None:
        for _ in range(8):
            self.log.warn("no")
        self.limiter.flush()
        self.assertEqual(self.messages()[5:], ["... 3 more in the last 60 s, such as: no"])
        self.clock.advance(60)
        self.assertEqual(self.messages(), [])

    def test_flush_writes_a_summary_at_the_level_of_its_events(self) -> None:
        for _ in range(6):
            self.log.error("no")
        self.limiter.flush()
        self.assertEqual([event["log_level"] for event in self.passed], [LogLevel.error] * 6)

    def test_errors_are_not_hidden_by_warnings_with_the_same_format(self) -> None:
        for level in (LogLevel.warn, LogLevel.error):
            for _ in range(6):
                self.log.emit(level, "no")
        self.clock.advance(60)
        levels = [event["log_level"].name for event in self.passed]
        self.assertEqual(levels, ["warn"] * 5 + ["error"] * 5 + ["warn", "error"])

    def test_events_without_room_for_a_group_are_summarised_at_their_own_level(self) -> None:
        for number in range(LogRateLimiter.MAX_GROUPS + 1):
            self.log.warn("{x}", x=number, about=str(number))
        for _ in range(6):
            self.log.error("no")
        self.passed.clear()
        self.clock.advance(60)
        self.assertEqual([(event["log_level"], event["more"]) for event in self.passed], [(LogLevel.error, 1)])
