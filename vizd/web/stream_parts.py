"""The parts that serve the events of one log, by WebSocket and as a history. They need nothing of the diagnosis."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.open_range import OpenRange
from vizd.events.selection import IdSelection
from vizd.messages.websocket import FileInfo
from vizd.state.newest.projection import Projection
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.source import ConflationSource
from vizd.stream.frames import FrameCache
from vizd.stream.history import log_from_ms
from vizd.stream.updates import UpdateSource
from vizd.util.reactor_interfaces import IThreadedReactor
from vizd.web.admission import Admission
from vizd.web.open_ranges import OpenRanges
from vizd.web.past_states import PastStates
from vizd.web.read_slots import ReadSlots
from vizd.web.scheduling import ReadScheduler
from vizd.web.websocket.clients import Clients

__all__ = ["StreamParts", "create_stream_parts"]


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamParts:
    """One log, and what its clients share so that the work for a window is not repeated for each of them.

    :ivar conflated_streams: the streams that clients with a budget share.
    :ivar open_ranges: lets a reader wait for the newest windows of its time range.
    :ivar read_slots: limits how many histories are read at a time.
    :ivar monotonic: a monotonic clock, in seconds.
    :ivar wall_ms: the wall clock, in milliseconds since the Unix epoch.
    :ivar coalesce_ms: the length of a window.
    :ivar file: describes the opened file; ``None`` in a running daemon.
    :ivar allows_compression: a client that offers ``permessage-deflate`` gets it.
    """

    admission: Admission
    log: ILog
    frames: FrameCache
    conflated_streams: ConflatedStreams
    open_ranges: OpenRanges
    read_slots: ReadSlots
    read_scheduler: ReadScheduler
    past_states: PastStates
    updates: UpdateSource
    clients: Clients
    reactor: IThreadedReactor
    monotonic: Callable[[], float]
    wall_ms: Callable[[], int]
    coalesce_ms: int
    file: FileInfo | None
    allows_compression: bool

    def now_ms(self) -> int:
        """Return the wall clock, or the end of the log if that is later because the clock was set back."""
        return max(self.wall_ms(), self.log.head.end_ms or 0)

    def outside_field(self, from_ms: int | None, to_ms: int | None) -> dict[str, Any]:
        """Return the field ``outside`` of an answer if a time range lies wholly outside the log, or else no field.

        ``None`` leaves that end of the range open.
        """
        if from_ms is None and to_ms is None:
            return {}
        now_ms = self.now_ms()
        oldest_ms = log_from_ms(self.log, now_ms)
        is_in_future = from_ms is not None and from_ms > now_ms
        is_before_log = to_ms is not None and to_ms < oldest_ms
        if not (is_in_future or is_before_log):
            return {}
        return {"outside": {"from_ms": from_ms, "to_ms": to_ms, "stored_from_ms": oldest_ms, "stored_to_ms": now_ms}}

    def missing_fields(self, from_ms: int | None, to_ms: int | None, nodes: IdSelection) -> dict[str, Any]:
        """Return the fields ``lost`` and ``unrecorded`` of a history. Only parts that have folds can know them."""
        return {}


def create_stream_parts(
    log: ILog,
    projection: Projection,
    new_projection: Callable[[], Projection],
    updates: UpdateSource,
    *,
    admission: Admission,
    reactor: IThreadedReactor,
    monotonic: Callable[[], float],
    wall_ms: Callable[[], int],
    coalesce_ms: int,
    max_clients: int,
    reactor_limit: Callable[[], float] = lambda: math.inf,
    is_overloaded: Callable[[], bool] = lambda: False,
    request_missing_windows: Callable[[int], OpenRange | None] = lambda _: None,
    file: FileInfo | None = None,
    allows_compression: bool = True,
) -> StreamParts:
    """Return the parts for a log, whose state is ``projection``. They have no clients yet.

    :param reactor_limit: returns how many clients the reactor can have at present.
    :param is_overloaded: returns whether nodes have to wait.
    :param request_missing_windows: that of the ``Coalescer``. The default is for a log that no longer grows.
    """
    frames = FrameCache(log.epoch)
    clients = Clients(log, max_clients, reactor, monotonic, updates.change_count, reactor_limit=reactor_limit)
    read_scheduler = ReadScheduler(reactor, is_overloaded=is_overloaded)
    past_states = PastStates(log, projection, new_projection, read_scheduler)
    conflation_source = ConflationSource(log, frames, past_states.current_view, projection.are_newest)
    return StreamParts(
        admission=admission,
        log=log,
        frames=frames,
        conflated_streams=ConflatedStreams(conflation_source),
        open_ranges=OpenRanges(log, request_missing_windows, reactor, coalesce_ms, clients.unused_count),
        read_slots=ReadSlots(),
        read_scheduler=read_scheduler,
        past_states=past_states,
        updates=updates,
        clients=clients,
        reactor=reactor,
        monotonic=monotonic,
        wall_ms=wall_ms,
        coalesce_ms=coalesce_ms,
        file=file,
        allows_compression=allows_compression,
    )
