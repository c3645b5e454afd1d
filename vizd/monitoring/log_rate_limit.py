"""Limits repeated warnings and errors in the daemon's log output.

Of similar messages, the first few of each minute are logged. One further line says how many more there were.
"""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from twisted.logger import ILogObserver, LogEvent, LogLevel
from zope.interface import implementer

from vizd.monitoring.log_format import level_of, message_of

__all__ = ["LogRateLimiter"]


class _Key(NamedTuple):
    """What similar events have in common."""

    level: LogLevel
    namespace: str = ""
    format: str = ""
    about: str = ""


@dataclass(slots=True)
class _EventGroup:
    """The similar events of one interval, which starts with the first of them.

    :ivar forwarded: the number of logged ones.
    :ivar suppressed: the number of others.
    :ivar example: the message of the first one that was not logged.
    """

    forwarded: int = 0
    suppressed: int = 0
    example: str = ""


@implementer(ILogObserver)
class LogRateLimiter:
    """Forwards at most ``BURST`` similar warnings or errors in ``INTERVAL_S``, and all events of lower levels.

    Events are similar if they have the same level, source, format and field ``about``. The field distinguishes events
    that have the same format but different subjects. Can be called from any thread.

    :cvar MAX_GROUPS: limits the memory. While there are this many groups, further events share one for each level.
    """

    BURST = 5
    INTERVAL_S = 60
    MAX_GROUPS = 1_000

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
        # The lock is reentrant, because the next observer may log something itself.
        self._lock = threading.RLock()
        self._groups: dict[_Key, _EventGroup] = {}

    def __call__(self, event: LogEvent) -> None:
        if level_of(event) < LogLevel.warn:
            self._observer(event)
            return
        with self._lock:
            key = self._key(event)
            group = self._groups.get(key)
            if group is None:
                group = _EventGroup()
                self._groups[key] = group
                self._call_later(self.INTERVAL_S, lambda: self._end_interval(key))
            if group.forwarded < self.BURST:
                group.forwarded += 1
                self._observer(event)
            else:
                group.suppressed += 1
                if not group.example:
                    group.example = message_of(event)

    def _key(self, event: LogEvent) -> _Key:
        key = _Key(
            level=level_of(event),
            namespace=str(event.get("log_namespace")),
            format=str(event.get("log_format")),
            about=str(event.get("about", "")),
        )
        if key in self._groups or len(self._groups) < self.MAX_GROUPS:
            return key
        return _Key(key.level)

    def _end_interval(self, key: _Key) -> None:
        """Log the summary of a group, if it has suppressed events, and forget the group."""
        with self._lock:
            group = self._groups.pop(key, None)
            if group is not None and group.suppressed:
                self._observer(
                    {
                        "log_time": self._now_s(),
                        "log_level": key.level,
                        "log_namespace": key.namespace,
                        "log_format": "... {more:,} more in the last {seconds} s, such as: {like}",
                        "more": group.suppressed,
                        "seconds": self.INTERVAL_S,
                        "like": group.example,
                    }
                )

    def flush(self) -> None:
        """Log all summaries now. Called when the process ends."""
        with self._lock:
            for key in list(self._groups):
                self._end_interval(key)
