"""Tests of ``vizd.monitoring.log_output``: which events are logged."""

from functools import partial

from twisted.logger import LogEvent, Logger, LogLevel
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

from vizd.monitoring.log_format import FORMATS
from vizd.monitoring.log_output import EventFilter, write_events

LEVELS = ("debug", "info", "warn", "error", "critical")


def note_level(levels: list[str], event: LogEvent) -> None:
    levels.append(event["log_level"].name)


class EventFilterTests(SynchronousTestCase):
    def written(self, lowest: str, namespace: str) -> list[str]:
        """Log an event at each level, and return the levels that were written."""
        written: list[str] = []
        observer = partial(note_level, written)
        log = Logger(namespace=namespace, observer=EventFilter(observer, lowest))
        for level in LEVELS:
            log.emit(LogLevel.levelWithName(level), "hello")
        return written

    def test_events_of_vizd_are_written_from_the_configured_level_on(self) -> None:
        for index, lowest in enumerate(LEVELS[:4]):
            self.assertEqual(self.written(lowest, "vizd.web.site"), list(LEVELS[index:]))

    def test_events_of_other_packages_are_written_from_warn_on(self) -> None:
        for namespace in ("OpenSSL", "twisted.internet.base", "log_legacy", "vizdish"):
            self.assertEqual(self.written("debug", namespace), ["warn", "error", "critical"])
            self.assertEqual(self.written("error", namespace), ["error", "critical"])

    def test_of_autobahn_only_exceptions_are_written(self) -> None:
        self.assertEqual(self.written("debug", "autobahn.websocket"), [])
        written: list[str] = []
        observer = partial(note_level, written)
        log = Logger(namespace="autobahn.websocket", observer=EventFilter(observer, "info"))
        log.error("Firing signal failed: {fail}", fail=Failure(ValueError("no")))
        self.assertEqual(written, ["error"])

    def test_printed_text_is_written(self) -> None:
        self.assertEqual(self.written("info", "stderr"), list(LEVELS[1:]))


class WriterTests(SynchronousTestCase):
    def test_the_output_gets_the_level_and_the_lines(self) -> None:
        written: list[tuple[str, str]] = []
        writer = partial(write_events, written.extend, FORMATS["text"])
        log = Logger(namespace="vizd.x", observer=lambda event: writer([event]))
        log.warn("no")
        [(level, lines)] = written
        self.assertEqual(level, "warn")
        self.assertRegex(lines, r"^\S+Z warn  x         no\n$")
