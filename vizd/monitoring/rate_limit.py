"""Limits repeated warnings: the first ones are logged, the others are counted."""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from twisted.logger import ILogObserver, LogEvent, LogLevel
from zope.interface import implementer

from vizd.monitoring.log_format import level_of, message_of

__all__ = ["LogRateLimiter"]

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
        """See ``ILogObserver``."""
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
