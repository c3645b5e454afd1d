"""The live stream of a client with a budget.

The cursor is in one of these states:

    behind         it sends the transitions after its position, and counts all other events
    at the head    it sends the counts, then the state, as far as the budget allows; see ``initial_state``
    joined         it reads the conflated stream that it shares with equal clients, and sends the rest of the state
    paused         the client has paused it

A cursor that is too far behind its conflated stream leaves it, and catches up in the same way. ``UnsentState``
records what it has counted and not sent, and ``ClientBudget`` what it has sent.

Invariants: each event is counted, and each transition is sent. A ``gap`` is sent only if transitions are missing: they
were trimmed or damaged, or the client chose to skip them.
"""

from collections import Counter, deque
from collections.abc import Sequence
from typing import Any

from zope.interface import implementer

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import END, Gap, Page, PageLimits, Position
from vizd.events.catalogue import TYPES
from vizd.stream.budget.budget_reader import BudgetReader
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.conflated_stream import CHECK_INTERVAL_MS, ConflatedStreams
from vizd.stream.budget.source import CatchUpStep, ConflationSource
from vizd.stream.budget.unsent_state import InitialState, RemainingState, UnsentState
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_BYTES, MAX_EVENTS, Frame, make_gap_message, skipped_gap
from vizd.stream.history import PageRequest
from vizd.stream.interfaces import ICursor, IEncoder, TooFarBehind
from vizd.stream.live import CATCH_UP_WINDOWS, NEAR_WINDOWS
from vizd.stream.position import parse_position_of
from vizd.stream.snapshot import ScanStep, StateRequest

__all__ = ["BudgetCursor", "CatchUpReader"]


class CatchUpReader:
    """Reads the windows behind the head, in steps.

    :ivar steps: the next ones, which begin at the position of the cursor. They can be dropped and made again.
    :ivar unreported_since: events after this position were counted and not reported yet; ``None``: all were reported.
    """

    def __init__(self, source: ConflationSource, encoder: IEncoder, unsent: UnsentState) -> None:
        """
        :param unsent: records the events that are counted and not sent.
        """
        self._unsent = unsent
        self._source = source
        self._encoder = encoder
        self.steps: deque[CatchUpStep] = deque()
        self.reset()

    def reset(self) -> None:
        """Drop the steps and all counts, to continue at another position."""
        self.steps.clear()
        self._reset_counts()

    def _reset_counts(self) -> None:
        self._counts: Sequence[int] = [0] * len(TYPES)
        self._counts_from_ms: int | None = None
        self.unreported_since: Position | None = None

    def read_message(self, start: Position) -> tuple[Position, Frame | None]:
        """Read the steps up to the end of one message.

        :param start: the position before them.
        :returns: the position after the steps that were read, and a message if they have transitions.
        """
        transitions: list[bytes] = []
        position, counts, size_bytes = start, [self._counts], 0
        while self.steps and len(transitions) < MAX_EVENTS and size_bytes < MAX_BYTES:
            step = self.steps.popleft()
            position = step.position
            if self._counts_from_ms is None:
                self._counts_from_ms = step.start_ms
            counts.append(step.counts)
            transitions += step.transitions
            size_bytes += sum(map(len, step.transitions))
        self._counts = list(map(sum, zip(*counts, strict=True)))
        if any(self._counts) and self.unreported_since is None:
            self.unreported_since = start
        if sum(self._counts) > len(transitions):
            self._unsent.add_values_after(start)
        if not transitions:
            return position, None
        frame = self._make_batch(transitions, position)
        self._reset_counts()
        return position, frame

    def pull_counts(self, position: Position, max_bytes: float) -> Frame | None:
        """Return a batch with the counts up to ``position``; ``None``: all were reported, or it is too large."""
        if self.unreported_since is None:
            return None
        frame = self._make_batch([], position)
        if len(frame.payload) > max_bytes:
            return None
        self._reset_counts()
        return frame

    def _make_batch(self, transitions: Sequence[bytes], position: Position) -> Frame:
        events, text = self._encoder.events(transitions), self._unsent.position_text(position)
        return self._source.make_batch(self._counts_from_ms or 0, position, events, self._counts, self._encoder, text)


