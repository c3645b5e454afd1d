"""Reads the newest windows from memory, and makes the live batches of clients without a budget.

This is the usual path of an event to a dashboard. A ``LiveCursor`` uses its reader while it is near the head of the
log, and a group of equal clients shares one reader. ``pull`` runs for each window and group, so it is hot.

While the log stalls, windows wait to be stored. If its client has asked for that, the reader sends them at once in
provisional batches, which have no position, and again in ordinary batches when they are stored.
"""

from collections.abc import Callable, Hashable
from copy import copy

from zope.interface import implementer

from vizd.eventlog.interfaces import NEVER_STALLING, ILog, as_stalling
from vizd.eventlog.window import Position, Window
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_EVENTS, Frame, FrameCache, SelectedEvents, fits_in_batch
from vizd.stream.interfaces import IReader, TooFarBehind

__all__ = ["MAX_INTERVAL_MS", "NEAR_WINDOWS", "POSITION_INTERVAL_MS", "HeadReader"]

POSITION_INTERVAL_MS = 5_000
"""The interval of ``position`` messages to a client whose filter matches nothing. Without them, its position would
become so old that it could not resume."""
MAX_INTERVAL_MS = 5_000
"""The maximum of ``interval_ms``. The windows of this time are in memory, and it is not above the interval of
``position`` messages."""
NEAR_WINDOWS = 20
"""Up to this distance from the head, a reader takes its windows from memory, and needs no excerpts. With the default
length of windows, it is a second."""
NEAR_MS = 1_000
"""A reader with an interval is also near the head while it is behind by at most its interval and this time."""


