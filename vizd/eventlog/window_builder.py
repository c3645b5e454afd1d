"""Combine the messages of publishers into windows, with times that advance even if the wall clock jumps.

The caller of ``tick`` passes the messages and the time.

Windows are ordered by time, so the time of a log can't go back. If it followed each step of the wall clock, it would
stand still after a step back until the wall clock has caught up, and a step ahead by mistake would be permanent.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import PublisherMark, WindowDraft
from vizd.events.facet import Facet

__all__ = ["ReceivedMessage", "WindowBuilder", "LogClock"]

MAX_CORRECTION_MS = 1_000
"""A running wall clock is corrected by up to this difference. Within it, the log follows the wall clock immediately."""
STEP_FOLLOWED_AFTER_MS = 60_000
"""A greater step of the wall clock counts after it has lasted for this time."""
SLOWDOWN_DIVISOR = 8
"""While the log is ahead of the wall clock, its time advances slower by 1/SLOWDOWN_DIVISOR."""


class LogClock:
    """Compute the time of a log from two clocks, which the caller reads."""

    def __init__(self, now_ms: int, monotonic_ms: int) -> None:
        """:param now_ms: the first time of the log, in milliseconds since the Unix epoch."""
        self._now_ms = now_ms
        self._monotonic_ms = monotonic_ms
        self._offset_ms: int | None = None
        self._offset_since_ms = 0

    def read(self, wall_ms: int, monotonic_ms: int, log_end_ms: int = 0) -> int:
        """Return the time of the log, in milliseconds since the Unix epoch. It never decreases.

        :param wall_ms: the wall clock, which may jump.
        :param monotonic_ms: a clock that does not jump.
        :param log_end_ms: the end of the newest window. Other daemons may have moved the log ahead of this clock.
        """
        passed_ms = monotonic_ms - self._monotonic_ms
        steady_ms = self._now_ms + passed_ms
        if log_end_ms - steady_ms > MAX_CORRECTION_MS:
            steady_ms = log_end_ms
        ahead_ms = steady_ms - wall_ms
        if not self._follows_wall_clock(ahead_ms, wall_ms - monotonic_ms, monotonic_ms):
            now_ms = steady_ms
        elif ahead_ms > 0:
            now_ms = steady_ms - min(ahead_ms, passed_ms // SLOWDOWN_DIVISOR)
        else:
            now_ms = wall_ms
        self._now_ms, self._monotonic_ms = now_ms, monotonic_ms
        return now_ms

    def _follows_wall_clock(self, ahead_ms: int, offset_ms: int, monotonic_ms: int) -> bool:
        """Return whether the wall clock is near, or has kept its distance from the monotonic clock for long enough."""
        if abs(ahead_ms) <= MAX_CORRECTION_MS:
            self._offset_ms = None
            return True
        if self._offset_ms is None or abs(offset_ms - self._offset_ms) > MAX_CORRECTION_MS:
            self._offset_ms, self._offset_since_ms = offset_ms, monotonic_ms
        return monotonic_ms - self._offset_since_ms >= STEP_FOLLOWED_AFTER_MS


ROUNDING_MS = 5
"""In one tick, the log's time advances at most by this much more than the monotonic clock, unless it follows a step of
the wall clock.
"""


@dataclass(frozen=True, slots=True)
class ReceivedMessage:
    """A decoded message of a publisher, or a change of its connection.

    ``facets`` and ``fragments`` have one item for each event. ``size_bytes`` is the size of the fragments.
    """

    mark: PublisherMark
    facets: list[Facet]
    fragments: list[bytes]
    size_bytes: int


class WindowBuilder:
    """Combine the messages of each tick into one window.

    A tick without messages makes no window, but there is at least one window a second. A tick with more events than one
    message to a dashboard may contain makes several windows.

    :ivar appended_count: the number of windows that it has appended.
    :cvar QUIET_MS: after this time without a window there is an empty one, so that folds over the log see time pass in
        a silent cluster, too.
    :cvar MAX_WINDOW_EVENTS: with ``MAX_WINDOW_BYTES``, the limits of one message (``docs/reference/websocket.md``,
        "Batches"). The events of a received message are not divided, so a window may exceed the limits by one message.
    """

    QUIET_MS = 1_000
    MAX_WINDOW_EVENTS = 10_000
    MAX_WINDOW_BYTES = 1 << 20

    def __init__(self, log: ILog, now_ms: int, monotonic_ms: int) -> None:
        """For the times see ``tick``. The first window begins at ``now_ms``, or at the end of the newest window if that
        is later.
        """
        self._log = log
        self.appended_count = 0
        now_ms = max(now_ms, log.head.end_ms or 0)
        self._clock = LogClock(now_ms, monotonic_ms)
        self._opened = self._appended = _Instant(now_ms, monotonic_ms)

    @property
    def quiet_until_ms(self) -> int:
        """When an empty window is due, if no messages arrive; by the monotonic clock of ``tick``."""
        return self._appended.monotonic_ms + self.QUIET_MS

    def tick(self, messages: Iterable[ReceivedMessage], now_ms: int, monotonic_ms: int) -> None:
        """Append the messages since the last tick.

        :param now_ms: the wall clock in milliseconds since the Unix epoch; it may jump.
        :param monotonic_ms: a clock that does not jump.
        """
        now = _Instant(self._clock.read(now_ms, monotonic_ms, self._log.head.end_ms or 0), monotonic_ms)
        windows = list(self._split_messages(messages))
        if windows:
            self._append(windows, self._opened, now)
        elif now.monotonic_ms - self._appended.monotonic_ms >= self.QUIET_MS:
            self._append([_Content()], self._appended, now)  # It covers all the time since the last one.
        self._opened = now

    def _split_messages(self, messages: Iterable[ReceivedMessage]) -> Iterator["_Content"]:
        content, size_bytes = _Content(), 0
        for message in messages:
            is_full = (
                len(content.fragments) + len(message.fragments) > self.MAX_WINDOW_EVENTS
                or size_bytes + message.size_bytes > self.MAX_WINDOW_BYTES
            )
            if is_full and content.marks:
                yield content
                content, size_bytes = _Content(), 0
            content.facets += message.facets
            content.fragments += message.fragments
            content.marks.append(message.mark)
            size_bytes += message.size_bytes
        if content.marks:
            yield content

    def _append(self, windows: Sequence["_Content"], opened: "_Instant", now: "_Instant") -> None:
        """Append ``windows``. Each gets a part of the time, so that they do not overlap."""
        length_ms = now.monotonic_ms - opened.monotonic_ms
        if now.log_ms - opened.log_ms <= length_ms + ROUNDING_MS:
            length_ms = now.log_ms - opened.log_ms  # The next window begins exactly where this one ends.
        for number, content in enumerate(windows):
            from_ms, to_ms = (length_ms * part // len(windows) for part in (number, number + 1))
            draft = WindowDraft(
                opened.log_ms + from_ms, to_ms - from_ms, content.facets, content.fragments, content.marks
            )
            self._log.append(draft)
            self.appended_count += 1
        self._appended = now


@dataclass(frozen=True, slots=True)
class _Instant:
    log_ms: int
    monotonic_ms: int


@dataclass(slots=True)
class _Content:
    facets: list[Facet] = field(default_factory=list)
    fragments: list[bytes] = field(default_factory=list)
    marks: list[PublisherMark] = field(default_factory=list)
