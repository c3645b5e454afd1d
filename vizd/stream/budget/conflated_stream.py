"""Live streams for clients with a budget, each shared by all clients with the same filter, encoding, budget and
interval.

A stream follows the head of the log and makes batches that fit the budget, see ``Conflation``. A batch is made once,
and each reader takes one after the other. The stream keeps some batches for readers whose socket is full for a moment.
A reader that is further behind has to leave, and joins again at the head.

Invariants (``docs/reference/websocket.md``, "Budgets"): each event is counted, and each transition is sent.

A window is digested once for each filter, whatever the budgets of its readers.
"""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from vizd.eventlog.window import Position, Window
from vizd.events.catalogue import TYPES
from vizd.stream.budget.byte_budget import ByteBudget, max_credit_bytes
from vizd.stream.budget.conflation import Conflation, PlacedEvent
from vizd.stream.budget.source import ConflationSource
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_BYTES, MAX_EVENTS, Frame
from vizd.stream.interfaces import IEncoder, TooFarBehind
from vizd.stream.position import UNSENT_CHARACTERS

__all__ = ["ConflatedStream", "min_batch_bytes", "ConflatedStreams", "ConflatedBatch", "JoinPoint"]


@dataclass(frozen=True, slots=True, eq=False)
class ConflatedBatch:
    """One batch, and what it is made of.

    :ivar frame: the batch as a message; ``None``: the reader has to make it.
    :ivar transitions: encoded.
    :ivar others: phases, gauges and logs, encoded, in order of arrival.
    :ivar counts: the events since the previous batch, by type.
    :ivar start_ms: the start of the first window since the previous batch.
    :ivar position: the position after the last window.
    :ivar is_provisional: the windows are not in the log yet, and the message has no position.
    :ivar waiting_since: all events that still wait came after this position.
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
        """Whether it neither has nor counts an event."""
        return not self.others and not any(self.counts)

    @property
    def values_since(self) -> Position | None:
        """The phases and gauges that still wait came after this position; ``None``: none wait."""
        return self.waiting_since if self.has_waiting_values else None

    def without_events_before(self, join_point: "JoinPoint") -> "ConflatedBatch":
        """Return the batch for a reader: it neither has nor counts events from before the reader joined."""
        if self.is_provisional:
            return self
        joined = join_point.position
        others = [each for each in self.others if each[0] >= joined.total_events]
        is_same = len(others) == len(self.others) and not any(join_point.counts)
        counts = [count - before for count, before in zip(self.counts, join_point.counts, strict=True)]
        return replace(
            self,
            frame=self.frame if is_same else None,
            others=others,
            counts=counts,
            start_ms=max(self.start_ms, joined.end_ms or 0),
            waiting_since=joined if self.waiting_since.seq < joined.seq else self.waiting_since,
        )


@dataclass(frozen=True, slots=True)
class JoinPoint:
    """Where a reader has joined a stream.

    :ivar number: the number of its first batch.
    :ivar counts: the events that the next batch counts and that came before the reader joined, by type.
    :ivar position: the position of the stream at that time.
    """

    number: int
    counts: Sequence[int]
    position: Position

    def after_batch(self, batch: ConflatedBatch) -> "JoinPoint | None":
        """Return the join point for the next batches; ``None``: they have no events from before it."""
        if batch.is_provisional:
            return self
        return None if batch.waiting_since.seq >= self.position.seq else replace(self, counts=[0] * len(self.counts))


MIN_BATCH_BYTES = 2_000
"""A batch without transitions waits until it can be this large, or hold all waiting events: it takes 350 bytes without
any events."""
MIN_BATCH_CREDIT_SHARE = 0.7
"""``MIN_BATCH_BYTES`` is limited to this share of the maximum credit. The credit has to reach it even while the state
is sent beside the stream."""
MAX_MEASURED_EVENTS = 16
"""Up to this number of waiting events, their sizes are added up to see whether all of them fit."""
KEPT_FRAMES = 64
KEPT_BYTES = 1 << 20
"""Limits of the newest batches, which are kept for slow readers. The last batch is always kept. The bytes are those
of the messages. A batch also holds its events, and at most one copy of its message with another position."""
CHECK_INTERVAL_MS = 50
"""While the log does not grow, the stream checks this often whether waiting events fit, however many readers there
are."""
MAX_UNREPORTED_MS = 5_000
"""Counts are reported after this time, in a batch without events if none fits. Until then, the readers can't be given a
position after the counted events."""
STATE_BUDGET_SHARE = 0.25
"""The share of the budget for the state that a reader still receives beside the stream. The stream uses the rest."""

_LONGEST_MS = 10**12
_LONGEST_COUNTS = [10**6] * len(TYPES)
"""A time and counts with the most digits that they have, to measure once how large a batch is without its events."""


def min_batch_bytes(kbps: float) -> int:
    """Return the smallest useful size of a batch that does not hold all waiting events."""
    return min(MIN_BATCH_BYTES, int(max_credit_bytes(kbps) * MIN_BATCH_CREDIT_SHARE))


class _UnsentEvents:
    """Events that were read and not sent yet.

    :ivar start_ms: the start of the first window since the last batch; ``None``: none had events.
    :ivar position: the position after the last window that was read.
    :ivar waiting_since: all waiting events came after this position. Events do not have their positions, so it
        advances in steps: to one remembered position, as soon as no event before that one waits.
    """

    def __init__(self, position: Position, *, is_provisional: bool = False) -> None:
        self.conflation = Conflation()
        self.start_ms: int | None = None
        self.position = self.waiting_since = self._next_waiting_since = position
        self._events_since_check = 0
        self.is_provisional = is_provisional

    @property
    def batch_start_ms(self) -> int:
        """The start of the next batch. If it has only events that were counted before, it starts where it ends."""
        return (self.position.end_ms or 0) if self.start_ms is None else self.start_ms

    @property
    def transition_bytes(self) -> int:
        """The size of the transitions."""
        return sum(map(len, self.conflation.transitions))

    def move_to(self, position: Position) -> None:
        """Continue with the window before ``position``. Its events are added afterwards."""
        if not len(self.conflation):
            self.waiting_since, self._next_waiting_since = self.position, position
        self.position = position

    def end_batch(self, sent_count: int) -> None:
        """Begin new counts after a batch has reported the old ones, and advance ``waiting_since``."""
        self._events_since_check += self.conflation.events + sent_count
        self.conflation.reset_counts()
        self.start_ms = None
        if not len(self.conflation):
            self.waiting_since = self.position
        elif self._events_since_check >= len(self.conflation):  # So the check costs one step for each event.
            self._events_since_check = 0
            if self.conflation.oldest_place() >= self._next_waiting_since.total_events:
                self.waiting_since, self._next_waiting_since = self._next_waiting_since, self.position


class ConflatedStream:
    """One stream, for all clients that share it.

    :ivar reader_count: how many have joined and not left.
    :ivar catching_up_count: how many of them receive the state beside the stream.
    :ivar last_transition_batch: the number of the newest batch with a transition; -1: there is none.
    """

    def __init__(
        self,
        source: ConflationSource,
        event_filter: Filter,
        encoder: IEncoder,
        kbps: int,
        now_ms: float,
        max_waiting_keys: Callable[[], int],
        on_left: Callable[["ConflatedStream"], None],
        previous_budget: ByteBudget | None = None,
        interval_ms: int = 0,
    ) -> None:
        """
        :param max_waiting_keys: returns the present limit.
        :param on_left: called when the last reader has left.
        :param previous_budget: what the first reader was sent recently; ``None``: nothing.
        :param interval_ms: see ``HeadReader``.
        """
        self._source = source
        self._max_waiting_keys = max_waiting_keys
        self._on_left = on_left
        self._filter = event_filter
        self._encoder = encoder
        self._kbps = kbps
        self._interval_ms = interval_ms
        self._budget = previous_budget.copy() if previous_budget else ByteBudget(kbps, now_ms)
        self._min_batch_bytes = min_batch_bytes(kbps)
        longest = Position(0, 0, _LONGEST_MS)
        text = source.frames.position_text(longest)
        empty_batch = source.make_batch(_LONGEST_MS, longest, [], _LONGEST_COUNTS, encoder, text)
        self._empty_batch_bytes = len(empty_batch.payload)
        self._unsent = _UnsentEvents(source.log.head)
        self._provisional = _UnsentEvents(source.log.head, is_provisional=True)
        self._checked_ms = self._reported_ms = now_ms
        self._batch_made_ms = float("-inf")
        self._batches: deque[ConflatedBatch] = deque()
        self._batch_bytes = 0
        self._next_number = 0
        self.last_transition_batch = -1
        self.reader_count = 0
        self.catching_up_count = 0

    @property
    def position(self) -> Position:
        """The position after the last window that was read."""
        return self._unsent.position

    @property
    def has_unsent_events(self) -> bool:
        """Whether the next batches may have or count events that were read by now."""
        return self.has_unreported_events or bool(len(self._unsent.conflation))

    @property
    def is_waiting(self) -> bool:
        """Whether something waits until the budget or the interval allows it, in the stream or beside it."""
        unsent, provisional = self._unsent.conflation, self._provisional.conflation
        has_transitions = unsent.transitions or provisional.transitions
        return bool(has_transitions or len(unsent) or len(provisional) or self.catching_up_count)

    @property
    def has_unreported_events(self) -> bool:
        """Whether there were events since the last batch."""
        return self._unsent.conflation.events > 0

    # Readers.

    def add_reader(self, now_ms: float) -> JoinPoint:
        """Add a reader at the head."""
        self.read_windows(now_ms)
        if self._unsent.conflation.transitions:  # Held back by the interval. The new reader has them already.
            self._make_batch(self._unsent, now_ms)
        self.reader_count += 1
        return JoinPoint(self._next_number, self._unsent.conflation.counts, self.position)

    def copy_budget(self) -> ByteBudget:
        """Return a budget with what a leaving reader was sent recently."""
        line = self._budget.copy()
        line.set_kbps(self._kbps)
        return line

    def remove_reader(self) -> None:
        """Remove a reader."""
        self.reader_count -= 1
        if not self.reader_count:
            self._on_left(self)

    def change_catching_up(self, change: int) -> None:
        """Change the number of readers that receive the state beside the stream."""
        self.catching_up_count += change
        share = 1 - STATE_BUDGET_SHARE if self.catching_up_count else 1
        self._budget.set_kbps(self._kbps * share)

    def get_batch(self, number: int) -> ConflatedBatch | None:
        """Return the batch with this number; ``None``: there is none yet.

        :raises TooFarBehind: it is no longer kept.
        """
        at = number - self._next_number + len(self._batches)
        if at < 0:
            raise TooFarBehind(f"batch {number} is no longer kept")
        return self._batches[at] if at < len(self._batches) else None

    def has_made_batch(self, number: int) -> bool:
        """Return whether the batch with this number was made."""
        return number < self._next_number

    # The log.

    def has_windows_to_read(self) -> bool:
        """Return whether there are windows to read: new ones or, while the log stalls, waiting ones."""
        return self.position.seq < self._source.log.head.seq or self._next_waiting_window() is not None

    def read_windows(self, now_ms: float) -> None:
        """Read the new windows, and make batches of events that can't wait or that the budget allows."""
        log = self._source.log
        if not self.has_windows_to_read() and now_ms - self._checked_ms < CHECK_INTERVAL_MS:
            return
        self._checked_ms = now_ms
        if self.position.seq < log.tail.seq:
            self._restart_at_head()
        while window := log.window_after(self.position):
            self._add_window(self._unsent, window, now_ms)
        self._make_batch_if_useful(self._unsent, now_ms)
        if (
            self.has_unreported_events
            and now_ms - self._reported_ms >= MAX_UNREPORTED_MS
            and self._allows_empty_batch(now_ms)
        ):
            self._make_batch(self._unsent, now_ms)
        if self._source.stalling.stall is None:
            self._provisional = _UnsentEvents(self._source.log.head, is_provisional=True)
            return
        while window := self._next_waiting_window():
            self._add_window(self._provisional, window, now_ms)
        self._make_batch_if_useful(self._provisional, now_ms)

    def _next_waiting_window(self) -> Window | None:
        """Return the next window that waits to be stored, while the log stalls."""
        return self._source.stalling.waiting_window_after(max(self._provisional.position.seq, self.position.seq))

    def _restart_at_head(self) -> None:
        """Continue at the head: the next windows are no longer in memory, so no reader can follow."""
        self._next_number += 1  # So that each reader gets a ``TooFarBehind``.
        self._batches.clear()
        self._batch_bytes = 0
        self._unsent = _UnsentEvents(self._source.log.head)

    def _add_window(self, unsent: _UnsentEvents, window: Window, now_ms: float) -> None:
        unsent.move_to(window.position)
        found = self._source.get_digest(window, self._filter)
        if not unsent.is_provisional:
            self._source.leave_step(window, self._filter, found)
        if found is None:
            return
        if unsent.start_ms is None:
            unsent.start_ms = window.start_ms
        unsent.conflation.add_digest(found, self._max_waiting_keys())
        if len(unsent.conflation.transitions) >= MAX_EVENTS or unsent.transition_bytes >= MAX_BYTES:
            self._make_batch(unsent, now_ms)

    def _make_batch_if_useful(self, unsent: _UnsentEvents, now_ms: float) -> None:
        if self._interval_ms and self._batch_made_ms // self._interval_ms == now_ms // self._interval_ms:
            return
        waits = len(unsent.conflation)
        if unsent.conflation.transitions or (waits and self._allows_useful_batch(unsent.conflation, now_ms)):
            self._make_batch(unsent, now_ms)

    def _allows_useful_batch(self, conflation: Conflation, now_ms: float) -> bool:
        room = self._budget.available_bytes(now_ms) - self._empty_batch_bytes
        enough = self._min_batch_bytes - self._empty_batch_bytes
        if len(conflation) <= MAX_MEASURED_EVENTS:
            enough = min(enough, conflation.waiting_bytes())
        return 0 < enough <= room

    def _allows_empty_batch(self, now_ms: float) -> bool:
        """Return whether a batch without events fits. With the smallest budgets, the maximum credit is enough."""
        return self._budget.available_bytes(now_ms) >= min(self._empty_batch_bytes, int(max_credit_bytes(self._kbps)))

    def _make_batch(self, unsent: _UnsentEvents, now_ms: float) -> None:
        conflation, encoder, is_provisional = unsent.conflation, self._encoder, unsent.is_provisional
        transitions = encoder.events(conflation.transitions)
        transition_bytes = sum(map(len, transitions)) + len(transitions)
        room = self._budget.available_bytes(now_ms) - self._empty_batch_bytes - transition_bytes
        largest = self._min_batch_bytes - self._empty_batch_bytes
        others = conflation.take_events(
            min(room, MAX_BYTES), largest, MAX_EVENTS - len(transitions), lambda event: encoder.events([event])[0]
        )
        counts, start_ms, position = conflation.counts, unsent.batch_start_ms, unsent.position
        text = None if is_provisional else self._source.frames.position_text(position)
        events = [*transitions, *(event for _, event in others)]
        frame = self._source.make_batch(start_ms, position, events, counts, encoder, text)
        self._budget.spend(len(frame.payload) + UNSENT_CHARACTERS * conflation.has_values, now_ms)
        self._batch_made_ms = now_ms
        unsent.end_batch(len(others))
        if not is_provisional:
            self._reported_ms = now_ms
        since, has_values = unsent.waiting_since, conflation.has_values
        self._keep_batch(
            ConflatedBatch(frame, transitions, others, counts, start_ms, position, is_provisional, since, has_values)
        )

    def _keep_batch(self, batch: ConflatedBatch) -> None:
        if batch.transitions:
            self.last_transition_batch = self._next_number
        self._batches.append(batch)
        self._next_number += 1
        self._batch_bytes += batch.size_bytes
        while len(self._batches) > 1 and (len(self._batches) > KEPT_FRAMES or self._batch_bytes > KEPT_BYTES):
            self._batch_bytes -= self._batches.popleft().size_bytes


