"""Live streams for clients with a budget. Clients with the same filter, encoding, budget and interval share one.

A stream follows the head of the log and makes batches that fit the budget. Events that do not fit wait in a
``Conflation``, which keeps only the newest of each key. A batch is made once, and each reader takes the batches in
order. The stream keeps some for readers whose socket is full for a moment. A reader that is further behind has to
leave, and joins again at the head.

Invariants (``docs/reference/websocket.md``, "Budgets"): each event is counted, and each transition is sent.
"""

from collections import deque
from collections.abc import Callable, Sequence

from vizd.eventlog.window import Position, Window
from vizd.events.catalogue import TYPES
from vizd.stream.budget.batch_frames import make_live_batch
from vizd.stream.budget.byte_budget import ByteBudget, max_credit_bytes
from vizd.stream.budget.conflated_batch import ConflatedBatch, JoinPoint
from vizd.stream.budget.conflation import Conflation
from vizd.stream.budget.source import ConflationSource
from vizd.stream.budget.window_digest import PlacedEvent
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_BYTES, MAX_EVENTS
from vizd.stream.interfaces import IEncoder, TooFarBehind
from vizd.stream.position import UNSENT_CHARACTERS

__all__ = [
    "CHECK_INTERVAL_MS",
    "MAX_MEASURED_EVENTS",
    "STATE_BUDGET_SHARE",
    "ConflatedStream",
    "ConflatedStreams",
    "min_batch_bytes",
]

MIN_BATCH_BYTES = 2_000
"""A batch without transitions waits until it can be this large, or hold all waiting events. Smaller ones would waste
the budget, since a batch takes 350 bytes without its events."""
MIN_BATCH_CREDIT_SHARE = 0.7
"""``MIN_BATCH_BYTES`` is limited to this share of the maximum credit. The credit has to reach it even while the state
is sent beside the stream."""
MAX_MEASURED_EVENTS = 16
"""Up to this many waiting events are measured, to see whether all fit in a small batch. More would hardly fit."""
KEPT_BATCHES = 64
"""How many of the newest batches are kept for slow readers: about three seconds, with one for each window."""
KEPT_BYTES = 1 << 20
"""The limit of the messages of these batches; the newest is kept whatever its size. A batch also holds its events, and
at most one copy of its message with another position."""
CHECK_INTERVAL_MS = 50
"""While the log does not grow, the stream checks this often whether waiting events fit, however many readers there
are."""
MAX_UNREPORTED_MS = 5_000
"""Counts are reported after this time, in a batch without events if none fits. Until then, the readers can't be given a
position after the counted events."""
STATE_BUDGET_SHARE = 0.25
"""The share of the budget for the state that a reader still receives beside the stream. The stream uses the rest."""
MAX_WAITING_KEYS = 500_000
"""How many phases and gauges may wait in all streams together, about 100 MB. Each stream has an equal share."""
MIN_WAITING_KEYS = 500
"""The smallest share of a stream, however many there are."""


def min_batch_bytes(kbps: float) -> int:
    """Return the smallest useful size of a batch that does not hold all waiting events."""
    return min(MIN_BATCH_BYTES, int(max_credit_bytes(kbps) * MIN_BATCH_CREDIT_SHARE))


def _measure_empty_batch(source: ConflationSource, encoder: IEncoder) -> int:
    """Return the size of a batch without its events, in bytes, with as many digits as its numbers can have."""
    long_time_ms = 10**12
    long_counts = [10**6] * len(TYPES)
    position = Position(seq=0, total_events=0, end_ms=long_time_ms)
    frame = make_live_batch(
        encoder,
        start_ms=long_time_ms,
        position=position,
        events=[],
        counts=long_counts,
        position_text=source.frames.position_text(position),
    )
    return len(frame.payload)


class _UnsentEvents:
    """Events that were read and not sent yet.

    :ivar start_ms: the start of the first window since the last batch; ``None``: none had events.
    :ivar position: the position after the last window that was read.
    :ivar waiting_since: all waiting events came after this position. An event does not know its position, so this is
        only a bound. A later candidate is remembered, and takes its place as soon as no event before that one waits.
    :ivar is_provisional: the windows wait to be stored, because the log stalls.
    """

    def __init__(self, position: Position, *, is_provisional: bool = False) -> None:
        self.conflation = Conflation()
        self.start_ms: int | None = None
        self.position = position
        self.waiting_since = position
        self.is_provisional = is_provisional
        self._next_waiting_since = position
        self._events_since_check = 0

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
        if not len(self.conflation):
            self.waiting_since = self.position
            self._next_waiting_since = position
        self.position = position

    def end_batch(self, sent_count: int) -> None:
        """Start new counts after a batch has reported the old ones, and advance ``waiting_since``.

        :param sent_count: the number of phases, gauges and logs in that batch.
        """
        self._events_since_check += self.conflation.events + sent_count
        self.conflation.reset_counts()
        self.start_ms = None
        waiting_count = len(self.conflation)
        if not waiting_count:
            self.waiting_since = self.position
            return

        # ``oldest_place`` reads all waiting events. So it is called only after as many have been counted or sent.
        if self._events_since_check < waiting_count:
            return
        self._events_since_check = 0
        if self.conflation.oldest_place() >= self._next_waiting_since.total_events:
            self.waiting_since = self._next_waiting_since
            self._next_waiting_since = self.position


