"""What a WebSocket connection begins with: the options of its client, and the parts of the daemon that serve it."""

from collections.abc import Callable
from dataclasses import dataclass

from twisted.internet.interfaces import IReactorTime

from vizd.eventlog.interfaces import ILog
from vizd.stream.budget.conflated_streams import ConflatedStreams
from vizd.stream.budget.cursor import BudgetCursor
from vizd.stream.filter import Filter
from vizd.stream.frames import FrameCache
from vizd.stream.history import ReadSlots
from vizd.stream.interfaces import ICursor, IEncoder
from vizd.stream.lag_limit import MAX_LAG_MS
from vizd.stream.live import LiveCursor
from vizd.stream.snapshot import StateRequest
from vizd.stream.updates import ClusterUpdates
from vizd.web.past_states import PastStates
from vizd.web.scheduling import ReadScheduler
from vizd.web.websocket.clients import Clients

__all__ = ["ConnectionOptions", "DaemonServices"]


@dataclass(frozen=True, slots=True)
class DaemonServices:
    """What all connections need from the daemon.

    :ivar monotonic: a monotonic clock, in seconds. :ivar wall_ms: the wall clock, in milliseconds since the Unix epoch.
    """

    log: ILog
    frames: FrameCache
    conflated_streams: ConflatedStreams
    read_slots: ReadSlots
    read_scheduler: ReadScheduler
    past_states: PastStates
    updates: ClusterUpdates
    clients: Clients
    reactor: IReactorTime
    monotonic: Callable[[], float]
    wall_ms: Callable[[], int]
    coalesce_ms: int


@dataclass(frozen=True, slots=True)
class ConnectionOptions:
    """What a client requests when it connects.

    :ivar position: continue after this position. :ivar max_lag_ms: see ``LagLimit``.
    :ivar state: how much of the state to send, without a position and after a gap.
    :ivar max_kbps: the budget; ``None``: no budget. :ivar findings: also send findings.
    :ivar incidents: also send incidents and the summary.
    :ivar paused: begin as after a ``pause`` message. :ivar interval_ms: see ``HeadReader``.
    """

    encoder: IEncoder
    filter: Filter
    position: str | None = None
    max_lag_ms: int = MAX_LAG_MS
    state: StateRequest = StateRequest.NEWEST
    max_kbps: int | None = None
    findings: bool = False
    incidents: bool = False
    paused: bool = False
    interval_ms: int = 0

    def create_cursor(self, services: DaemonServices) -> ICursor:
        """Return the cursor of the live stream."""
        log, encoder = services.log, self.encoder
        if self.max_kbps is not None:
            return BudgetCursor(
                log,
                services.conflated_streams,
                encoder,
                self.filter,
                self.max_kbps,
                self.state,
                self.interval_ms,
            )
        return LiveCursor(
            log,
            services.past_states.current_view,
            services.frames,
            encoder,
            self.filter,
            self.max_lag_ms,
            self.state,
            self.interval_ms,
        )
