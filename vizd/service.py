"""The daemon as a tree of Twisted services.

    vizd
    ├─ log             the windows of events, and the folds: what is computed from them
    ├─ notifier        only with --notify-file: sends messages about incidents
    ├─ archive         only with a directory for it: saves the incidents
    ├─ sessions        the WebSocket clients
    ├─ budget waker    wakes the clients with a budget
    ├─ coalescer       a LoopingCall: from the inbox to the log
    ├─ staleness       notices that the log stores nothing
    ├─ memory release  after a burst of events
    ├─ adoption        only with a shared log: the nodes of a daemon that has died
    ├─ ingest          the gRPC port, in a thread
    ├─ opened files    the files of the archive that are being looked at
    ├─ http            the HTTP port: twisted.web and Autobahn
    ├─ certificate     only with TLS: loads a renewed certificate
    ├─ watch           only with --watch: asks nodes, and publishes to the gRPC port
    └─ heartbeat       only with --heartbeat-url: requests it each minute while the daemon works

They start in this order and stop in the opposite order. Before they stop, all received events are stored, acknowledged
and sent to the dashboards.
"""

import dataclasses
import math
import time
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from twisted.application.service import MultiService, Service
from twisted.internet.defer import Deferred, ensureDeferred, maybeDeferred
from twisted.logger import Logger

from vizd import __version__
from vizd.access.hosts import join_address
from vizd.archive.service import Archive
from vizd.coalescer import Coalescer
from vizd.config.credentials import Credentials
from vizd.config.options import Config, has_ipv6_loopback
from vizd.daemon.archive import create_archive, create_opened_files
from vizd.daemon.certificate_renewal import CertificateRenewal
from vizd.daemon.cluster_queries import ClusterQueries
from vizd.daemon.file_limits import SELECT_CLIENTS, SELECT_CONNECTIONS, raise_file_limit, uses_select
from vizd.daemon.log_service import LogService, create_folds, open_log
from vizd.daemon.memory_release import MemoryRelease, find_malloc_trim
from vizd.daemon.sessions import create_parts, create_sessions
from vizd.daemon.systemd import SupervisorNotifier
from vizd.eventlog.interfaces import ILog, UnusableDirectory
from vizd.eventlog.window_builder import WindowBuilder
from vizd.ingest.access import AccessRules
from vizd.ingest.allowance import CpuTimes
from vizd.ingest.inbox import Inbox
from vizd.ingest.limits import Limits
from vizd.ingest.methods import ClusterCallbacks
from vizd.ingest.publish_call import WindowTimes
from vizd.ingest.refusal_log import RefusalLog
from vizd.ingest.registry import Registry
from vizd.ingest.server import ServerSettings
from vizd.ingest.service import IngestService
from vizd.monitoring.announcements import FindingsLogger, IncidentsLogger, ShortHistoryWarning
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.log_time import LogTimeCheck
from vizd.monitoring.metrics import DaemonCollector, Exposition
from vizd.monitoring.tally import Tally
from vizd.staleness import StalenessMonitor
from vizd.web.admission import Admission
from vizd.web.http_channel import SPARE_CONNECTIONS
from vizd.web.opened_files import OpenedFiles
from vizd.web.parts import DaemonParts
from vizd.web.routes import create_root
from vizd.web.service import HttpService
from vizd.web.site import make_site
from vizd.web.tls import tls_site
from vizd.web.websocket.budget_waker import BudgetWaker
from vizd.web.websocket.services import DaemonServices

# These are imported only when they are used, so that a daemon without them starts sooner.
if TYPE_CHECKING:
    from vizd.daemon.demo import Demo, DemoFile
    from vizd.daemon.shared_log import SharedLog
    from vizd.notify.heartbeat import Heartbeat
    from vizd.notify.service import Notifier
    from vizd.notify.stores import Memory

__all__ = ["CannotStart", "Vizd"]

_logger = Logger("vizd.service")

