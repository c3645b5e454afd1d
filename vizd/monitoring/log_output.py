"""The log observer of the daemon, which ``twistd`` installs. Each log event passes three steps:

1. ``EventFilter`` selects events by their level and source.
2. ``LogRateLimiter`` limits repeated warnings and errors.
3. ``Writer`` formats the event with ``log_format``, and writes it to one of the ``log_destinations``.

``TwistedLogHandler`` adds the records of Python's ``logging``, which libraries and the client library use.
"""

import logging
import threading
from collections.abc import Callable, Mapping
from typing import Any

from twisted.logger import ILogObserver, LogEvent, Logger, LogLevel
from twisted.python.failure import Failure
from zope.interface import implementer

from vizd.monitoring.log_destinations import Output, select_output
from vizd.monitoring.log_format import FORMATS, level_of
from vizd.monitoring.log_rate_limit import LogRateLimiter

__all__ = ["EventFilter", "TwistedLogHandler", "Writer", "create_observer"]

_OWN_SOURCES = ("vizd", "stdout", "stderr")
"""``--log-level`` applies to these sources. All others are never logged below ``warn``: there Twisted logs its sockets,
and Autobahn the headers of each request, including tokens."""
_EXCEPTION_FIELDS = frozenset(("fail", "log_failure"))
"""An event of Autobahn that reports an exception has one of these fields."""


def create_observer(level: str, log_format: str, twistd: Mapping[str, Any], reactor: Any) -> ILogObserver:
    """Return the log observer of the daemon, and forward the records of ``logging`` to Twisted.

    :param level: ``--log-level``.
    :param log_format: ``--log-format``.
    :param twistd: the options of ``twistd``.
    :raises SystemExit: the destination can't be used.
    """

    def call_later(seconds: float, function: Callable[[], None]) -> None:
        # Any thread may log, but only that of the reactor may set a timer.
        reactor.callFromThread(reactor.callLater, seconds, function)

    writer = Writer(select_output(twistd, reactor), FORMATS[log_format])
    rate_limiter = LogRateLimiter(writer, call_later)
    reactor.addSystemEventTrigger("after", "shutdown", rate_limiter.flush)
    logging.getLogger().addHandler(TwistedLogHandler())
    observer: ILogObserver = EventFilter(rate_limiter, level)
    return observer


@implementer(ILogObserver)
class EventFilter:
    """Forwards the events that are to be logged."""

    def __init__(self, observer: ILogObserver, lowest_level: str) -> None:
        """:param lowest_level: the name of the lowest level to log."""
        self._observer = observer
        self._lowest_level = LogLevel.levelWithName(lowest_level)

    def __call__(self, event: LogEvent) -> None:
        package, _, _ = str(event.get("log_namespace")).partition(".")
        # Of Autobahn only exceptions are logged. Its other warnings are about clients that broke the protocol or
        # disappeared, and the daemon logs the end of each connection itself.
        if package == "autobahn" and _EXCEPTION_FIELDS.isdisjoint(event):
            return
        lowest_level = self._lowest_level
        if package not in _OWN_SOURCES:
            lowest_level = max(lowest_level, LogLevel.warn)
        if level_of(event) >= lowest_level:
            self._observer(event)


@implementer(ILogObserver)
class Writer:
    """Formats and writes each event. The lines of two threads do not mix."""

    def __init__(self, output: Output, format_event: Callable[[LogEvent], str]) -> None:
        self._output = output
        self._format_event = format_event
        self._lock = threading.RLock()

    def __call__(self, event: LogEvent) -> None:
        lines = self._format_event(event)
        with self._lock:
            self._output(level_of(event).name, lines)


class TwistedLogHandler(logging.Handler):
    """Forwards the records of ``logging`` to ``twisted.logger``, from any thread."""

    def emit(self, record: logging.LogRecord) -> None:
        log = Logger(namespace=record.name)
        level = _twisted_level(record.levelno)
        # The rate limiter tells messages apart by their format, which is always "{text}" here, and by ``about``.
        about = str(record.msg)
        error = record.exc_info[1] if record.exc_info else None
        if error is None:
            log.emit(level, "{text}", text=record.getMessage(), about=about)
        else:
            failure = Failure(error, type(error), error.__traceback__)
            log.failure("{text}", failure, level, text=record.getMessage(), about=about)


def _twisted_level(number: int) -> Any:
    """Return the ``LogLevel`` for a level of ``logging``."""
    if number >= logging.CRITICAL:
        return LogLevel.critical
    if number >= logging.ERROR:
        return LogLevel.error
    if number >= logging.WARNING:
        return LogLevel.warn
    if number >= logging.INFO:
        return LogLevel.info
    return LogLevel.debug
