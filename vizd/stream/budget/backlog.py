"""The events that a conflated stream has read and not sent yet, and where they are in the log.

A ``Conflation`` holds the events. This module adds what a batch has to say about them: its range of time, its position,
and ``waiting_since``. A client that leaves the stream needs ``waiting_since`` to take the waiting events from the state
instead.
"""

from vizd.eventlog.window import Position
from vizd.stream.budget.conflation import Conflation

__all__ = ["Backlog"]


class Backlog:
    """The unsent events of one stream, either of stored windows or of provisional ones.

    :ivar conflation: the events.
    :ivar start_ms: the start of the first window since the last batch; ``None``: none had events.
    :ivar position: the position after the last window that was read.
    :ivar waiting_since: all waiting events came after this position. It is a lower bound, which advances in steps.
    :ivar is_provisional: the windows wait to be stored, because the log stalls.
    """

    def __init__(self, position: Position, *, is_provisional: bool = False) -> None:
        self.conflation = Conflation()
        self.start_ms: int | None = None
        self.position = position
        self.waiting_since = position
        self.is_provisional = is_provisional
        self._next_waiting_since = position
        """Replaces ``waiting_since`` as soon as no earlier event waits. An event does not know the position of its
        window, so the bound can only advance to a position that was remembered."""
        self._events_since_check = 0
        """How many events were counted or sent since ``end_batch`` last tried to advance the bound."""

    @property
    def batch_start_ms(self) -> int:
        """The start of the next batch. If it has only events that were counted before, it starts where it ends."""
        if self.start_ms is None:
            return self.position.end_ms or 0
        return self.start_ms

    @property
    def transition_bytes(self) -> int:
        """The size of the transitions."""
        return sum(map(len, self.conflation.transitions))

    def move_to(self, position: Position) -> None:
        """Advance over the next window, which ends at ``position``. Call this before its events are added."""
        if not self.conflation.other_count:
            self.waiting_since = self.position
            self._next_waiting_since = position
        self.position = position

    def end_batch(self, sent_count: int) -> None:
        """Start new counts after a batch has reported the old ones, and advance ``waiting_since``.

        :param sent_count: the number of phases, gauges and logs in that batch.
        """
        self._events_since_check += self.conflation.counted_events + sent_count
        self.conflation.reset_counts()
        self.start_ms = None
        waiting_count = self.conflation.other_count
        if not waiting_count:
            self.waiting_since = self.position
            return

        # ``oldest_place`` reads all waiting events. To keep its cost per event constant, it is called only after
        # ``waiting_count`` events have been counted or sent.
        if self._events_since_check < waiting_count:
            return
        self._events_since_check = 0
        if self.conflation.oldest_place() >= self._next_waiting_since.total_events:
            self.waiting_since = self._next_waiting_since
            self._next_waiting_since = self.position
