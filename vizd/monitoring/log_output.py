"""The log observer for ``twistd``: selects events, limits repeated ones, and writes them."""

import logging
import os
import signal
import sys
import syslog
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from io import TextIOWrapper
from typing import Any

from twisted.logger import ILogObserver, LogEvent, Logger, LogLevel
from twisted.python.failure import Failure
from twisted.python.logfile import LogFile
from zope.interface import implementer

from vizd.monitoring.log_format import FORMATS, level_of, message_of

__all__ = ["EventFilter", "Writer", "create_observer", "Output", "select_output", "LogRateLimiter", "TwistedLogHandler"]

Output = Callable[[str, str], None]
"""Takes the name of the level, and one or more lines."""

MAX_FILE_BYTES = 10 << 20
MAX_OLD_FILES = 10
"""A file is rotated at ``MAX_FILE_BYTES``, and ``MAX_OLD_FILES`` old ones are kept: at most 110 MiB, enough for days
of normal operation."""
_PRIORITIES = {
    "debug": syslog.LOG_DEBUG,
    "info": syslog.LOG_INFO,
    "warn": syslog.LOG_WARNING,
    "error": syslog.LOG_ERR,
    "critical": syslog.LOG_CRIT,
}


class _LogFile(LogFile):
    """A log file that other programs may move."""

    def rotate_or_reopen(self) -> None:
        """Rotate the file. If another program has moved it, create a new one under its name."""
        if not self.reopen_if_moved():
            self.rotate()

    def reopen_if_moved(self) -> bool:
        """If another program has moved the file, create a new one under its name. Return whether it has."""
        try:
            is_there = os.path.samestat(os.stat(self.path), os.fstat(self._file.fileno()))  # noqa: PTH116
        except FileNotFoundError:
            is_there = False
        if not is_there:
            self.reopen()
        return not is_there


def select_output(twistd: Mapping[str, Any], reactor: Any) -> Output:
    """Return the output that the options of ``twistd`` select.

    :param twistd: its options ``syslog``, ``prefix``, ``logfile`` and ``nodaemon``.
    :raises SystemExit: the file cannot be opened, or the output would be lost; with a message of one line.
    """
    if twistd.get("syslog"):
        syslog.openlog(twistd.get("prefix") or "norikv-vizd", syslog.LOG_PID, syslog.LOG_DAEMON)
        return _to_syslog
    path = twistd.get("logfile") or ""
    if twistd.get("nodaemon") and path in ("", "-"):
        return _to_stdout()
    if path == "-":
        raise SystemExit("vizd: --logfile: '-' is wrong: a background process has no stdout; use a file, or --nodaemon")
    try:
        file = _LogFile.fromFullPath(path or "twistd.log", rotateLength=MAX_FILE_BYTES, maxRotatedFiles=MAX_OLD_FILES)
    except OSError as why:
        raise SystemExit(
            f"vizd: --logfile: {path!r} is wrong: {why.strerror}; use a file that can be written"
        ) from None
    signal.signal(signal.SIGUSR1, lambda *_: reactor.callFromThread(file.rotate_or_reopen))
    signal.signal(signal.SIGHUP, lambda *_: reactor.callFromThread(file.reopen_if_moved))
    return _to_file(file)


def _to_file(file: Any) -> Output:
    def write(_: str, lines: str) -> None:
        file.write(lines)
        file.flush()

    return write


