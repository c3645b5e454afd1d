"""The live stream of a client without a budget, at any position of the log.

The cursor is in one of these states:

    state             it sends the state as of its position, if the client does not have it
    near the head     it sends each window when it arrives, in frames that equal clients share
    further behind    it reads pages, with ``next_request`` and ``add_page``, until it is near the head
    held              the client has paused it

See ``ICursor`` for what happens to events that a client does not read. A page that was read and not sent can be dropped
at any time, because the position does not change before the page is sent.
"""

from collections import Counter
from collections.abc import Callable, Hashable
from copy import copy
from dataclasses import dataclass
from typing import Any

from zope.interface import implementer

from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.eventlog.window import END, Gap, Page, PageLimits, Position, Window
from vizd.state.newest.view import View
from vizd.stream.filter import Filter
from vizd.stream.frames import (
    MAX_BYTES,
    MAX_EVENTS,
    EncodedPage,
    Frame,
    FrameCache,
    SelectedEvents,
    make_gap_message,
    skipped_gap,
)
from vizd.stream.history import PageRequest
from vizd.stream.interfaces import ICursor, IEncoder, IReader, TooFarBehind
from vizd.stream.position import is_before_state, parse_position_of
from vizd.stream.snapshot import ScanStep, Snapshot, StateRequest, ViewRequest

__all__ = [
    "LiveCursor",
    "NEAR_WINDOWS",
    "MAX_INTERVAL_MS",
    "POSITION_INTERVAL_MS",
    "HeadReader",
    "MAX_LAG_MS",
    "LagLimit",
]

POSITION_INTERVAL_MS = 5_000
"""The interval of ``position`` messages to a client whose filter matches nothing."""
NEAR_WINDOWS = 20
"""Up to this distance from the head, a second with windows of 50 ms, a reader takes each window from memory, in the
reactor iteration in which the log has grown. It shares parts and frames with the readers at the head."""


MAX_INTERVAL_MS = 5_000
"""The maximum of ``interval_ms``: the windows of this time are in memory, and clients have a position every 5 s."""
NEAR_MS = 1_000
"""How much more than its interval a reader may be behind to take its windows from memory."""


