"""The state that a client without a budget has requested, and has not completely received yet.

    none ──start──▶ being sent ──clear──▶ none
                      │    ▲
             postpone ▼    │ start, restart
                     postponed

Live events wait while a state is being sent. Each change of the filter restarts it, so frequent changes could stop the
live events for good. A change therefore postpones the state once they have waited for ``MAX_STATE_DELAY_MS``: first
the live events are sent up to the head, or one excerpt of them.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Position
from vizd.state.newest.view import View
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import FrameCache
from vizd.stream.head_reader import NEAR_WINDOWS, HeadReader
from vizd.stream.snapshot import Snapshot, StateRequest

__all__ = ["PendingState", "StateScope"]

MAX_STATE_DELAY_MS = 1_000
"""How long live events may wait for states before a restart is postponed, by the log's time. The manual promises it."""


class StateScope(NamedTuple):
    """Which part of the state a client is to receive.

    :ivar changed_after_ms: only the keys that have changed since this time; ``None``: all keys.
    """

    state_request: StateRequest
    changed_after_ms: int | None = None


_NO_STATE = StateScope(StateRequest.NONE)


class PendingState:
    """The pending state of one ``LiveCursor``. It is either being sent or postponed, never both.

    :ivar scope: what was requested; ``StateRequest.NONE`` if no state is pending.
    :ivar snapshot: the messages of the state; ``None``: it is not being sent.
    :ivar postponed_at: the position at which the state was postponed; ``None``: it is not postponed.
    """

    def __init__(
        self, log: ILog, view: Callable[[], View], frames: FrameCache, encoder: IEncoder, reader: HeadReader
    ) -> None:
        """
        :param view: returns the state at the head.
        :param reader: has the client's position and filter. Its ``is_before_state`` is set while a state is postponed.
        """
        self.scope = _NO_STATE
        self.snapshot: Snapshot | None = None
        self.postponed_at: Position | None = None
        self._log = log
        self._view = view
        self._frames = frames
        self._encoder = encoder
        self._reader = reader
        # The head at the time when live events started to wait.
        self._delayed_since: Position | None = None

    def start(self, scope: StateScope) -> None:
        """Start to send the state as of the client's position; for ``StateRequest.NONE``, send none.

        The delay of the live events is measured from now.
        """
        self.clear()
        if scope.state_request is not StateRequest.NONE:
            self.restart(scope)

    def start_first(self, state_request: StateRequest) -> None:
        """Start the state of a new client. So that a crowd scans once, it joins a recent, unfinished one."""
        key = self._reader.filter, state_request
        other: Any = self._frames.first_states.get(key)
        oldest_seq = max(self._log.tail.seq, self._log.head.seq - NEAR_WINDOWS)
        can_join = other is not None and other.shared_scan is not None and other.view.position.seq >= oldest_seq
        if can_join:
            self._reader.position = other.view.position
        self.start(StateScope(state_request))
        if self.snapshot:
            self._frames.first_states[key] = self.snapshot
            if can_join:
                self.snapshot.set_view(other.view, other.shared_scan)

    def restart(self, scope: StateScope) -> None:
        """Start to send the state as of the client's position and filter, in place of the pending one, if any.

        The time that live events have already waited still counts.

        :param scope: must not be ``StateRequest.NONE``.
        """
        previous_view = self.snapshot.view if self.snapshot else None
        snapshot = Snapshot(
            position=self._reader.position,
            event_filter=self._reader.filter,
            state_request=scope.state_request,
            encoder=self._encoder,
            frames=self._frames,
            changed_after_ms=scope.changed_after_ms,
        )
        # Two views are at hand: that of the replaced snapshot, and that of the head. If neither is of this position,
        # the snapshot requests one, which has to be computed from the log.
        for view in (previous_view, self._view()):
            if view and view.position.seq == self._reader.position.seq:
                snapshot.set_view(view)
                break

        self._set(scope, snapshot=snapshot, postponed_at=None)
        if self._delayed_since is None:
            self._delayed_since = self._log.head

    def postpone(self, scope: StateScope) -> None:
        """Replace the pending state by one that is sent after a part of the live stream."""
        self._set(scope, snapshot=None, postponed_at=self._reader.position)

    def clear(self) -> None:
        """Forget the pending state: it is complete, or will not be sent."""
        self._set(_NO_STATE, snapshot=None, postponed_at=None)
        self._delayed_since = None

    def _set(self, scope: StateScope, snapshot: Snapshot | None, postponed_at: Position | None) -> None:
        self.scope = scope
        self.snapshot = snapshot
        self.postponed_at = postponed_at
        self._reader.is_before_state = postponed_at is not None

    @property
    def is_pending(self) -> bool:
        """Whether a state is being sent or postponed."""
        return self.scope.state_request is not StateRequest.NONE

    @property
    def has_delayed_too_long(self) -> bool:
        """Whether there are live events that have waited for more than ``MAX_STATE_DELAY_MS``."""
        if self._delayed_since is None or self._reader.is_at_head:
            return False
        # The wait begins with the next window. In a quiet cluster, the previous one can be a second older.
        first_delayed = self._log.position_after(self._delayed_since.seq + 1) or self._delayed_since
        delay_ms = (self._log.head.end_ms or 0) - (first_delayed.end_ms or 0)
        return delay_ms > MAX_STATE_DELAY_MS

    @property
    def is_postponement_over(self) -> bool:
        """Whether a postponed state is next: live events were sent and, near the head, all of them."""
        if self.postponed_at is None or self._reader.position.seq == self.postponed_at.seq:
            return False
        return self._reader.is_at_head or not self._reader.is_near
