"""A reader without a budget at the head of the log or near it, for one client or for several equal ones."""

from collections.abc import Callable, Hashable
from copy import copy

from zope.interface import implementer

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.stall import as_stalling
from vizd.eventlog.window import Position, Window
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_BYTES, MAX_EVENTS, Frame, FrameCache, SelectedEvents
from vizd.stream.interfaces import IEncoder, IReader, TooFarBehind

__all__ = ["NEAR_WINDOWS", "MAX_INTERVAL_MS", "POSITION_INTERVAL_MS", "HeadReader"]

POSITION_INTERVAL_MS = 5_000
"""The interval of ``position`` messages to a client whose filter matches nothing."""
NEAR_WINDOWS = 20
"""Up to this distance from the head, a second with windows of 50 ms, a reader takes each window from memory, in the
reactor iteration in which the log has grown. It shares parts and frames with the readers at the head."""


MAX_INTERVAL_MS = 5_000
"""The maximum of ``interval_ms``: the windows of this time are in memory, and clients have a position every 5 s."""
NEAR_MS = 1_000
"""How much more than its interval a reader may be behind to take its windows from memory."""


@implementer(IReader)
class HeadReader:
    """See the module docstring and ``IReader``.

    :ivar filter: the current filter.
    :ivar position: the position after the last window that was sent or had no event for the client.
    :ivar interval_ms: at most one batch is sent in each interval of this length, unless a batch reaches its limits; 0:
        no limit. The intervals are the same for all readers, so that these share their frames.
    :ivar is_before_state: a client that reconnects with one of its positions receives the state.
    """

    def __init__(
        self,
        log: ILog,
        frames: FrameCache,
        encoder: IEncoder,
        event_filter: Filter,
        position: Position,
        interval_ms: int = 0,
    ) -> None:
        self._log = log
        self._frames = frames
        self._encoder = encoder
        self.filter = event_filter
        self.position = position
        self.interval_ms = interval_ms
        self._batch_sent_ms = -1.0
        self.is_before_state = False
        self._stalling = as_stalling(log)
        self._provisional_seq = 0
        self._position_sent_ms = 0.0
        self._position_sent_seq = 0

    @property
    def key(self) -> Hashable:
        """See ``IReader``."""
        return HeadReader, self.filter, self._encoder.name, self.interval_ms

    def copy(self) -> "HeadReader":
        """See ``IReader``."""
        return copy(self)

    def is_at_position_of(self, other: "HeadReader") -> bool:
        """See ``IReader``. The other reader has already received all windows that wait to be stored."""
        return self.position.seq == other.position.seq and not self.has_provisional_windows

    def merge_reader(self, other: "HeadReader") -> None:
        """See ``IReader``. Both are at the head."""
        self._position_sent_ms = min(self._position_sent_ms, other._position_sent_ms)
        self._position_sent_seq = min(self._position_sent_seq, other._position_sent_seq)
        self._batch_sent_ms = max(self._batch_sent_ms, other._batch_sent_ms)

    def move_to(self, other: "HeadReader") -> None:
        """See ``IReader``."""
        self.position, self._position_sent_ms, self._position_sent_seq = (
            other.position,
            other._position_sent_ms,
            other._position_sent_seq,
        )
        self._provisional_seq = other._provisional_seq
        self._batch_sent_ms = other._batch_sent_ms

    def record_position_sent(self, now_ms: float | None = None) -> None:
        """Record that the client has received its position.

        :param now_ms: the next ``position`` message is due ``POSITION_INTERVAL_MS`` later; ``None``: that does not
            change.
        """
        self._position_sent_seq = self.position.seq
        if now_ms is not None:
            self._position_sent_ms = now_ms

    @property
    def is_near(self) -> bool:
        """Whether the next windows are in memory and near the head, so no page has to be read."""
        if self.position.seq >= max(self._log.tail.seq, self._log.head.seq - NEAR_WINDOWS):
            return True
        lag_ms = (self._log.head.end_ms or 0) - (self.position.end_ms or 0)
        is_held = self.interval_ms > 0 and lag_ms <= self.interval_ms + NEAR_MS
        return is_held and self.position.seq >= self._log.tail.seq

    @property
    def is_at_head(self) -> bool:
        """Whether it has read all windows of the log."""
        return self.position.seq == self._log.head.seq

    @property
    def _last_sent_seq(self) -> int:
        """The seq of the last window that was sent, in a provisional batch or an ordinary one."""
        return max(self._provisional_seq, self.position.seq)

    @property
    def has_provisional_windows(self) -> bool:
        """Whether it is at the head, and there are windows to send that are not in the log yet."""
        return self.is_at_head and self._stalling.waiting_window_after(self._last_sent_seq) is not None

    def due_in_ms(self, now_ms: float) -> float | None:
        """See ``IReader``."""
        if self.is_at_head and not self.has_provisional_windows:
            return None
        if not self.interval_ms or self._batch_sent_ms // self.interval_ms < now_ms // self.interval_ms:
            return 0
        return self.interval_ms - now_ms % self.interval_ms

    def pull(self, now_ms: float) -> Frame | None:
        """See ``IReader``."""
        if not self.is_near:
            raise TooFarBehind(f"window {self.position.seq + 1} is no longer near the head")
        if self.due_in_ms(now_ms):
            return self.pull_position(now_ms)
        frame = self._make_batch()
        if frame is not None:
            self.record_position_sent(now_ms)
        elif self.has_provisional_windows:
            frame = self._make_provisional_batch()
        if frame is None:
            return self.pull_position(now_ms)
        if self.is_at_head and not self.has_provisional_windows:
            self._batch_sent_ms = now_ms
        return frame

    def pull_position(self, now_ms: float) -> Frame | None:
        """Return a ``position`` message if one is due."""
        if self.position.seq <= self._position_sent_seq or now_ms - self._position_sent_ms < POSITION_INTERVAL_MS:
            return None
        self.record_position_sent(now_ms)
        return self._frames.position_message(self.position, self._encoder, is_before_state=self.is_before_state)

    def _make_batch(self) -> Frame | None:
        """Return the new windows as one batch within its limits; ``None``: they have no event for the client."""
        parts = self._select_parts(lambda: self._log.window_after(self.position), self._record_window)
        if not parts:
            return None
        return self._frames.live_batch(
            parts, self.filter, self._encoder, self.position, is_before_state=self.is_before_state
        )

    def _make_provisional_batch(self) -> Frame | None:
        """Return the same for windows that are not in the log yet. They are sent again when they are."""
        parts = self._select_parts(
            lambda: self._stalling.waiting_window_after(self._last_sent_seq), self._record_provisional_window
        )
        return self._frames.provisional_batch(parts, self.filter, self._encoder, self._last_sent_seq) if parts else None

    def _record_window(self, window: Window) -> None:
        self.position = window.position

    def _record_provisional_window(self, window: Window) -> None:
        self._provisional_seq = window.seq

    def _select_parts(
        self, next_window: Callable[[], Window | None], record_window: Callable[[Window], None]
    ) -> list[SelectedEvents]:
        parts: list[SelectedEvents] = []
        events = size_bytes = 0
        while events < MAX_EVENTS and size_bytes < MAX_BYTES:
            window = next_window()
            if window is None:
                break
            record_window(window)
            part = self._frames.selected_events(window, self.filter)
            if part is not None:
                parts.append(part)
                events += part.events
                size_bytes += part.size_bytes
        return parts
