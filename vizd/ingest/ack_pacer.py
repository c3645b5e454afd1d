"""Decides when the events of stored windows are acked, in the reactor's thread."""

from collections.abc import Callable, Sequence

from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window

__all__ = ["AckPacer"]

ACK_INTERVAL_S = 0.25
"""Time between acks while nodes send few events. An ack costs as much as a message with events."""
MAX_UNACKED_EVENTS = 250
"""When this many events of all nodes together are stored, they are acked at once, so that no node's buffer fills up."""


class AckPacer:
    """Collects the marks of stored windows, and passes them on when their acks are due."""

    def __init__(self, reactor: IReactorTime, send_acks: Callable[[Sequence[PublisherMark]], None]) -> None:
        """:param send_acks: called with the marks that were collected since its last call."""
        self._reactor = reactor
        self._send_acks = send_acks
        self._unacked_marks: list[PublisherMark] = []
        self._unacked_events = 0
        self._flushed_s = float("-inf")
        self._next_flush: IDelayedCall | None = None

    def add_window(self, window: Window) -> None:
        """Schedule the acks for the events of a stored window.

        Even urgent acks wait for the next iteration of the reactor, so that the dashboards get the window first. The
        gRPC thread would otherwise compete with that for the interpreter lock.
        """
        if not window.marks:
            return
        self._unacked_marks += window.marks
        self._unacked_events += len(window.fragments)
        wait_s = 0.0
        if self._unacked_events < MAX_UNACKED_EVENTS:
            wait_s = max(0.0, self._flushed_s + ACK_INTERVAL_S - self._reactor.seconds())
        if self._next_flush is None:
            self._next_flush = self._reactor.callLater(wait_s, self.flush)
        elif wait_s == 0 and self._next_flush.getTime() > self._reactor.seconds():
            # The acks were delayed while there were few events. Now there are many.
            self._next_flush.reset(0)

    def flush(self) -> None:
        """Pass on the collected marks now."""
        self.cancel()
        marks = self._unacked_marks
        self._unacked_marks = []
        self._unacked_events = 0
        self._flushed_s = self._reactor.seconds()
        self._send_acks(marks)

    def cancel(self) -> None:
        """Cancel the scheduled flush, if there is one."""
        if self._next_flush is not None and self._next_flush.active():
            self._next_flush.cancel()
        self._next_flush = None
