"""The log observer of the daemon, which ``twistd`` installs. Each log event passes four steps:

1. ``EventFilter`` selects events by their level and source.
2. ``LogRateLimiter`` limits repeated warnings and errors.
3. ``LogQueue`` hands them to its thread.
4. ``write_events`` formats them with ``log_format``, and writes them to one of the ``log_destinations``.

``TwistedLogHandler`` adds the records of Python's ``logging``, which libraries and the client library use.
"""

import logging
import signal
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from twisted.logger import ILogObserver, LegacyLogObserverWrapper, LogEvent, Logger, LogLevel, LogPublisher
from twisted.python.failure import Failure
from zope.interface import implementer

from vizd.monitoring.log_destinations import Entry, LogFile, Output, select_output
from vizd.monitoring.log_format import FORMATS, level_of
from vizd.monitoring.log_queue import LogQueue
from vizd.monitoring.log_rate_limit import LogRateLimiter
from vizd.util.reactor_interfaces import IThreadedReactor

__all__ = ["EventFilter", "LogOutput", "TwistedLogHandler", "write_events"]

_OWN_SOURCES = ("vizd", "stdout", "stderr")
"""``--log-level`` applies to these sources. All others are never logged below ``warn``: there Twisted logs its sockets,
and Autobahn the headers of each request, including tokens."""
_EXCEPTION_FIELDS = frozenset(("fail", "log_failure"))
"""An event of Autobahn that reports an exception has one of these fields."""


class LogOutput:
    """The log output of a process. It also forwards the records of ``logging`` to Twisted.

    :ivar observer: for ``twistd``. It never waits.
    """

    def __init__(
        self,
        level: str,
        log_format: str,
        twistd: Mapping[str, Any],
        reactor: IThreadedReactor,
        create_observer: Callable[[], Any] | None,
    ) -> None:
        """
        :param level: ``--log-level``.
        :param log_format: ``--log-format``.
        :param twistd: the options of ``twistd``.
        :param create_observer: the factory that ``--logger`` names; ``None`` without that option.
        :raises SystemExit: the destination can't be used.
        """
        self._reactor = reactor
        self._rate_limiter: LogRateLimiter | None = None
        self.observer: ILogObserver
        if create_observer is not None:
            # The user has selected another observer, which gets all events.
            self._queue = LogQueue(partial(_pass_to_observer, create_observer()))
            self.observer = self._queue
            return
        output = select_output(twistd)
        self._queue = LogQueue(partial(write_events, output, FORMATS[log_format]))
        self._rate_limiter = LogRateLimiter(self._queue, self._call_later)
        self.observer = EventFilter(self._rate_limiter, level)
        logging.getLogger().addHandler(TwistedLogHandler())
        if isinstance(output, LogFile):
            self._call_on_signal(signal.SIGUSR1, output.rotate_or_reopen)
            self._call_on_signal(signal.SIGHUP, output.reopen_if_moved)

    def start(self) -> None:
        """Start to write, after ``twistd`` has forked. Earlier events have waited."""
        self._queue.start()

    def flush(self, timeout_s: float) -> None:
        """Wait until all that has been logged is written, for at most this time. Call it before the process ends."""
        if self._rate_limiter is not None:
            self._rate_limiter.flush()
        self._queue.flush(timeout_s)

    def _call_later(self, seconds: float, function: Callable[[], None]) -> None:
        # Any thread may log, but only that of the reactor may set a timer.
        self._reactor.callFromThread(self._reactor.callLater, seconds, function)

    def _call_on_signal(self, number: int, job: Callable[[], None]) -> None:
        signal.signal(number, lambda *_: self._queue.call_before_next_write(job))


def _pass_to_observer(observer: Any, events: Sequence[LogEvent]) -> None:
    """Pass events to the observer of ``--logger``, which may be one for ``twisted.python.log``."""
    if not ILogObserver.providedBy(observer):
        observer = LegacyLogObserverWrapper(observer)
    # It catches the errors of its observer, so one event does not cost the others.
    publisher = LogPublisher(observer)
    for event in events:
        publisher(event)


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


def write_events(output: Output, format_event: Callable[[LogEvent], str], events: Sequence[LogEvent]) -> None:
    """Format events, and write them in one step."""
    output([Entry(level_of(event).name, format_event(event)) for event in events])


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
