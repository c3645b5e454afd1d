"""The live stream of a client without a budget, at any position of the log.

The cursor takes each message from the first of these that has one:

    PendingState    the state of the cluster as of its position, if the client needs it
    a gap           if windows were deleted or damaged, or the client exceeds its ``LagLimit``
    ExcerptReader      excerpts of the log, while the client is far behind the head
    HeadReader      near the head: each window when it arrives, in frames that equal clients share

During a pause, only the state is sent. Events that the client has not read stay in the log.

The state is the newest event of each key. A client can have it sent at the start, after a gap, and with a new filter.
Live events wait until it is complete, unless it is postponed: see ``pending_state``.
"""

from collections import Counter
from collections.abc import Callable
from typing import Any

from zope.interface import implementer

from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.eventlog.window import Excerpt, Gap, Position
from vizd.state.newest.view import View
from vizd.stream.encoding import IEncoder
from vizd.stream.excerpt_reader import ExcerptReader
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache, make_gap_message
from vizd.stream.gaps import Skip, SkipReason, restart_gap, skipped_gap
from vizd.stream.head_reader import HeadReader
from vizd.stream.history import ReadRequest
from vizd.stream.interfaces import ICursor, StreamStart
from vizd.stream.lag_limit import LagLimit
from vizd.stream.pending_state import PendingState, StateScope
from vizd.stream.position import parse_and_check_against_log
from vizd.stream.snapshot import Snapshot, StateRequest

__all__ = ["MAX_LAG_MS", "LiveCursor"]

MAX_LAG_MS = 10_000
"""How far a client may be behind the head, unless it chooses another ``max_lag_ms``."""


