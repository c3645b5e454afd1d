"""Combines the messages that publishers have sent since the last tick into windows, and appends them to the log.

The coalescer calls ``WindowBuilder.tick`` with the messages and the time.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, field

import msgspec

from vizd.eventlog.clock import LogClock
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.requests import Carried, marks_of_requests
from vizd.eventlog.window import WindowDraft
from vizd.events.facet import Facet

__all__ = ["ReceivedMessage", "WindowBuilder"]

ROUNDING_MS = 5
"""The time of the log may advance this much more than the monotonic clock, because both are rounded. More is a jump."""


class ReceivedMessage(msgspec.Struct, frozen=True):
    """A decoded message of a publisher, or a change of its connection.

    :ivar facets: for each event, the properties that filters test.
    :ivar fragments: each event as JSON.
    :ivar size_bytes: the size of the fragments.
    """

    mark: PublisherMark
    facets: list[Facet]
    fragments: list[bytes]
    size_bytes: int

    @classmethod
    def of_mark(cls, mark: PublisherMark) -> ReceivedMessage:
        """Return a message without events."""
        return cls(mark, facets=[], fragments=[], size_bytes=0)


class _Instant(msgspec.Struct, frozen=True):
    """One moment, by two clocks."""

    log_ms: int
    monotonic_ms: int


@dataclass(slots=True)
class _Content:
    """The joined messages of one window."""

    facets: list[Facet] = field(default_factory=list)
    fragments: list[bytes] = field(default_factory=list)
    marks: list[PublisherMark] = field(default_factory=list)
    requests: Sequence[Carried] = ()


class WindowBuilder:
    """Combines the messages of each tick into one window.

    A tick without messages usually makes no window. A tick whose events exceed the limits makes several.

    :ivar appended_count: the number of windows that it has appended.
    :ivar quiet_until_ms: when an empty window is due, if no messages arrive; by the monotonic clock of ``tick``.
    :cvar QUIET_MS: after this time without a window there is an empty one, so that readers of the log see time pass in
        a silent cluster, too.
    :cvar MAX_WINDOW_EVENTS: the most events that a batch to a dashboard should have (``docs/reference/websocket.md``,
        "Batches"). A received message is never divided, so the receiver keeps each within both limits.
    :cvar MAX_WINDOW_BYTES: the limit of their JSON. A window is never divided among batches, and a batch must fit in
        1 MiB. The other 32 KiB are for its keys, and for the commas of up to 20,000 events.
    """

    QUIET_MS = 1_000
    MAX_WINDOW_EVENTS = 10_000
    MAX_WINDOW_BYTES = (1024 - 32) << 10

    def __init__(self, log: ILog, now_ms: int, monotonic_ms: int, suspended_ms: Callable[[], int] = lambda: 0) -> None:
        """The first window starts at ``now_ms``, or at the end of the newest window of the log if that is later.

        :param now_ms: the wall clock in milliseconds since the Unix epoch.
        :param monotonic_ms: a clock that does not jump.
        :param suspended_ms: returns for how long that clock has stood still, because the machine was suspended.
        """
        self._log = log
        self._read_suspended_ms = suspended_ms
        self._suspended_ms = suspended_ms()
        self.appended_count = 0
        start_ms = max(now_ms, log.head.end_ms or 0)
        self._clock = LogClock(start_ms, monotonic_ms + self._suspended_ms)
        self._last_tick = _Instant(start_ms, monotonic_ms)
        self._last_append = self._last_tick
        self.quiet_until_ms = monotonic_ms + self.QUIET_MS

    @property
    def complete_before_ms(self) -> int:
        """The log has stored each window with events that starts before this time."""
        return self._log.next_start_ms(self._last_tick.log_ms)

    def request_window(self, end_ms: int, due_ms: int) -> None:
        """Make an empty window due, unless one has reached ``end_ms`` already. The next window ends the request.

        :param due_ms: when the time of the log is ``end_ms``, by the monotonic clock of ``tick``.
        """
        if self._last_append.log_ms < end_ms:
            self.quiet_until_ms = min(self.quiet_until_ms, due_ms)

    def peek_log_ms(self, now_ms: int, monotonic_ms: int) -> int:
        """Return the time of the log. The parameters are those of ``tick``."""
        # A copy, because a clock that is read every few milliseconds cannot slow down.
        return self._read_clock(copy(self._clock), now_ms, monotonic_ms).log_ms

    def restart_window(self, now_ms: int, monotonic_ms: int) -> None:
        """Let the next window with events start now. No message may be waiting. The parameters are as for ``tick``."""
        self._last_tick = self._read_clock(self._clock, now_ms, monotonic_ms)

    def tick(
        self,
        messages: Iterable[ReceivedMessage],
        now_ms: int,
        monotonic_ms: int,
        requests: Sequence[Carried] = (),
    ) -> None:
        """Append the messages since the last tick, and after them the requests of operators.

        :param now_ms: the wall clock in milliseconds since the Unix epoch; it may jump.
        :param monotonic_ms: a clock that does not jump.
        """
        now = self._read_clock(self._clock, now_ms, monotonic_ms)
        contents = list(self._join_messages(messages))
        if requests:
            contents = contents or [_Content()]
            contents[-1].marks += marks_of_requests(requests)
            contents[-1].requests = requests
        if contents:
            self._append(contents, self._last_tick, now)
        elif monotonic_ms >= self.quiet_until_ms:
            # An empty window covers all the time since the last window.
            self._append([_Content()], self._last_append, now)
        self._last_tick = now

    def _read_clock(self, clock: LogClock, now_ms: int, monotonic_ms: int) -> _Instant:
        # A single reading can be too low, and the time of the log must not go back.
        self._suspended_ms = max(self._suspended_ms, self._read_suspended_ms())
        log_ms = clock.read(now_ms, monotonic_ms + self._suspended_ms, log_end_ms=self._log.head.end_ms or 0)
        return _Instant(log_ms, monotonic_ms)

    def _join_messages(self, messages: Iterable[ReceivedMessage]) -> Iterator[_Content]:
        """Yield the content of as few windows as the limits allow."""
        content = _Content()
        size_bytes = 0
        for message in messages:
            is_full = (
                len(content.fragments) + len(message.fragments) > self.MAX_WINDOW_EVENTS
                or size_bytes + message.size_bytes > self.MAX_WINDOW_BYTES
            )
            if is_full and content.marks:
                yield content
                content = _Content()
                size_bytes = 0
            content.facets += message.facets
            content.fragments += message.fragments
            content.marks.append(message.mark)
            size_bytes += message.size_bytes
        if content.marks:
            yield content

    def _append(self, contents: Sequence[_Content], start: _Instant, end: _Instant) -> None:
        """Append a window for each content. They share the time equally, so that they do not overlap."""
        length_ms = _length_ms(start, end)
        # After a jump, this is later than ``start``. Before the jump, the events could be deleted at once as too old.
        opened_ms = end.log_ms - length_ms
        for index, content in enumerate(contents):
            from_ms = length_ms * index // len(contents)
            to_ms = length_ms * (index + 1) // len(contents)
            draft = WindowDraft(
                opened_ms=opened_ms + from_ms,
                length_ms=to_ms - from_ms,
                facets=content.facets,
                fragments=content.fragments,
                marks=content.marks,
                requests=content.requests,
            )
            self._log.append(draft)
            self.appended_count += 1
        self._last_append = end
        self.quiet_until_ms = end.monotonic_ms + self.QUIET_MS


def _length_ms(start: _Instant, end: _Instant) -> int:
    """Return the length of a window between two moments."""
    passed_ms = end.monotonic_ms - start.monotonic_ms
    advanced_ms = end.log_ms - start.log_ms
    if advanced_ms > passed_ms + ROUNDING_MS:
        # The time of the log has jumped ahead. The jump is not part of the window.
        return passed_ms
    # The next window starts exactly where this one ends.
    return advanced_ms