DRAIN_TIMEOUT_S = 20.0
"""Maximum duration of the drain. What has not been sent by then is lost, and an error is logged."""
_FOLD_FAILURE_MS = 60_000
"""After an error in a fold, the heartbeat is withheld for this time. An error that keeps recurring thus stops it."""
_ALL_IPV4 = "0.0.0.0"  # noqa: S104 -- compared, not bound
_LOOPBACK_OF_WILDCARD = {_ALL_IPV4: "127.0.0.1", "::": "::1"}
"""Where to connect to a port of this process that is open on all addresses."""


class CannotStart(Exception):
    """A port or a directory can't be opened. The text says which one, and why."""


def _wall_ms() -> int:
    return time.time_ns() // 1_000_000


class Vizd(MultiService):
    """One daemon.

    :ivar status: its health, readiness and statistics.
    :ivar is_replaced: another daemon replaces this one in the same process when it stops.
    """

    name = "vizd"

    def __init__(
        self,
        config: Config,
        reactor: Any,
        monotonic: Callable[[], float] = time.monotonic,
        wall_ms: Callable[[], int] = _wall_ms,
        shared: "SharedLog | None" = None,
        supervisor: SupervisorNotifier | None = None,
        credentials: Credentials | None = None,
        memory: "Memory | None" = None,
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param wall_ms: a wall clock, in milliseconds since the Unix epoch; it may jump.
        :param shared: a log that other daemons also write to; ``None``: this daemon opens its own.
        :param supervisor: the notifier of the process; ``None``: there is no supervisor.
        :param credentials: ``None``: the files that ``config`` names are read now.
        :param memory: the notifications that earlier daemons of this process have sent; ``None``: there were none.
        :raises CannotStart: ``--data-dir`` or ``--incident-dir`` can't be used.
        """
        super().__init__()
        self._config = config
        self._credentials = credentials or Credentials.read(config)
        self._reactor = reactor
        self._monotonic = monotonic
        self._shared = shared
        # Daemons that share a log use one clock.
        self._wall_ms = wall_ms if shared is None else shared.log.now_ms
        self._supervisor = supervisor or SupervisorNotifier({}, reactor)
        self.is_replaced = False
        self._stopped: Deferred[None] | None = None
        self._inbox = Inbox()
        self._registry = Registry()
        self._refusals: Counter[str] = Counter()
        """The requests that both ports have refused, by error code."""

        # Most parts start to listen to the log when they are created, and the log calls them in this order. A part
        # that needs a later one is given a function, which is only called when all exist.
        self._storage = self._create_log()
        self._coalescer = self._create_coalescer()
        self._staleness = StalenessMonitor(self._storage.log, self._coalescer, reactor, monotonic, self._wall_ms)
        self._notifier = self._create_notifier(memory)
        self._heartbeat = self._create_heartbeat()
        self._sessions = self._create_sessions()
        self._ingest = self._create_ingest()
        self.status = self._create_status()
        parts = create_parts(self._sessions, self._storage.folds, self.status, self._create_metrics())
        # The archive reads the parts, and then becomes one of them.
        archive = self._create_archive(parts)
        self.status.archive = archive
        opened_files = None if archive is None else create_opened_files(archive, parts, reactor)
        self._http = self._create_http(dataclasses.replace(parts, archive=archive), opened_files)
        self._demo = self._create_demo()
        self._watch = self._create_watch()
        renewal = self._create_renewal()
        if renewal is not None:
            self.status.certificate_problem = lambda: renewal.problem
        log = self._storage.log
        clients = self._sessions.clients

        services: list[Service | None] = [
            self._storage,
            self._notifier,
            archive,
            clients,
            BudgetWaker(log, self._sessions.conflated_streams, clients.schedule_wake, reactor),
            self._coalescer,
            self._staleness,
            MemoryRelease(log, reactor, find_malloc_trim()),
            self._create_adoption(),
            self._ingest,
            opened_files,
            self._http,
            renewal,
            self._watch,
            self._heartbeat,
        ]
        for service in services:
            if service is not None:
                service.setServiceParent(self)

    # Creating the parts. A method returns ``None`` if the configuration does not ask for its part.

    def _create_log(self) -> LogService:
        config = self._config
        log: ILog
        if self._shared is not None:
            log = self._shared.log
            folds = self._shared.folds
        else:
            folds = create_folds(config)
            try:
                log = open_log(config, folds, self._registry, self._reactor, self._monotonic)
            except UnusableDirectory as error:
                raise CannotStart(str(error)) from None
            folds.subscribe_to(log)
        folds.insight.listen(FindingsLogger())
        folds.incidents.listen(IncidentsLogger())
        log.listen(ShortHistoryWarning(log, config.buffer_minutes))
        return LogService(log, folds, is_shared=self._shared is not None)

    def _create_notifier(self, memory: "Memory | None") -> "Notifier | None":
        config = self._config
        if not self._credentials.receivers:
            return None
        from vizd.notify.inputs import Settings
        from vizd.notify.service import Notifier
        from vizd.notify.stores import FileStore, Memory, RedisStore

        memory = memory or Memory()
        # What has been sent is remembered where the log is. Only staleness is never shared: each daemon has its own.
        store = memory.incidents
        stale_store = memory.staleness
        if self._shared is not None:
            store = RedisStore(self._shared.log.command_connection, memory)
        elif config.data_dir is not None:
            store = FileStore(config.data_dir / "notifications.json", self._reactor)
            stale_store = FileStore(config.data_dir / "notifications-stale.json", self._reactor)
        settings = Settings(
            severity=config.notify_severity,
            repeat_s=config.notify_repeat_hours * 3_600,
            cluster_name=config.cluster_name,
            public_url=config.public_url,
        )
        return Notifier(
            settings,
            self._credentials.receivers,
            self._storage.folds,
            staleness=lambda: self._staleness.current,
            store=store,
            stale_store=stale_store,
            reactor=self._reactor,
            monotonic=self._monotonic,
            wall_ms=self._wall_ms,
        )

    def _create_heartbeat(self) -> "Heartbeat | None":
        if self._config.heartbeat_url is None:
            return None
        from vizd.notify.heartbeat import Heartbeat

        return Heartbeat(self._config.heartbeat_url, self._heartbeat_problem, self._reactor, self._monotonic)

    def _heartbeat_problem(self) -> str | None:
        """Return why this daemon can't store, judge or notify, as a clause; ``None`` if it can."""
        if self._staleness.current is not None:
            return self._staleness.current.reason
        if self._staleness.stored_count <= 0:
            return "nothing has been stored since the start"
        _, health = self.status.health()
        if health["status"] != "ok":
            return str(health["reasons"][0])
        failed_ms = self._storage.folds.failed_ms
        now_ms = self._storage.log.head.end_ms or 0
        if failed_ms is not None and now_ms - failed_ms < _FOLD_FAILURE_MS:
            return "an error has kept the daemon from judging some events"
        if self._notifier is not None:
            return self._notifier.problem()
        return None

    def _create_sessions(self) -> DaemonServices:
        sessions = create_sessions(
            log=self._storage.log,
            folds=self._storage.folds,
            reactor=self._reactor,
            monotonic=self._monotonic,
            wall_ms=self._wall_ms,
            max_clients=self._config.max_clients,
            reactor_limit=lambda: self._left_by_nodes(SELECT_CLIENTS),
        )
        sessions.read_scheduler.is_overloaded = lambda: self._coalescer.is_overloaded
        self._staleness.listen(self._show_staleness)
        return sessions

    def _show_staleness(self) -> None:
        """Tell the clients that the daemon has become stale, or that it stores again."""
        staleness = self._staleness.current
        self._sessions.updates.present.stale = None if staleness is None else staleness.fields()
        # While the daemon is stale, no new window wakes the clients.
        self._sessions.clients.schedule_wake()

    def _create_coalescer(self) -> Coalescer:
        log = self._storage.log
        builder = WindowBuilder(log, self._wall_ms(), int(self._monotonic() * 1000))
        return Coalescer(
            inbox=self._inbox,
            builder=builder,
            coalesce_ms=self._config.coalesce_ms,
            reactor=self._reactor,
            monotonic=self._monotonic,
            wall_ms=self._wall_ms,
            can_append=lambda: log.can_append,
            call_from_thread=self._reactor.callFromThread,
            cpu_times=self._cpu_times,
        )

    def _cpu_times(self) -> CpuTimes:
        return CpuTimes(
            process_s=time.process_time(),
            reading_s=self._inbox.reading_s,
            live_s=self._sessions.clients.cpu_s,
            scheduled_s=self._sessions.read_scheduler.cpu_s,
        )

    def _create_ingest(self) -> IngestService:
        config = self._config
        credentials = self._credentials
        shared = self._shared
        queries = ClusterQueries(
            folds=self._storage.folds,
            registry=self._registry,
            current_stall=lambda: self.status.stall,
            wall_ms=self._wall_ms,
        )
        describe_members = queries.describe_members
        node_handover = None
        if shared is not None:
            from vizd.daemon.node_handover import NodeHandover

            node_handover = NodeHandover(shared.log, shared.folds, self._coalescer.tick, self._reactor)
            # During a stall, this daemon does not know which nodes publish to the others, so it refuses to answer.
            describe_members = queries.list_members
        settings = ServerSettings(
            hosts=config.grpc_interface,
            port=config.grpc_port,
            wall_ms=self._wall_ms,
            access=AccessRules(credentials.publishers, credentials.grpc, trusted_proxies=config.trusted_proxies),
            windows=WindowTimes(config.coalesce_ms, lambda: self._coalescer.seconds_to_next_tick),
            has_local_port=bool(config.watch and credentials.grpc),
        )
        ingest = IngestService(
            registry=self._registry,
            inbox=self._inbox,
            settings=settings,
            cluster=ClusterCallbacks(queries.list_members, queries.list_silences, describe_members),
            reactor=self._reactor,
            refusal_log=RefusalLog(self._refusals, self._monotonic),
            node_ownership=node_handover,
        )
        if shared is not None:
            shared.log.nodes.claims.on_lost = ingest.release_node
        self._storage.log.listen(ingest.acknowledge_window)
        return ingest

    def _create_adoption(self) -> Service | None:
        if self._shared is None:
            return None
        from vizd.daemon.node_handover import NodeAdoption

        return NodeAdoption(self._shared.log, self._shared.folds, self._wall_ms, self._reactor)

    def _create_status(self) -> DaemonStatus:
        config = self._config
        admission = Admission(
            interfaces=config.interface,
            hosts=config.allowed_hosts,
            origins=config.allowed_origins,
            tokens=self._credentials.viewers,
            trusted_proxies=config.trusted_proxies,
            refusals=self._refusals,
        )
        log_time = LogTimeCheck(self._storage.log, self._wall_ms)
        self._storage.log.listen(log_time.log_changes)
        return DaemonStatus(
            log=self._storage.log,
            clients=self._sessions.clients,
            coalescer=self._coalescer,
            ingest=self._ingest,
            inbox=self._inbox,
            registry=self._registry,
            admission=admission,
            insight=self._storage.folds.insight,
            monotonic=self._monotonic,
            started_s=self._monotonic(),
            present=self._sessions.updates.present,
            cluster_name=config.cluster_name,
            log_time=log_time,
        )

    def _create_metrics(self) -> Exposition:
        tally = Tally()
        self._storage.log.listen(tally.count_window)
        self._storage.folds.insight.listen(tally.count_finding)
        collector = DaemonCollector(self._config, self.status, self._storage.folds, tally)
        if self._notifier is not None:
            collector.notifications = self._notifier.counts
        if self._heartbeat is not None:
            collector.heartbeats = self._heartbeat.counts
        return Exposition(collector)

    def _create_archive(self, parts: DaemonParts) -> Archive | None:
        try:
            return create_archive(self._config, parts, self._reactor)
        except OSError as error:
            raise CannotStart(
                f"--incident-dir: {self._config.incident_dir} can't be written: {error.strerror};"
                " use a directory of the daemon's user"
            ) from None

    def _create_http(self, parts: DaemonParts, opened_files: OpenedFiles | None) -> HttpService:
        config = self._config

        def max_connections() -> int:
            # Dashboards have their own limit. What they do not use of it is available to other connections.
            total = min(SPARE_CONNECTIONS + config.max_clients, self._left_by_nodes(SELECT_CONNECTIONS))
            return max(1, int(total) - len(self._sessions.clients))

        site = make_site(create_root(parts, opened_files), self._reactor, self._refusals, max_connections)
        tls = self._credentials.http
        factory = site if tls is None else tls_site(site, tls, self._refusals, self._reactor)
        return HttpService(factory, config.interface, config.port, self._reactor)

    def _left_by_nodes(self, select_limit: int) -> float:
        """Return a connection limit of the select reactor, less the streams of nodes; infinity with other reactors."""
        if not uses_select(self._reactor):
            return math.inf
        return select_limit - len(self._registry.streams)

    def _create_demo(self) -> "Demo | DemoFile | None":
        if not self._config.demo and self._config.demo_file is None:
            return None
        from vizd.daemon.demo import Demo, DemoFile

        if self._config.demo_file is not None:
            return DemoFile(self._reactor, self._credentials.publisher_access(), self._config.demo_file)
        return Demo(self._reactor, self._credentials.publisher_access())

    def _create_watch(self) -> Service | None:
        if not self._config.watch:
            return None
        from vizd.daemon.watch_service import WatchService

        return WatchService(self._config.watch, self._watch_target, self._credentials.publishers, self._reactor)

    def _watch_target(self) -> str:
        # With TLS, the watcher has a port of its own, because it must work when the certificate has expired.
        return self._ingest.local_target or self._grpc_target()

    def _create_renewal(self) -> CertificateRenewal | None:
        config = self._config
        credentials = self._credentials
        if not (config.tls_cert and config.tls_key and credentials.grpc and credentials.http):
            return None
        # The nodes of a demo trust only the certificate that the daemon had at its start.
        if self._demo is not None:
            return None
        return CertificateRenewal(
            cert=config.tls_cert,
            key=config.tls_key,
            grpc=credentials.grpc,
            http=credentials.http,
            reactor=self._reactor,
            wall_ms=self._wall_ms,
        )

    def _grpc_target(self) -> str:
        """Return the address at which this process reaches its own gRPC port."""
        interface = self._config.grpc_interface[0]
        host = _LOOPBACK_OF_WILDCARD.get(interface, interface)
        return join_address(host, self.grpc_port)

    # Starting and stopping.

    @property
    def http_port(self) -> int:
        """The actual port for HTTP, after the start."""
        return self._http.port

    @property
    def grpc_port(self) -> int:
        """The actual port for gRPC, after the start."""
        return self._ingest.port

    def startService(self) -> None:
        """Start all services.

        :raises CannotStart: a port cannot be opened.
        """
        file_limit_warning = raise_file_limit(
            http_connections=SPARE_CONNECTIONS + self._config.max_clients, grpc_connections=Limits().connections
        )
        if file_limit_warning is not None:
            _logger.warn("{text}", text=file_limit_warning)
        if uses_select(self._reactor):
            _logger.warn(
                "the select reactor limits this daemon to {limit} WebSocket clients and nodes together;"
                " twistd --help-reactors lists other reactors",
                limit=SELECT_CLIENTS,
            )
        if self._credentials.grpc_problem is not None:
            _logger.warn("{text}", text=self._credentials.grpc_problem)
        try:
            super().startService()
        except OSError as error:
            raise CannotStart(error.strerror or str(error)) from None
        self.status.is_http_listening = True
        # Readiness waits for the reactor: until it runs, SIGTERM would end the process without a drain.
        self._reactor.callWhenRunning(self._report_ready)

    def _report_ready(self) -> None:
        # Not earlier, because a daemon that can't start prints only its error.
        _logger.info("started norikv-vizd {version}", version=__version__)
        self._log_addresses()
        for text in self._credentials.warnings:
            _logger.warn("{text}", text=text)
        self._supervisor.report_ready(f"HTTP on {self.http_port}, gRPC on {self.grpc_port}", self._is_healthy)
        if self._demo is not None:
            self._demo.start(self._grpc_target())

    def _is_healthy(self) -> bool:
        http_status, _ = self.status.health()
        return http_status == 200

    def _log_addresses(self) -> None:
        scheme = "https" if self._config.tls_cert else "http"
        grpc_hosts = self._config.grpc_interface
        # gRPC opens a wildcard address for both versions of IP.
        if grpc_hosts == (_ALL_IPV4,) and has_ipv6_loopback():
            grpc_hosts += ("::",)
        # The values that the text does not use are fields for ``--log-format json``.
        _logger.info(
            "listening: {urls} and gRPC on {grpc_addresses}",
            urls=",".join(f"{scheme}://{join_address(host, self.http_port)}" for host in self._config.interface),
            grpc_addresses=",".join(join_address(host, self.grpc_port) for host in grpc_hosts),
            scheme=scheme,
            interfaces=",".join(self._config.interface),
            http=self.http_port,
            grpc_interfaces=",".join(self._config.grpc_interface),
            grpc=self.grpc_port,
        )

    def stopService(self) -> Deferred[None]:
        """Drain, and stop all services. After ``DRAIN_TIMEOUT_S``, nothing is waited for any more."""
        if self._stopped is None:
            self._stopped = ensureDeferred(self._stop())
        return self._stopped

    async def _stop(self) -> None:
        remaining = list(self)

        async def stop_in_order() -> None:
            await self._drain()
            self.status.is_http_listening = False
            # ``MultiService`` would not wait for one service before it stops the next.
            while remaining:
                service = remaining.pop()
                await maybeDeferred(service.stopService)

        try:
            await ensureDeferred(stop_in_order()).addTimeout(DRAIN_TIMEOUT_S, self._reactor)
        except Exception:
            _logger.failure("the drain did not finish")
            for service in reversed(remaining):
                service.stopService()
        # Not the method of ``MultiService``, which would stop the children again.
        Service.stopService(self)
        _logger.info("stopped")

    async def _drain(self) -> None:
        """Stop receiving, and then store, acknowledge and send all that has been received."""
        log = self._storage.log
        clients = self._sessions.clients
        self.status.is_draining = True
        nodes = len(self._registry.node_streams())
        _logger.info("draining: {clients} dashboards, {nodes} nodes", clients=len(clients), nodes=nodes)
        # For the supervisor, a process whose daemon is only replaced keeps running.
        if not self.is_replaced:
            self._supervisor.report_stopping()
        clients.is_accepting = False
        if self._demo is not None:
            await self._demo.stop()
        if self._watch is not None:
            await maybeDeferred(self._watch.stopService)
        await self._ingest.stop_reading()

        # From here on the ticks are made by hand. A long time without a window then does not mean "stale".
        self._staleness.stopService()
        self._coalescer.stopService()
        # A tick appends nothing while too many windows are waiting to be stored.
        await log.flush()
        self._coalescer.tick()
        await log.flush()
        await self._ingest.end_streams()
        # This tick stores that the nodes have disconnected. Otherwise other daemons would notice it seconds later.
        self._coalescer.tick()
        await log.flush()
        await clients.drain()
