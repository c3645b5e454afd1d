"""Creates the parts of the daemon, and starts and stops them in order.

    vizd
    ├─ log        opens first, closes last
    ├─ sessions   the dashboards
    ├─ ticker     from the inbox to the log
    ├─ ingest     gRPC
    └─ http       the listening port

They start in this order. Before they stop, all received events are stored, acknowledged and sent to the dashboards.
"""

import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from twisted.application.service import MultiService
from twisted.internet.defer import Deferred, ensureDeferred, maybeDeferred
from twisted.internet.error import CannotListenError
from twisted.internet.interfaces import IListeningPort, IProtocolFactory
from twisted.logger import Logger

from vizd.api.asyncapi import build_document as asyncapi
from vizd.api.openapi import build_document as openapi
from vizd.config import Config
from vizd.credentials import Credentials
from vizd.file_limit import raise_file_limit
from vizd.findings_logger import FindingsLogger
from vizd.folds import Folds
from vizd.health import DaemonStatus
from vizd.incidents_logger import IncidentsLogger
from vizd.ingest.access import AccessRules
from vizd.ingest.inbox import Inbox
from vizd.ingest.limits import Limits
from vizd.ingest.publish_call import WindowTimes
from vizd.ingest.refusal_log import RefusalLog
from vizd.ingest.registry import Registry
from vizd.ingest.service import IngestService
from vizd.log.coalescer import Coalescer
from vizd.log.interfaces import UnusableDirectory
from vizd.log_startup import open_log, start_log
from vizd.memory_release import MemoryRelease, free_memory_trimmer
from vizd.metrics.collector import DaemonCollector
from vizd.metrics.exposition import Exposition
from vizd.metrics.tally import Tally
from vizd.short_history_warning import ShortHistoryWarning
from vizd.stream.cluster_updates import ClusterUpdates
from vizd.stream.conflated_streams import ConflatedStreams
from vizd.stream.conflation_source import ConflationSource
from vizd.stream.history_cursor import ReadSlots
from vizd.stream.messages_to_clients import FrameCache
from vizd.supervisor import SupervisorNotifier
from vizd.ticker import Ticker
from vizd.web.admission import Admission
from vizd.web.budget_waker import BudgetWaker
from vizd.web.clients import Clients
from vizd.web.cluster import ClusterEndpoint
from vizd.web.connection_options import DaemonServices
from vizd.web.connections import SPARE_CONNECTIONS
from vizd.web.coverage import CoverageEndpoint
from vizd.web.descriptions import DescriptionEndpoint
from vizd.web.history import HistoryEndpoint
from vizd.web.incident_file import IncidentFileEndpoint
from vizd.web.incidents import CopiesEndpoint, IncidentsEndpoint, ReachabilityEndpoint
from vizd.web.insight import InsightEndpoint
from vizd.web.metrics import MetricsEndpoint
from vizd.web.past_states import PastStates
from vizd.web.read_scheduler import ReadScheduler
from vizd.web.site import Root, make_site, with_gzip
from vizd.web.state import StateEndpoint
from vizd.web.static_files import page_files
from vizd.web.status_endpoints import HealthEndpoint, StatsEndpoint
from vizd.web.timeline import TimelineEndpoint
from vizd.web.websocket import EventsEndpoint

if TYPE_CHECKING:  # Imported only when they are used, so that a daemon without them starts sooner.
    from vizd.demo import Demo, DemoFile
    from vizd.shared_daemon import SharedLog

__all__ = ["CannotStart", "Vizd"]

DRAIN_TIMEOUT_S = 20.0
"""Maximum duration of the drain. What has not been sent by then is lost, and an error is logged."""
BACKLOG = 1_024
"""Connections that the kernel holds during one iteration of the reactor. With Twisted's default of 50, a client that
opens many connections at once delays all others for a second, until the kernel tries again."""


class CannotStart(Exception):
    """The text contains what could not be opened, and why."""


def _wall_ms() -> int:
    return time.time_ns() // 1_000_000