@implementer(IReader)
class HeadReader:
    """See the module docstring and ``IReader``.

    :ivar filter: the current filter.
    :ivar position: the position after the last window that was sent or had no event for the client.
    :ivar interval_ms: at most one batch is sent in each interval of this length, unless a batch reaches its limits; 0:
        no limit. The intervals are the same for all readers, so that these share their frames.
    :ivar is_before_state: a client that reconnects with one of its positions receives the state.
    """

    def __init__(
        self,
        log: ILog,
        frames: FrameCache,
        encoder: IEncoder,
        event_filter: Filter,
        position: Position,
        interval_ms: int = 0,
    ) -> None:
        self._log = log
        self._frames = frames
        self._encoder = encoder
        self.filter = event_filter
        self.position = position
        self.interval_ms = interval_ms
        self._batch_sent_ms = -1.0
        self.is_before_state = False
        self._stalling = as_stalling(log)
        self._provisional_seq = 0
        self._position_sent_ms = 0.0
        self._position_sent_seq = 0

    @property
    def key(self) -> Hashable:
        return HeadReader, self.filter, self._encoder.name, self.interval_ms

    def copy(self) -> "HeadReader":
        return copy(self)

    def is_at_position_of(self, other: "HeadReader") -> bool:
        """See ``IReader``. The other reader has already received all windows that wait to be stored."""
        return self.position.seq == other.position.seq and not self.has_provisional_windows

    def merge_reader(self, other: "HeadReader") -> None:
        """See ``IReader``. Both are at the head."""
        self._position_sent_ms = min(self._position_sent_ms, other._position_sent_ms)
        self._position_sent_seq = min(self._position_sent_seq, other._position_sent_seq)
        self._batch_sent_ms = max(self._batch_sent_ms, other._batch_sent_ms)

    def move_to(self, other: "HeadReader") -> None:
        self.position, self._position_sent_ms, self._position_sent_seq = (
            other.position,
            other._position_sent_ms,
            other._position_sent_seq,
        )
        self._provisional_seq = other._provisional_seq
        self._batch_sent_ms = other._batch_sent_ms

    def record_position_sent(self, now_ms: float | None = None) -> None:
        """Record that the client has received its position.

        :param now_ms: the next ``position`` message is due ``POSITION_INTERVAL_MS`` later; ``None``: that does not
            change.
        """
        self._position_sent_seq = self.position.seq
        if now_ms is not None:
            self._position_sent_ms = now_ms

    @property
    def is_near(self) -> bool:
        """Whether the next windows are in memory and near the head, so no page has to be read."""
        if self.position.seq >= max(self._log.tail.seq, self._log.head.seq - NEAR_WINDOWS):
            return True
        lag_ms = (self._log.head.end_ms or 0) - (self.position.end_ms or 0)
        is_held = self.interval_ms > 0 and lag_ms <= self.interval_ms + NEAR_MS
        return is_held and self.position.seq >= self._log.tail.seq

    @property
    def is_at_head(self) -> bool:
        """Whether it has read all windows of the log."""
        return self.position.seq == self._log.head.seq

    @property
    def _last_sent_seq(self) -> int:
        """The seq of the last window that was sent, in a provisional batch or an ordinary one."""
        return max(self._provisional_seq, self.position.seq)

    @property
    def has_provisional_windows(self) -> bool:
        """Whether it is at the head, and there are windows to send that are not in the log yet."""
        return self.is_at_head and self._stalling.waiting_window_after(self._last_sent_seq) is not None

    def due_in_ms(self, now_ms: float) -> float | None:
        if self.is_at_head and not self.has_provisional_windows:
            return None
        if not self.interval_ms or self._batch_sent_ms // self.interval_ms < now_ms // self.interval_ms:
            return 0
        return self.interval_ms - now_ms % self.interval_ms

    def pull(self, now_ms: float) -> Frame | None:
        if not self.is_near:
            raise TooFarBehind(f"window {self.position.seq + 1} is no longer near the head")
        if self.due_in_ms(now_ms):
            return self.pull_position(now_ms)
        frame = self._make_batch()
        if frame is not None:
            self.record_position_sent(now_ms)
        elif self.has_provisional_windows:
            frame = self._make_provisional_batch()
        if frame is None:
            return self.pull_position(now_ms)
        if self.is_at_head and not self.has_provisional_windows:
            self._batch_sent_ms = now_ms
        return frame

    def pull_position(self, now_ms: float) -> Frame | None:
        """Return a ``position`` message if one is due."""
        if self.position.seq <= self._position_sent_seq or now_ms - self._position_sent_ms < POSITION_INTERVAL_MS:
            return None
        self.record_position_sent(now_ms)
        return self._frames.position_message(self.position, self._encoder, is_before_state=self.is_before_state)

    def _make_batch(self) -> Frame | None:
        """Return the new windows as one batch within its limits; ``None``: they have no event for the client."""
        parts = self._select_parts(lambda: self._log.window_after(self.position), self._record_window)
        if not parts:
            return None
        return self._frames.live_batch(
            parts, self.filter, self._encoder, self.position, is_before_state=self.is_before_state
        )

    def _make_provisional_batch(self) -> Frame | None:
        """Return the same for windows that are not in the log yet. They are sent again when they are."""
        parts = self._select_parts(
            lambda: self._stalling.waiting_window_after(self._last_sent_seq), self._record_provisional_window
        )
        return self._frames.provisional_batch(parts, self.filter, self._encoder, self._last_sent_seq) if parts else None

    def _record_window(self, window: Window) -> None:
        self.position = window.position

    def _record_provisional_window(self, window: Window) -> None:
        self._provisional_seq = window.seq

    def _select_parts(
        self, next_window: Callable[[], Window | None], record_window: Callable[[Window], None]
    ) -> list[SelectedEvents]:
        parts: list[SelectedEvents] = []
        events = size_bytes = 0
        while events < MAX_EVENTS and size_bytes < MAX_BYTES:
            window = next_window()
            if window is None:
                break
            record_window(window)
            part = self._frames.selected_events(window, self.filter)
            if part is not None:
                parts.append(part)
                events += part.events
                size_bytes += part.size_bytes
        return parts


MAX_LAG_MS = 10_000
"""The default of ``max_lag_ms``."""


