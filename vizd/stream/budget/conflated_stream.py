"""Live streams for clients with a budget. Clients with the same options share one.

    log ─▶ Backlog: the events that wait ─▶ a batch that fits the budget ─▶ BatchBuffer ─▶ readers

A stream follows the head of the log. It has no timer of its own: it advances when a reader calls ``read_windows``. Each
batch is made once, and each reader takes the batches in order. A reader that falls behind the buffer has to leave, and
joins again at the head. Provisional batches, of windows that wait to be stored, go through a second backlog.

Invariants (``docs/reference/websocket.md``, "Budgets"): each event is counted, and each transition is sent.
"""

from collections.abc import Callable

from vizd.eventlog.interfaces import NEVER_STALLING
from vizd.eventlog.window import Position, Window
from vizd.stream.budget.backlog import Backlog
from vizd.stream.budget.batch_buffer import BatchBuffer
from vizd.stream.budget.batch_frames import make_live_batch
from vizd.stream.budget.byte_budget import ByteBudget
from vizd.stream.budget.conflated_batch import ConflatedBatch, JoinPoint
from vizd.stream.budget.source import ConflationSource
from vizd.stream.budget.stream_budget import StreamBudget
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_EVENTS, fits_in_batch

__all__ = ["CHECK_INTERVAL_MS", "ConflatedStream", "ConflatedStreams"]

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
MAX_WAITING_KEYS = 500_000
"""How many phases and gauges may wait in all streams together, about 100 MB. Each stream has an equal share."""
MIN_WAITING_KEYS = 500
"""The smallest share of a stream, however many there are."""


