"""Wakes the clients with a budget while the log does not grow.

A budget limits the bandwidth of a client, so events wait until it allows the next batch. They are sent when the client
is woken, which each new window does. But a silent cluster has only one window a second, and that would be too late.
"""

from collections.abc import Callable

from twisted.application.service import Service
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall

from vizd.eventlog.interfaces import ILog
from vizd.stream.budget.conflated_stream import ConflatedStreams

__all__ = ["BudgetWaker"]

CHECK_EVERY_S = 0.1
"""A shorter time would send waiting events sooner, but wake all clients more often. This time is longer than a window
of the default length, so a busy log has grown at each check."""


class BudgetWaker(Service):
    """Wakes the clients every ``CHECK_EVERY_S`` if events are waiting and the log has not grown.

    Its timer runs only while clients have a budget.
    """

    name = "budget waker"

    def __init__(self, log: ILog, streams: ConflatedStreams, wake: Callable[[], None], reactor: IReactorTime) -> None:
        """
        :param streams: the streams of the clients with a budget. This service sets their ``on_created``.
        :param wake: wakes all clients.
        """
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
        if self.running and len(self._streams) > 0 and not self._check_loop.running:
            self._check_loop.start(CHECK_EVERY_S, now=False)

    def stopService(self) -> None:
        super().stopService()
        if self._check_loop.running:
            self._check_loop.stop()

    def _wake_waiting_clients(self) -> None:
        if len(self._streams) == 0:
            self._check_loop.stop()
            return
        head_seq = self._log.head.seq
        has_grown = head_seq != self._last_seq
        self._last_seq = head_seq
        if not has_grown and self._streams.has_waiting_events:
            self._wake()
