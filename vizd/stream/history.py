"""A history: a range of the log that a client has requested, oldest window first, beside its live stream.

``HistoryCursor`` does no I/O. Its owner reads the excerpt that ``next_request`` describes, and passes it to
``add_excerpt``. Live streams that are behind the head request their excerpts in the same way.

Histories over HTTP do not use the cursor. They share its ``EXCERPT_LIMITS``. Their range may have no end, so they
find their last position with ``end_of_range``.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Excerpt, ExcerptLimits, Gap, Position, WindowContents
from vizd.events.selection import IdSelection
from vizd.messages import websocket as messages
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache, SelectedEvents, make_batch, make_message, select_from_windows
from vizd.stream.gaps import gap_fields, pending_gap, start_gap
from vizd.stream.snapshot import ScanStep, Snapshot, StateRequest, ViewRequest

__all__ = [
    "EXCERPT_LIMITS",
    "ExcerptRequest",
    "FindMissing",
    "HistoryCursor",
    "RangeWait",
    "ReadRequest",
    "end_of_range",
    "log_from_ms",
]

EXCERPT_LIMITS = ExcerptLimits()
"""The limits of an excerpt of a history: the defaults, with which an excerpt takes about a millisecond."""
FindMissing = Callable[[int, int, IdSelection], dict[str, Any]]
"""Returns the fields ``lost`` and ``unrecorded`` of a history, from its start, its end and its nodes."""


def end_of_range(log: ILog, to_ms: int | None) -> Position:
    """Return the position after the windows that start before ``to_ms``; for ``None``, the head."""
    if to_ms is None:
        return log.head
    return log.position_before_ms(to_ms)


def log_from_ms(log: ILog, now_ms: int) -> int:
    """Return the time before which the log knows nothing: the start of its oldest window; if it has none, now."""
    return now_ms if log.oldest_start_ms is None else log.oldest_start_ms


@dataclass(frozen=True, slots=True)
class ExcerptRequest:
    """The excerpt that a reader needs next: the arguments of ``ILog.read_excerpt``."""

    position: Position
    stop: Position
    wanted: Callable[[WindowContents], bool]
    limits: ExcerptLimits


@dataclass(frozen=True, slots=True)
class RangeWait:
    """A request to wait until the log has the windows that start before ``to_ms``, and then to call ``start``."""

    to_ms: int


ReadRequest = ExcerptRequest | ViewRequest | ScanStep | RangeWait
"""What a cursor can need to continue. Its owner serves the request when the reactor has time."""


class _FirstBatch(NamedTuple):
    """From where a history with a speed measures time: the start of its first window, and when that was sent."""

    window_start_ms: int
    sent_ms: float


class HistoryCursor:
    """One requested history, with the filter as it was at the time of the request, and the log as it is at ``start``.

    It sends a gap if the range starts before the log, then the state if requested, then one batch for each window with
    events that pass the filter, then a gap if the end of the range is not final, and at last ``history_end``.

    :ivar ended: ``history_end`` was made.
    """

    def __init__(
        self,
        log: ILog,
        frames: FrameCache,
        event_filter: Filter,
        encoder: IEncoder,
        from_ms: int,
        to_ms: int,
        speed: float | None = None,
        state_request: StateRequest = StateRequest.NONE,
        wall_ms: int = 0,
        *,
        must_wait: bool = False,
        find_pending: Callable[[int], int | None] = lambda _: None,
        find_missing: FindMissing = lambda *_: {},
    ) -> None:
        """
        :param from_ms: the history has the windows that start at or after this time, and before ``to_ms``.
        :param speed: a multiple of real time, from the first window that is sent; ``None``: as fast as the client
            reads.
        :param state_request: how much of the state is sent first.
        :param wall_ms: the time of the request, in milliseconds since the Unix epoch.
        :param must_wait: the log will soon get further windows of the range, so the cursor begins with a ``RangeWait``.
        :param find_pending: is called with ``to_ms`` at the start; returns the ``pending_from_ms`` of ``pending_gap``.
        """
        self._log = log
        self._frames = frames
        self._state_request = state_request
        self._filter = event_filter
        self._encoder = encoder
        self._from_ms = from_ms
        self._to_ms = to_ms
        self._speed = speed
        self._wall_ms = wall_ms
        self._log_from_ms = log_from_ms(log, wall_ms)
        self._position = log.head
        self._stop = log.head
        self._find_pending = find_pending
        self._find_missing = find_missing
        self._gap: Gap | None = None
        self._pending_gap: Gap | None = None
        self._parts: deque[SelectedEvents] = deque()
        self._snapshot: Snapshot | None = None
        self._first_batch: _FirstBatch | None = None
        self._batch_count = 0
        self._event_count = 0
        self.ended = False
        self._is_waiting = must_wait
        if not must_wait:
            self.start()

    def start(self) -> None:
        """Find the range in the log."""
        log = self._log
        self._is_waiting = False
        self._log_from_ms = log_from_ms(log, self._wall_ms)
        self._position = log.position_before_ms(self._from_ms)
        self._pending_gap = pending_gap(self._from_ms, self._to_ms, self._find_pending(self._to_ms))
        final_to_ms = self._pending_gap.from_ms if self._pending_gap else self._to_ms
        self._stop = end_of_range(log, final_to_ms)
        self._gap = start_gap(log, self._from_ms, final_to_ms, self._wall_ms)
        if self._state_request is not StateRequest.NONE:
            self._snapshot = Snapshot(
                self._position, self._filter, self._state_request, self._encoder, self._frames, in_history=True
            )

    @property
    def _has_read_all(self) -> bool:
        return self._position.seq >= self._stop.seq

    def next_request(self) -> ReadRequest | None:
        """Return what the cursor needs to continue; ``None``: nothing."""
        if self.ended or self._gap or self._parts:
            return None
        if self._is_waiting:
            return RangeWait(self._to_ms)
        if self._snapshot:
            return self._snapshot.next_request()
        if self._has_read_all:
            return None
        return ExcerptRequest(self._position, stop=self._stop, wanted=self._filter.may_match, limits=EXCERPT_LIMITS)

    def skip_state(self) -> None:
        """Continue without the state, which is gone. If windows are missing, the next excerpt says so."""
        self._snapshot = None

    def add_excerpt(self, excerpt: Excerpt) -> None:
        """Add the excerpt that the cursor has requested."""
        if self.ended:
            return
        self._gap = excerpt.gap
        self._parts += select_from_windows(excerpt.windows, self._filter)
        self._position = excerpt.position

    def due_in_ms(self, now_ms: float) -> float | None:
        """Return in how many milliseconds ``pull`` has a message; ``None``: not before ``next_request`` is served.

        :param now_ms: by the monotonic clock.
        """
        if self.ended or self._is_waiting:
            return None
        if self._gap:
            return 0
        if self._snapshot:
            return 0 if self._snapshot.is_due() else None
        if not self._parts:
            return 0 if self._has_read_all else None
        if self._speed is None or self._first_batch is None:
            return 0
        offset_ms = self._parts[0].start_ms - self._first_batch.window_start_ms
        due_ms = self._first_batch.sent_ms + offset_ms / self._speed
        return max(0, due_ms - now_ms)

    def pull(self, now_ms: float) -> Frame | None:
        """Return the next message; ``None``: none is due."""
        if self.due_in_ms(now_ms) != 0:
            return None
        if self._gap:
            gap, self._gap = self._gap, None
            return self._gap_frame(gap)
        if self._snapshot:
            frame = self._snapshot.pull()
            if self._snapshot.ended:
                self._snapshot = None
            return frame
        if self._parts:
            return self._pull_batch(now_ms)
        if self._pending_gap:
            gap, self._pending_gap = self._pending_gap, None
            return self._gap_frame(gap)
        return self.end(cancelled=False)

    def _gap_frame(self, gap: Gap) -> Frame:
        return make_message(messages.Gap(**gap_fields(gap), history=True), self._encoder)

    def _pull_batch(self, now_ms: float) -> Frame:
        part = self._parts.popleft()
        if self._first_batch is None:
            self._first_batch = _FirstBatch(part.start_ms, now_ms)
        events = self._encoder.events(part.fragments)
        frame = make_batch([part], events, self._encoder, {"history": True})
        self._batch_count += 1
        self._event_count += frame.events
        return frame

    def end(self, *, cancelled: bool) -> Frame:
        """End the history, complete or not, and return its ``history_end``."""
        self.ended = True
        self._parts.clear()
        self._snapshot = None
        message = messages.HistoryEnd(
            from_ms=self._from_ms,
            to_ms=self._to_ms,
            batches=self._batch_count,
            events=self._event_count,
            cancelled=cancelled,
            log_from_ms=self._log_from_ms,
            **self._find_missing(self._from_ms, self._to_ms, self._filter.nodes),
        )
        return make_message(message, self._encoder)