MAX_WAITING_KEYS = 500_000
"""For all streams together, about 100 MB. Each has an equal share, but at least ``MIN_WAITING_KEYS``."""
MIN_WAITING_KEYS = 500


class ConflatedStreams:
    """The streams of one daemon. A stream without readers is removed.

    :ivar source: what they read from.
    :ivar on_created: called when there is a new stream.
    """

    def __init__(self, source: ConflationSource) -> None:
        self.source = source
        self.on_created: Callable[[], object] = lambda: None
        self._streams: dict[tuple[Filter, str, int, int], ConflatedStream] = {}

    def __len__(self) -> int:
        return len(self._streams)

    @property
    def has_waiting_events(self) -> bool:
        """Whether any stream has something to send as soon as its budget allows it."""
        return any(stream.is_waiting for stream in self._streams.values())

    @property
    def max_waiting_keys(self) -> int:
        """The limit of each stream."""
        return max(MIN_WAITING_KEYS, MAX_WAITING_KEYS // max(1, len(self._streams)))

    def get_stream(
        self,
        event_filter: Filter,
        encoder: IEncoder,
        kbps: int,
        now_ms: float,
        previous_budget: ByteBudget | None = None,
        interval_ms: int = 0,
    ) -> ConflatedStream:
        """Return the stream for these values. The caller has to join it at once.

        :param previous_budget: what the reader was sent recently by other streams. A new stream takes it into account.
        """
        key = event_filter, encoder.name, kbps, interval_ms
        stream = self._streams.get(key)
        if stream is None:
            stream = self._streams[key] = ConflatedStream(
                self.source,
                event_filter,
                encoder,
                kbps,
                now_ms,
                lambda: self.max_waiting_keys,
                self._remove_stream,
                previous_budget,
                interval_ms,
            )
            self.on_created()
        return stream

    def _remove_stream(self, stream: ConflatedStream) -> None:
        """Remove a stream without readers."""
        self._streams = {key: each for key, each in self._streams.items() if each is not stream}
