"""Schedules reads of old data: one page in each reactor iteration, in the order of the requests.

However many clients read data behind the head, everything else (live batches, the tick, sockets) waits for at most one
page, and each reader waits for at most one page of each other reader.
"""

from collections import deque

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime

__all__ = ["ReadScheduler"]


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