class ConflatedStream:
    """One stream, for all clients that share it.

    :ivar batches: the newest batches, from which the readers take theirs.
    :ivar budget: decides when a batch is made, and how large it is.
    :ivar reader_count: how many readers have joined and not left.
    """

    def __init__(
        self,
        *,
        source: ConflationSource,
        event_filter: Filter,
        encoder: IEncoder,
        budget: StreamBudget,
        interval_ms: int,
        sends_provisional: bool,
        now_ms: float,
        max_waiting_keys: Callable[[], int],
        on_left: Callable[[], object],
    ) -> None:
        """
        :param interval_ms: at most one batch is made in each interval of this length; 0: no limit.
        :param now_ms: by the monotonic clock, here and below.
        :param max_waiting_keys: returns how many phases and gauges may wait, which depends on the number of streams.
        :param on_left: called when the last reader has left.
        """
        self.batches = BatchBuffer(KEPT_BATCHES, KEPT_BYTES)
        self.budget = budget
        self.reader_count = 0
        self._source = source
        self._stalling = source.stalling if sends_provisional else NEVER_STALLING
        self._filter = event_filter
        self._encoder = encoder
        self._interval_ms = interval_ms
        self._max_waiting_keys = max_waiting_keys
        self._on_left = on_left
        self._backlog = Backlog(source.log.head)
        self._provisional = Backlog(source.log.head, is_provisional=True)
        # When the stream has last looked for something to send, reported its counts, and made any batch.
        self._checked_ms = now_ms
        self._reported_ms = now_ms
        self._batch_made_ms = float("-inf")

    @property
    def position(self) -> Position:
        """The position after the last window that was read."""
        return self._backlog.position

    @property
    def has_unsent_events(self) -> bool:
        """Whether the next batches may have or count events that were read by now."""
        return self.has_unreported_events or self._backlog.conflation.other_count > 0

    @property
    def is_waiting(self) -> bool:
        """Whether events wait for the budget or the interval, or a reader may have some to send beside the stream."""
        for backlog in (self._backlog, self._provisional):
            if backlog.conflation.transitions or backlog.conflation.other_count:
                return True
        return self.budget.reserved_share_count > 0

    @property
    def has_unreported_events(self) -> bool:
        """Whether there were events since the last batch."""
        return self._backlog.conflation.counted_events > 0

    # Readers.

    def add_reader(self, now_ms: float) -> JoinPoint:
        """Add a reader at the head."""
        self.read_windows(now_ms)
        # The interval may have held transitions back. The new reader has them already, so they can't be in its batches.
        if self._backlog.conflation.transitions:
            self._make_batch(self._backlog, now_ms)
        self.reader_count += 1
        return JoinPoint(self.batches.next_number, self._backlog.conflation.counts, self.position)

    def remove_reader(self) -> None:
        """Remove a reader. The stream ends with its last one."""
        self.reader_count -= 1
        if not self.reader_count:
            self._on_left()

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
            self._add_window(self._backlog, window, now_ms)
        self._make_batch_if_useful(self._backlog, now_ms)

        are_counts_overdue = self.has_unreported_events and now_ms - self._reported_ms >= MAX_UNREPORTED_MS
        if are_counts_overdue and self.budget.allows_empty_batch(now_ms):
            self._make_batch(self._backlog, now_ms)

        if self._stalling.stall is None:
            # Provisional events that still wait are dropped. They are read again from the log.
            self._provisional = Backlog(log.head, is_provisional=True)
        else:
            self._read_provisional_windows(now_ms)

    def _read_provisional_windows(self, now_ms: float) -> None:
        while window := self._next_provisional_window():
            self._add_window(self._provisional, window, now_ms)
        self._make_batch_if_useful(self._provisional, now_ms)

    def _next_provisional_window(self) -> Window | None:
        """Return the next window that waits to be stored, while the log stalls."""
        last_read_seq = max(self._provisional.position.seq, self.position.seq)
        return self._stalling.waiting_window_after(last_read_seq)

    def _restart_at_head(self) -> None:
        """Continue at the head: the next windows are no longer in memory, so no reader can follow."""
        self.batches.drop_all()
        self._backlog = Backlog(self._source.log.head)

    def _add_window(self, backlog: Backlog, window: Window, now_ms: float) -> None:
        digest = self._source.get_digest(window, self._filter)
        if digest is not None and digest.transitions:
            added_bytes = sum(map(len, digest.transitions))
            if not fits_in_batch(backlog.transition_bytes, added_bytes):
                self._make_batch(backlog, now_ms)
        backlog.move_to(window.position)
        if not backlog.is_provisional:
            self._source.store_live_step(window, self._filter, digest)
        if digest is None:
            return
        if backlog.start_ms is None:
            backlog.start_ms = window.start_ms
        backlog.conflation.add_digest(digest, self._max_waiting_keys())
        if len(backlog.conflation.transitions) >= MAX_EVENTS:
            self._make_batch(backlog, now_ms)

    # Batches.

    def stop_intervals(self) -> None:
        """Let no event wait for the interval any more, for all readers: the daemon is shutting down."""
        self._interval_ms = 0
        # No further window may come, so the next read must look at the events that wait.
        self._checked_ms = float("-inf")

    def _make_batch_if_useful(self, backlog: Backlog, now_ms: float) -> None:
        interval_ms = self._interval_ms
        has_batch_in_interval = interval_ms > 0 and self._batch_made_ms // interval_ms == now_ms // interval_ms
        if has_batch_in_interval:
            return
        conflation = backlog.conflation
        # Transitions do not wait for the budget.
        if conflation.transitions or (conflation.other_count and self.budget.allows_useful_batch(conflation, now_ms)):
            self._make_batch(backlog, now_ms)

    def _make_batch(self, backlog: Backlog, now_ms: float) -> None:
        """Make a batch of all transitions, and of as many other events as the budget allows."""
        conflation = backlog.conflation
        transitions = self._encoder.events(conflation.transitions)
        others = self.budget.take_fitting(conflation, transitions, now_ms)
        has_waiting_values = conflation.has_values
        counts = conflation.counts
        start_ms = backlog.batch_start_ms

        position_text = None
        if not backlog.is_provisional:
            position_text = self._source.frames.position_text(backlog.position)
            self._reported_ms = now_ms
        frame = make_live_batch(
            self._encoder,
            start_ms=start_ms,
            position=backlog.position,
            events=[*transitions, *(event for _, event in others)],
            counts=counts,
            position_text=position_text,
        )

        self.budget.spend_on_batch(frame, now_ms, has_waiting_values=has_waiting_values)
        self._batch_made_ms = now_ms
        backlog.end_batch(len(others))

        batch = ConflatedBatch(
            frame=frame,
            transitions=transitions,
            others=others,
            counts=counts,
            start_ms=start_ms,
            position=backlog.position,
            is_provisional=backlog.is_provisional,
            waiting_since=backlog.waiting_since,
            has_waiting_values=has_waiting_values,
        )
        self.batches.append_batch(batch)


class ConflatedStreams:
    """The streams of one daemon. A stream without readers is removed.

    :ivar source: what they read from.
    :ivar on_created: called when there is a new stream. ``BudgetWaker`` sets it, to run its timer only while there are
        streams. ``None``: there is no such timer, and the caller has to pull the waiting events by itself.
    """

    def __init__(self, source: ConflationSource) -> None:
        self.source = source
        self.on_created: Callable[[], object] | None = None
        self._streams: dict[tuple[Filter, str, int, int, bool], ConflatedStream] = {}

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
        *,
        sends_provisional: bool = False,
    ) -> ConflatedStream:
        """Return the stream with these options, made if necessary.

        The caller has to call its ``add_reader`` at once, because a stream is only removed when a reader leaves.

        :param previous_budget: what the reader was sent recently by other streams. A new stream takes it into account.
        """
        key = event_filter, encoder.name, kbps, interval_ms, sends_provisional
        stream = self._streams.get(key)
        if stream is None:
            stream = ConflatedStream(
                source=self.source,
                event_filter=event_filter,
                encoder=encoder,
                budget=StreamBudget(kbps, self.source.frames, encoder, previous_budget),
                interval_ms=interval_ms,
                sends_provisional=sends_provisional,
                now_ms=now_ms,
                max_waiting_keys=lambda: self.max_waiting_keys,
                on_left=lambda: self._streams.pop(key),
            )
            self._streams[key] = stream
            if self.on_created is not None:
                self.on_created()
        return stream
