"""Combine the messages of publishers into windows of the log.

The caller of ``tick`` passes the messages and the time.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from vizd.eventlog.clock import LogClock
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import PublisherMark, WindowDraft
from vizd.events.facet import Facet

__all__ = ["ReceivedMessage", "Coalescer"]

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


class Coalescer:
    """Combine the messages of each tick into one window.

    A tick without messages makes no window, but there is at least one window a second. A tick with more events than one
    message to a dashboard may contain makes several windows.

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
