"""The live stream of a client with a budget.

The cursor is in one of these modes:

    behind         it sends the transitions after its position, and counts all other events
    at the head    it sends the counts, then the ``InitialState``
    joined         it reads the conflated stream that it shares with equal clients, and sends the ``RemainingState``
    paused         the client has paused it

It passes through the first three in this order. A new filter, a pause, or too much lag makes it leave its stream and
start again as "behind". Across these changes, ``UnsentState`` records what the client still has to receive, and
``ClientBudget`` what it was sent recently.

Invariants: each event is counted, and each transition is sent, except in a ``gap``. A slow client gets no gap as long
as the log has its windows.
"""

from collections import Counter
from typing import Any

from zope.interface import implementer

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import END, Gap, Page, PageLimits, Position
from vizd.stream.budget.budget_reader import BudgetReader
from vizd.stream.budget.catch_up_reader import CatchUpReader
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.conflated_stream import CHECK_INTERVAL_MS, ConflatedStreams
from vizd.stream.budget.initial_state import InitialState
from vizd.stream.budget.remaining_state import RemainingState
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, make_gap_message
from vizd.stream.gaps import SkipReason, restart_gap, skipped_gap
from vizd.stream.history import PageRequest
from vizd.stream.interfaces import ICursor, IEncoder, StreamStart, TooFarBehind
from vizd.stream.page_reader import CATCH_UP_WINDOWS
from vizd.stream.position import parse_and_check_against_log
from vizd.stream.snapshot import ScanStep, StateRequest

__all__ = ["BudgetCursor"]

PAGE_LIMITS = PageLimits(windows=CATCH_UP_WINDOWS, memory_bytes=384 << 10)
"""The limits of a page behind the head. They do not depend on the encoding, since only its transitions are sent."""