PAGE_LIMITS = PageLimits(CATCH_UP_WINDOWS, memory_bytes=384 << 10)
"""The limits of a page behind the head. Only the transitions of a page are sent."""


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
        self.is_paused = self._is_shutting_down = False
        self.gaps: Counter[str] = Counter()
        self._position_sent_ms = 0.0
        self._budget = ClientBudget(kbps, 0)
        self._unsent = UnsentState(log.epoch, is_in_positions=state_request is StateRequest.NONE)
        self._request_state()
        # Behind the head.
        self._catch_up_reader = CatchUpReader(streams.source, encoder, self._unsent)
        self._after_damage: Position | None = None
        # At the head.
        self._initial_state: InitialState | None = None
        self._stream_reader: BudgetReader | None = None
        self._remaining_state: RemainingState | None = None

    @property
    def position(self) -> Position:
        return self._stream_reader.position if self._stream_reader else self._position

    # Requests of the client.

    def start_at(self, text: str | None, now_ms: float) -> tuple[str | None, Frame | None]:
        gap = None
        self._position_sent_ms = now_ms
        self._budget = ClientBudget(self.kbps, now_ms)
        if text is None:
            return (None if self._unsent.is_due else self._unsent.position_text(self.position)), None
        try:
            self._position = parse_position_of(self._log, text)
        except ValueError:
            gap = self._make_gap(Gap(None, self._log.head.end_ms, None, None, "restart"))
        else:
            self._unsent.restore(text)
            self._unsent.use_snapshots_until(self.position)
            if self.position.seq < self._log.oldest.seq:
                gap = self._skip_to(self._log.oldest, "budget")
        return (None if gap else text), gap

    def set_filter(self, event_filter: Filter, *, with_state: bool) -> None:
        self._leave_stream()
        self._unsent.is_due |= with_state or self._unsent.is_partial
        self._initial_state = None
        # Events that were not reported yet are counted again.
        self._position = self._catch_up_reader.unreported_since or self.position
        self._unsent.use_snapshots_until(self.position)
        self._catch_up_reader.reset()
        self.filter = event_filter

    @property
    def explicit_state_request(self) -> StateRequest:
        return self.state_request.explicit

    def pause(self) -> None:
        self._leave_stream()
        self._catch_up_reader.steps.clear()
        self.is_paused = True

    def resume(self, *, catch_up: bool) -> Frame | None:
        if not self.is_paused:
            return None
        self.is_paused = False
        self._initial_state = None  # It is as of the position of the pause, and the stream continues at another one.
        self._request_state()
        if not catch_up:
            return self._skip_to(self._log.head, "paused")
        return self._skip_to(self._log.oldest, "paused") if self.position.seq < self._log.oldest.seq else None

    # Sending.

    def due_in_ms(self, now_ms: float) -> float | None:
        if self._catch_up_reader.unreported_since and self.position.seq == self._log.head.seq:  # The counts wait.
            return None if self.is_paused or self._is_shutting_down else CHECK_INTERVAL_MS
        return 0 if self._is_due() else None

    def send_immediately(self) -> None:
        """See ``ICursor``. The budget still holds: the client receives what waits for it when it reconnects."""
        self._is_shutting_down = True

    def _is_due(self) -> bool:
        if self._initial_state:
            return self._initial_state.is_due()
        if self.is_paused:
            return False
        if self._stream_reader is None:
            return not self._needs_page or self._after_damage is not None or self.position.seq < self._log.oldest.seq
        return self._stream_reader.is_due

    @property
    def _needs_page(self) -> bool:
        """Whether it can only continue behind the head with a ``PageRequest``."""
        source = self._streams.source
        return not (self._catch_up_reader.steps or self._is_near or source.cached_step(self.position, self.filter))

    @property
    def _is_near(self) -> bool:
        return self.position.seq >= max(self._log.tail.seq, self._log.head.seq - NEAR_WINDOWS)

    def pull(self, now_ms: float) -> Frame | None:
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
        reader = self._stream_reader
        return reader if reader and reader.can_be_shared and self._budget.is_kept_by_stream else None

    def next_request(self) -> PageRequest | ScanStep | None:
        if self._initial_state:
            return self._initial_state.next_request()
        if self._remaining_state:
            return self._remaining_state.next_request()
        if self.is_paused or self._stream_reader or not self._needs_page:
            return None
        return PageRequest(self.position, END, self.filter.may_match, PAGE_LIMITS)

    def is_blocked(self) -> bool:
        return self._stream_reader is None and self.next_request() is not None

    def add_page(self, page: Page) -> None:
        if not page.gap:
            self._catch_up_reader.steps += self._streams.source.make_steps(self.position, page, self.filter)
        elif page.gap.reason == "corrupt":  # ``pull`` itself notices windows that were trimmed.
            self._after_damage = page.position

    def use_cached_page(self) -> bool:
        return False

    def skip_state(self) -> None:
        """See ``ICursor``. Does nothing, because the state is always that of the head."""

    def close(self) -> None:
        self._leave_stream()

    # Behind the head.

    def _request_state(self) -> None:
        """Send the state at the head, unless the client has connected without it."""
        self._unsent.is_due |= self.state_request is not StateRequest.NONE

    def _pull_behind_head(self, now_ms: float) -> Frame | None:
        if self.position.seq < self._log.oldest.seq:
            return self._skip_to(self._log.oldest, "budget")
        if self._after_damage and self._after_damage.seq > self.position.seq:
            return self._skip_to(self._after_damage, "corrupt")
        if self._needs_page:
            return None
        reader = self._catch_up_reader
        if not reader.steps:
            reader.steps += self._steps_to_head() if self._is_near else self._cached_steps()
        self._position, frame = reader.read_message(self.position)
        is_at_head = self.position.seq >= self._log.head.seq
        if is_at_head and not frame:
            frame = reader.pull_counts(self.position, self._budget.max_frame_bytes(now_ms))
        if frame:
            self._budget.spend_on_catching_up(len(frame.payload), now_ms)
        if frame or reader.unreported_since or not is_at_head:
            return frame
        if self._unsent.is_due:
            view = self._streams.source.view()
            self._initial_state = InitialState(
                view, self.filter, self._max_state_events, self._encoder, self._budget, self._unsent
            )
            return self._pull_initial_state(self._initial_state, now_ms)
        return self._pull_from_stream(self._join_stream(now_ms), now_ms)

    @property
    def _max_state_events(self) -> int:
        return self.explicit_state_request.max_events

    def _steps_to_head(self) -> list[CatchUpStep]:
        """Return all steps up to the head, which is at most ``NEAR_WINDOWS`` away."""
        windows, position = [], self.position
        while window := self._log.window_after(position):
            windows.append(window)
            position = window.position
        return self._streams.source.make_steps(self.position, Page(None, windows, position), self.filter)

    def _cached_steps(self) -> list[CatchUpStep]:
        """Return the next steps that other clients have made, as many as a page may check windows."""
        steps, position = list[CatchUpStep](), self.position
        while len(steps) < PAGE_LIMITS.scanned and (step := self._streams.source.cached_step(position, self.filter)):
            steps.append(step)
            position = step.position
        return steps

    # At the head.

    def _pull_initial_state(self, initial_state: InitialState, now_ms: float) -> Frame | None:
        frame = initial_state.pull(now_ms)
        if initial_state.ended:
            self._initial_state = None
        return frame

    def _join_stream(self, now_ms: float) -> BudgetReader:
        source, encoder, budget, unsent = self._streams.source, self._encoder, self._budget, self._unsent
        stream = self._streams.get_stream(
            self.filter, encoder, self.kbps, now_ms, budget.of_previous_stream, self._interval_ms
        )
        join_point = stream.add_reader(now_ms)
        self._stream_reader = BudgetReader(stream, source, encoder, join_point, unsent, self._position_sent_ms)
        budget.join_stream(stream, now_ms)
        if unsent.has_values and budget.allows_remaining_state:
            self._remaining_state = RemainingState(source, self.filter, self._max_state_events, encoder, budget, unsent)
        else:
            unsent.clear()
        return self._stream_reader

    def _leave_stream(self) -> None:
        """Leave the stream, and record what was still to be sent in it."""
        reader, self._stream_reader, self._remaining_state = self._stream_reader, None, None
        if reader:
            self._position, self._position_sent_ms = reader.position, reader.position_sent_ms
            if reader.waiting_since:
                self._unsent.add_values_after(reader.waiting_since)
            self._unsent.use_snapshots_until(reader.position)
            self._budget.leave_stream(reader.stream)
            reader.stream.remove_reader()

    def _pull_from_stream(self, reader: BudgetReader, now_ms: float) -> Frame | None:
        try:
            frame = reader.pull_batch(now_ms, self._budget)
        except TooFarBehind:
            self._leave_stream()
            if not reader.is_delayed:  # Another state would use up the budget again.
                self._request_state()
            return self._pull_behind_head(now_ms)
        if reader.is_delayed and reader.has_unread_transitions:  # They must not wait, so they are read from the log.
            self._leave_stream()
            return self._pull_behind_head(now_ms)
        if frame or reader.is_delayed:
            return frame
        if self._remaining_state:
            frame = self._remaining_state.pull(reader.position, reader.waiting_since, now_ms)
            if self._remaining_state.ended:
                self._remaining_state = None
        else:
            self._budget.release_share(reader.stream, now_ms)
        return frame or reader.pull_position(now_ms)

    # Lag.

    def lag_windows(self) -> int:
        return 0 if self._has_read_all() else self._log.head.seq - self.position.seq

    def lag_ms(self) -> int:
        return 0 if self._has_read_all() else max(0, (self._log.head.end_ms or 0) - (self.position.end_ms or 0))

    def _has_read_all(self) -> bool:
        """Return whether it has read all batches of its stream."""
        return self._stream_reader is not None and self._stream_reader.has_read_all

    def stats_fields(self) -> dict[str, Any]:
        return {"max_kbps": self.kbps}

    # Gaps.

    def _skip_to(self, position: Position, reason: str) -> Frame | None:
        # The gap includes events that were counted but not reported.
        left = self._catch_up_reader.unreported_since or self.position
        gap = skipped_gap(self._log, left, position, reason)
        self._position = position
        self._after_damage = None
        self._catch_up_reader.reset()
        return self._make_gap(gap) if gap and (gap.events or reason == "budget") else None

    def _make_gap(self, gap: Gap) -> Frame:
        self.gaps[gap.reason] += 1
        self._request_state()
        self._unsent.use_snapshots_until(self.position)
        return make_gap_message(gap, self._unsent.gap_position_text(self.position), self._encoder)
