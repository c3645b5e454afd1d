"""The budget of one conflated stream: whether it allows a batch, and which events fit in it.

A client may receive the rest of a state beside the stream. The stream then leaves a share of its budget unused.
"""

from collections.abc import Sequence

from vizd.eventlog.window import Position
from vizd.events.catalogue import TYPES
from vizd.stream.budget.batch_frames import make_live_batch
from vizd.stream.budget.byte_budget import ByteBudget, max_credit_bytes
from vizd.stream.budget.conflation import Conflation
from vizd.stream.budget.window_digest import PlacedEvent
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import MAX_BYTES, MAX_EVENTS, Frame, FrameCache
from vizd.stream.position import UNSENT_CHARACTERS

__all__ = ["MAX_MEASURED_EVENTS", "STATE_BUDGET_SHARE", "StreamBudget", "min_batch_bytes"]

MIN_BATCH_BYTES = 2_000
"""A batch without transitions waits until it can be this large, or hold all waiting events. Smaller ones would waste
the budget, since a batch takes 350 bytes without its events."""
MIN_BATCH_CREDIT_SHARE = 0.7
"""``MIN_BATCH_BYTES`` is limited to this share of the maximum credit. It is less than ``1 - STATE_BUDGET_SHARE``, so
that the credit suffices for a batch even while the state is sent beside the stream."""
MAX_MEASURED_EVENTS = 16
"""Up to this many waiting events are measured, to see whether all fit in a small batch. More would hardly fit."""
STATE_BUDGET_SHARE = 0.25
"""The share of the budget for the state that a reader still receives beside the stream. The stream uses the rest."""


def min_batch_bytes(kbps: float) -> int:
    """Return the smallest useful size of a batch that does not hold all waiting events."""
    return min(MIN_BATCH_BYTES, int(max_credit_bytes(kbps) * MIN_BATCH_CREDIT_SHARE))


def _measure_empty_batch(frames: FrameCache, encoder: IEncoder) -> int:
    """Estimate the size of a batch without its events, in bytes. Its times and counts are given many digits."""
    long_time_ms = 10**12
    long_counts = [10**6] * len(TYPES)
    position = Position(seq=0, total_events=0, end_ms=long_time_ms)
    frame = make_live_batch(
        encoder,
        start_ms=long_time_ms,
        position=position,
        events=[],
        counts=long_counts,
        position_text=frames.position_text(position),
    )
    return len(frame.payload)


class StreamBudget:
    """What one stream may send. ``now_ms`` is always the time by a monotonic clock.

    :ivar reserved_share_count: how many readers need a share of the budget for messages beside the stream.
    """

    def __init__(self, kbps: int, frames: FrameCache, encoder: IEncoder, previous_budget: ByteBudget | None) -> None:
        """
        :param previous_budget: what the first reader was sent recently; ``None``: nothing.
        """
        self.reserved_share_count = 0
        self._kbps = kbps
        self._encoder = encoder
        self._bytes = previous_budget.copy() if previous_budget else ByteBudget(kbps)
        self._min_batch_bytes = min_batch_bytes(kbps)
        self._empty_batch_bytes = _measure_empty_batch(frames, encoder)

    # Readers.

    def reserve_share(self) -> None:
        """Leave ``STATE_BUDGET_SHARE`` of the budget unused, because a reader receives messages beside the stream."""
        self.reserved_share_count += 1
        self._bytes.set_kbps(self._kbps * (1 - STATE_BUDGET_SHARE))

    def release_share(self) -> None:
        """Undo one call of ``reserve_share``."""
        self.reserved_share_count -= 1
        if not self.reserved_share_count:
            self._bytes.set_kbps(self._kbps)

    def copy_at_full_rate(self) -> ByteBudget:
        """Return a copy for a reader that leaves. It has the full rate even if a share is reserved."""
        budget = self._bytes.copy()
        budget.set_kbps(self._kbps)
        return budget

    # Batches.

    def allows_useful_batch(self, conflation: Conflation, now_ms: float) -> bool:
        """Return whether a batch of the minimum size fits, or one with all waiting events."""
        room_bytes = self._bytes.available_bytes(now_ms) - self._empty_batch_bytes
        needed_bytes = self._min_batch_bytes - self._empty_batch_bytes
        if conflation.other_count <= MAX_MEASURED_EVENTS:
            needed_bytes = min(needed_bytes, conflation.waiting_bytes())
        # With the smallest budgets, a batch of the minimum size has no room for any event.
        return 0 < needed_bytes <= room_bytes

    def allows_empty_batch(self, now_ms: float) -> bool:
        """Return whether a batch without events fits. With the smallest budgets, the maximum credit is enough."""
        needed_bytes = min(self._empty_batch_bytes, int(max_credit_bytes(self._kbps)))
        return self._bytes.available_bytes(now_ms) >= needed_bytes

    def take_fitting(self, conflation: Conflation, transitions: Sequence[bytes], now_ms: float) -> list[PlacedEvent]:
        """Remove the phases, gauges and logs that fit in a batch beside these transitions, and return them encoded."""
        encoder = self._encoder
        comma_bytes = len(transitions)
        transition_bytes = sum(map(len, transitions)) + comma_bytes
        room_bytes = self._bytes.available_bytes(now_ms) - self._empty_batch_bytes - transition_bytes
        return conflation.take_events(
            available_bytes=min(room_bytes, MAX_BYTES - transition_bytes),
            max_event_bytes=self._min_batch_bytes - self._empty_batch_bytes,
            max_events=MAX_EVENTS - len(transitions),
            encode=lambda event: encoder.events([event])[0],
        )

    def spend_on_batch(self, frame: Frame, now_ms: float, *, has_waiting_values: bool) -> None:
        """Record a batch of the stream."""
        size_bytes = len(frame.payload)
        # While values wait, clients with ``state=false`` receive this batch with a longer position.
        if has_waiting_values:
            size_bytes += UNSENT_CHARACTERS
        self._bytes.spend(size_bytes, now_ms)
