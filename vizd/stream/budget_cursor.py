"""The live stream of a client with a budget.

The cursor is in one of these states:

    behind         it sends the transitions after its position, and counts all other events
    at the head    it sends as much of the state as the budget allows, see ``initial_state``
    joined         it reads the conflated stream that it shares with equal clients, and sends the rest of the state
    held           the client has paused it

A cursor that is too far behind its conflated stream leaves it, and catches up in the same way.

Invariants: each event is counted, and each transition is sent. A ``gap`` is sent only if transitions are missing: they
were trimmed or damaged, or the client chose to skip them.
"""

from collections import Counter
from collections.abc import Set
from typing import Any

from zope.interface import implementer

from vizd.log.interfaces import ILog
from vizd.log.window import END, Gap, Page, PageLimits, Position
from vizd.stream.budget_reader import BudgetReader
from vizd.stream.byte_budget import ByteBudget
from vizd.stream.catch_up_reader import CatchUpReader
from vizd.stream.conflated_stream import STATE_BUDGET_SHARE, ConflatedStream, JoinPoint, min_batch_bytes
from vizd.stream.conflated_streams import ConflatedStreams
from vizd.stream.filter import Filter
from vizd.stream.gaps import skipped_gap
from vizd.stream.head_reader import NEAR_WINDOWS
from vizd.stream.history_cursor import PageRequest
from vizd.stream.initial_state import InitialState, RemainingState
from vizd.stream.interfaces import ICursor, IEncoder, TooFarBehind
from vizd.stream.live_cursor import CATCH_UP_WINDOWS
from vizd.stream.messages_to_clients import Frame
from vizd.stream.position import is_before_state, parse_position_of
from vizd.stream.snapshot import ScanStep, StateRequest

__all__ = ["BudgetCursor"]

PAGE_LIMITS = PageLimits(CATCH_UP_WINDOWS, memory_bytes=384 << 10)
"""The limits of a page behind the head. Only the transitions of a page are sent."""
MIN_KBPS_FOR_REMAINING_STATE = 4
"""With less than this for the rest of the state, sending it would never finish. It is not sent, and the state is marked
as truncated."""


