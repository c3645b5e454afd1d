"""Tests of ``vizd.monitoring.log_output``."""

import logging

from twisted.logger import LogLevel, capturedLogs, formatEvent
from twisted.trial.unittest import SynchronousTestCase

from vizd.monitoring.log_output import TwistedLogHandler


class TwistedLogHandlerTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.log = logging.Logger("grpc.aio")
        self.log.addHandler(TwistedLogHandler())

    def test_a_record_keeps_its_source_level_and_text(self) -> None:
        with capturedLogs() as events:
            self.log.warning("%d {calls} failed", 3)
            self.log.debug("hello")
        self.assertEqual(
            [(event["log_namespace"], event["log_level"], formatEvent(event)) for event in events],
            [("grpc.aio", LogLevel.warn, "3 {calls} failed"), ("grpc.aio", LogLevel.debug, "hello")],
        )

    def test_an_exception_keeps_its_traceback(self) -> None:
        with capturedLogs() as events:
            try:
                raise ZeroDivisionError
            except ZeroDivisionError:
                self.log.exception("a task failed")
        [event] = events
        self.assertEqual((event["log_level"], formatEvent(event)), (LogLevel.error, "a task failed"))
        self.assertIn("test_log_stdlib", event["log_failure"].getTraceback())
        self.flushLoggedErrors(ZeroDivisionError)
