"""What a client with a budget still has to receive of the state: all of it, its rest, or the keys that have changed.

A conflated stream sends a client only the events that came after the client joined it. The client may lack earlier
values (phases and gauges), which were counted and not sent. Only the time from which it lacks them is recorded here.
``RemainingState`` then takes the newer values from the state at the head.

A client with ``state=false`` receives no state when it resumes. So its positions also say what is unsent, and the next
connection continues with it, at any daemon of the log.
"""

from collections.abc import Iterable

from vizd.eventlog.window import Position
from vizd.stream.position import ParsedPosition, position_to_text

__all__ = ["UnsentState"]

MAX_REMEMBERED = 5_000
"""Limits the memory of a client: once this many values are remembered as sent, no more are added. A value that is not
remembered may be sent again if the client changes streams."""


class UnsentState:
    """What one client still has to receive of the state. It lasts as long as the connection.

    :ivar is_in_positions: the positions that the client receives say what is unsent; true with ``state=false``.
    :ivar needs_whole_state: the client needs the state with its transitions.
    :ivar needs_remaining_state: the client has the transitions of the state, and needs its phases and gauges.
    :ivar after_ms: the client needs the phases and gauges of windows that ended later; ``None``: it needs none.
    :ivar snapshot_until_ms: the client may already have the events of windows that ended by this time. They are sent
        only in snapshot batches, because other batches never repeat an event.
    :ivar sent: the phases and gauges that were sent beside the stream, as JSON. They are not sent again.
    """

    def __init__(self, epoch: bytes, *, is_in_positions: bool) -> None:
        """
        :param epoch: the epoch of the log.
        """
        self._epoch = epoch
        self.is_in_positions = is_in_positions
        self.needs_whole_state = False
        self.needs_remaining_state = False
        self.after_ms: int | None = None
        self.snapshot_until_ms = 0
        self.sent: set[bytes] = set()

    @property
    def has_values(self) -> bool:
        """Whether phases or gauges may have to be sent beside the stream."""
        return self.needs_remaining_state or self.after_ms is not None

    def request_whole_state(self) -> None:
        """Record that the client needs the state with its transitions."""
        self.needs_whole_state = True

    def add_values_after(self, position: Position) -> None:
        """Record that phases and gauges after ``position`` were not sent."""
        self.after_ms = self._earliest_ms(position)

    def _earliest_ms(self, position: Position) -> int:
        """Return the time of ``position``, or ``after_ms`` if that is earlier."""
        position_ms = position.end_ms or 0
        if self.after_ms is None:
            return position_ms
        return min(position_ms, self.after_ms)

    def use_snapshots_until(self, position: Position) -> None:
        """Send events up to ``position`` only in snapshots from now on: the client has received or skipped them."""
        self.snapshot_until_ms = max(self.snapshot_until_ms, position.end_ms or 0)

    def add_sent(self, events: Iterable[bytes]) -> None:
        """Record phases and gauges that were sent beside the stream."""
        if len(self.sent) < MAX_REMEMBERED:
            self.sent.update(events)

    def clear(self) -> None:
        """Record that nothing is unsent."""
        self.needs_whole_state = False
        self.needs_remaining_state = False
        self.after_ms = None
        self.sent = set()

    def position_text(self, position: Position, waiting_since: Position | None = None) -> str:
        """Encode ``position`` for the client.

        :param waiting_since: phases or gauges after this position wait in the client's stream; ``None``: none do.
        """
        if not self.is_in_positions:
            return position_to_text(self._epoch, position)
        after_ms = self.after_ms
        if waiting_since is not None:
            after_ms = self._earliest_ms(waiting_since)
        needs_state = self.needs_whole_state or self.needs_remaining_state
        return position_to_text(self._epoch, position, is_before_state=needs_state, unsent_after_ms=after_ms)

    def gap_position_text(self, position: Position) -> str:
        """Encode the position of a ``gap``. Even without ``is_in_positions``, it says whether the state follows."""
        if self.needs_whole_state:
            return position_to_text(self._epoch, position, is_before_state=True)
        return self.position_text(position)

    def restore(self, parsed: ParsedPosition) -> None:
        """Continue with what was unsent when the client received this position."""
        if parsed.is_before_state:
            self.needs_whole_state = True
        self.after_ms = parsed.unsent_after_ms
