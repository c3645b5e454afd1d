"""Creates what the WebSocket clients and the HTTP requests of one log share."""

import math
from collections.abc import Callable
from typing import Any

from vizd.eventlog.interfaces import ILog
from vizd.folds import Folds
from vizd.messages.websocket import FileInfo
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.source import ConflationSource
from vizd.stream.frames import FrameCache
from vizd.stream.history import ReadSlots
from vizd.stream.present import Present
from vizd.stream.updates import ClusterUpdates
from vizd.web.past_states import PastStates
from vizd.web.scheduling import ReadScheduler
from vizd.web.websocket.clients import Clients
from vizd.web.websocket.dashboard import DaemonServices

__all__ = ["create_sessions"]


def create_sessions(
    log: ILog,
    folds: Folds,
    reactor: Any,
    monotonic: Callable[[], float],
    wall_ms: Callable[[], int],
    coalesce_ms: int,
    max_clients: int,
    reactor_limit: Callable[[], float] = lambda: math.inf,
    file: FileInfo | None = None,
) -> DaemonServices:
    """Return the clients, and what they share. For the parameters see ``DaemonServices`` and ``Clients``."""
    frames = FrameCache(log.epoch)
    updates = ClusterUpdates(folds.insight, folds.incidents, Present(folds.silences, folds.cluster), frames)
    clients = Clients(log, max_clients, reactor, monotonic, updates.change_count, reactor_limit)
    read_scheduler = ReadScheduler(reactor)
    past_states = PastStates(log, folds.projection, folds.new_projection, read_scheduler)
    streams = ConflatedStreams(ConflationSource(log, frames, past_states.current_view, folds.projection.are_newest))
    return DaemonServices(
        log, frames, streams, ReadSlots(), read_scheduler, past_states, updates, clients,
        reactor, monotonic, wall_ms, coalesce_ms, file,
    )  # fmt: skip