def _to_stdout() -> Output:
    if isinstance(sys.stdout, TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # Some terminals cannot show all characters.
    return _to_file(sys.stdout)


def _to_syslog(level: str, lines: str) -> None:
    for line in lines.splitlines():
        syslog.syslog(_PRIORITIES.get(level, syslog.LOG_INFO), line)


_Key = tuple[str, str, str]


@dataclass(slots=True)
class _EventGroup:
    """Similar events since the first one, or since the last summary.

    :ivar forwarded: the number of logged ones.
    :ivar suppressed: the number of others.
    :ivar example: the message of the first one that was not logged.
    """

    forwarded: int = 0
    suppressed: int = 0
    example: str = ""


@implementer(ILogObserver)
class LogRateLimiter:
    """Forwards all events below ``warn``, and the first ``BURST`` similar events from ``warn`` on in ``INTERVAL_S``.

    Events are similar if they have the same source, format and field ``about``. The field distinguishes events that
    have the same format but different subjects. Can be called from any thread.

    :cvar MAX_GROUPS: the number of groups of similar events; all further events are one group.
    """

    BURST = 5
    INTERVAL_S = 60
    MAX_GROUPS = 1_000
    _OTHER_EVENTS: _Key = ("", "", "")

    def __init__(
        self,
        observer: ILogObserver,
        call_later: Callable[[float, Callable[[], None]], object],
        now_s: Callable[[], float] = time.time,
    ) -> None:
        """
        :param call_later: calls a function after a number of seconds; it has to be thread-safe.
        :param now_s: seconds since the Unix epoch.
        """
        self._observer = observer
        self._call_later = call_later
        self._now_s = now_s
        self._lock = threading.RLock()  # Reentrant: the next observer may log something itself.
        self._groups: dict[_Key, _EventGroup] = {}

    def __call__(self, event: LogEvent) -> None:
        if level_of(event) < LogLevel.warn:
            self._observer(event)
            return
        with self._lock:
            key = self._key(event)
            trouble = self._groups.get(key)
            if trouble is None:
                trouble = self._groups[key] = _EventGroup()
                self._call_later(self.INTERVAL_S, lambda: self._end_interval(key, event["log_level"]))
            if trouble.forwarded < self.BURST:
                trouble.forwarded += 1
                self._observer(event)
            else:
                trouble.example = trouble.example or message_of(event)
                trouble.suppressed += 1

    def _key(self, event: LogEvent) -> _Key:
        names = (event.get("log_namespace"), event.get("log_format"), event.get("about", ""))
        key: _Key = (str(names[0]), str(names[1]), str(names[2]))
        return key if key in self._groups or len(self._groups) < self.MAX_GROUPS else self._OTHER_EVENTS

    def _end_interval(self, key: _Key, level: object) -> None:
        with self._lock:
            trouble = self._groups.pop(key, None)
            if trouble is not None and trouble.suppressed:
                self._observer(
                    {
                        "log_time": self._now_s(),
                        "log_level": level,
                        "log_namespace": key[0],
                        "log_format": "... {more:,} more in the last {seconds} s, such as: {like}",
                        "more": trouble.suppressed,
                        "seconds": self.INTERVAL_S,
                        "like": trouble.example,
                    }
                )

    def flush(self) -> None:
        """Log all summaries now. Called when the reactor stops."""
        with self._lock:
            for key in list(self._groups):
                self._end_interval(key, LogLevel.warn)


class TwistedLogHandler(logging.Handler):
    """Forwards records from any thread."""

    def emit(self, record: logging.LogRecord) -> None:
        log = Logger(namespace=record.name)
        level = _level(record.levelno)
        error = record.exc_info[1] if record.exc_info else None
        if error is None:
            log.emit(level, "{text}", text=record.getMessage(), about=str(record.msg))
        else:
            failure = Failure(error, type(error), error.__traceback__)
            log.failure("{text}", failure, level, text=record.getMessage(), about=str(record.msg))


def _level(number: int) -> Any:
    for least, level in (
        (logging.CRITICAL, LogLevel.critical),
        (logging.ERROR, LogLevel.error),
        (logging.WARNING, LogLevel.warn),
        (logging.INFO, LogLevel.info),
    ):
        if number >= least:
            return level
    return LogLevel.debug


_OWN_SOURCES = ("vizd", "stdout", "stderr")
"""These sources are logged from ``--log-level`` on, all others from ``warn`` on. At lower levels Twisted logs its
sockets, and Autobahn the headers of each request, including tokens."""
_AUTOBAHN = "autobahn"
_EXCEPTION_FIELDS = frozenset(("fail", "log_failure"))
"""Of Autobahn only exceptions are logged. Its other warnings are about clients that broke the protocol or disappeared,
and the daemon logs the end of each connection itself."""


@implementer(ILogObserver)
class Writer:
    """Formats and writes each event."""

    def __init__(self, output: Output, line: Callable[[LogEvent], str]) -> None:
        self._output = output
        self._line = line
        self._lock = threading.RLock()  # Lines of two threads do not mix.

    def __call__(self, event: LogEvent) -> None:
        lines = self._line(event)
        with self._lock:
            self._output(level_of(event).name, lines)


@implementer(ILogObserver)
class EventFilter:
    """Forwards the events that are logged."""

    def __init__(self, observer: ILogObserver, lowest_level: str) -> None:
        """
        :param lowest_level: the name of the lowest level to log.
        """
        self._observer = observer
        self._lowest_level = LogLevel.levelWithName(lowest_level)

    def __call__(self, event: LogEvent) -> None:
        who = str(event.get("log_namespace")).split(".")[0]
        if who == _AUTOBAHN and not _EXCEPTION_FIELDS.intersection(event):
            return
        if level_of(event) >= (self._lowest_level if who in _OWN_SOURCES else max(self._lowest_level, LogLevel.warn)):
            self._observer(event)


def create_observer(level: str, log_format: str, twistd: Mapping[str, Any], reactor: Any) -> ILogObserver:
    """Return the log observer of the daemon.

    :param level: ``--log-level``.
    :param log_format: ``--log-format``.
    :param twistd: the options of ``twistd``.
    :raises SystemExit: see ``select_output``.
    """

    def later(seconds: float, function: Callable[[], None]) -> None:
        reactor.callFromThread(reactor.callLater, seconds, function)

    calm = LogRateLimiter(Writer(select_output(twistd, reactor), FORMATS[log_format]), later)
    reactor.addSystemEventTrigger("after", "shutdown", calm.flush)
    logging.getLogger().addHandler(TwistedLogHandler())
    observer: ILogObserver = EventFilter(calm, level)
    return observer
