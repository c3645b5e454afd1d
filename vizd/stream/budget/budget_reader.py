"""A reader of one conflated stream, for one client with a budget or for several equal ones.

A reader passes on only the events that came after it joined. Its client may have received earlier ones from another
stream, on another connection or in a state. While such events wait in the stream, the reader makes frames of its own.
"""

from collections.abc import Hashable
from copy import copy
from operator import attrgetter

from zope.interface import implementer

from vizd.eventlog.window import Position
from vizd.stream.budget.batch_frames import make_live_batch
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.conflated_batch import ConflatedBatch, JoinPoint
from vizd.stream.budget.conflated_stream import ConflatedStream
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import Frame, make_position_message
from vizd.stream.head_reader import POSITION_INTERVAL_MS
from vizd.stream.interfaces import IReader

__all__ = ["BudgetReader"]

_seq = attrgetter("seq")


@implementer(IReader)
class BudgetReader:
    """A place in a conflated stream, and the messages that follow it.

    ``IReader`` describes the methods that a group uses. The cursor joins and leaves the stream for the reader.

    :ivar stream: the stream that it reads.
    :ivar position: the last position that was sent.
    :ivar position_sent_ms: when the client last received its position, by the monotonic clock.
    :ivar waiting_since: phases or gauges after this position were counted and not sent; ``None``: all were sent.
    """

    def __init__(
        self,
        stream: ConflatedStream,
        encoder: IEncoder,
        join_point: JoinPoint,
        unsent: UnsentState,
        position_sent_ms: float,
    ) -> None:
        """
        :param join_point: as returned by ``stream.add_reader``.
        :param unsent: encodes the positions for the client.
        """
        self.stream = stream
        self.position = join_point.position
        self.position_sent_ms = position_sent_ms
        self.waiting_since: Position | None = None
        self._encoder = encoder
        self._unsent = unsent
        self._next_number = join_point.batch_number
        # The join point is kept only while the batches may have events from before it.
        self._join_point = join_point if stream.has_unsent_events else None
        # The reader's own part of the next batch and its frame, while they wait for the client's budget.
        self._delayed: tuple[ConflatedBatch, Frame] | None = None

    # Groups.

    @property
    def can_be_shared(self) -> bool:
        """Whether its next frames do not depend on when it has joined."""
        return self._join_point is None and self.has_read_all

    @property
    def key(self) -> Hashable:
        return self.stream, self._unsent.is_in_positions

    def copy(self) -> BudgetReader:
        reader = copy(self)
        # A group may outlast the client whose reader it copies, and that client's ``UnsentState`` may change.
        reader._unsent = copy(self._unsent)
        return reader

    def is_at_position_of(self, other: BudgetReader) -> bool:
        return self._next_number == other._next_number

    def merge_reader(self, other: BudgetReader) -> None:
        # Both have read the same batches, so no event between their positions is for these clients.
        self.position = max(self.position, other.position, key=_seq)
        if self.waiting_since is None:
            self.waiting_since = other.waiting_since
        elif other.waiting_since is not None:
            self.waiting_since = min(self.waiting_since, other.waiting_since, key=_seq)
        self.position_sent_ms = min(self.position_sent_ms, other.position_sent_ms)

    def move_to(self, other: BudgetReader) -> None:
        self._next_number = other._next_number
        self.position = other.position
        self.position_sent_ms = other.position_sent_ms
        self.waiting_since = other.waiting_since

    def due_in_ms(self, now_ms: float) -> None:
        """Return ``None``: these readers need no timer, because ``BudgetWaker`` wakes them."""

    def pull(self, now_ms: float) -> Frame | None:
        return self.pull_batch(now_ms) or self.pull_position(now_ms)

    # Reading.

    @property
    def is_delayed(self) -> bool:
        """Whether the next batch waits for the client's budget."""
        return self._delayed is not None

    @property
    def is_due(self) -> bool:
        """Whether ``pull`` may have a message."""
        if self.stream.has_windows_to_read():
            return True
        return not self.has_read_all and not self.is_delayed

    @property
    def has_read_all(self) -> bool:
        """Whether it has read all batches of the stream."""
        return self._next_number >= self.stream.batches.next_number

    @property
    def has_unread_transitions(self) -> bool:
        """Whether a batch that it has not read has a transition."""
        return self._next_number < self.stream.batches.transitions_end

    def pull_batch(self, now_ms: float, budget: ClientBudget | None = None) -> Frame | None:
        """Return the next batch, and advance; ``None``: there is none yet, or ``budget`` delays it.

        :param budget: the batch is charged to it; ``None`` for a group, whose budget the stream enforces.
        :raises TooFarBehind: the stream no longer has this batch.
        """
        self.stream.read_windows(now_ms)
        while shared_batch := self.stream.batches.get_batch(self._next_number):
            batch, frame = self._delayed or self._select_own_part(shared_batch)
            has_only_transitions = bool(batch.transitions) and not batch.others
            if frame and budget:
                may_be_sent = budget.spend_on_stream(len(frame.payload), now_ms, can_wait=not has_only_transitions)
                if not may_be_sent:
                    self._delayed = batch, frame
                    return None

            self._next_number += 1
            self._delayed = None
            if self._join_point:
                self._join_point = self._join_point.after_batch(shared_batch)
            if frame is None:
                continue
            # A provisional batch has no position.
            if not batch.is_provisional:
                self.position = batch.position
                self.position_sent_ms = now_ms
                self.waiting_since = batch.values_since
            return frame
        return None

    def _select_own_part(self, batch: ConflatedBatch) -> tuple[ConflatedBatch, Frame | None]:
        """Return the part of a batch that is for this reader, and its frame, which is ``None`` if the part is empty."""
        if self._join_point:
            batch = batch.without_events_before(self._join_point)
        if batch.is_empty:
            return batch, None
        return batch, self._make_frame(batch)

    def _make_frame(self, batch: ConflatedBatch) -> Frame:
        """Return the frame that the stream has made, unless this reader needs other events or another position."""
        unsent = self._unsent
        has_own_position = unsent.is_in_positions and (unsent.has_values or batch.has_waiting_values)
        if batch.frame and (batch.is_provisional or not has_own_position):
            return batch.frame

        position_text = unsent.position_text(batch.position, batch.values_since)
        frame = batch.frames_by_position.get(position_text)
        if frame is None:
            frame = make_live_batch(
                self._encoder,
                start_ms=batch.start_ms,
                position=batch.position,
                events=batch.events,
                counts=batch.counts,
                position_text=position_text,
            )
        # All readers without unsent values of their own have the same text, so a batch keeps at most one such frame.
        if not unsent.has_values:
            batch.frames_by_position[position_text] = frame
        return frame

    def pull_position(self, now_ms: float) -> Frame | None:
        """Return a ``position`` message if one is due and no event since the last batch was for this client."""
        if now_ms - self.position_sent_ms < POSITION_INTERVAL_MS:
            return None
        if self.stream.has_unreported_events or self.stream.position.seq == self.position.seq:
            return None
        self.position = self.stream.position
        self.position_sent_ms = now_ms
        position_text = self._unsent.position_text(self.position, self.waiting_since)
        return make_position_message(position_text, self._encoder)
