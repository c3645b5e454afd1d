"""The line that ``--log-level debug`` writes each second: what the daemon has stored, and who is connected."""

from collections.abc import Sized

from twisted.application.internet import TimerService
from twisted.internet.interfaces import IReactorTime
from twisted.logger import Logger

from vizd.eventlog.interfaces import ILog

__all__ = ["ActivityLogger"]

_logger = Logger("vizd.activity")

INTERVAL_S = 1.0


class ActivityLogger(TimerService):
    """Logs the windows and events since its last line, and the number of WebSocket clients."""

    name = "activity"

    def __init__(self, log: ILog, clients: Sized, reactor: IReactorTime) -> None:
        super().__init__(INTERVAL_S, self._log_activity)
        self.clock = reactor
        self._log = log
        self._clients = clients
        self._logged_head = log.head

    def _log_activity(self) -> None:
        head = self._log.head
        _logger.debug(
            "{windows} windows and {events} events stored, {clients} clients connected",
            windows=head.seq - self._logged_head.seq,
            events=head.total_events - self._logged_head.total_events,
            clients=len(self._clients),
        )
        self._logged_head = head