@implementer(IReader)
class HeadReader:
    """A position near the head of the log, and the messages that follow it.

    ``IReader`` describes the methods that a group uses. ``now_ms`` is always the time by a monotonic clock.

    :ivar filter: the current filter.
    :ivar position: the position after the last window that was sent or had no event for the client.
    :ivar interval_ms: at most one batch is sent in each interval of this length, unless a batch reaches its limits; 0:
        no limit. The intervals start at the same times for all readers, so that these share their frames.
    :ivar is_before_state: the client still has to receive a state. The positions in the messages say so, in case it
        reconnects with one of them.
    """

    def __init__(
        self,
        log: ILog,
        frames: FrameCache,
        encoder: IEncoder,
        event_filter: Filter,
        position: Position,
        interval_ms: int = 0,
        *,
        sends_provisional: bool = False,
    ) -> None:
        self.filter = event_filter
        self.position = position
        self.interval_ms = interval_ms
        self.is_before_state = False
        self._log = log
        self._sends_provisional = sends_provisional
        self._stalling = as_stalling(log) if sends_provisional else NEVER_STALLING
        self._frames = frames
        self._encoder = encoder
        # Before the first interval, so that the first batch is not held back.
        self._batch_sent_ms = -1.0
        # The last window that was read while it waited to be stored.
        self._provisional_seq = 0
        # When the client last received a position, and which.
        self._position_sent_ms = 0.0
        self._position_sent_seq = 0

    # Groups.

    @property
    def key(self) -> Hashable:
        return HeadReader, self.filter, self._encoder.name, self.interval_ms, self._sends_provisional

    def copy(self) -> HeadReader:
        return copy(self)

    def is_at_position_of(self, other: HeadReader) -> bool:
        # A reader joins a group only after it has sent all provisional windows, so this one must have, too.
        return self.position.seq == other.position.seq and not self.has_provisional_windows

    def merge_reader(self, other: HeadReader) -> None:
        # No client may get its position later, or its next batch sooner, than it would alone.
        self._position_sent_ms = min(self._position_sent_ms, other._position_sent_ms)
        self._position_sent_seq = min(self._position_sent_seq, other._position_sent_seq)
        self._batch_sent_ms = max(self._batch_sent_ms, other._batch_sent_ms)

    def move_to(self, other: HeadReader) -> None:
        self.position = other.position
        self._position_sent_ms = other._position_sent_ms
        self._position_sent_seq = other._position_sent_seq
        self._provisional_seq = other._provisional_seq
        self._batch_sent_ms = other._batch_sent_ms

    # The place in the log.

    @property
    def is_near(self) -> bool:
        """Whether the next windows are in memory and near the head, so no excerpt has to be read."""
        if self.position.seq < self._log.tail.seq:
            return False
        head = self._log.head
        if head.seq - self.position.seq <= NEAR_WINDOWS:
            return True
        # A reader with an interval is behind on purpose.
        lag_ms = (head.end_ms or 0) - (self.position.end_ms or 0)
        return self.interval_ms > 0 and lag_ms <= self.interval_ms + NEAR_MS

    @property
    def is_at_head(self) -> bool:
        """Whether it has read all windows of the log."""
        return self.position.seq == self._log.head.seq

    @property
    def has_provisional_windows(self) -> bool:
        """Whether it is at the head, and there are windows to send that are not in the log yet."""
        return self.is_at_head and self._stalling.waiting_window_after(self._last_sent_seq) is not None

    @property
    def _last_sent_seq(self) -> int:
        """The seq of the last window that was sent, provisionally or not, or that had no event for the client."""
        return max(self._provisional_seq, self.position.seq)

    # Messages.

    def due_in_ms(self, now_ms: float) -> float | None:
        if self.is_at_head and not self.has_provisional_windows:
            return None
        if not self.interval_ms:
            return 0
        is_new_interval = self._batch_sent_ms // self.interval_ms < now_ms // self.interval_ms
        if is_new_interval:
            return 0
        return self.interval_ms - now_ms % self.interval_ms

    def pull(self, now_ms: float) -> Frame | None:
        if not self.is_near:
            raise TooFarBehind(f"window {self.position.seq + 1} is no longer near the head")
        wait_ms = self.due_in_ms(now_ms)
        # The batch waits for the next interval. With ``None`` there is no new window, so no batch is made below either.
        if wait_ms:
            return self.pull_position(now_ms)

        frame = self._make_batch()
        if frame is not None:
            self.record_position_sent(now_ms)
        elif self.has_provisional_windows:
            frame = self._make_provisional_batch()
        if frame is None:
            return self.pull_position(now_ms)

        # If the batch has reached its limits before the head, the rest follows in the same interval.
        if self.is_at_head and not self.has_provisional_windows:
            self._batch_sent_ms = now_ms
        return frame

    def pull_position(self, now_ms: float) -> Frame | None:
        """Return a ``position`` message if one is due."""
        has_moved = self.position.seq > self._position_sent_seq
        if not has_moved or now_ms - self._position_sent_ms < POSITION_INTERVAL_MS:
            return None
        self.record_position_sent(now_ms)
        return self._frames.position_message(self.position, self._encoder, is_before_state=self.is_before_state)

    def record_position_sent(self, now_ms: float) -> None:
        """Record that the client has received its position. No ``position`` message is due for the next interval."""
        self._position_sent_seq = self.position.seq
        self._position_sent_ms = now_ms

    def record_position_known(self) -> None:
        """Record that the client knows its position, without starting a new interval of ``position`` messages."""
        self._position_sent_seq = self.position.seq

    def _make_batch(self) -> Frame | None:
        """Advance over the new windows, and return them as one batch; ``None``: they have no event for the client."""
        first = self._log.window_after(self.position)
        if first is None:
            return None
        parts, self.position = self._select_parts(first, self._log.window_after)
        if not parts:
            return None
        return self._frames.live_batch(
            parts, self.filter, self._encoder, self.position, is_before_state=self.is_before_state
        )

    def _make_provisional_batch(self) -> Frame | None:
        """Do as ``_make_batch``, with the windows that wait to be stored. The position does not change."""
        waiting_after = self._stalling.waiting_window_after
        first = waiting_after(self._last_sent_seq)
        if first is None:
            return None
        parts, end = self._select_parts(first, lambda position: waiting_after(position.seq))
        self._provisional_seq = end.seq
        if not parts:
            return None
        return self._frames.provisional_batch(parts, self.filter, self._encoder, self._last_sent_seq)

    def _select_parts(
        self, first: Window, window_after: Callable[[Position], Window | None]
    ) -> tuple[list[SelectedEvents], Position]:
        """Read windows from ``first`` on, until a batch is full or there are no more.

        :return: their events that pass the filter, and the position after them.
        """
        parts: list[SelectedEvents] = []
        event_count = 0
        size_bytes = 0
        end = first.position
        window: Window | None = first
        while window is not None and event_count < MAX_EVENTS:
            part = self._frames.selected_events(window, self.filter)
            if part is not None:
                if not fits_in_batch(size_bytes, part.size_bytes):
                    break
                parts.append(part)
                event_count += part.events
                size_bytes += part.size_bytes
            end = window.position
            window = window_after(end)
        return parts, end