class LagLimit:
    """How far one client may be behind the head of the log. Beyond that it continues at the head.

    A client that catches up is behind from the start. It may be ``max_lag_ms`` behind the smallest lag that it has had
    since then.
    """

    def __init__(self, max_lag_ms: int) -> None:
        """
        :param max_lag_ms: 0: no limit.
        """
        self._max_lag_ms = max_lag_ms
        self._min_lag_ms = 0

    @property
    def is_catching_up(self) -> bool:
        """Whether the client has not reached the head since ``start_catching_up``."""
        return self._min_lag_ms > 0

    def start_catching_up(self, lag_ms: int) -> None:
        """Allow the current lag, because the client could not receive these windows before."""
        self._min_lag_ms = lag_ms

    def record_lag(self, lag_ms: int) -> None:
        """Update the smallest lag of a client that catches up."""
        self._min_lag_ms = min(self._min_lag_ms, lag_ms)

    def is_exceeded(self, lag_ms: int) -> bool:
        """Return whether the client has to skip windows."""
        return self._max_lag_ms > 0 and lag_ms > self._min_lag_ms + self._max_lag_ms


MAX_STATE_DELAY_MS = 1_000
"""By the log's time. Each filter message restarts the state. If the live stream has waited this long for the state,
a part of it is sent first: up to the head or, further behind, a page. So it continues however often the filter
changes."""
CATCH_UP_WINDOWS = 100
CATCH_UP_BYTES = {(True, False): 640 << 10, (False, False): 384 << 10, (True, True): 96 << 10, (False, True): 128 << 10}
"""The maximum size of a page further behind, by (whether the filter is open, whether the encoding is binary). It
depends on the cost: without a filter the text is copied, with one it is split into events, and a binary encoding is
made from the text. A page is one message, and does not exceed the limits of one. In each reactor iteration one page is
read, for all readers behind the head together, so a live batch waits for one page at most: about 1 ms."""


@dataclass(frozen=True, slots=True)
class PostponedState:
    """A state that is sent after the live stream has continued from ``position``."""

    state_request: StateRequest
    changed_after_ms: int | None
    position: Position


