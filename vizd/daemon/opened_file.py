"""Serves a loaded incident file as a daemon serves its log: the page, the HTTP API and the WebSocket.

A daemon opens the files of its archive with ``open_file``, and ``file_server`` serves a single one for ``vizctl``. The
clock of an opened file stands still at its end.
"""

import dataclasses
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import cache
from typing import Any, BinaryIO

from twisted.application.service import MultiService
from twisted.internet.defer import Deferred, ensureDeferred
from twisted.web.server import Request

from vizd import __version__
from vizd.daemon.loaded_file import LoadedFile, load
from vizd.daemon.parts import create_parts
from vizd.daemon.updates import ClusterUpdates
from vizd.diagnosis.availability.fold import MAX_STEP_MS
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.eventlog.interfaces import ILog
from vizd.incident_file.chunks import MAX_FILE_BYTES
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Totals
from vizd.messages.daemon import Health, Ready, Stats
from vizd.monitoring.cluster_metrics import ClusterCollector
from vizd.monitoring.metrics import Exposition
from vizd.monitoring.stats import StatsSource, read_stats
from vizd.monitoring.tally import Tally
from vizd.util.reactor_interfaces import IThreadedReactor
from vizd.web.admission import Admission
from vizd.web.routes import create_root
from vizd.web.stream_parts import create_stream_parts
from vizd.web.websocket.budget_waker import BudgetWaker
from vizd.web.websocket.clients import Clients

__all__ = ["OpenedFile", "open_file"]

MAX_CLIENTS = 100
"""WebSocket clients of one file: the people who look at one incident."""
_SLICE_S = 0.002
"""How long a running daemon loads a file without a break, so that its live clients notice nothing."""


async def open_file(
    file: BinaryIO,
    admission: Admission,
    reactor: IThreadedReactor,
    wait: Callable[[], Awaitable[object]],
    max_bytes: int = MAX_FILE_BYTES,
) -> OpenedFile:
    """Load a file in slices of a few milliseconds, and return it ready to be served.

    :param admission: decides which requests are accepted.
    :param wait: is awaited before each slice, so that other work can run.
    :raises NotAnIncident: it is not an incident file, needs more than ``max_bytes``, or has no readable window.
    :raises OSError: the file cannot be read.
    """
    steps = load(file, max_bytes)
    try:
        while True:
            await wait()
            until_s = time.monotonic() + _SLICE_S
            while time.monotonic() < until_s:
                next(steps)
    except StopIteration as done:
        # The steps are a generator, which delivers its result in this way.
        return OpenedFile(done.value, admission, reactor)


class OpenedFile(MultiService):
    """One file, while it is served. It is the ``ServedFile`` of ``vizd.web.opened_files``.

    :ivar parts: what the endpoints read.
    :ivar root: the page and all endpoints.
    """

    def __init__(self, loaded: LoadedFile, admission: Admission, reactor: IThreadedReactor) -> None:
        super().__init__()
        self.loaded = loaded
        folds = loaded.folds
        present = Present(folds.silences, folds.cluster)
        stream = create_stream_parts(
            log=loaded.log,
            projection=folds.projection,
            new_projection=folds.new_projection,
            updates=ClusterUpdates(folds.insight, folds.incidents, present, loaded.log.epoch),
            admission=admission,
            reactor=reactor,
            monotonic=reactor.seconds,
            wall_ms=lambda: loaded.info.to_ms,
            coalesce_ms=folds.settings.coalesce_ms,
            max_clients=MAX_CLIENTS,
            file=loaded.info,
        )
        status = _FileStatus(loaded.log, stream.clients, admission, loaded.info.simulated_nodes)
        metrics = Exposition(ClusterCollector(loaded.log, folds, present, Tally()))
        stop_answers = cache(lambda: StopAnswers(folds.insight, folds.incidents, present, sample=None))
        parts = create_parts(stream, folds, present, status, metrics, lambda listener: listener(stop_answers()))
        file_times = loaded.log.running_times(MAX_STEP_MS)
        self.parts = dataclasses.replace(
            parts, stored_folds=loaded.stored_folds, file_times=file_times, is_file_cut_off=loaded.is_cut_off
        )
        self.root = create_root(self.parts)
        stream.clients.setServiceParent(self)
        wake = stream.clients.waker.schedule_wake
        budget_waker = BudgetWaker(loaded.log, stream.conflated_streams, wake, reactor)
        budget_waker.setServiceParent(self)

    @property
    def memory_bytes(self) -> int:
        return self.loaded.memory_bytes

    @property
    def damage(self) -> Sequence[str]:
        return self.loaded.info.damage

    @property
    def has_websockets(self) -> bool:
        return len(self.parts.clients) > 0

    def serve(self, request: Request, path: bytes) -> None:
        """Answer a request that a daemon has received for a file of its archive.

        :param path: the endpoint of the file, such as ``/api/incidents``. It replaces the path of the request.
        """
        self.root.render_at(path, request)

    def stopService(self) -> Deferred[Any]:
        """Close the WebSockets, and stop."""
        closed = ensureDeferred(self.parts.clients.drain())
        return closed.addCallback(lambda _: MultiService.stopService(self))


class _FileStatus:
    """The ``Status`` of a file. It is always healthy and ready, and receives no events."""

    def __init__(self, log: ILog, clients: Clients, admission: Admission, simulated_nodes: list[int]) -> None:
        self._admission = admission
        self._simulated_nodes = simulated_nodes
        self.cluster_name: str | None = None
        self._log = log
        self._clients = clients
        self._opened_s = time.monotonic()

    def health(self) -> tuple[int, Health]:
        return 200, {"status": "ok", "version": __version__}

    def ready(self) -> tuple[int, Ready]:
        return 200, {"status": "ready"}

    def stats(self) -> Stats:
        source = StatsSource(
            uptime_ms=int((time.monotonic() - self._opened_s) * 1000),
            log=self._log,
            clients=self._clients,
            traffic=self._clients.total_traffic(),
            refusals=self._admission.refusals,
            cluster_name=self.cluster_name,
            # A file has no tick, no gRPC port, no nodes and no archive.
            tick_late_s=0.0,
            tick_failures=0,
            daemon_id="",
            grpc_hosts=(),
            grpc_port=0,
            http_port=0,
            inbox=Inbox(),
            totals=Totals(),
            streams=(),
            simulated_nodes=self._simulated_nodes,
            archive=None,
        )
        return read_stats(source)