class ConflatedStream:
    """One stream, for all clients that share it. Its batches are numbered from 0.

    :ivar reader_count: how many readers have joined and not left.
    :ivar reserved_share_count: how many of them need a share of the budget for messages beside the stream.
    :ivar last_transition_batch: the number of the newest batch with a transition; -1: there is none.
    """

    def __init__(
        self,
        *,
        source: ConflationSource,
        event_filter: Filter,
        encoder: IEncoder,
        kbps: int,
        interval_ms: int,
        now_ms: float,
        previous_budget: ByteBudget | None,
        max_waiting_keys: Callable[[], int],
        on_left: Callable[["ConflatedStream"], None],
    ) -> None:
        """
        :param interval_ms: at most one batch is made in each interval of this length; 0: no limit.
        :param now_ms: by the monotonic clock, here and below.
        :param previous_budget: what the first reader was sent recently; ``None``: nothing.
        :param max_waiting_keys: returns how many phases and gauges may wait, which depends on the number of streams.
        :param on_left: called when the last reader has left.
        """
        self.reader_count = 0
        self.reserved_share_count = 0
        self.last_transition_batch = -1
        self._source = source
        self._filter = event_filter
        self._encoder = encoder
        self._interval_ms = interval_ms
        self._max_waiting_keys = max_waiting_keys
        self._on_left = on_left

        self._kbps = kbps
        self._budget = previous_budget.copy() if previous_budget else ByteBudget(kbps, now_ms)
        self._min_batch_bytes = min_batch_bytes(kbps)
        self._empty_batch_bytes = _measure_empty_batch(source, encoder)

        self._unsent = _UnsentEvents(source.log.head)
        self._provisional = _UnsentEvents(source.log.head, is_provisional=True)
        self._checked_ms = now_ms
        self._reported_ms = now_ms
        self._batch_made_ms = float("-inf")

        self._batches: deque[ConflatedBatch] = deque()
        self._batch_bytes = 0
        self._next_number = 0

    @property
    def position(self) -> Position:
        """The position after the last window that was read."""
        return self._unsent.position

    @property
    def has_unsent_events(self) -> bool:
        """Whether the next batches may have or count events that were read by now."""
        return self.has_unreported_events or len(self._unsent.conflation) > 0

    @property
    def is_waiting(self) -> bool:
        """Whether events wait for the budget or the interval, or a reader may have some to send beside the stream."""
        for unsent in (self._unsent, self._provisional):
            if unsent.conflation.transitions or len(unsent.conflation):
                return True
        return self.reserved_share_count > 0

    @property
    def has_unreported_events(self) -> bool:
        """Whether there were events since the last batch."""
        return self._unsent.conflation.events > 0

    # Readers.

    def add_reader(self, now_ms: float) -> JoinPoint:
        """Add a reader at the head."""
        self.read_windows(now_ms)
        # The interval may have held transitions back. The new reader has them already, so they can't be in its batches.
        if self._unsent.conflation.transitions:
            self._make_batch(self._unsent, now_ms)
        self.reader_count += 1
        return JoinPoint(batch_number=self._next_number, counts=self._unsent.conflation.counts, position=self.position)

    def remove_reader(self) -> None:
        """Remove a reader."""
        self.reader_count -= 1
        if not self.reader_count:
            self._on_left(self)

    def copy_budget(self) -> ByteBudget:
        """Return a copy of the budget for a reader that leaves, at the full rate even if a share is reserved."""
        budget = self._budget.copy()
        budget.set_kbps(self._kbps)
        return budget

    def reserve_share(self) -> None:
        """Leave ``STATE_BUDGET_SHARE`` of the budget unused, because a reader receives messages beside the stream."""
        self.reserved_share_count += 1
        self._budget.set_kbps(self._kbps * (1 - STATE_BUDGET_SHARE))

    def release_share(self) -> None:
        """Undo one call of ``reserve_share``."""
        self.reserved_share_count -= 1
        if not self.reserved_share_count:
            self._budget.set_kbps(self._kbps)

    def get_batch(self, number: int) -> ConflatedBatch | None:
        """Return the batch with this number; ``None``: there is none yet.

        :raises TooFarBehind: it is no longer kept.
        """
        if number >= self._next_number:
            return None
        oldest_number = self._next_number - len(self._batches)
        if number < oldest_number:
            raise TooFarBehind(f"batch {number} is no longer kept")
        return self._batches[number - oldest_number]

    def has_made_batch(self, number: int) -> bool:
        """Return whether the batch with this number was made."""
        return number < self._next_number

    # The log.

    def has_windows_to_read(self) -> bool:
        """Return whether there are windows to read: new ones or, while the log stalls, provisional ones."""
        return self.position.seq < self._source.log.head.seq or self._next_provisional_window() is not None

    def read_windows(self, now_ms: float) -> None:
        """Read the new windows, and make batches of events that can't wait or that the budget allows."""
        if not self.has_windows_to_read() and now_ms - self._checked_ms < CHECK_INTERVAL_MS:
            return
        self._checked_ms = now_ms
        log = self._source.log
        if self.position.seq < log.tail.seq:
            self._restart_at_head()
        while window := log.window_after(self.position):
            self._add_window(self._unsent, window, now_ms)
        self._make_batch_if_useful(self._unsent, now_ms)

        are_counts_overdue = self.has_unreported_events and now_ms - self._reported_ms >= MAX_UNREPORTED_MS
        if are_counts_overdue and self._allows_empty_batch(now_ms):
            self._make_batch(self._unsent, now_ms)

        if self._source.stalling.stall is None:
            # Provisional events that still wait are dropped. They are read again from the log.
            self._provisional = _UnsentEvents(log.head, is_provisional=True)
        else:
            self._read_provisional_windows(now_ms)

    def _read_provisional_windows(self, now_ms: float) -> None:
        while window := self._next_provisional_window():
            self._add_window(self._provisional, window, now_ms)
        self._make_batch_if_useful(self._provisional, now_ms)

    def _next_provisional_window(self) -> Window | None:
        """Return the next window that waits to be stored, while the log stalls."""
        last_read_seq = max(self._provisional.position.seq, self.position.seq)
        return self._source.stalling.waiting_window_after(last_read_seq)

    def _restart_at_head(self) -> None:
        """Continue at the head: the next windows are no longer in memory, so no reader can follow."""
        # A number is skipped, so that even a reader that has read all batches gets ``TooFarBehind``.
        self._next_number += 1
        self._batches.clear()
        self._batch_bytes = 0
        self._unsent = _UnsentEvents(self._source.log.head)

    def _add_window(self, unsent: _UnsentEvents, window: Window, now_ms: float) -> None:
        unsent.move_to(window.position)
        digest = self._source.get_digest(window, self._filter)
        if not unsent.is_provisional:
            self._source.store_live_step(window, self._filter, digest)
        if digest is None:
            return
        if unsent.start_ms is None:
            unsent.start_ms = window.start_ms
        unsent.conflation.add_digest(digest, self._max_waiting_keys())
        is_message_full = len(unsent.conflation.transitions) >= MAX_EVENTS or unsent.transition_bytes >= MAX_BYTES
        if is_message_full:
            self._make_batch(unsent, now_ms)

    # Batches.

    def _make_batch_if_useful(self, unsent: _UnsentEvents, now_ms: float) -> None:
        interval_ms = self._interval_ms
        has_batch_in_interval = interval_ms > 0 and self._batch_made_ms // interval_ms == now_ms // interval_ms
        if has_batch_in_interval:
            return
        conflation = unsent.conflation
        # Transitions do not wait for the budget. The length of a conflation counts only its other events.
        if conflation.transitions or (len(conflation) and self._allows_useful_batch(conflation, now_ms)):
            self._make_batch(unsent, now_ms)

    def _allows_useful_batch(self, conflation: Conflation, now_ms: float) -> bool:
        """Return whether the budget allows a batch of the minimum size, or one with all waiting events."""
        room_bytes = self._budget.available_bytes(now_ms) - self._empty_batch_bytes
        needed_bytes = self._min_batch_bytes - self._empty_batch_bytes
        if len(conflation) <= MAX_MEASURED_EVENTS:
            needed_bytes = min(needed_bytes, conflation.waiting_bytes())
        # With the smallest budgets, a batch of the minimum size has no room for any event.
        return 0 < needed_bytes <= room_bytes

    def _allows_empty_batch(self, now_ms: float) -> bool:
        """Return whether a batch without events fits. With the smallest budgets, the maximum credit is enough."""
        needed_bytes = min(self._empty_batch_bytes, int(max_credit_bytes(self._kbps)))
        return self._budget.available_bytes(now_ms) >= needed_bytes

    def _make_batch(self, unsent: _UnsentEvents, now_ms: float) -> None:
        """Make a batch of all transitions, and of as many other events as the budget allows."""
        conflation = unsent.conflation
        transitions = self._encoder.events(conflation.transitions)
        others = self._take_others(conflation, transitions, now_ms)
        counts = conflation.counts
        start_ms = unsent.batch_start_ms

        position_text = None
        if not unsent.is_provisional:
            position_text = self._source.frames.position_text(unsent.position)
            self._reported_ms = now_ms
        frame = make_live_batch(
            self._encoder,
            start_ms=start_ms,
            position=unsent.position,
            events=[*transitions, *(event for _, event in others)],
            counts=counts,
            position_text=position_text,
        )

        size_bytes = len(frame.payload)
        # While values wait, clients with ``state=false`` receive this batch with a longer position.
        if conflation.has_values:
            size_bytes += UNSENT_CHARACTERS
        self._budget.spend(size_bytes, now_ms)
        self._batch_made_ms = now_ms
        unsent.end_batch(len(others))

        batch = ConflatedBatch(
            frame=frame,
            transitions=transitions,
            others=others,
            counts=counts,
            start_ms=start_ms,
            position=unsent.position,
            is_provisional=unsent.is_provisional,
            waiting_since=unsent.waiting_since,
            has_waiting_values=conflation.has_values,
        )
        self._keep_batch(batch)

    def _take_others(self, conflation: Conflation, transitions: Sequence[bytes], now_ms: float) -> list[PlacedEvent]:
        """Remove the phases, gauges and logs that fit in a batch beside these transitions, and return them encoded."""
        encoder = self._encoder
        comma_bytes = len(transitions)
        transition_bytes = sum(map(len, transitions)) + comma_bytes
        room_bytes = self._budget.available_bytes(now_ms) - self._empty_batch_bytes - transition_bytes
        return conflation.take_events(
            available_bytes=min(room_bytes, MAX_BYTES),
            max_event_bytes=self._min_batch_bytes - self._empty_batch_bytes,
            max_events=MAX_EVENTS - len(transitions),
            encode=lambda event: encoder.events([event])[0],
        )

    def _keep_batch(self, batch: ConflatedBatch) -> None:
        if batch.transitions:
            self.last_transition_batch = self._next_number
        self._batches.append(batch)
        self._next_number += 1
        self._batch_bytes += batch.size_bytes
        while len(self._batches) > 1 and (len(self._batches) > KEPT_BATCHES or self._batch_bytes > KEPT_BYTES):
            self._batch_bytes -= self._batches.popleft().size_bytes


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
        """Whether any stream, or a reader beside it, may have something to send as soon as its budget allows it."""
        return any(stream.is_waiting for stream in self._streams.values())

    @property
    def max_waiting_keys(self) -> int:
        """How many phases and gauges may wait in each stream."""
        equal_share = MAX_WAITING_KEYS // max(1, len(self._streams))
        return max(MIN_WAITING_KEYS, equal_share)

    def get_stream(
        self,
        event_filter: Filter,
        encoder: IEncoder,
        kbps: int,
        now_ms: float,
        previous_budget: ByteBudget | None = None,
        interval_ms: int = 0,
    ) -> ConflatedStream:
        """Return the stream with these options, made if necessary.

        The caller has to call its ``add_reader`` at once, because a stream is only removed when a reader leaves.

        :param previous_budget: what the reader was sent recently by other streams. A new stream takes it into account.
        """
        key = event_filter, encoder.name, kbps, interval_ms
        stream = self._streams.get(key)
        if stream is None:
            stream = ConflatedStream(
                source=self.source,
                event_filter=event_filter,
                encoder=encoder,
                kbps=kbps,
                interval_ms=interval_ms,
                now_ms=now_ms,
                previous_budget=previous_budget,
                max_waiting_keys=lambda: self.max_waiting_keys,
                on_left=self._remove_stream,
            )
            self._streams[key] = stream
            self.on_created()
        return stream

    def _remove_stream(self, unused: ConflatedStream) -> None:
        self._streams = {key: stream for key, stream in self._streams.items() if stream is not unused}