@implementer(ICursor)
class LiveCursor:
    """See the module docstring and ``ICursor``.

    :ivar state_request: how much of the state is sent after a gap.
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
    ) -> None:
        """
        :param view: returns the state at the head.
        :param max_lag_ms: see ``LagLimit``.
        :param state_request: how much of the state is sent first if the client has no position, and after each gap.
        :param interval_ms: see ``HeadReader``. This time does not count as lag.
        """
        self._log = log
        self._view = view
        self._frames = frames
        self._encoder = encoder
        self._stalling = as_stalling(log)
        self._head_reader = HeadReader(log, frames, encoder, event_filter, log.head, interval_ms)
        self._lag_limit = LagLimit(max_lag_ms and max_lag_ms + interval_ms)
        self.state_request = state_request
        self._snapshot: Snapshot | None = None
        self._delayed_since: Position | None = None
        self._postponed: PostponedState | None = None
        self._unsent_page: EncodedPage | None = None
        self._after_damage: Position | None = None
        self.is_paused = False
        self.gaps: Counter[str] = Counter()

    @property
    def filter(self) -> Filter:
        return self._head_reader.filter

    @property
    def position(self) -> Position:
        return self._head_reader.position

    # Requests of the client.

    def start_at(self, text: str | None, now_ms: float) -> tuple[str | None, Frame | None]:
        gap = None
        if text is None:
            self._start_state(self.state_request)
        else:
            try:
                self._head_reader.position = parse_position_of(self._log, text)
                if is_before_state(text):
                    self._start_state(self.explicit_state_request)
                if self.position.seq < self._log.oldest.seq:
                    gap = self._skip_to(self._log.oldest, "trimmed")
                self._lag_limit.start_catching_up(self.lag_ms())
            except ValueError:
                gap = self._make_gap(Gap(None, self._log.head.end_ms, None, None, "restart"))
        self._head_reader.record_position_sent(now_ms)
        return (None if gap or self._snapshot else self._position_text()), gap

    def set_filter(self, event_filter: Filter, *, with_state: bool) -> None:
        """See ``ICursor``. A state that is not complete begins again under the new filter."""
        self._head_reader.filter = event_filter
        self._unsent_page = None
        state_request, after_ms = (self.explicit_state_request, None) if with_state else self._pending_state
        held_up_ms = (self._log.head.end_ms or 0) - (self._delayed_since.end_ms or 0) if self._delayed_since else 0
        if (
            state_request is StateRequest.NONE
            or self.is_paused
            or self._head_reader.is_at_head
            or held_up_ms <= MAX_STATE_DELAY_MS
        ):
            self._start_state(state_request, after_ms)
        else:
            self._postpone_state(state_request, after_ms)

    @property
    def _pending_state(self) -> tuple[StateRequest, int | None]:
        """How much of the state was requested and is not complete: the first two arguments of ``_start_state``."""
        pending = self._postponed or self._snapshot
        return (pending.state_request, pending.changed_after_ms) if pending else (StateRequest.NONE, None)

    def _postpone_state(self, state_request: StateRequest, after_ms: int | None) -> None:
        """Send a part of the live stream before the state."""
        self._snapshot = None
        self._postponed = PostponedState(state_request, after_ms, self.position)
        self._head_reader.is_before_state = True
        self._lag_limit.start_catching_up(self.lag_ms())

    @property
    def explicit_state_request(self) -> StateRequest:
        return self.state_request.explicit

    def _start_state(self, state_request: StateRequest, after_ms: int | None = None) -> None:
        """Begin to send the state as of the position, before later events. ``StateRequest.NONE`` cancels it.

        :param after_ms: see ``Snapshot``.
        """
        before, self._snapshot, self._postponed = self._snapshot, None, None
        self._head_reader.is_before_state = False
        if state_request is StateRequest.NONE:
            return
        self._delayed_since = self._delayed_since or self._log.head
        self._snapshot = Snapshot(self.position, self.filter, state_request, self._encoder, self._frames, after_ms)
        for view in (before.view if before else None, self._view()):
            if view and view.position.seq == self.position.seq:
                self._snapshot.set_view(view)
                break

    def pause(self) -> None:
        """See ``ICursor``. The state is still sent."""
        self.is_paused = True
        self._unsent_page = None
        if self._postponed:
            self._start_state(*self._pending_state)

    def resume(self, *, catch_up: bool) -> Frame | None:
        if not self.is_paused:
            return None
        self.is_paused = False
        first = self._log.oldest if catch_up else self._log.head
        gap = self._skip_to(first, "paused") if self.position.seq < first.seq else None
        self._lag_limit.start_catching_up(self.lag_ms())
        return gap

    # Sending.

    def due_in_ms(self, now_ms: float) -> float | None:
        if self._snapshot:
            return 0 if self._snapshot.is_due() else None
        if self.is_paused:
            return None
        if self._unsent_page is not None or self._is_postponed_state_due or self._required_skip() is not None:
            return 0
        return self._head_reader.due_in_ms(now_ms) if self._head_reader.is_near else None

    def send_immediately(self) -> None:
        self._head_reader.interval_ms = 0

    @property
    def _is_postponed_state_due(self) -> bool:
        """Whether the postponed state is next: live events were sent and, near the head, all of them."""
        if self._postponed is None or self.position.seq == self._postponed.position.seq:
            return False
        return self._head_reader.is_at_head or not self._head_reader.is_near

    def shared_reader(self) -> HeadReader | None:
        if self._snapshot or self._postponed or self.is_paused or self._unsent_page or self._lag_limit.is_catching_up:
            return None
        return (
            self._head_reader
            if self._head_reader.is_at_head and not self._head_reader.has_provisional_windows
            else None
        )

    def pull(self, now_ms: float) -> Frame | None:
        if self._snapshot:
            return self._pull_state(self._snapshot, now_ms)
        if self.is_paused:
            return None
        skip = self._required_skip()
        frame = self._skip_to(*skip) if skip else None
        frame = frame or self._pull_page()
        if frame is not None:
            self._head_reader.record_position_sent(now_ms)
        else:
            frame = (
                self._head_reader.pull(now_ms) if self._head_reader.is_near else self._head_reader.pull_position(now_ms)
            )
        self._record_lag()
        if self._postponed and self._is_postponed_state_due:
            self._delayed_since = None
            self._start_state(*self._pending_state)
        return frame

    def _pull_state(self, snapshot: Snapshot, now_ms: float) -> Frame | None:
        frame = snapshot.pull()
        if snapshot.ended:
            self._snapshot = self._delayed_since = None
            # Events that arrive while the state is sent are no reason for a gap.
            self._lag_limit.start_catching_up(self.lag_ms())
            self._head_reader.record_position_sent(now_ms)
        return frame

    def _pull_page(self) -> Frame | None:
        page, self._unsent_page = self._unsent_page, None
        if page is None:
            return None
        self._head_reader.position = page.position
        return page.frame

    def next_request(self) -> PageRequest | ViewRequest | ScanStep | None:
        if self._snapshot:
            return self._snapshot.next_request()
        if self.is_paused or self._unsent_page or self._head_reader.is_near:
            return None
        size_bytes = CATCH_UP_BYTES[self.filter.matches_all, self._encoder.is_binary]
        return PageRequest(
            self.position, END, self.filter.may_match, PageLimits(CATCH_UP_WINDOWS, memory_bytes=size_bytes)
        )

    def skip_state(self) -> Frame | None:
        """See ``ICursor``. The stream continues at the head."""
        gap = self._skip_to(self._log.head, "trimmed")
        if gap is None:
            self._snapshot = None
        return gap

    def add_page(self, page: Page) -> None:
        if page.gap:  # The next ``pull`` reports the gap, and reading continues after it.
            self._after_damage = page.position if page.gap.reason == "corrupt" else None
            return
        read = self._frames.encode_page(
            page.windows,
            self.position,
            self.filter,
            self._encoder,
            page.position,
            is_before_state=self._head_reader.is_before_state,
        )
        self._set_page(read)

    def is_blocked(self) -> bool:
        """See ``ICursor``. Never, because new windows can exceed the limit of the lag."""
        return False

    def use_cached_page(self) -> bool:
        is_before_state = self._head_reader.is_before_state
        page = self._frames.cached_page(self.position, self.filter, self._encoder, is_before_state=is_before_state)
        if page is None:
            return False
        self._set_page(page)
        return True

    def _set_page(self, page: EncodedPage) -> None:
        if page.frame is None:
            self._head_reader.position = page.position
            self._record_lag()
        else:
            self._unsent_page = page

    def _record_lag(self) -> None:
        if self._lag_limit.is_catching_up and not self._snapshot:
            self._lag_limit.record_lag(self.lag_ms())

    def close(self) -> None:
        """See ``ICursor``. There is nothing to release."""

    # Lag.

    def stats_fields(self) -> dict[str, Any]:
        return {}

    def lag_windows(self) -> int:
        return self._log.head.seq - self.position.seq

    def lag_ms(self) -> int:
        if self.position.seq >= self._log.head.seq:
            return 0
        waits_ms = self.position.end_ms or self._log.oldest_start_ms or 0
        if self.position.seq >= self._log.tail.seq and (window := self._log.window_after(self.position)):
            waits_ms = window.end_ms  # After a jump of the clock, this is later than the end of the window before it.
        return max(0, (self._log.head.end_ms or 0) - waits_ms)

    def _required_skip(self) -> tuple[Position, str] | None:
        """Return the position where the stream has to continue, and the reason; ``None``: it can continue as it is."""
        is_late = self.position.seq < self._stalling.late_through_seq
        if not is_late and self._lag_limit.is_exceeded(self.lag_ms()):
            return self._log.head, "slow"
        if self.position.seq < self._log.oldest.seq:
            return self._log.oldest, "trimmed"
        if self._after_damage and self._after_damage.seq > self.position.seq:
            return self._after_damage, "corrupt"
        return None

    # Gaps.

    def _skip_to(self, position: Position, reason: str) -> Frame | None:
        """Continue at ``position``. Return the ``gap`` frame if events are missing."""
        gap = skipped_gap(self._log, self.position, position, reason)
        after_ms = self.position.end_ms
        self._head_reader.position = position
        self._unsent_page = self._after_damage = None
        if gap and (gap.events or reason == "trimmed"):
            return self._make_gap(gap, after_ms)
        if gap and self._snapshot:  # It is as of the previous position, for which the log may have no state.
            self._start_state(*self._pending_state)
        return None

    def _make_gap(self, gap: Gap, after_ms: int | None = None) -> Frame:
        """
        :param after_ms: the end of the last window before the gap; ``None``: it is not known.
        """
        self.gaps[gap.reason] += 1
        self._head_reader.record_position_sent()
        self._delayed_since = None
        if self._pending_state[0] is not StateRequest.NONE:  # A state that was requested is still sent.
            self._start_state(*self._pending_state)
        else:
            self._start_state(self.state_request, after_ms if self.state_request is StateRequest.ONCE else None)
        text = self._frames.position_text(self.position, is_before_state=self._snapshot is not None)
        return make_gap_message(gap, text, self._encoder)

    def _position_text(self) -> str:
        return self._frames.position_text(self.position)
