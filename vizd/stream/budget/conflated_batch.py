"""One batch of a conflated stream, and the part of it that is meant for a reader that has joined late.

A stream keeps events until the budget allows them. So a batch can contain events from before a reader joined, or
include them in its counts. The client of that reader may have them already. Its join point says what to leave out.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from vizd.eventlog.window import Position
from vizd.stream.budget.window_digest import PlacedEvent
from vizd.stream.frames import Frame

__all__ = ["ConflatedBatch", "JoinPoint"]


@dataclass(frozen=True, slots=True, eq=False)
class ConflatedBatch:
    """One batch, and what it is made of.

    :ivar frame: the batch as a message; ``None``: something was left out for one reader, which makes its own.
    :ivar transitions: encoded for the clients of the stream.
    :ivar others: phases, gauges and logs, encoded, in order of arrival. Each has its place: the number of events
        before it in the log.
    :ivar counts: the number of events since the previous batch, by type.
    :ivar start_ms: the start of the first window since the previous batch.
    :ivar position: the position after the last window.
    :ivar is_provisional: the windows are not in the log yet, and the message has no position.
    :ivar waiting_since: all events that still wait in the stream after this batch came after this position.
    :ivar has_waiting_values: some of them are phases or gauges.
    :ivar frames_by_position: the same message with other texts of its position, for all readers that need them.
    """

    frame: Frame | None
    transitions: Sequence[bytes]
    others: Sequence[PlacedEvent]
    counts: Sequence[int]
    start_ms: int
    position: Position
    is_provisional: bool
    waiting_since: Position
    has_waiting_values: bool
    frames_by_position: dict[str, Frame] = field(default_factory=dict, init=False)

    @property
    def events(self) -> list[bytes]:
        """All events, in the order of the message."""
        return [*self.transitions, *(event for _, event in self.others)]

    @property
    def size_bytes(self) -> int:
        """The size of ``frame``."""
        return len(self.frame.payload) if self.frame else 0

    @property
    def is_empty(self) -> bool:
        """Whether it neither contains nor counts an event. Transitions are always counted in their own batch."""
        return not self.others and not any(self.counts)

    @property
    def values_since(self) -> Position | None:
        """The phases and gauges that still wait came after this position; ``None``: none wait."""
        return self.waiting_since if self.has_waiting_values else None

    def without_events_before(self, join_point: JoinPoint) -> ConflatedBatch:
        """Return the batch for a reader: it neither has nor counts events from before the reader joined."""
        # A provisional batch may repeat events, because they are all sent again when they are stored.
        if self.is_provisional:
            return self
        joined_at = join_point.position
        others = [(place, event) for place, event in self.others if place >= joined_at.total_events]
        counts = [count - earlier for count, earlier in zip(self.counts, join_point.counts, strict=True)]
        is_unchanged = len(others) == len(self.others) and not any(join_point.counts)
        frame = self.frame if is_unchanged else None
        waiting_since = joined_at if self.waiting_since.seq < joined_at.seq else self.waiting_since
        return replace(
            self,
            frame=frame,
            others=others,
            counts=counts,
            start_ms=max(self.start_ms, joined_at.end_ms or 0),
            waiting_since=waiting_since,
        )


@dataclass(frozen=True, slots=True)
class JoinPoint:
    """Where a reader has joined a stream.

    :ivar batch_number: the number of the reader's first batch.
    :ivar counts: the events that the next batch counts and that came before the reader joined, by type.
    :ivar position: the position of the stream at that time.
    """

    batch_number: int
    counts: Sequence[int]
    position: Position

    def after_batch(self, batch: ConflatedBatch) -> JoinPoint | None:
        """Return the join point for the next batches; ``None``: they have no events from before it."""
        # A provisional batch neither sends nor counts the stored events that wait.
        if batch.is_provisional:
            return self
        if batch.waiting_since.seq >= self.position.seq:
            return None
        # Some earlier events may still wait, but this batch has counted all of them.
        return replace(self, counts=[0] * len(self.counts))