@implementer(ICursor)
class LiveCursor:
    """The live stream of one client without a budget. ``ICursor`` describes its methods.

    :ivar state_request: how much of the state is sent first if the client has no position, and after each gap.
    """

    def __init__(
        self,
        log: ILog,
        view: Callable[[], View],
        frames: FrameCache,
        encoder: IEncoder,
        event_filter: Filter,
        max_lag_ms: int,
        state_request: StateRequest,
        interval_ms: int = 0,
        *,
        sends_provisional: bool = False,
    ) -> None:
        """
        :param view: returns the state at the head.
        :param max_lag_ms: how far the client may be behind the head; 0: no limit.
        :param interval_ms: at most one batch is sent in each interval of this length; 0: no limit. The wait for the
            next interval does not count as lag.
        """
        self.state_request = state_request
        self.is_paused = False
        self.gaps: Counter[str] = Counter()
        self._log = log
        self._stalling = as_stalling(log)
        self._frames = frames
        self._encoder = encoder
        self._reader = HeadReader(
            log,
            frames,
            encoder,
            event_filter,
            position=log.head,
            interval_ms=interval_ms,
            sends_provisional=sends_provisional,
        )
        if max_lag_ms:
            max_lag_ms += interval_ms
        self._lag_limit = LagLimit(max_lag_ms)
        self._state = PendingState(log, view, frames, encoder, self._reader)
        self._excerpts = ExcerptReader(frames, encoder, self._reader)

    @property
    def filter(self) -> Filter:
        return self._reader.filter

    @property
    def position(self) -> Position:
        return self._reader.position

    @property
    def explicit_state_request(self) -> StateRequest:
        return self.state_request.explicit

    # Requests of the client.

    def start_at(self, position_text: str | None, now_ms: float) -> StreamStart:
        gap = None
        if position_text is None:
            self._state.start_first(self.state_request)
        else:
            gap = self._resume_at(position_text)
        self._reader.record_position_sent(now_ms)
        if gap or self._state.snapshot:
            return StreamStart(position_text=None, gap=gap)
        return StreamStart(self._frames.position_text(self.position))

    def _resume_at(self, position_text: str) -> Frame | None:
        """Continue after the position of an earlier connection. Return the ``gap`` frame if events are missing."""
        try:
            parsed = parse_and_check_against_log(self._log, position_text)
        except ValueError:
            return self._report_gap(restart_gap(self._log))
        self._reader.position = parsed.position
        if parsed.is_before_state:
            self._state.start(StateScope(self.explicit_state_request))
        gap = None
        if self.position.seq < self._log.oldest.seq:
            gap = self._skip_to(self._log.oldest, "trimmed")
        self._lag_limit.start_catching_up(self.lag_ms())
        return gap

    def set_filter(self, event_filter: Filter, *, with_state: bool) -> None:
        """Replace the filter. A state that is not complete starts again under the new one."""
        self._reader.filter = event_filter
        self._excerpts.drop_excerpt()
        if not (with_state or self._state.is_pending):
            return
        scope = StateScope(self.explicit_state_request) if with_state else self._state.scope
        if self._state.has_delayed_too_long and not self.is_paused:
            self._state.postpone(scope)
            self._lag_limit.start_catching_up(self.lag_ms())
        else:
            self._state.restart(scope)

    def pause(self) -> None:
        """Pause the live events. A state is still sent, and a postponed one starts now."""
        self.is_paused = True
        self._excerpts.drop_excerpt()
        if self._state.postponed_at:
            self._state.restart(self._state.scope)

    def resume(self, *, catch_up: bool) -> Frame | None:
        if not self.is_paused:
            return None
        self.is_paused = False
        earliest = self._log.oldest if catch_up else self._log.head
        gap = None
        if self.position.seq < earliest.seq:
            gap = self._skip_to(earliest, "paused")
        self._lag_limit.start_catching_up(self.lag_ms())
        return gap

    def close(self) -> None:
        """Do nothing: this cursor holds nothing that has to be released."""

    # Sending.

    def due_in_ms(self, now_ms: float) -> float | None:
        if self._state.snapshot:
            return 0 if self._state.snapshot.is_due() else None
        if self.is_paused:
            return None
        if self._excerpts.unsent_excerpt or self._state.is_postponement_over or self._required_skip() is not None:
            return 0
        if not self._reader.is_near:
            return None
        return self._reader.due_in_ms(now_ms)

    def send_immediately(self) -> None:
        self._reader.interval_ms = 0

    def shared_reader(self) -> HeadReader | None:
        has_own_messages = self._state.snapshot or self._state.postponed_at or self._excerpts.unsent_excerpt
        if has_own_messages or self.is_paused or self._lag_limit.is_catching_up:
            return None
        if not self._reader.is_at_head or self._reader.has_provisional_windows:
            return None
        return self._reader

    def pull(self, now_ms: float) -> Frame | None:
        if self._state.snapshot:
            return self._pull_state(self._state.snapshot, now_ms)
        if self.is_paused:
            return None

        frame = None
        skip = self._required_skip()
        if skip is not None:
            frame = self._skip_to(skip.position, skip.reason)
        if frame is None and self._excerpts.unsent_excerpt:
            frame = self._excerpts.pull()

        if frame is not None:
            # A gap and an excerpt both have the new position.
            self._reader.record_position_sent(now_ms)
        elif self._reader.is_near:
            frame = self._reader.pull(now_ms)
        else:
            frame = self._reader.pull_position(now_ms)

        self._record_lag()
        if self._state.postponed_at and self._state.is_postponement_over:
            self._state.start(self._state.scope)
        return frame

    # The state.

    def _pull_state(self, snapshot: Snapshot, now_ms: float) -> Frame | None:
        frame = snapshot.pull()
        if snapshot.ended:
            self._state.clear()
            # Events that arrive while the state is sent are no reason for a gap.
            self._lag_limit.start_catching_up(self.lag_ms())
            self._reader.record_position_sent(now_ms)
        return frame

    def skip_state(self) -> Frame | None:
        """Continue at the head, because the state at the position is no longer available; return the ``gap``."""
        gap = self._skip_to(self._log.head, "trimmed")
        if gap is None:
            self._state.clear()
        return gap

    # Reads that the owner does for the cursor.

    def next_request(self) -> ReadRequest | None:
        if self._state.snapshot:
            return self._state.snapshot.next_request()
        if self.is_paused or self._reader.is_near:
            return None
        return self._excerpts.next_request()

    def is_blocked(self) -> bool:
        """Return ``False``: even while an excerpt is being read, a new window can make a ``slow`` gap due."""
        return False

    def add_excerpt(self, excerpt: Excerpt) -> None:
        self._excerpts.add_excerpt(excerpt)
        self._record_lag()

    def use_cached_excerpt(self) -> bool:
        was_cached = self._excerpts.use_cached_excerpt()
        if was_cached:
            self._record_lag()
        return was_cached

    # Lag.

    def stats_fields(self) -> dict[str, Any]:
        return {}

    def lag_windows(self) -> int:
        return self._log.head.seq - self.position.seq

    def lag_ms(self) -> int:
        if self.position.seq >= self._log.head.seq:
            return 0
        next_window = None
        if self.position.seq >= self._log.tail.seq:
            next_window = self._log.window_after(self.position)
        # The next window has waited since its end. If it is not in memory, the time of the position stands in for
        # that, although it is much earlier after a jump of the clock.
        if next_window is not None:
            waiting_since_ms = next_window.end_ms
        else:
            waiting_since_ms = self.position.end_ms or self._log.oldest_start_ms or 0
        return max(0, (self._log.head.end_ms or 0) - waiting_since_ms)

    def _record_lag(self) -> None:
        if self._lag_limit.is_catching_up and not self._state.snapshot:
            self._lag_limit.record_lag(self.lag_ms())

    # Gaps.

    def _required_skip(self) -> Skip | None:
        """Return where the stream has to continue; ``None``: it can continue at its position."""
        # The client is not slow if the log has stored its windows late, or if the daemon was paused since.
        is_daemon_late = self.position.seq < max(self._stalling.late_through_seq, self._log.after_pause_seq)
        if not is_daemon_late and self._lag_limit.is_exceeded(self.lag_ms()):
            return Skip(self._log.head, "slow")
        if self.position.seq < self._log.oldest.seq:
            return Skip(self._log.oldest, "trimmed")
        after_damage = self._excerpts.after_damage
        if after_damage and after_damage.seq > self.position.seq:
            return Skip(after_damage, "corrupt")
        return None

    def _skip_to(self, position: Position, reason: SkipReason) -> Frame | None:
        """Continue at ``position``. Return the ``gap`` frame if events are missing."""
        gap = skipped_gap(self._log, self.position, position, reason)
        self._excerpts.skip_to(position)
        if gap is None:
            return None
        # Trimmed windows are reported even if they had no events (``docs/reference/websocket.md``, "Gaps").
        if gap.events or reason == "trimmed":
            return self._report_gap(gap)
        # The state starts again at the new position, because the log may no longer have it for the old one.
        if self._state.snapshot:
            self._state.restart(self._state.scope)
        return None

    def _report_gap(self, gap: Gap) -> Frame:
        """Count a gap that ends at the position, start the state that follows it, and return its frame."""
        self.gaps[gap.reason] += 1
        self._reader.record_position_known()
        self._state.start(self._state_after(gap))
        position_text = self._frames.position_text(self.position, is_before_state=self._state.is_pending)
        return make_gap_message(gap, position_text, self._encoder)

    def _state_after(self, gap: Gap) -> StateScope:
        # A state that was requested before the gap is still sent.
        if self._state.is_pending:
            return self._state.scope
        if self.state_request is StateRequest.ONCE:
            return StateScope(self.state_request, changed_after_ms=gap.from_ms)
        return StateScope(self.state_request)
