"""Divides long work among the iterations of the reactor, so that it does not delay live windows.

``ReadScheduler`` serves readers in turns. In a turn, one reader reads one excerpt of the log or writes one slice of an
answer. An iteration normally has one turn, so however many readers there are, live batches and the tick wait only for
that. Only the dashboards that are not live yet share an iteration. The daemon is overloaded if nodes have to wait for
it. Then the readers get a limited share of the time.

``IterationLimit`` is simpler: it limits how many requests or TLS handshakes start in one iteration.
"""

import time
from collections import deque
from collections.abc import Callable
from enum import IntEnum

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime
from twisted.logger import Logger

__all__ = ["IterationLimit", "ReadScheduler", "Urgency"]

_logger = Logger("vizd.site")

MAX_OVERTAKES = 7
"""After this many turns of others, an urgency with waiting readers is overdue and goes first. So none starves."""
SLICE_S = 0.025
"""The CPU time of an iteration for dashboards that are not live yet, as much as the live ones may take. With one
short turn in each iteration, the part of a crowd that is live would leave no time for the rest."""
OVERLOADED_SHARE = 0.15
"""Under overload, all turns but those of answers together use this share of the time."""
OVERLOADED_BURST_S = 0.03
"""Under overload, an iteration runs turns for this much CPU time. Iterations are rare then. And consecutive turns share
one view of the state, which can cost more to make than a turn."""
MAX_PAUSE_S = 0.25
"""The longest pause after a burst. Without it, one very long turn would make the other readers wait for seconds."""


class Urgency(IntEnum):
    """Who gets the next turn: the lowest value.

    :cvar ANSWER: an HTTP answer from the folds, such as the summary.
    :cvar STATE: the state that a dashboard needs for its live stream.
    :cvar START: a new dashboard of an overloaded daemon. Those that have started are completed first.
    :cvar BEHIND: a dashboard that catches up. It never does if it gets its excerpts more slowly than the log grows.
    :cvar PAST: whatever else reads the log: a history, an export.
    :cvar REMAINING: the rest of the state for a dashboard with a budget, which is live already.
    """

    ANSWER = 0
    STATE = 1
    START = 2
    BEHIND = 3
    PAST = 4
    REMAINING = 5


class ReadScheduler:
    """A queue of readers for each urgency. The queues need no limit, because a connection has at most two readers.

    :ivar reactor: the reactor whose iterations are used.
    :ivar is_overloaded: returns whether nodes have to wait.
    :ivar cpu_s: the CPU time of all turns so far.
    """

    def __init__(
        self,
        reactor: IReactorTime,
        thread_time: Callable[[], float] = time.thread_time,
        is_overloaded: Callable[[], bool] = lambda: False,
    ) -> None:
        """:param thread_time: the CPU time of the reactor's thread, in seconds."""
        self.reactor = reactor
        self.is_overloaded = is_overloaded
        self.cpu_s = 0.0
        self._thread_time = thread_time
        self._waiting: dict[Urgency, deque[Deferred[None]]] = {urgency: deque() for urgency in Urgency}
        self._overtakes = dict.fromkeys(Urgency, 0)
        self._next_turn: IDelayedCall | None = None
        # While this call is pending, only answers have turns.
        self._pause: IDelayedCall | None = None

    def schedule_read(self, urgency: Urgency = Urgency.PAST) -> Deferred[None]:
        """Return a Deferred that fires when the caller may read one excerpt. It can be cancelled."""
        waiting = self._waiting[urgency]
        turn: Deferred[None] = Deferred(canceller=waiting.remove)
        waiting.append(turn)
        self._schedule_next_turn()
        return turn

    def _ready_urgencies(self) -> list[Urgency]:
        """Return the urgencies whose readers wait and may have a turn now, the most urgent first."""
        is_paused = self._pause is not None and self._pause.active()
        allowed = [Urgency.ANSWER] if is_paused else Urgency
        return [urgency for urgency in allowed if self._waiting[urgency]]

    def _schedule_next_turn(self) -> None:
        if self._next_turn is None and self._ready_urgencies():
            self._next_turn = self.reactor.callLater(0, self._run_turns)

    def _run_turns(self) -> None:
        self._next_turn = None
        if self.is_overloaded():
            self._run_burst()
        else:
            self._run_slice()
        self._schedule_next_turn()

    def _run_slice(self) -> None:
        """Run one turn, or as many as dashboards wait to become live, but only for ``SLICE_S``."""
        until_s = self.cpu_s + SLICE_S
        dashboard_count = sum(len(self._waiting[each]) for each in (Urgency.STATE, Urgency.START, Urgency.BEHIND))
        for _ in range(max(1, dashboard_count)):
            ready = self._ready_urgencies()
            if not ready or self.cpu_s >= until_s:
                return
            self._run_turn(self._choose(ready))

    def _run_burst(self) -> None:
        """Run turns for ``OVERLOADED_BURST_S``. Then all but answers pause, to keep within ``OVERLOADED_SHARE``."""
        until_s = self.cpu_s + OVERLOADED_BURST_S
        # The CPU time of the turns that count towards the share.
        limited_s = 0.0
        while self.cpu_s < until_s:
            ready = self._ready_urgencies()
            if not ready:
                break
            urgency = self._choose(ready)
            used_s = self._run_turn(urgency)
            if urgency is not Urgency.ANSWER:
                limited_s += used_s
        if limited_s:
            period_s = limited_s / OVERLOADED_SHARE
            pause_s = min(period_s - limited_s, MAX_PAUSE_S)
            self._pause = self.reactor.callLater(pause_s, self._schedule_next_turn)

    def _choose(self, ready: list[Urgency]) -> Urgency:
        """Return the urgency of the next turn, and count that it overtakes the others."""
        overdue = [urgency for urgency in ready if self._overtakes[urgency] >= MAX_OVERTAKES]
        chosen = overdue[0] if overdue else ready[0]
        for urgency in ready:
            self._overtakes[urgency] += 1
        self._overtakes[chosen] = 0
        return chosen

    def _run_turn(self, urgency: Urgency) -> float:
        """Run the next turn of this urgency, and return its CPU time."""
        start_s = self._thread_time()
        turn = self._waiting[urgency].popleft()
        # The reader does its work inside this call.
        turn.callback(None)
        used_s = self._thread_time() - start_s
        self.cpu_s += used_s
        return used_s


class IterationLimit:
    """Allows a number of calls in each reactor iteration, and queues the others.

    The queue needs no limit of its own, because each connection has at most one waiting call.
    """

    def __init__(self, max_calls: int, reactor: IReactorTime) -> None:
        self._max_calls = max_calls
        self._reactor = reactor
        self._call_count = 0
        self._waiting: deque[Callable[[], None]] = deque()

    def call_when_allowed(self, function: Callable[[], None]) -> None:
        """Call ``function`` now or in one of the next iterations. The calls keep their order."""
        if self._call_count < self._max_calls:
            self._call(function)
        else:
            self._waiting.append(function)

    def _call(self, function: Callable[[], None]) -> None:
        self._call_count += 1
        # The count is reset only after it has reached the limit, so most calls need no timer. It can therefore include
        # calls of earlier iterations, which at worst delays a call by one iteration.
        if self._call_count == self._max_calls:
            self._reactor.callLater(0, self._start_iteration)
        function()

    def _start_iteration(self) -> None:
        self._call_count = 0
        while self._waiting and self._call_count < self._max_calls:
            try:
                self._call(self._waiting.popleft())
            except Exception:
                # The loop must go on, because no timer is pending for the remaining calls.
                _logger.failure("a queued request or TLS handshake failed")
