"""Creates what the WebSocket clients and the HTTP requests of one log share.

A daemon and an opened incident file are served by the same code, so both use these functions.
"""

import math
from collections.abc import Callable
from typing import Any, Protocol

from vizd.eventlog.interfaces import ILog
from vizd.folds import Folds
from vizd.messages.websocket import FileInfo
from vizd.monitoring.metrics import Exposition
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.source import ConflationSource
from vizd.stream.frames import FrameCache
from vizd.stream.present import Present
from vizd.stream.updates import ClusterUpdates
from vizd.web.admission import Admission
from vizd.web.parts import DaemonParts
from vizd.web.past_states import PastStates
from vizd.web.read_slots import ReadSlots
from vizd.web.scheduling import ReadScheduler
from vizd.web.websocket.clients import Clients
from vizd.web.websocket.services import DaemonServices

__all__ = ["Status", "create_parts", "create_sessions"]


class Status(Protocol):
    """What a daemon or an opened file says about itself.

    :ivar admission: decides which requests are accepted.
    :ivar cluster_name: the value of ``--cluster-name``.
    """

    admission: Admission
    cluster_name: str | None

    def health(self) -> tuple[int, dict[str, Any]]:
        """Return the HTTP status and the body of ``/health``."""

    def ready(self) -> tuple[int, dict[str, Any]]:
        """Return the HTTP status and the body of ``/ready``."""

    def stats(self) -> dict[str, Any]:
        """Return the body of ``/api/stats``."""


def create_sessions(
    log: ILog,
    folds: Folds,
    reactor: Any,
    monotonic: Callable[[], float],
    wall_ms: Callable[[], int],
    max_clients: int,
    reactor_limit: Callable[[], float] = lambda: math.inf,
    file: FileInfo | None = None,
    allows_compression: bool = True,
) -> DaemonServices:
    """Return the WebSocket clients, of which there are none yet, and what they share.

    :param folds: what is computed from ``log``: the state, the verdicts, the incidents and more.
    :param monotonic: a monotonic clock, in seconds.
    :param wall_ms: the wall clock, in milliseconds since the Unix epoch.
    :param reactor_limit: returns how many clients the reactor can have at present.
    :param file: ``None`` unless the log is that of a file.
    """
    frames = FrameCache(log.epoch)
    present = Present(folds.silences, folds.cluster)
    updates = ClusterUpdates(folds.insight, folds.incidents, present, frames)
    clients = Clients(
        log, max_clients, reactor, monotonic, count_updates=updates.change_count, reactor_limit=reactor_limit
    )
    read_scheduler = ReadScheduler(reactor)
    past_states = PastStates(log, folds.projection, folds.new_projection, read_scheduler)
    conflation_source = ConflationSource(log, frames, past_states.current_view, folds.projection.are_newest)
    return DaemonServices(
        log=log,
        frames=frames,
        conflated_streams=ConflatedStreams(conflation_source),
        read_slots=ReadSlots(),
        read_scheduler=read_scheduler,
        past_states=past_states,
        updates=updates,
        clients=clients,
        reactor=reactor,
        monotonic=monotonic,
        wall_ms=wall_ms,
        coalesce_ms=folds.settings.coalesce_ms,
        file=file,
        allows_compression=allows_compression,
    )


def create_parts(sessions: DaemonServices, folds: Folds, status: Status, metrics: Exposition) -> DaemonParts:
    """Return what the HTTP endpoints read."""
    return DaemonParts(
        sessions=sessions,
        log=sessions.log,
        read_scheduler=sessions.read_scheduler,
        read_slots=sessions.read_slots,
        past_states=sessions.past_states,
        position_text=sessions.frames.position_text,
        present=sessions.updates.present,
        wall_ms=sessions.wall_ms,
        file=sessions.file,
        coverage=folds.coverage,
        timeline=folds.timeline,
        statuses=folds.cluster.statuses,
        status_history=folds.cluster.history,
        storage=folds.storage,
        insight=folds.insight,
        incidents=folds.incidents,
        availability=folds.availability,
        admission=status.admission,
        health=status.health,
        ready=status.ready,
        stats=status.stats,
        cluster_name=status.cluster_name,
        metrics=metrics.response,
        settings=folds.settings,
    )
