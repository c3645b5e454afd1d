"""The parts of the daemon that all WebSocket connections share."""

from collections.abc import Callable
from dataclasses import dataclass

from twisted.internet.interfaces import IReactorTime

from vizd.eventlog.interfaces import ILog
from vizd.messages.websocket import FileInfo
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.frames import FrameCache
from vizd.stream.updates import ClusterUpdates
from vizd.web.past_states import PastStates
from vizd.web.read_slots import ReadSlots
from vizd.web.scheduling import ReadScheduler
from vizd.web.websocket.clients import Clients

__all__ = ["DaemonServices"]


@dataclass(frozen=True, slots=True)
class DaemonServices:
    """One log, and what its WebSocket clients share so that the work for a window is not repeated for each of them.

    :ivar frames: the encoded frames that clients share.
    :ivar conflated_streams: the streams that clients with a budget share.
    :ivar read_slots: limits how many histories are read at a time.
    :ivar updates: the findings, the incidents and the summary.
    :ivar monotonic: a monotonic clock, in seconds.
    :ivar wall_ms: the wall clock, in milliseconds since the Unix epoch.
    :ivar coalesce_ms: the length of a window.
    :ivar file: describes the opened file; ``None`` in a running daemon.
    :ivar allows_compression: a client that offers ``permessage-deflate`` gets it.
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
    file: FileInfo | None = None
    allows_compression: bool = True
