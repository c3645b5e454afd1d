"""The live stream of a client with a budget.

The cursor is in one of these modes, each of which is a class:

    CatchUp         behind the head: it sends the transitions after its position, and counts all other events
    InitialState    at the head: it sends the start of the state, if the client needs it
    JoinedStream    it reads the conflated stream that it shares with equal clients, and sends the ``RemainingState``
    _Paused         it sends nothing

It passes through the first three in this order. After a new filter, a pause, or too much lag, it starts again with
``CatchUp``. Across these changes, ``UnsentState`` records what the client still has to receive, and ``ClientBudget``
what it was sent recently.

Invariants: each event is counted, and each transition is sent, except in a ``gap``. A slow client gets no gap as long
as the log has its windows.
"""

from collections import Counter
from typing import Any

from zope.interface import implementer

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Excerpt, Gap, Position
from vizd.stream.budget.budget_reader import BudgetReader
from vizd.stream.budget.catch_up import CatchUp
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.conflated_stream import CHECK_INTERVAL_MS, ConflatedStreams
from vizd.stream.budget.initial_state import InitialState
from vizd.stream.budget.joined_stream import JoinedStream
from vizd.stream.budget.remaining_state import RemainingState
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, make_gap_message
from vizd.stream.gaps import SkipReason, restart_gap
from vizd.stream.history import ExcerptRequest
from vizd.stream.interfaces import ICursor, StreamStart, TooFarBehind
from vizd.stream.position import parse_and_check_against_log
from vizd.stream.snapshot import ScanStep, StateRequest

__all__ = ["BudgetCursor"]


class _Paused:
    """The mode of a cursor during a pause."""

    def is_due(self) -> bool:
        return False

    def next_request(self) -> None:
        return None


