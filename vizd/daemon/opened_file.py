"""Serves a loaded incident file as a daemon serves its log: the page, the HTTP API and the WebSocket.

Its clock stands still at the end of the file.
"""

import dataclasses
import importlib
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from types import SimpleNamespace
from typing import Any, BinaryIO, cast

from prometheus_client.metrics_core import Metric
from twisted.application.service import MultiService
from twisted.internet.defer import Deferred, ensureDeferred
from twisted.logger import (
    FilteringLogObserver,
    LogLevel,
    LogLevelFilterPredicate,
    globalLogBeginner,
    textFileLogObserver,
)
from twisted.web.resource import EncodingResourceWrapper
from twisted.web.server import Request

from vizd import __version__
from vizd.daemon.loaded_file import LoadedFile, load
from vizd.daemon.sessions import create_parts, create_sessions
from vizd.incident_file.chunks import MAX_FILE_BYTES
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.metrics import DaemonCollector, Exposition
from vizd.monitoring.tally import Tally
from vizd.web.admission import Admission
from vizd.web.routes import create_root
from vizd.web.service import HttpService
from vizd.web.site import make_site
from vizd.web.websocket.budget_waker import BudgetWaker

__all__ = ["OpenedFile", "open_file", "run_server"]

MAX_CLIENTS = 100
"""WebSocket clients of one file: the people who look at one incident."""
_SLICE_S = 0.002
"""How long a running daemon loads a file without a break, so that its live clients notice nothing."""
_LOOPBACK = "127.0.0.1"


async def open_file(
    file: BinaryIO,
    admission: Admission,
    reactor: Any,
    wait: Callable[[], Awaitable[object]],
    max_bytes: int = MAX_FILE_BYTES,
) -> "OpenedFile":
    """Load a file in slices of a few milliseconds, and await ``wait`` between them.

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
        return OpenedFile(done.value, admission, reactor)


def run_server(loaded: LoadedFile, port: int, announce: Callable[[str], None]) -> None:
    """Run the reactor, and serve a file to this machine until SIGINT or SIGTERM. Errors go to standard error.

    :param port: 0 selects a free one.
    :param announce: is called with the URL when requests are answered.
    :raises OSError: the port cannot be opened.
    """
    # Importing the reactor installs it, so this must not happen when the module is imported.
    reactor: Any = importlib.import_module("twisted.internet.reactor")
    errors = FilteringLogObserver(textFileLogObserver(sys.stderr), [LogLevelFilterPredicate(LogLevel.warn)])
    globalLogBeginner.beginLoggingTo([errors], redirectStandardIO=False)
    opened = OpenedFile(loaded, Admission([_LOOPBACK]), reactor)
    http = HttpService(make_site(opened.root, reactor), [_LOOPBACK], port, reactor)
    http.setServiceParent(opened)
    opened.startService()
    reactor.addSystemEventTrigger("before", "shutdown", opened.stopService)
    reactor.callWhenRunning(announce, f"http://{_LOOPBACK}:{http.port}/")
    reactor.run()


class OpenedFile(MultiService):
    """One file, while it is served.

    :ivar parts: what the endpoints read.
    :ivar root: the page and all endpoints.
    """

    def __init__(self, loaded: LoadedFile, admission: Admission, reactor: Any) -> None:
        super().__init__()
        self.loaded = loaded
        sessions = create_sessions(
            log=loaded.log,
            folds=loaded.folds,
            reactor=reactor,
            monotonic=time.monotonic,
            wall_ms=lambda: loaded.info.to_ms,
            coalesce_ms=loaded.settings.coalesce_ms,
            max_clients=MAX_CLIENTS,
            file=loaded.info,
        )
        # A file has no tick, no gRPC port and no options. This object has what ``/api/stats`` reads of them.
        absent = cast(Any, SimpleNamespace(late_s=0.0, failures=0, hosts=(), port=0))
        status = DaemonStatus(
            log=loaded.log,
            clients=sessions.clients,
            coalescer=absent,
            ingest=absent,
            inbox=Inbox(),
            registry=Registry(),
            admission=admission,
            insight=loaded.folds.insight,
            monotonic=time.monotonic,
            started_s=time.monotonic(),
            present=sessions.updates.present,
        )
        collector = _ClusterCollector(config=absent, status=status, folds=loaded.folds, tally=Tally())
        self.parts = dataclasses.replace(
            create_parts(sessions, loaded.folds, status, Exposition(collector), loaded.settings),
            health=lambda: (200, {"status": "ok", "version": __version__}),
            ready=lambda: (200, {"status": "ready"}),
            stored_folds=loaded.stored_folds,
        )
        self.root = create_root(self.parts)
        sessions.clients.setServiceParent(self)
        budget_waker = BudgetWaker(loaded.log, sessions.conflated_streams, sessions.clients.schedule_wake, reactor)
        budget_waker.setServiceParent(self)

    def serve(self, request: Request, path: bytes) -> None:
        """Answer a request to another root with the endpoint at ``path``, such as ``/api/incidents``."""
        request.path = path
        endpoint = self.root.getChildWithDefault(b"", request)
        # Twisted sets up compression only for the resource that it has found itself.
        if isinstance(endpoint, EncodingResourceWrapper):
            request._encoder = endpoint.getEncoder(request)
        request.render(endpoint)

    def stopService(self) -> Deferred[Any]:
        """Close the WebSockets, and stop."""
        closed = ensureDeferred(self.parts.sessions.clients.drain())
        return closed.addCallback(lambda _: MultiService.stopService(self))


class _ClusterCollector(DaemonCollector):
    """Only the metrics of the cluster, at the end of the file."""

    def collect(self) -> Iterator[Metric]:
        yield from self._cluster_metrics()
        yield from self._finding_metrics()
        yield from self._incident_metrics()
