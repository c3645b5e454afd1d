"""A reader of one conflated stream, for one client with a budget or for several equal ones."""

from collections.abc import Hashable
from copy import copy

from zope.interface import implementer

from vizd.log.window import Position
from vizd.stream.conflated_stream import ConflatedBatch, ConflatedStream
from vizd.stream.head_reader import POSITION_INTERVAL_MS
from vizd.stream.interfaces import IEncoder, IReader
from vizd.stream.messages_to_clients import Frame, FrameCache

__all__ = ["BudgetReader"]


@implementer(IReader)
class BudgetReader:
    """See the module docstring and ``IReader``. The owner joins and leaves the stream.

    :ivar stream: the stream that it reads.
    :ivar position: the position after the last batch that was sent.
    :ivar unsent_since: phases and gauges after this position may not have been sent.
    """

    def __init__(
        self,
        stream: ConflatedStream,
        frames: FrameCache,
        encoder: IEncoder,
        next_number: int,
        position: Position,
        position_sent_ms: float,
    ) -> None:
        """
        :param next_number: the number of the next batch.
        :param position_sent_ms: when the client last received its position.
        """
        self.stream = stream
        self._frames = frames
        self._encoder = encoder
        self._next_number = next_number
        self.position = self.unsent_since = position
        self.position_sent_ms = position_sent_ms

    @property
    def key(self) -> Hashable:
        """See ``IReader``."""
        return self.stream

    def copy(self) -> "BudgetReader":
        """See ``IReader``."""
        return copy(self)

    def is_at_position_of(self, other: "BudgetReader") -> bool:
        """See ``IReader``."""
        return self._next_number == other._next_number

    def merge_reader(self, other: "BudgetReader") -> None:
        """See ``IReader``. No event between the two positions is for these clients."""
        self.position = max(self.position, other.position, key=lambda each: each.seq)
        self.unsent_since = min(self.unsent_since, other.unsent_since, key=lambda each: each.seq)
        self.position_sent_ms = min(self.position_sent_ms, other.position_sent_ms)

    def move_to(self, other: "BudgetReader") -> None:
        """See ``IReader``."""
        self._next_number, self.position, self.position_sent_ms = (
            other._next_number,
            other.position,
            other.position_sent_ms,
        )
        self.unsent_since = other.unsent_since

    @property
    def is_due(self) -> bool:
        """Whether ``pull`` may have a message."""
        return self.stream.has_windows_to_read() or self.stream.has_made_batch(self._next_number)

    @property
    def has_read_all(self) -> bool:
        """Whether it has read all batches of the stream."""
        return not self.stream.has_made_batch(self._next_number)

    def read_batch(self, now_ms: float) -> ConflatedBatch | None:
        """Return the next batch, and advance; ``None``: there is none yet.

        :raises TooFarBehind: the stream no longer has this batch.
        """
        self.stream.read_windows(now_ms)
        batch = self.stream.get_batch(self._next_number)
        if batch:
            self._next_number += 1
            self.position, self.unsent_since = batch.position, batch.unsent_since
            if not batch.is_provisional:  # A provisional batch has no position.
                self.position_sent_ms = now_ms
        return batch

    def due_in_ms(self, now_ms: float) -> None:
        """See ``IReader``. ``BudgetWaker`` wakes these readers."""

    def pull(self, now_ms: float) -> Frame | None:
        """See ``IReader``."""
        batch = self.read_batch(now_ms)
        return batch.frame if batch else self.pull_position(now_ms)

    def pull_position(self, now_ms: float) -> Frame | None:
        """Return a ``position`` message if one is due and no event since the last batch was for this client."""
        is_time = now_ms - self.position_sent_ms >= POSITION_INTERVAL_MS
        if not is_time or self.stream.has_unreported_events or self.stream.position.seq == self.position.seq:
            return None
        self.position, self.position_sent_ms = self.stream.position, now_ms
        return self._frames.position_message(self.position, self._encoder)
