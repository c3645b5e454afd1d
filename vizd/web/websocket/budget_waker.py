"""Wakes the clients with a budget while the log does not grow.

Each new window wakes all clients. But a silent cluster has only one window a second, and events that wait for a budget
would be sent too late.
"""

from collections.abc import Callable

from twisted.application.service import Service
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall

from vizd.eventlog.interfaces import ILog
from vizd.stream.budget.conflated_stream import ConflatedStreams

__all__ = ["BudgetWaker"]

CHECK_EVERY_S = 0.1
"""Two windows of the default length, so a log that grows with each window causes no further wakes."""


class BudgetWaker(Service):
    """Wakes the clients every ``CHECK_EVERY_S`` if events are waiting and the log has not grown.

    Its timer runs only while clients have a budget.
    """

    name = "budget waker"

    def __init__(self, log: ILog, streams: ConflatedStreams, wake: Callable[[], None], reactor: IReactorTime) -> None:
        self._log = log
        self._streams = streams
        self._wake = wake
        self._last_seq = 0
        self._check_loop = LoopingCall(self._wake_waiting_clients)
        self._check_loop.clock = reactor
        streams.on_created = self._start_loop

    def startService(self) -> None:
        super().startService()
        self._start_loop()

    def _start_loop(self) -> None:
        if self.running and len(self._streams) and not self._check_loop.running:
            self._check_loop.start(CHECK_EVERY_S, now=False)

    def stopService(self) -> None:
        super().stopService()
        if self._check_loop.running:
            self._check_loop.stop()

    def _wake_waiting_clients(self) -> None:
        if not len(self._streams):
            self._check_loop.stop()
            return
        head_seq = self._log.head.seq
        has_grown = head_seq != self._last_seq
        self._last_seq = head_seq
        if not has_grown and self._streams.has_waiting_events:
            self._wake()
