"""The log observer for ``twistd``: selects events, limits repeated ones, and writes them."""

import logging
import threading
from collections.abc import Callable, Mapping
from typing import Any

from twisted.logger import ILogObserver, LogEvent, LogLevel
from zope.interface import implementer

from vizd.monitoring.log_format import FORMATS, level_of
from vizd.monitoring.outputs import Output, select_output
from vizd.monitoring.rate_limit import LogRateLimiter
from vizd.monitoring.stdlib import TwistedLogHandler

__all__ = ["EventFilter", "Writer", "create_observer"]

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
        """See ``ILogObserver``."""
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
        """See ``ILogObserver``."""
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