@implementer(ICursor)
class BudgetCursor:
    """See the module docstring and ``ICursor``.

    :ivar kbps: the budget, in kilobits (of 1000 bits) a second.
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
        :param state_request: how much of the state the client receives at the head.
        :param interval_ms: see ``HeadReader``.
        """
        self._log = log
        self._streams = streams
        self._interval_ms = interval_ms
        self._encoder = encoder
        self.filter = event_filter
        self.kbps = kbps
        self.state_request = state_request
        self._position = log.head
        self.is_paused = False
        self.gaps: Counter[str] = Counter()
        self._position_sent_ms = 0.0
        self._state_budget = ByteBudget(kbps * STATE_BUDGET_SHARE, 0)
        self._previous_budget: ByteBudget | None = None
        self._catch_up_reader = CatchUpReader(streams.source, encoder)
        # The state.
        self._is_state_due = state_request is not StateRequest.NONE
        self._initial_state: InitialState | None = None
        self._after_damage: Position | None = None
        self._initial_events: frozenset[bytes] | None = None
        self._changed_since: Position | None = None
        self._may_resend = False
        self._remaining_events: Set[bytes] = frozenset()
        self._remaining_state: RemainingState | None = None
        self._is_catching_up = False
        # At the head.
        self._stream_reader: BudgetReader | None = None
        self._join_point: JoinPoint | None = None

    @property
    def position(self) -> Position:
        """See ``ICursor``."""
        return self._stream_reader.position if self._stream_reader else self._position

    # Requests of the client.

    def start_at(self, text: str | None, now_ms: float) -> tuple[str | None, Frame | None]:
        """See ``ICursor``."""
        gap = None
        self._position_sent_ms = now_ms
        self._state_budget = ByteBudget(self.kbps * STATE_BUDGET_SHARE, now_ms)
        if text is None:
            return (None if self._is_state_due else self._position_text()), None
        try:
            self._position = parse_position_of(self._log, text)
        except ValueError:
            gap = self._make_gap(Gap(None, self._log.head.end_ms, None, None, "restart"))
        else:
            self._request_state()
            self._is_state_due |= is_before_state(text)
            if self.position.seq < self._log.oldest.seq:
                gap = self._skip_to(self._log.oldest, "budget")
        return (None if gap else text), gap

    def set_filter(self, event_filter: Filter, *, with_state: bool) -> None:
        """See ``ICursor``."""
        self._is_state_due |= with_state or self._initial_state is not None
        self._leave_stream()
        self._initial_state = self._initial_events = None
        self._position = (
            self._catch_up_reader.unreported_since or self.position
        )  # Events that were not reported yet are counted again.
        self._catch_up_reader.reset()
        self.filter = event_filter

    @property
    def explicit_state_request(self) -> StateRequest:
        """See ``ICursor``."""
        return self.state_request.explicit

    def pause(self) -> None:
        """See ``ICursor``."""
        self._leave_stream()
        self._catch_up_reader.drop_page()
        self.is_paused = True

    def resume(self, *, catch_up: bool) -> Frame | None:
        """See ``ICursor``."""
        if not self.is_paused:
            return None
        self.is_paused = False
        if self._initial_state:  # It is as of the position of the pause, and the stream continues at another one.
            self._initial_state, self._is_state_due = None, True
        self._request_state()
        if not catch_up:
            return self._skip_to(self._log.head, "paused")
        return self._skip_to(self._log.oldest, "paused") if self.position.seq < self._log.oldest.seq else None

    # Sending.

    def due_in_ms(self, now_ms: float) -> float | None:
        """See ``ICursor``."""
        return 0 if self._is_due() else None

    def send_immediately(self) -> None:
        """See ``ICursor``. The budget still holds."""

    def _is_due(self) -> bool:
        if self._initial_state:
            return self._initial_state.is_due()
        if self.is_paused:
            return False
        if self._stream_reader is None:
            return (
                self._is_near
                or self._catch_up_reader.page_end is not None
                or self._after_damage is not None
                or self.position.seq < self._log.oldest.seq
            )
        return self._stream_reader.is_due

    @property
    def _is_near(self) -> bool:
        return self.position.seq >= max(self._log.tail.seq, self._log.head.seq - NEAR_WINDOWS)

    def pull(self, now_ms: float) -> Frame | None:
        """See ``ICursor``."""
        frame = None
        if self._initial_state:
            frame = self._pull_initial_state(self._initial_state, now_ms)
        elif not self.is_paused:
            frame = (
                self._pull_from_stream(self._stream_reader, now_ms)
                if self._stream_reader
                else self._pull_behind_head(now_ms)
            )
        if frame is not None:
            self._position_sent_ms = now_ms
        return frame

    def shared_reader(self) -> BudgetReader | None:
        """See ``ICursor``."""
        following = self._stream_reader
        if (
            self._join_point
            or self._remaining_state
            or self._is_catching_up
            or not (following and following.has_read_all)
        ):
            return None
        return following

    def next_request(self) -> PageRequest | ScanStep | None:
        """See ``ICursor``."""
        if self._initial_state:
            return self._initial_state.next_request()
        if self._remaining_state:
            return self._remaining_state.next_request()
        if self.is_paused or self._stream_reader or self._catch_up_reader.page_end or self._is_near:
            return None
        return PageRequest(self.position, END, self.filter.may_match, PAGE_LIMITS)

    def add_page(self, page: Page) -> None:
        """See ``ICursor``."""
        if not page.gap:
            self._catch_up_reader.set_page(page)
        elif page.gap.reason == "corrupt":  # ``pull`` itself notices windows that were trimmed.
            self._after_damage = page.position

    def use_cached_page(self) -> bool:
        """See ``ICursor``."""
        return False

    def skip_state(self) -> None:
        """See ``ICursor``. Does nothing, because the state is always that of the head."""

    def close(self) -> None:
        """See ``ICursor``."""
        self._leave_stream()

    # Behind the head.

    def _request_state(self) -> None:
        """Make the state, or what has changed since this position, due when the cursor reaches the head."""
        self._is_state_due |= self.state_request is not StateRequest.NONE
        self._initial_events = None
        self._changed_since = self._changed_since or self.position

    def _pull_behind_head(self, now_ms: float) -> Frame | None:
        if self.position.seq < self._log.oldest.seq:
            return self._skip_to(self._log.oldest, "budget")
        if self._after_damage and self._after_damage.seq > self.position.seq:
            return self._skip_to(self._after_damage, "corrupt")
        if self._catch_up_reader.page_end is None and not self._is_near:
            return None
        if self._catch_up_reader.page_end is None:
            self._catch_up_reader.set_page(self._page_to_head())
        self._position, frame = self._catch_up_reader.read_message(self.position, self.filter, self._log.head)
        if frame:
            self._state_budget.spend(len(frame.payload), now_ms)
            if self._previous_budget:
                self._previous_budget.spend(len(frame.payload), now_ms)
        if frame or self.position.seq < self._log.head.seq:
            return frame
        if self._is_state_due:
            self._is_state_due = False
            source = self._streams.source
            self._initial_state = InitialState(
                source.view(), self.filter, self._max_state_events, self._encoder, source.frames, self._state_budget
            )
            return self._pull_initial_state(self._initial_state, now_ms)
        return self._pull_from_stream(self._join_stream(now_ms), now_ms)

    @property
    def _max_state_events(self) -> int:
        return self.explicit_state_request.max_events

    def _page_to_head(self) -> Page:
        """Return a page with all windows up to the head, which is at most ``NEAR_WINDOWS`` away."""
        windows, position = [], self.position
        while window := self._log.window_after(position):
            windows.append(window)
            position = window.position
        return Page(None, windows, position)

    # The state.

    def _pull_initial_state(self, initial_state: InitialState, now_ms: float) -> Frame | None:
        frame = initial_state.pull(now_ms)
        if initial_state.ended:
            self._initial_state = None
            self._initial_events = initial_state.sent if initial_state.is_partial else None
            self._changed_since, self._may_resend = self.position, False
        return frame

    # At the head.

    def _join_stream(self, now_ms: float) -> BudgetReader:
        stream = self._streams.get_stream(
            self.filter, self._encoder, self.kbps, now_ms, self._previous_budget, self._interval_ms
        )
        self._join_point = join_point = stream.add_reader(now_ms)
        frames = self._streams.source.frames
        self._stream_reader = BudgetReader(
            stream, frames, self._encoder, join_point.number, self._position, self._position_sent_ms
        )
        stream.change_catching_up(1)
        self._is_catching_up = True
        sent, since, is_resent = self._initial_events, self._changed_since, self._may_resend
        self._initial_events = self._changed_since = None
        self._may_resend = False
        sent_beside, self._remaining_events = self._remaining_events, frozenset()
        has_changed = since is not None and since.seq < self.position.seq
        kbps = self.kbps * STATE_BUDGET_SHARE
        if kbps >= MIN_KBPS_FOR_REMAINING_STATE and (sent is not None or has_changed):
            self._remaining_state = RemainingState(
                self._streams.source,
                stream,
                self.filter,
                self._max_state_events if sent is not None else StateRequest.ALL.max_events,
                self._encoder,
                self._state_budget,
                min_batch_bytes(kbps),
                sent_beside if sent is None else sent,
                since if sent is None else None,
                is_snapshot=sent is not None or is_resent,
            )
        return self._stream_reader

    def _leave_stream(self) -> None:
        """Leave the stream, and remember what was still to be sent in it and beside it."""
        following, self._stream_reader, self._join_point = self._stream_reader, None, None
        rest, self._remaining_state = self._remaining_state, None
        if following:
            self._position, self._position_sent_ms = following.position, following.position_sent_ms
            self._changed_since = following.unsent_since
            self._may_resend = following.unsent_since.seq < following.position.seq
            if rest and rest.newer_than is None:
                self._is_state_due = True
            elif rest and rest.newer_than and rest.newer_than.seq < self._changed_since.seq:
                self._changed_since, self._may_resend = rest.newer_than, True
            self._remaining_events = rest.sent if rest else frozenset()
            self._end_catching_up(following.stream)
            self._previous_budget = following.stream.copy_budget()
            following.stream.remove_reader()

    def _end_catching_up(self, stream: ConflatedStream) -> None:
        if self._is_catching_up:
            self._is_catching_up = False
            stream.change_catching_up(-1)

    def _pull_from_stream(self, reader: BudgetReader, now_ms: float) -> Frame | None:
        try:
            batch = reader.read_batch(now_ms)
        except TooFarBehind:
            self._leave_stream()
            self._request_state()
            return self._pull_behind_head(now_ms)
        if batch and batch.is_provisional:
            return batch.frame
        if batch:
            join_point, self._join_point = self._join_point, None
            return reader.stream.first_frame_for(join_point, batch) if join_point else batch.frame
        if self._remaining_state:
            frame = self._remaining_state.pull(self.position, now_ms)
            if self._remaining_state.ended:
                self._remaining_state = None
            if frame:  # It may have no position, so a ``position`` message stays due.
                return frame
        elif self._is_catching_up and self._state_budget.is_unused(now_ms):
            self._end_catching_up(reader.stream)
        return reader.pull_position(now_ms)

    # Lag.

    def lag_windows(self) -> int:
        """See ``ICursor``."""
        return 0 if self._has_read_all() else self._log.head.seq - self.position.seq

    def lag_ms(self) -> int:
        """See ``ICursor``."""
        return 0 if self._has_read_all() else max(0, (self._log.head.end_ms or 0) - (self.position.end_ms or 0))

    def _has_read_all(self) -> bool:
        """Return whether it has read all batches of its stream."""
        return self._stream_reader is not None and self._stream_reader.has_read_all

    def stats_fields(self) -> dict[str, Any]:
        """See ``ICursor``."""
        return {"max_kbps": self.kbps}

    # Gaps.

    def _skip_to(self, position: Position, reason: str) -> Frame | None:
        left = (
            self._catch_up_reader.unreported_since or self.position
        )  # The gap includes events that were counted but not reported.
        gap = skipped_gap(self._log, left, position, reason)
        self._position = position
        self._after_damage = None
        self._catch_up_reader.reset()
        return self._make_gap(gap) if gap and (gap.events or reason == "budget") else None

    def _make_gap(self, gap: Gap) -> Frame:
        self.gaps[gap.reason] += 1
        self._request_state()
        self._changed_since = None
        return self._streams.source.frames.gap_message(
            gap, self.position, self._encoder, is_before_state=self._is_state_due
        )

    def _position_text(self) -> str:
        return self._streams.source.frames.position_text(self.position)