class Vizd(MultiService):
    """One daemon.

    :ivar status: its health, readiness and statistics.
    :ivar is_replaced: another daemon replaces this one in the same process when it stops.
    """

    name = "vizd"
    _log = Logger()

    def __init__(
        self,
        config: Config,
        reactor: Any,
        monotonic: Callable[[], float] = time.monotonic,
        wall_ms: Callable[[], int] = _wall_ms,
        environment: Mapping[str, str] | None = None,
        shared: "SharedLog | None" = None,
        supervisor: SupervisorNotifier | None = None,
        credentials: Credentials | None = None,
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param wall_ms: a wall clock, in milliseconds since the Unix epoch; it may jump.
        :param environment: the variables for ``SupervisorNotifier``.
        :param shared: a log that other daemons also write to; ``None``: this daemon opens its own.
        :param supervisor: the notifier of the process; ``None``: a new one.
        :param credentials: ``None``: the files that ``config`` names are read now.
        :raises CannotStart: ``--data-dir`` can't be used.
        """
        super().__init__()
        self._config = config
        self._credentials = credentials = credentials or Credentials.read(config)
        self._reactor = reactor
        self._supervisor = supervisor or SupervisorNotifier(environment or {}, reactor)
        self.is_replaced = False
        self._ports: list[IListeningPort] = []
        self._drained: Deferred[None] | None = None

        self._inbox = Inbox()
        registry = Registry()
        self._is_shared = shared is not None
        if shared is None:
            self._folds = folds = Folds(
                config.buffer_minutes * 60_000, config.insight_config, config.incident_end_s * 1_000
            )
            try:
                self._event_log = log = open_log(config, folds, registry, reactor, monotonic)
            except UnusableDirectory as why:
                raise CannotStart(str(why)) from None
            folds.subscribe_to(log)
        else:
            self._event_log, self._folds = log, folds = shared.log, shared.folds
        if shared is not None:
            wall_ms = shared.log.now_ms  # All daemons that share a log use the same clock.
        folds.insight.listen(FindingsLogger())
        folds.incidents.listen(IncidentsLogger())
        coalescer = Coalescer(log, wall_ms(), int(monotonic() * 1000))
        frames = FrameCache(log.epoch)
        updates = ClusterUpdates(folds.insight, folds.incidents, log, frames)
        self._clients = Clients(log, config.max_clients, reactor, monotonic, updates.change_count)
        self._ticker = Ticker(
            self._inbox,
            coalescer,
            config.coalesce_ms,
            reactor,
            monotonic,
            wall_ms,
            lambda: log.can_append,
            reactor.callFromThread,
        )
        refusals: Counter[str] = Counter()
        node_handover = None
        if shared is not None:
            from vizd.node_handover import NodeAdoption, NodeHandover

            node_handover = NodeHandover(shared.log, folds, self._ticker.tick, reactor)
        self._ingest = IngestService(
            registry, self._inbox, config.grpc_interface, config.grpc_port, reactor, wall_ms,
            AccessRules(credentials.publishers, credentials.grpc, trusted_proxies=config.trusted_proxies),
            RefusalLog(refusals, monotonic), node_handover,
            WindowTimes(config.coalesce_ms, lambda: self._ticker.seconds_to_next_tick),
        )  # fmt: skip
        if shared is not None:
            shared.log.nodes.claims.on_lost = self._ingest.release_node
            NodeAdoption(shared.log, folds, wall_ms, reactor).setServiceParent(self)
        log.listen(self._ingest.acknowledge_window)
        log.listen(ShortHistoryWarning(log, config.buffer_minutes))
        MemoryRelease(log, reactor, free_memory_trimmer()).setServiceParent(self)
        tally = Tally()
        log.listen(tally.count_window)
        folds.insight.listen(tally.count_finding)
        for part in (self._clients, self._ticker, self._ingest):
            part.setServiceParent(self)

        admission = Admission(
            config.interface,
            config.allowed_hosts,
            config.allowed_origins,
            credentials.viewers,
            config.trusted_proxies,
            refusals,
        )
        self.status = DaemonStatus(
            log, self._clients, self._ticker, self._ingest, self._inbox, registry, admission, monotonic, monotonic()
        )
        slots = ReadSlots()
        read_scheduler = ReadScheduler(reactor)
        past_states = PastStates(log, folds.projection, folds.new_projection, read_scheduler)
        streams = ConflatedStreams(ConflationSource(log, frames, past_states.current_view, folds.projection.is_newest))
        BudgetWaker(log, streams, self._clients.schedule_wake, reactor).setServiceParent(self)
        services = DaemonServices(
            log, frames, streams, slots, read_scheduler, past_states, updates, self._clients, reactor, monotonic,
            wall_ms, config.coalesce_ms,
        )  # fmt: skip
        root = Root(admission)
        for path, file in page_files(admission).items():
            root.add_endpoint(path, file)
        root.add_endpoint("/health", HealthEndpoint(admission, self.status.health))
        root.add_endpoint("/ready", HealthEndpoint(admission, self.status.ready))
        root.add_endpoint("/api/stats", StatsEndpoint(admission, self.status.stats))
        root.add_endpoint("/api/history", with_gzip(HistoryEndpoint(admission, log, slots, read_scheduler)))
        root.add_endpoint(
            "/api/state",
            with_gzip(StateEndpoint(admission, log, past_states, folds.insight.statuses, read_scheduler, wall_ms)),
        )
        root.add_endpoint("/api/cluster", with_gzip(ClusterEndpoint(admission, folds.insight.statuses, read_scheduler)))
        root.add_endpoint("/api/coverage", with_gzip(CoverageEndpoint(admission, folds.coverage, read_scheduler)))
        root.add_endpoint("/api/timeline", with_gzip(TimelineEndpoint(admission, folds.timeline, read_scheduler)))
        root.add_endpoint(
            "/api/insight", with_gzip(InsightEndpoint(admission, folds.insight, frames.position_text, read_scheduler))
        )
        incidents = folds.incidents
        root.add_endpoint(
            "/api/incidents",
            with_gzip(IncidentsEndpoint(admission, incidents, log, frames.position_text, read_scheduler)),
        )
        root.add_endpoint(
            "/api/incidents/{id}/file",
            IncidentFileEndpoint(
                admission, incidents, log, past_states, folds.coverage, slots, read_scheduler, wall_ms
            ),
        )
        root.add_endpoint(
            "/api/reachability", with_gzip(ReachabilityEndpoint(admission, incidents, log, read_scheduler))
        )
        root.add_endpoint("/api/copies", with_gzip(CopiesEndpoint(admission, incidents, read_scheduler)))
        exposition = Exposition(DaemonCollector(config, self.status, folds.insight, folds.incidents, tally))
        root.add_endpoint("/metrics", with_gzip(MetricsEndpoint(admission, exposition.response)))
        root.add_endpoint("/api/openapi.json", with_gzip(DescriptionEndpoint(admission, openapi)))
        root.add_endpoint("/api/asyncapi.json", with_gzip(DescriptionEndpoint(admission, asyncapi)))
        root.add_endpoint("/ws/events", EventsEndpoint(admission, services))
        # Dashboards have their own limit. What they do not use of it is available to other connections.
        site = make_site(root, reactor, refusals, lambda: SPARE_CONNECTIONS + config.max_clients - len(self._clients))
        self._factory: IProtocolFactory = site
        if credentials.http is not None:
            from vizd.web.tls import tls_site

            self._factory = tls_site(site, credentials.http, refusals, reactor)
        self._demo = self._create_demo(config, reactor, credentials)

    @staticmethod
    def _create_demo(config: Config, reactor: Any, credentials: Credentials) -> "Demo | DemoFile | None":
        if not config.demo and config.demo_file is None:
            return None
        from vizd.demo import Demo, DemoFile

        if config.demo_file is not None:
            return DemoFile(reactor, credentials.publisher_access(), config.demo_file)
        return Demo(reactor, credentials.publisher_access())

    @property
    def http_port(self) -> int:
        """The actual port for HTTP, after the start."""
        return int(self._ports[0].getHost().port)  # type: ignore[attr-defined]

    @property
    def grpc_port(self) -> int:
        """The actual port for gRPC, after the start."""
        return self._ingest.port

    def startService(self) -> None:
        """Start all parts.

        :raises CannotStart: a port cannot be opened.
        """
        crowded = raise_file_limit(SPARE_CONNECTIONS + self._config.max_clients, Limits().connections)
        if crowded is not None:
            self._log.warn("{text}", text=crowded)
        if not self._is_shared:
            start_log(self._event_log, self._folds)
        try:
            super().startService()
            self._ports = _listen(self._reactor, self._config.interface, self._config.port, self._factory)
        except OSError as why:
            raise CannotStart(why.strerror or str(why)) from None
        except CannotListenError as why:
            raise CannotStart(f"can't listen on {why.interface}:{why.port} for HTTP: {why.socketError}") from None
        self.status.is_http_listening = True
        # Before the reactor runs, SIGTERM would end the process without a drain.
        self._reactor.callWhenRunning(self._report_ready)

    def _report_ready(self) -> None:
        self._log.info(
            "listening: {scheme}://{interfaces}:{http} and gRPC on {grpc_interfaces}:{grpc}",
            scheme="https" if self._config.tls_cert else "http",
            interfaces=",".join(self._config.interface),
            http=self.http_port,
            grpc_interfaces=",".join(self._config.grpc_interface),
            grpc=self.grpc_port,
        )
        for text in self._credentials.warnings:
            self._log.warn("{text}", text=text)
        self._supervisor.report_ready(
            f"HTTP on {self.http_port}, gRPC on {self.grpc_port}", lambda: self.status.health()[0] == 200
        )
        if self._demo is not None:
            self._demo.start(_grpc_target(self._config.grpc_interface[0], self.grpc_port))

    def stopService(self) -> Deferred[None]:
        """Drain for at most ``DRAIN_TIMEOUT_S``, then stop all parts."""
        if self._drained is None:
            self._drained = ensureDeferred(self._drain())
            self._drained.addTimeout(DRAIN_TIMEOUT_S, self._reactor)
            self._drained.addErrback(lambda failure: self._log.failure("the drain did not finish", failure))
            self._drained.addCallback(lambda _: maybeDeferred(MultiService.stopService, self))
            self._drained.addCallback(lambda _: self._log.info("stopped"))
        return self._drained

    async def _drain(self) -> None:
        self.status.is_draining = True
        nodes = len(self.status.registry.streams)
        self._log.info("draining: {clients} dashboards, {nodes} nodes", clients=len(self._clients), nodes=nodes)
        if not self.is_replaced:
            self._supervisor.report_stopping()
        self._clients.is_accepting = False
        if self._demo is not None:
            await self._demo.stop()
        await self._ingest.stop_reading()
        self._ticker.stopService()
        await self._event_log.flush()
        self._ticker.tick()
        await self._event_log.flush()
        await self._ingest.end_streams()
        self._ticker.tick()  # Stores that the nodes have disconnected. Otherwise other daemons notice it seconds later.
        await self._event_log.flush()
        await self._clients.drain()
        for port in self._ports:
            await maybeDeferred(port.stopListening)
        self.status.is_http_listening = False
        await self._event_log.close()


def _listen(reactor: Any, interfaces: Sequence[str], port: int, site: Any) -> list[IListeningPort]:
    """Listen on each interface. 0 selects a free port, which is the same on all of them."""
    ports: list[IListeningPort] = []
    for interface in interfaces:
        listening = reactor.listenTCP(port, site, backlog=BACKLOG, interface=interface)
        port = listening.getHost().port
        ports.append(listening)
    return ports


def _grpc_target(interface: str, port: int) -> str:
    """Return the gRPC target for a port that listens on ``interface``."""
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(interface, interface)  # noqa: S104 -- compared, not bound
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