_Mode = CatchUp | InitialState | JoinedStream | _Paused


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
        *,
        sends_provisional: bool = False,
    ) -> None:
        """
        :param interval_ms: at most one batch is made in each interval of this length; 0: no limit.
        """
        self.kbps = kbps
        self.state_request = state_request
        self.is_paused = False
        self.gaps: Counter[str] = Counter()
        self._log = log
        self._streams = streams
        self._encoder = encoder
        self._interval_ms = interval_ms
        self._sends_provisional = sends_provisional
        self._position_sent_ms = 0.0
        self._is_shutting_down = False
        self._budget = ClientBudget(kbps)
        self._unsent = UnsentState(log.epoch, is_in_positions=state_request is StateRequest.NONE)
        self._request_state()
        self._catch_up = CatchUp(streams.source, event_filter, encoder, self._budget, self._unsent)
        self._mode: _Mode = self._catch_up

    @property
    def filter(self) -> Filter:
        return self._catch_up.filter

    @property
    def position(self) -> Position:
        if isinstance(self._mode, JoinedStream):
            return self._mode.reader.position
        return self._catch_up.position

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
        self._catch_up.move_to(parsed.position)
        self._unsent.restore(parsed)
        self._unsent.use_snapshots_until(self.position)
        return self._skip_trimmed("budget")

    def set_filter(self, event_filter: Filter, *, with_state: bool) -> None:
        self._end_mode()
        # A state that is not complete starts again under the new filter.
        if with_state or self._unsent.needs_remaining_state:
            self._unsent.request_whole_state()
        self._catch_up.set_filter(event_filter)
        self._unsent.use_snapshots_until(self.position)

    def pause(self) -> None:
        self.is_paused = True
        self._catch_up.drop_steps()
        # An initial state that has started is completed first.
        if not isinstance(self._mode, InitialState):
            self._end_mode()

    def resume(self, *, catch_up: bool) -> Frame | None:
        if not self.is_paused:
            return None
        self.is_paused = False
        # An incomplete state is as of the position of the pause. It starts again where the stream reaches the head.
        self._end_mode()
        self._request_state()
        if catch_up:
            return self._skip_trimmed("paused")
        return self._skip_to(self._log.head, "paused")

    def close(self) -> None:
        self._end_mode()

    # Sending.

    def due_in_ms(self, now_ms: float) -> float | None:
        mode = self._mode
        if mode is self._catch_up and self._catch_up.is_waiting_for_budget:
            return None if self._is_shutting_down else CHECK_INTERVAL_MS
        return 0 if mode.is_due() else None

    def send_immediately(self) -> None:
        """Stop waiting for the interval and the budget. What exceeds the budget is sent when the client reconnects."""
        self._is_shutting_down = True
        self._interval_ms = 0
        if isinstance(self._mode, JoinedStream):
            self._mode.reader.stream.stop_intervals()

    def pull(self, now_ms: float) -> Frame | None:
        mode = self._mode
        if isinstance(mode, JoinedStream):
            try:
                frame = mode.pull(now_ms)
            except TooFarBehind:
                self._end_mode()
                # If the client is behind because of its budget, another state would use that up again.
                if not mode.reader.is_delayed:
                    self._request_state()
                frame = self._pull_behind_head(now_ms)
        elif isinstance(mode, CatchUp):
            frame = self._pull_behind_head(now_ms)
        elif isinstance(mode, InitialState):
            frame = self._pull_initial_state(mode, now_ms)
        else:
            frame = None
        if frame is not None:
            self._position_sent_ms = now_ms
        return frame

    def _pull_behind_head(self, now_ms: float) -> Frame | None:
        """Return the next message on the way to the head. Once there, return the first one of the next mode."""
        skip = self._catch_up.required_skip()
        if skip is not None:
            return self._skip_to(skip.position, skip.reason)
        frame = self._catch_up.pull(now_ms)
        if frame is not None or not self._catch_up.is_complete:
            return frame

        if self._unsent.needs_whole_state:
            self._mode = self._make_initial_state()
            return self._pull_initial_state(self._mode, now_ms)
        self._mode = self._join_stream(now_ms)
        # The stream has no batch for the client yet, so this does not raise ``TooFarBehind``.
        return self._mode.pull(now_ms)

    def _pull_initial_state(self, initial_state: InitialState, now_ms: float) -> Frame | None:
        frame = initial_state.pull(now_ms)
        # The log may have grown meanwhile, so the client catches up again before it joins a stream.
        if initial_state.ended:
            self._end_mode()
        return frame

    def shared_reader(self) -> BudgetReader | None:
        mode = self._mode
        if isinstance(mode, JoinedStream) and mode.reader.can_be_shared and self._budget.is_enforced_by_stream:
            return mode.reader
        return None

    # Reads that the owner does for the cursor.

    def next_request(self) -> ExcerptRequest | ScanStep | None:
        return self._mode.next_request()

    def is_blocked(self) -> bool:
        return not isinstance(self._mode, JoinedStream) and self._mode.next_request() is not None

    def add_excerpt(self, excerpt: Excerpt) -> None:
        self._catch_up.add_excerpt(excerpt)

    def use_cached_excerpt(self) -> bool:
        """Return ``False``: these clients share each ``CatchUpStep``, and request an excerpt only without one."""
        return False

    def skip_state(self) -> None:
        """Do nothing: this cursor sends only the state at the head, which is always available."""

    # Changes of the mode.

    def _end_mode(self) -> None:
        """Leave the stream or drop the initial state, if there is one. Then catch up, unless the client has paused."""
        if isinstance(self._mode, JoinedStream):
            self._mode.leave()
            self._catch_up.move_to(self._mode.reader.position)
            self._position_sent_ms = self._mode.reader.position_sent_ms
        self._mode = _Paused() if self.is_paused else self._catch_up

    def _request_state(self) -> None:
        """Record that the state is to be sent at the head, unless the client has connected with ``state=false``."""
        if self.state_request is not StateRequest.NONE:
            self._unsent.request_whole_state()

    def _make_initial_state(self) -> InitialState:
        return InitialState(
            view=self._streams.source.view(),
            event_filter=self.filter,
            max_events=self.explicit_state_request.max_events,
            encoder=self._encoder,
            budget=self._budget,
            unsent=self._unsent,
        )

    def _join_stream(self, now_ms: float) -> JoinedStream:
        remaining_state = self._start_remaining_state()
        stream = self._streams.get_stream(
            event_filter=self.filter,
            encoder=self._encoder,
            kbps=self.kbps,
            now_ms=now_ms,
            previous_budget=self._budget.previous_stream_budget,
            interval_ms=self._interval_ms,
            sends_provisional=self._sends_provisional,
        )
        join_point = stream.add_reader(now_ms)
        reader = BudgetReader(
            stream=stream,
            encoder=self._encoder,
            join_point=join_point,
            unsent=self._unsent,
            position_sent_ms=self._position_sent_ms,
        )
        return JoinedStream(reader, remaining_state, self._budget, self._unsent, now_ms)

    def _start_remaining_state(self) -> RemainingState | None:
        """Return what sends the unsent phases and gauges, if any. They are dropped if the budget is too small."""
        if not (self._unsent.has_values and self._budget.allows_remaining_state):
            self._unsent.clear()
            return None
        return RemainingState(
            source=self._streams.source,
            event_filter=self.filter,
            max_events=self.explicit_state_request.max_events,
            encoder=self._encoder,
            budget=self._budget,
            unsent=self._unsent,
        )

    # Lag.

    def lag_windows(self) -> int:
        if self._has_read_all():
            return 0
        return self._log.head.seq - self.position.seq

    def lag_ms(self) -> int:
        if self._has_read_all():
            return 0
        # The position before the first window has no time.
        waiting_since_ms = self.position.end_ms or self._log.oldest_start_ms or 0
        lag_ms = (self._log.head.end_ms or 0) - waiting_since_ms
        return max(0, lag_ms)

    def _has_read_all(self) -> bool:
        """Return whether it has read all batches of its stream. Events that wait for the budget are no lag."""
        return isinstance(self._mode, JoinedStream) and self._mode.reader.has_read_all

    def stats_fields(self) -> dict[str, Any]:
        return {"max_kbps": self.kbps}

    # Gaps.

    def _skip_trimmed(self, reason: SkipReason) -> Frame | None:
        """Skip the windows after the position that the log has deleted, if any, and return the ``gap`` frame."""
        if self.position.seq < self._log.oldest.seq:
            return self._skip_to(self._log.oldest, reason)
        return None

    def _skip_to(self, position: Position, reason: SkipReason) -> Frame | None:
        """Continue at ``position``. Return the ``gap`` frame if events are missing."""
        gap = self._catch_up.skip_to(position, reason)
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
