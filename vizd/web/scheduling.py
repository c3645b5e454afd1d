"""Divides long work among the iterations of the reactor, so that it does not delay live windows.

However many clients read data behind the head, everything else (live batches, the tick, sockets) waits for at most one
page, and each reader waits for at most one page of each other reader.
"""

from collections import deque
from collections.abc import Callable

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime

__all__ = ["ReadScheduler", "IterationLimit"]


class ReadScheduler:
    """The queue of readers. Each connection has at most two.

    :ivar reactor: the reactor whose iterations are used.
    """

    def __init__(self, reactor: IReactorTime) -> None:
        self.reactor = reactor
        self._waiting: deque[Deferred[None]] = deque()
        self._scheduled_call: IDelayedCall | None = None

    def schedule_read(self) -> Deferred[None]:
        """Return a Deferred that fires when the caller may read one page. It can be cancelled."""
        turn: Deferred[None] = Deferred(self._waiting.remove)
        self._waiting.append(turn)
        self._schedule_next_call()
        return turn

    def _schedule_next_call(self) -> None:
        if self._waiting and self._scheduled_call is None:
            self._scheduled_call = self.reactor.callLater(0, self._start_next_read)

    def _start_next_read(self) -> None:
        self._scheduled_call = None
        if self._waiting:
            self._waiting.popleft().callback(None)
        self._schedule_next_call()


class IterationLimit:
    """The queue needs no limit of its own, because each connection has at most one waiting call."""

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
        # Reset only when the limit is reached, so that there is no timer while few calls arrive.
        if self._call_count == self._max_calls:
            self._reactor.callLater(0, self._start_iteration)
        function()

    def _start_iteration(self) -> None:
        self._call_count = 0
        while self._waiting and self._call_count < self._max_calls:
            self._call(self._waiting.popleft())
