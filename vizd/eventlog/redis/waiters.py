"""The callers that wait for the log in Redis: for its start or its end, for a flush, or for a certain window.

The tasks of the log report their progress here. A caller that resumes may close the log, which cancels these tasks. So
no deferred fires within a task: each fires from the reactor, in its next iteration.
"""

from typing import NamedTuple

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IReactorTime

__all__ = ["Waiters"]


class _SeqWaiter(NamedTuple):
    """``reached`` fires when the head has reached ``seq``."""

    seq: int
    reached: Deferred[None]


class Waiters:
    """The deferreds of one log.

    :ivar when_caught_up: fires when the stream has been read to its end for the first time.
    :ivar has_caught_up: that has happened, or was skipped.
    :ivar when_connected: fires when the log is ready to append for the first time.
    :ivar when_replaced: fires with the reason when a log that has started ends, because Redis contains another one.
    :ivar has_ended: Redis contains another log, and a waiter is told so.
    """

    def __init__(self, reactor: IReactorTime) -> None:
        self._reactor = reactor
        self.when_caught_up: Deferred[None] = Deferred()
        self.has_caught_up = False
        self.when_connected: Deferred[None] = Deferred()
        self._has_connected = False
        self.when_replaced: Deferred[str] = Deferred()
        self.has_ended = False
        self._flush_waiters: list[Deferred[None]] = []
        self._seq_waiters: list[_SeqWaiter] = []

    # The start and the end.

    def note_caught_up(self) -> None:
        """Fire ``when_caught_up``, if this is the first time."""
        if not self.has_caught_up:
            self.has_caught_up = True
            self._fire_later(self.when_caught_up)

    def note_connected(self) -> None:
        """Fire ``when_connected``, if this is the first time."""
        if not self._has_connected:
            self._has_connected = True
            self._fire_later(self.when_connected)

    def skip_start(self) -> None:
        """Count both steps of the start as done. Their deferreds never fire."""
        self.has_caught_up = True
        self._has_connected = True

    def note_replaced(self, why: Exception) -> None:
        """Fail the next step of the start, or fire ``when_replaced`` after the start. Only the first call counts."""
        if self.has_ended:
            return
        self.has_ended = True
        if not self.has_caught_up:
            self._reactor.callLater(0, self.when_caught_up.errback, why)
        elif not self._has_connected:
            self._reactor.callLater(0, self.when_connected.errback, why)
        else:
            self._reactor.callLater(0, self.when_replaced.callback, str(why))

    # Flushes.

    def when_flushed(self) -> Deferred[None]:
        """Return a deferred that fires after the next ``finish_flush``."""
        flushed: Deferred[None] = Deferred()
        self._flush_waiters.append(flushed)
        return flushed

    def finish_flush(self) -> None:
        """Note that all windows are stored, or that they can't be stored now."""
        for flushed in self._flush_waiters:
            self._fire_later(flushed)
        self._flush_waiters = []

    # Windows.

    def when_reached(self, seq: int) -> Deferred[None]:
        """Return a deferred that fires after ``note_head`` is called with this seq or a later one."""
        reached: Deferred[None] = Deferred()
        self._seq_waiters.append(_SeqWaiter(seq, reached))
        return reached

    def note_head(self, head_seq: int) -> None:
        """Note that the log has all windows up to ``head_seq``."""
        for waiter in self._seq_waiters:
            if waiter.seq <= head_seq:
                self._fire_later(waiter.reached)
        self._seq_waiters = [waiter for waiter in self._seq_waiters if waiter.seq > head_seq]

    def _fire_later(self, deferred: Deferred[None]) -> None:
        self._reactor.callLater(0, deferred.callback, None)
