"""The daemon as a tree of Twisted services.

    vizd
    ├─ log             the windows, and the folds over them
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
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace
from twisted.application.service import MultiService, Service
from twisted.internet.defer import Deferred, ensureDeferred, maybeDeferred
from twisted.logger import Logger

from vizd.access.forwarded import join_address
from vizd.coalescer import Coalescer
from vizd.config.credentials import Credentials
from vizd.config.options import Config, has_ipv6_loopback
from vizd.daemon.archive import create_archive
from vizd.daemon.certificate_renewal import CertificateRenewal
from vizd.daemon.log_service import LogService, open_log
from vizd.daemon.memory_release import MemoryRelease, free_memory_trimmer
from vizd.daemon.process import SELECT_CLIENTS, SELECT_CONNECTIONS, raise_file_limit, uses_select
from vizd.daemon.sessions import create_sessions
from vizd.daemon.systemd import SupervisorNotifier
from vizd.eventlog.interfaces import ILog, UnusableDirectory, as_stalling
from vizd.eventlog.window import PublisherId
from vizd.eventlog.window_builder import WindowBuilder
from vizd.folds import Folds
from vizd.ingest.access import AccessRules
from vizd.ingest.allowance import CpuTimes
from vizd.ingest.errors import StreamError
from vizd.ingest.inbox import Inbox
from vizd.ingest.limits import Limits
from vizd.ingest.members import ClusterMember
from vizd.ingest.publish_call import WindowTimes
from vizd.ingest.refusal_log import RefusalLog
from vizd.ingest.registry import Registry
from vizd.ingest.service import IngestService
from vizd.monitoring.announcements import FindingsLogger, IncidentsLogger, ShortHistoryWarning
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.log_time import LogTimeCheck
from vizd.monitoring.metrics import DaemonCollector, Exposition
from vizd.monitoring.tally import Tally
from vizd.staleness import StalenessMonitor
from vizd.state.silences import Silence
from vizd.web.admission import Admission
from vizd.web.endpoints.archive import OpenedFiles
from vizd.web.http_channel import SPARE_CONNECTIONS
from vizd.web.parts import DaemonParts
from vizd.web.routes import create_root
from vizd.web.service import HttpService
from vizd.web.site import make_site
from vizd.web.tls import tls_site
from vizd.web.websocket.budget_waker import BudgetWaker
from vizd.web.websocket.dashboard import DaemonServices

if TYPE_CHECKING:  # Imported only when they are used, so that a daemon without them starts sooner.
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
"""After an error in a fold, the heartbeat is withheld for this time. So one that recurs stops it."""
_ALL_IPV4 = "0.0.0.0"  # noqa: S104 -- compared, not bound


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
        memory: "Memory | None" = None,
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param wall_ms: a wall clock, in milliseconds since the Unix epoch; it may jump.
        :param environment: the variables for ``SupervisorNotifier``.
        :param shared: a log that other daemons also write to; ``None``: this daemon opens its own.
        :param supervisor: the notifier of the process; ``None``: a new one.
        :param credentials: ``None``: the files that ``config`` names are read now.
        :param memory: the notifications that earlier daemons of this process have sent; ``None``: there were none.
        :raises CannotStart: ``--data-dir`` or ``--incident-dir`` can't be used.
        """
        super().__init__()
        self._config = config
        self._credentials = credentials or Credentials.read(config)
        self._reactor = reactor
        self._monotonic = monotonic
        self._wall_ms = wall_ms if shared is None else shared.log.now_ms  # Daemons that share a log use one clock.
        self._supervisor = supervisor or SupervisorNotifier(environment or {}, reactor)
        self.is_replaced = False
        self._stopped: Deferred[None] | None = None
        self._inbox = Inbox()
        self._registry = Registry()
        self._refusals: Counter[str] = Counter()

        # The log calls its listeners in the order in which they are created here.
        self._storage = self._create_log(shared)
        self._coalescer = self._create_coalescer()
        self._staleness = StalenessMonitor(self._storage.log, self._coalescer, reactor, monotonic, self._wall_ms)
        self._notifier = self._create_notifier(shared, memory)
        self._heartbeat = self._create_heartbeat()
        self._sessions = self._create_sessions()
        self._sessions.read_scheduler.is_overloaded = lambda: self._coalescer.is_overloaded
        self._staleness.listen(self._show_staleness)
        self._ingest = self._create_ingest(shared)
        self.status = self._create_status()
        parts = self._create_parts()
        archived = self._create_archive(parts)
        self._http = self._create_http(dataclasses.replace(parts, archive=self.status.archive), archived)
        self._demo = self._create_demo()
        self._watch = self._create_watch()
        renewal = self._create_renewal()
        log, sessions = self._storage.log, self._sessions
        for service in (
            self._storage,
            *([self._notifier] if self._notifier is not None else []),
            *([archived.archive] if archived is not None else []),
            sessions.clients,
            BudgetWaker(log, sessions.conflated_streams, sessions.clients.schedule_wake, reactor),
            self._coalescer,
            self._staleness,
            MemoryRelease(log, reactor, free_memory_trimmer()),
            *([self._create_adoption(shared)] if shared is not None else []),
            self._ingest,
            *([archived] if archived is not None else []),
            self._http,
            *([renewal] if renewal is not None else []),
            *([self._watch] if self._watch is not None else []),
            *([self._heartbeat] if self._heartbeat is not None else []),
        ):
            service.setServiceParent(self)

    def _create_log(self, shared: "SharedLog | None") -> LogService:
        config = self._config
        log: ILog
        if shared is not None:
            log, folds = shared.log, shared.folds
        else:
            folds = Folds(config.buffer_minutes * 60_000, config.thresholds, config.incident_end_s * 1_000)
            try:
                log = open_log(config, folds, self._registry, self._reactor, self._monotonic)
            except UnusableDirectory as why:
                raise CannotStart(str(why)) from None
            folds.subscribe_to(log)
        folds.insight.listen(FindingsLogger())
        folds.incidents.listen(IncidentsLogger())
        log.listen(ShortHistoryWarning(log, config.buffer_minutes))
        return LogService(log, folds, is_shared=shared is not None)

    def _create_notifier(self, shared: "SharedLog | None", memory: "Memory | None") -> "Notifier | None":
        config = self._config
        if not self._credentials.receivers:
            return None
        from vizd.notify.schedule import Settings
        from vizd.notify.service import Notifier
        from vizd.notify.stores import FileStore, Memory, RedisStore

        memory = memory or Memory()
        store = memory.incidents
        stale_store = memory.staleness
        if shared is not None:
            store = RedisStore(shared.log.command_connection, memory)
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

        return Heartbeat(self._config.heartbeat_url, self._find_problem, self._reactor, self._monotonic)

    def _find_problem(self) -> str | None:
        """Return why this daemon can't store, judge or notify, as a clause; ``None`` if it can."""
        log = self._storage.log
        if self._staleness.current is not None:
            return self._staleness.current.reason
        if self._coalescer.appended_count <= as_stalling(log).waiting_count:
            return "nothing has been stored since the start"
        _, health = self.status.health()
        if health["status"] != "ok":
            return str(health["reasons"][0])
        failed_ms = self._storage.folds.failed_ms
        if failed_ms is not None and (log.head.end_ms or 0) - failed_ms < _FOLD_FAILURE_MS:
            return "an error has kept the daemon from judging some events"
        return None if self._notifier is None else self._notifier.problem()

    def _create_sessions(self) -> DaemonServices:
        return create_sessions(
            self._storage.log, self._storage.folds, self._reactor, self._monotonic, self._wall_ms,
            self._config.coalesce_ms, self._config.max_clients, lambda: self._left_by_nodes(SELECT_CLIENTS),
        )  # fmt: skip

    def _show_staleness(self) -> None:
        staleness = self._staleness.current
        self._sessions.updates.present.stale = None if staleness is None else staleness.fields()
        self._sessions.clients.schedule_wake()  # No new window wakes them.

    def _create_coalescer(self) -> Coalescer:
        log = self._storage.log
        builder = WindowBuilder(log, self._wall_ms(), int(self._monotonic() * 1000))
        return Coalescer(
            self._inbox, builder, self._config.coalesce_ms, self._reactor, self._monotonic, self._wall_ms,
            lambda: log.can_append, self._reactor.callFromThread, self._cpu_times,
        )  # fmt: skip

    def _cpu_times(self) -> CpuTimes:
        return CpuTimes(
            process_s=time.process_time(),
            reading_s=self._inbox.reading_s,
            live_s=self._sessions.clients.cpu_s,
            scheduled_s=self._sessions.read_scheduler.cpu_s,
        )

    def _create_ingest(self, shared: "SharedLog | None") -> IngestService:
        config, credentials = self._config, self._credentials
        node_handover = None
        if shared is not None:
            from vizd.daemon.node_handover import NodeHandover

            node_handover = NodeHandover(shared.log, shared.folds, self._coalescer.tick, self._reactor)
        ingest = IngestService(
            self._registry, self._inbox, config.grpc_interface, config.grpc_port, self._reactor, self._wall_ms,
            AccessRules(credentials.publishers, credentials.grpc, trusted_proxies=config.trusted_proxies),
            RefusalLog(self._refusals, self._monotonic), node_handover,
            WindowTimes(config.coalesce_ms, lambda: self._coalescer.seconds_to_next_tick), self._list_members,
            self._list_silences, self._describe_members if shared is None else self._list_members,
            has_local_port=bool(config.watch and credentials.grpc),
        )  # fmt: skip
        if shared is not None:
            shared.log.nodes.claims.on_lost = ingest.release_node
        self._storage.log.listen(ingest.acknowledge_window)
        return ingest

    def _check_storing(self) -> None:
        """:raises StreamError: the log stores nothing, so the folds may be out of date."""
        if stall := self.status.stall:
            raise StreamError("UNAVAILABLE", f"the log stores nothing at the moment: {stall.reason}")

    def _list_silences(self) -> tuple[Silence, ...]:
        self._check_storing()
        return self._storage.folds.silences.current

    def _list_members(self) -> list[ClusterMember]:
        self._check_storing()
        return self._stored_members()

    def _describe_members(self) -> list[ClusterMember]:
        """Return the members for watchers, also during a stall. Only for a log that no other daemon writes to.

        Otherwise a watcher could publish no node during a stall, and the log would show an outage for that time.
        """
        if self.status.stall is None:
            return self._stored_members()
        unstored_ms = max(0, self._wall_ms() - self._storage.folds.cluster.time.now_ms)
        members = []
        for member in self._stored_members():
            stream = self._registry.streams.get(member.publisher.node)
            if stream is not None and not stream.silent:
                members.append(ClusterMember(stream.known.publisher, member.label, is_talking=True, heard_ms_ago=0))
            elif member.heard_ms_ago is not None:
                heard_ms_ago = member.heard_ms_ago + unstored_ms
                members.append(dataclasses.replace(member, is_talking=False, heard_ms_ago=heard_ms_ago))
        return members

    def _stored_members(self) -> list[ClusterMember]:
        cluster = self._storage.folds.cluster
        members = cluster.members
        now_ms = cluster.time.now_ms
        return [
            ClusterMember(
                PublisherId(node, status.name or "", members.incarnation(node) or 0),
                status.label,
                members.is_talking(node),
                None if node in members.unpublished else now_ms - max(members[node].heard_ms, members[node].process_ms),
            )
            for node, status in cluster.statuses.nodes.items()
        ]

    def _create_adoption(self, shared: "SharedLog") -> Service:
        from vizd.daemon.node_handover import NodeAdoption

        return NodeAdoption(shared.log, shared.folds, self._wall_ms, self._reactor)

    def _create_status(self) -> DaemonStatus:
        config = self._config
        admission = Admission(
            config.interface, config.allowed_hosts, config.allowed_origins, self._credentials.viewers,
            config.trusted_proxies, self._refusals,
        )  # fmt: skip
        log_time = LogTimeCheck(self._storage.log, self._wall_ms)
        self._storage.log.listen(log_time.log_changes)
        return DaemonStatus(
            self._storage.log, self._sessions.clients, self._coalescer, self._ingest, self._inbox, self._registry,
            admission, self._storage.folds.insight, self._monotonic, self._monotonic(),
            self._sessions.updates.present, cluster_name=self._config.cluster_name, log_time=log_time,
        )  # fmt: skip

    def _create_parts(self) -> DaemonParts:
        log, folds, sessions, status = self._storage.log, self._storage.folds, self._sessions, self.status
        tally = Tally()
        log.listen(tally.count_window)
        folds.insight.listen(tally.count_finding)
        sent = self._notifier.counts if self._notifier is not None else {}
        heartbeats = self._heartbeat.counts if self._heartbeat is not None else {}
        collector = DaemonCollector(self._config, status, folds, tally, sent, heartbeats)
        return DaemonParts(
            admission=status.admission, log=log, read_scheduler=sessions.read_scheduler, read_slots=sessions.read_slots,
            past_states=sessions.past_states, position_text=sessions.frames.position_text, wall_ms=self._wall_ms,
            coverage=folds.coverage, timeline=folds.timeline, statuses=folds.cluster.statuses, insight=folds.insight,
            incidents=folds.incidents, health=status.health, ready=status.ready, stats=status.stats,
            metrics=Exposition(collector).response, sessions=sessions, present=status.present,
            settings=replace(folds.settings, coalesce_ms=self._config.coalesce_ms),
            cluster_name=self._config.cluster_name, availability=folds.availability,
        )  # fmt: skip

    def _create_archive(self, parts: DaemonParts) -> OpenedFiles | None:
        try:
            archived = create_archive(self._config, parts, self._reactor)
        except OSError as why:
            raise CannotStart(
                f"--incident-dir: {self._config.incident_dir} can't be written: {why.strerror};"
                " use a directory of the daemon's user"
            ) from None
        self.status.archive = None if archived is None else archived.archive
        return archived

    def _create_http(self, parts: DaemonParts, archived: OpenedFiles | None) -> HttpService:
        config, clients = self._config, self._sessions.clients

        def max_connections() -> int:
            # Dashboards have their own limit. What they do not use of it is available to other connections.
            total = min(SPARE_CONNECTIONS + config.max_clients, self._left_by_nodes(SELECT_CONNECTIONS))
            return max(1, int(total) - len(clients))

        site = make_site(create_root(parts, archived), self._reactor, self._refusals, max_connections)
        tls = self._credentials.http
        factory = site if tls is None else tls_site(site, tls, self._refusals, self._reactor)
        return HttpService(factory, config.interface, config.port, self._reactor)

    def _left_by_nodes(self, select_limit: int) -> float:
        """Return what the nodes leave of a limit of the select reactor; infinity with any other reactor."""
        return select_limit - len(self._registry.streams) if uses_select(self._reactor) else math.inf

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
        """With TLS, the watcher has a port of its own. It must work when the certificate has expired."""
        return self._ingest.local_target or self._grpc_target()

    def _create_renewal(self) -> CertificateRenewal | None:
        config = self._config
        credentials = self._credentials
        if not (config.tls_cert and config.tls_key and credentials.grpc and credentials.http):
            return None
        if self._demo is not None:  # Its nodes trust only the first certificate.
            return None
        renewal = CertificateRenewal(
            config.tls_cert, config.tls_key, credentials.grpc, credentials.http, self._reactor, self._wall_ms
        )
        self.status.certificate_problem = lambda: renewal.problem
        return renewal

    def _grpc_target(self) -> str:
        """Return the address at which this process reaches its own gRPC port."""
        interface = self._config.grpc_interface[0]
        return join_address({_ALL_IPV4: "127.0.0.1", "::": "::1"}.get(interface, interface), self.grpc_port)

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
        crowded = raise_file_limit(SPARE_CONNECTIONS + self._config.max_clients, Limits().connections)
        if crowded is not None:
            _logger.warn("{text}", text=crowded)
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
        except OSError as why:
            raise CannotStart(why.strerror or str(why)) from None
        self.status.is_http_listening = True
        # Before the reactor runs, SIGTERM would end the process without a drain.
        self._reactor.callWhenRunning(self._report_ready)

    def _report_ready(self) -> None:
        scheme, grpc_hosts = "https" if self._config.tls_cert else "http", self._config.grpc_interface
        if grpc_hosts == (_ALL_IPV4,) and has_ipv6_loopback():
            grpc_hosts += ("::",)  # gRPC opens a wildcard address for both versions of IP.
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
        for text in self._credentials.warnings:
            _logger.warn("{text}", text=text)
        self._supervisor.report_ready(
            f"HTTP on {self.http_port}, gRPC on {self.grpc_port}", lambda: self.status.health()[0] == 200
        )
        if self._demo is not None:
            self._demo.start(self._grpc_target())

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
            while remaining:  # ``MultiService`` would not wait for one service before it stops the next.
                await maybeDeferred(remaining.pop().stopService)

        try:
            await ensureDeferred(stop_in_order()).addTimeout(DRAIN_TIMEOUT_S, self._reactor)
        except Exception:
            _logger.failure("the drain did not finish")
            for service in reversed(remaining):
                service.stopService()
        Service.stopService(self)
        _logger.info("stopped")

    async def _drain(self) -> None:
        log, clients = self._storage.log, self._sessions.clients
        self.status.is_draining = True
        nodes = len(self.status.registry.node_streams())
        _logger.info("draining: {clients} dashboards, {nodes} nodes", clients=len(clients), nodes=nodes)
        if not self.is_replaced:
            self._supervisor.report_stopping()
        clients.is_accepting = False
        if self._demo is not None:
            await self._demo.stop()
        if self._watch is not None:
            await maybeDeferred(self._watch.stopService)
        await self._ingest.stop_reading()
        self._staleness.stopService()  # A long drain stores no windows, and is no fault.
        self._coalescer.stopService()
        await log.flush()
        self._coalescer.tick()
        await log.flush()
        await self._ingest.end_streams()
        # Stores that the nodes have disconnected. Otherwise other daemons notice it seconds later.
        self._coalescer.tick()
        await log.flush()
        await clients.drain()
