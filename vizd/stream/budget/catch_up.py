"""Brings a client with a budget from its position to the head of the log.

It advances in steps, each over a few windows. A step comes from memory, from another client that has made it, or from
an excerpt of the log. ``CatchUpReader`` joins the steps into batches.
"""

from vizd.eventlog.window import END, Excerpt, ExcerptLimits, Gap, Position
from vizd.stream.budget.catch_up_reader import CatchUpReader
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.source import ConflationSource
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import IEncoder
from vizd.stream.excerpt_reader import CATCH_UP_WINDOWS
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame
from vizd.stream.gaps import Skip, SkipReason, skipped_gap
from vizd.stream.history import ExcerptRequest

__all__ = ["CatchUp"]

EXCERPT_LIMITS = ExcerptLimits(windows=CATCH_UP_WINDOWS, memory_bytes=384 << 10)
"""The limits of an excerpt behind the head. They do not depend on the encoding, since only its transitions are sent."""


class CatchUp:
    """The way of one client to the head. It lasts as long as the connection, and rests while the client is in a stream.

    :ivar filter: which events the client receives.
    :ivar position: the position after the last step.
    """

    def __init__(
        self,
        source: ConflationSource,
        event_filter: Filter,
        encoder: IEncoder,
        budget: ClientBudget,
        unsent: UnsentState,
    ) -> None:
        """Start at the head.

        :param budget: each batch is charged to it.
        :param unsent: records the events that are counted and not sent.
        """
        self.filter = event_filter
        self.position = source.log.head
        self._log = source.log
        self._source = source
        self._budget = budget
        self._reader = CatchUpReader(encoder, unsent)
        # The position after windows that can't be read.
        self._after_damage: Position | None = None

    # Changes of position and filter.

    def move_to(self, position: Position) -> None:
        """Continue at ``position``, up to which a stream or an earlier connection has served the client."""
        self.position = position

    def set_filter(self, event_filter: Filter) -> None:
        """Replace the filter. Events that were counted and not reported are read again, and counted under it."""
        self.filter = event_filter
        self.position = self._reported_position
        self._reader.reset()

    def drop_steps(self) -> None:
        """Release the steps that were not read yet. They are fetched again if they are still needed."""
        self._reader.steps.clear()

    def required_skip(self) -> Skip | None:
        """Return where the client has to continue; ``None``: the windows after its position can be read."""
        if self.position.seq < self._log.oldest.seq:
            return Skip(self._log.oldest, "budget")
        if self._after_damage and self._after_damage.seq > self.position.seq:
            return Skip(self._after_damage, "corrupt")
        return None

    def skip_to(self, position: Position, reason: SkipReason) -> Gap | None:
        """Continue at ``position``, and return the gap. It includes events that were counted and not reported."""
        gap = skipped_gap(self._log, self._reported_position, position, reason)
        self.position = position
        self._after_damage = None
        self._reader.reset()
        return gap

    @property
    def _reported_position(self) -> Position:
        """The position up to which the client has received the counts of all events."""
        return self._reader.unreported_since or self.position

    # Excerpts.

    @property
    def _needs_excerpt(self) -> bool:
        """Whether the next windows have to be read from the log, because no step over them is at hand."""
        if self._reader.steps:
            return False
        return not self._source.has_steps_at_hand(self.position, self.filter)

    def next_request(self) -> ExcerptRequest | None:
        """Return the request for the next excerpt; ``None``: it needs none."""
        if not self._needs_excerpt:
            return None
        return ExcerptRequest(self.position, stop=END, wanted=self.filter.may_match, limits=EXCERPT_LIMITS)

    def add_excerpt(self, excerpt: Excerpt) -> None:
        """Add the requested excerpt."""
        if excerpt.gap is None:
            self._reader.steps += self._source.make_steps(self.position, excerpt, self.filter)
        elif excerpt.gap.reason == "corrupt":
            # ``required_skip`` sees by itself that windows were trimmed, but not damage.
            self._after_damage = excerpt.position

    # Batches.

    @property
    def is_complete(self) -> bool:
        """Whether it is at the head, and has reported all events."""
        return self.position.seq >= self._log.head.seq and self._reader.unreported_since is None

    @property
    def is_waiting_for_budget(self) -> bool:
        """Whether it is at the head, and its last batch, which has only counts, waits until it fits in the budget."""
        return self._reader.unreported_since is not None and self.position.seq == self._log.head.seq

    def is_due(self) -> bool:
        """Return whether it can skip or advance without a read."""
        return self.required_skip() is not None or not self._needs_excerpt

    def pull(self, now_ms: float) -> Frame | None:
        """Advance over the next steps. Return their transitions or, at the head, the counts if they fit the budget.

        Call this only if there is no ``required_skip``.
        """
        if self._needs_excerpt:
            return None
        reader = self._reader
        if not reader.steps:
            # With the limit of an excerpt, this takes no longer than a read.
            reader.steps += self._source.steps_at_hand(self.position, self.filter, max_cached=EXCERPT_LIMITS.scanned)
        self.position, frame = reader.read_message(self.position)
        if frame is None and self.position.seq >= self._log.head.seq:
            frame = reader.pull_counts(self.position, self._budget.max_frame_bytes(now_ms))
        if frame is not None:
            self._budget.spend_on_catching_up(len(frame.payload), now_ms)
        return frame