@implementer(ICursor)
class BudgetCursor:
    """The live stream of one client with a budget. ``ICursor`` describes its methods.

    :ivar kbps: the budget, in kilobits (of 1000 bits) a second.
    :ivar state_request: how much of the state the client receives at the head.
    """

    def __init__(
        self,
        log: ILog,
        streams: ConflatedStreams,
        encoder: IEncoder,
        event_filter: Filter,
        kbps: int,
        state_request: StateRequest,
        interval_ms: int = 0,
    ) -> None:
        """
        :param interval_ms: at most one batch is made in each interval of this length; 0: no limit.
        """
        self.filter = event_filter
        self.kbps = kbps
        self.state_request = state_request
        self.is_paused = False
        self.gaps: Counter[str] = Counter()
        self._log = log
        self._streams = streams
        self._source = streams.source
        self._encoder = encoder
        self._interval_ms = interval_ms
        # While the cursor has a ``_stream_reader``, that has the current position.
        self._position = log.head
        self._position_sent_ms = 0.0
        self._is_shutting_down = False
        self._budget = ClientBudget(kbps)
        self._unsent = UnsentState(log.epoch, is_in_positions=state_request is StateRequest.NONE)
        self._request_state()
        # Behind the head.
        self._catch_up_reader = CatchUpReader(encoder, self._unsent)
        self._after_damage: Position | None = None
        # At the head.
        self._initial_state: InitialState | None = None
        self._stream_reader: BudgetReader | None = None
        self._remaining_state: RemainingState | None = None

    @property
    def position(self) -> Position:
        return self._stream_reader.position if self._stream_reader else self._position

    @property
    def explicit_state_request(self) -> StateRequest:
        return self.state_request.explicit

    # Requests of the client.

    def start_at(self, position_text: str | None, now_ms: float) -> StreamStart:
        self._position_sent_ms = now_ms
        if position_text is not None:
            gap = self._resume_at(position_text)
            if gap:
                return StreamStart(position_text=None, gap=gap)
            return StreamStart(position_text)
        if self._unsent.needs_whole_state:
            return StreamStart(position_text=None)
        return StreamStart(self._unsent.position_text(self.position))

    def _resume_at(self, position_text: str) -> Frame | None:
        """Continue after the position of an earlier connection. Return the ``gap`` frame if events are missing."""
        try:
            parsed = parse_and_check_against_log(self._log, position_text)
        except ValueError:
            return self._report_gap(restart_gap(self._log))
        self._position = parsed.position
        self._unsent.restore(parsed)
        self._unsent.use_snapshots_until(self.position)
        if self._is_position_trimmed:
            return self._skip_to(self._log.oldest, "budget")
        return None

    def set_filter(self, event_filter: Filter, *, with_state: bool) -> None:
        self._leave_stream()
        # A state that is not complete starts again under the new filter.
        if with_state or self._unsent.needs_remaining_state:
            self._unsent.needs_whole_state = True
        self._initial_state = None
        # Events that were counted and not reported are read again, and counted under the new filter.
        self._position = self._catch_up_reader.unreported_since or self.position
        self._unsent.use_snapshots_until(self.position)
        self._catch_up_reader.reset()
        self.filter = event_filter

    def pause(self) -> None:
        self._leave_stream()
        self._catch_up_reader.steps.clear()
        self.is_paused = True

    def resume(self, *, catch_up: bool) -> Frame | None:
        if not self.is_paused:
            return None
        self.is_paused = False
        # An incomplete state is as of the position of the pause. It starts again where the stream reaches the head.
        self._initial_state = None
        self._request_state()
        if not catch_up:
            return self._skip_to(self._log.head, "paused")
        if self._is_position_trimmed:
            return self._skip_to(self._log.oldest, "paused")
        return None

    def close(self) -> None:
        self._leave_stream()

    # Sending.

    def due_in_ms(self, now_ms: float) -> float | None:
        # At the head, a batch with only counts waits until it fits in the budget.
        if self._catch_up_reader.unreported_since and self.position.seq == self._log.head.seq:
            if self.is_paused or self._is_shutting_down:
                return None
            return CHECK_INTERVAL_MS
        return 0 if self._is_due() else None

    def send_immediately(self) -> None:
        """Stop waiting for the budget, without exceeding it. The client receives the rest when it reconnects."""
        self._is_shutting_down = True

    def _is_due(self) -> bool:
        if self._initial_state:
            return self._initial_state.is_due()
        if self.is_paused:
            return False
        if self._stream_reader:
            return self._stream_reader.is_due
        may_have_gap = self._after_damage is not None or self._is_position_trimmed
        return may_have_gap or not self._needs_page

    def pull(self, now_ms: float) -> Frame | None:
        # A state that has started is completed even during a pause.
        if self._initial_state:
            frame = self._pull_initial_state(self._initial_state, now_ms)
        elif self.is_paused:
            frame = None
        elif self._stream_reader:
            frame = self._pull_from_stream(self._stream_reader, now_ms)
        else:
            frame = self._pull_behind_head(now_ms)
        if frame is not None:
            self._position_sent_ms = now_ms
        return frame

    def shared_reader(self) -> BudgetReader | None:
        reader = self._stream_reader
        if reader and reader.can_be_shared and self._budget.is_enforced_by_stream:
            return reader
        return None

    # Reads that the owner does for the cursor.

    def next_request(self) -> PageRequest | ScanStep | None:
        if self._initial_state:
            return self._initial_state.next_request()
        if self._remaining_state:
            return self._remaining_state.next_request()
        if self.is_paused or self._stream_reader or not self._needs_page:
            return None
        return PageRequest(self.position, stop=END, wanted=self.filter.may_match, limits=PAGE_LIMITS)

    def is_blocked(self) -> bool:
        return self._stream_reader is None and self.next_request() is not None

    def add_page(self, page: Page) -> None:
        if page.gap is None:
            self._catch_up_reader.steps += self._source.make_steps(self.position, page, self.filter)
        elif page.gap.reason == "corrupt":
            # The next ``pull`` reports the gap. It sees by itself that windows were trimmed, but not damage.
            self._after_damage = page.position

    def use_cached_page(self) -> bool:
        """Return ``False``: these clients share ``CatchUpStep`` objects, and request a page only if there are none."""
        return False

    def skip_state(self) -> None:
        """Do nothing: this cursor sends only the state at the head, which is always available."""

    # Behind the head.

    @property
    def _is_position_trimmed(self) -> bool:
        """Whether the log has deleted the next window. Except after a pause, that gap has the reason ``budget``."""
        return self.position.seq < self._log.oldest.seq

    @property
    def _needs_page(self) -> bool:
        """Whether the next windows have to be read from the log, because no step over them is at hand."""
        if self._catch_up_reader.steps:
            return False
        return not self._source.has_steps_at_hand(self.position, self.filter)

    def _pull_behind_head(self, now_ms: float) -> Frame | None:
        """Return the next message on the way to the head. Once there, start the state or join the stream."""
        if self._is_position_trimmed:
            return self._skip_to(self._log.oldest, "budget")
        if self._after_damage and self._after_damage.seq > self.position.seq:
            return self._skip_to(self._after_damage, "corrupt")
        if self._needs_page:
            return None

        frame = self._make_catch_up_batch(now_ms)
        if frame is not None:
            self._budget.spend_on_catching_up(len(frame.payload), now_ms)
            return frame

        has_caught_up = self._position.seq >= self._log.head.seq and self._catch_up_reader.unreported_since is None
        if not has_caught_up:
            return None
        if self._unsent.needs_whole_state:
            return self._pull_initial_state(self._start_initial_state(), now_ms)
        return self._pull_from_stream(self._join_stream(now_ms), now_ms)

    def _make_catch_up_batch(self, now_ms: float) -> Frame | None:
        """Advance over the next steps. Return their transitions or, at the head, the counts if they fit the budget."""
        reader = self._catch_up_reader
        if not reader.steps:
            # With the limit of a page, this takes no longer than a read.
            reader.steps += self._source.steps_at_hand(self._position, self.filter, max_cached=PAGE_LIMITS.scanned)
        self._position, frame = reader.read_message(self._position)
        if frame is None and self._position.seq >= self._log.head.seq:
            return reader.pull_counts(self._position, self._budget.max_frame_bytes(now_ms))
        return frame

    # The state at the head.

    def _request_state(self) -> None:
        """Record that the state is to be sent at the head, unless the client has connected with ``state=false``."""
        if self.state_request is not StateRequest.NONE:
            self._unsent.needs_whole_state = True

    def _start_initial_state(self) -> InitialState:
        self._initial_state = InitialState(
            view=self._source.view(),
            event_filter=self.filter,
            max_events=self.explicit_state_request.max_events,
            encoder=self._encoder,
            budget=self._budget,
            unsent=self._unsent,
        )
        return self._initial_state

    def _pull_initial_state(self, initial_state: InitialState, now_ms: float) -> Frame | None:
        frame = initial_state.pull(now_ms)
        if initial_state.ended:
            self._initial_state = None
        return frame

    def _start_remaining_state(self) -> None:
        """Start to send the unsent phases and gauges, if any, or drop them if the budget is too small for that."""
        if not (self._unsent.has_values and self._budget.allows_remaining_state):
            self._unsent.clear()
            return
        self._remaining_state = RemainingState(
            source=self._source,
            event_filter=self.filter,
            max_events=self.explicit_state_request.max_events,
            encoder=self._encoder,
            budget=self._budget,
            unsent=self._unsent,
        )

    # The conflated stream.

    def _join_stream(self, now_ms: float) -> BudgetReader:
        stream = self._streams.get_stream(
            event_filter=self.filter,
            encoder=self._encoder,
            kbps=self.kbps,
            now_ms=now_ms,
            previous_budget=self._budget.previous_stream_budget,
            interval_ms=self._interval_ms,
        )
        join_point = stream.add_reader(now_ms)
        self._stream_reader = BudgetReader(
            stream=stream,
            encoder=self._encoder,
            join_point=join_point,
            unsent=self._unsent,
            position_sent_ms=self._position_sent_ms,
        )
        self._budget.join_stream(stream.budget, now_ms)
        self._start_remaining_state()
        return self._stream_reader

    def _leave_stream(self) -> None:
        """Leave the stream if it has joined one, and record what was still to be sent in it."""
        reader = self._stream_reader
        self._stream_reader = None
        self._remaining_state = None
        if reader is None:
            return
        self._position = reader.position
        self._position_sent_ms = reader.position_sent_ms
        if reader.waiting_since:
            self._unsent.add_values_after(reader.waiting_since)
        self._unsent.use_snapshots_until(reader.position)
        self._budget.leave_stream(reader.stream.budget)
        reader.stream.remove_reader()

    def _pull_from_stream(self, reader: BudgetReader, now_ms: float) -> Frame | None:
        try:
            frame = reader.pull_batch(now_ms, self._budget)
        except TooFarBehind:
            self._leave_stream()
            # If the client is behind because of its budget, another state would use that up again.
            if not reader.is_delayed:
                self._request_state()
            return self._pull_behind_head(now_ms)

        # Transitions must not wait behind a delayed batch, so they are read from the log.
        if reader.is_delayed and reader.has_unread_transitions:
            self._leave_stream()
            return self._pull_behind_head(now_ms)
        if frame or reader.is_delayed:
            return frame

        if self._remaining_state:
            frame = self._remaining_state.pull(reader.position, reader.waiting_since, now_ms)
            if self._remaining_state.ended:
                self._remaining_state = None
        else:
            self._budget.release_share_if_idle(reader.stream.budget, now_ms)
        return frame or reader.pull_position(now_ms)

    # Lag.

    def lag_windows(self) -> int:
        if self._has_read_all():
            return 0
        return self._log.head.seq - self.position.seq

    def lag_ms(self) -> int:
        if self._has_read_all():
            return 0
        lag_ms = (self._log.head.end_ms or 0) - (self.position.end_ms or 0)
        return max(0, lag_ms)

    def _has_read_all(self) -> bool:
        """Return whether it has read all batches of its stream. Events that wait for the budget are no lag."""
        return self._stream_reader is not None and self._stream_reader.has_read_all

    def stats_fields(self) -> dict[str, Any]:
        return {"max_kbps": self.kbps}

    # Gaps.

    def _skip_to(self, position: Position, reason: SkipReason) -> Frame | None:
        """Continue at ``position``. Return the ``gap`` frame if events are missing."""
        # The gap includes events that were counted but not reported.
        gap_start = self._catch_up_reader.unreported_since or self.position
        gap = skipped_gap(self._log, gap_start, position, reason)
        self._position = position
        self._after_damage = None
        self._catch_up_reader.reset()
        # Trimmed windows are reported even if they had no events (``docs/reference/websocket.md``, "Gaps").
        if gap and (gap.events or reason == "budget"):
            return self._report_gap(gap)
        return None

    def _report_gap(self, gap: Gap) -> Frame:
        """Count a gap that ends at the position, request the state that follows it, and return its frame."""
        self.gaps[gap.reason] += 1
        self._request_state()
        self._unsent.use_snapshots_until(self.position)
        position_text = self._unsent.gap_position_text(self.position)
        return make_gap_message(gap, position_text, self._encoder)
