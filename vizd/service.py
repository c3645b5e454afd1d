"""The daemon as a tree of Twisted services. ``docs/internals/architecture.md`` describes each.

They start in the order of their list in ``Vizd``, and stop in the opposite order. Before they stop, all received events
are stored, acknowledged and sent to the dashboards.
"""

import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from twisted.application.service import MultiService, Service
from twisted.internet.defer import Deferred, ensureDeferred, maybeDeferred
from twisted.logger import Logger

from vizd import __version__
from vizd.coalescer import Coalescer
from vizd.config.credentials import Credentials
from vizd.config.options import Config
from vizd.daemon.actions import create_actions
from vizd.daemon.archive import create_archive, create_opened_files
from vizd.daemon.certificate_expiry import ExpiryWarnings
from vizd.daemon.cluster_queries import ClusterQueries
from vizd.daemon.context import Context
from vizd.daemon.file_limits import SELECT_CLIENTS, raise_file_limit, uses_select
from vizd.daemon.log_service import LogService, create_folds, open_log
from vizd.daemon.memory_release import MemoryRelease, find_malloc_trim
from vizd.daemon.notifications import create_heartbeat, create_notifier, create_page_service
from vizd.daemon.parts import create_parts
from vizd.daemon.ports import create_http, create_ingest, left_by_nodes, log_addresses, own_grpc_target
from vizd.daemon.process_end import STOP_LIMIT_S
from vizd.daemon.simulation_guard import SimulationGuard
from vizd.daemon.stop_questions import StopQuestions
from vizd.daemon.systemd import SupervisorNotifier
from vizd.daemon.updates import ClusterUpdates
from vizd.diagnosis.archive.directory import Directory
from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.notify.page_service import PageService
from vizd.eventlog.interfaces import ILog, UnusableDirectory
from vizd.eventlog.open_range import OpenRange
from vizd.eventlog.window_builder import WindowBuilder
from vizd.folds import Folds
from vizd.ingest.allowance import CpuTimes
from vizd.ingest.limits import Limits
from vizd.monitoring.activity import ActivityLogger
from vizd.monitoring.announcements import FindingsLogger, IncidentsLogger, ShortHistoryWarning
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.log_time import LogTimeCheck
from vizd.monitoring.metrics import DaemonCollector, Exposition
from vizd.monitoring.tally import Tally
from vizd.staleness import StalenessMonitor
from vizd.util.reactor_interfaces import IDaemonReactor
from vizd.util.suspend import suspended_ms
from vizd.web.admission import Admission
from vizd.web.http_channel import SPARE_CONNECTIONS
from vizd.web.parts import DaemonParts
from vizd.web.stream_parts import StreamParts, create_stream_parts
from vizd.web.websocket.budget_waker import BudgetWaker

# These are imported only when they are used, so that a daemon without them starts sooner.
if TYPE_CHECKING:
    from vizd.daemon.demo import Demo, DemoFile
    from vizd.daemon.shared_log import SharedLog
    from vizd.daemon.watch_service import WatchService
    from vizd.diagnosis.notify.heartbeat import Heartbeat
    from vizd.diagnosis.notify.service import Notifier
    from vizd.diagnosis.notify.stores import KeptRecords

__all__ = ["CannotStart", "Vizd", "create_incident_dir"]

_logger = Logger("vizd.service")

DRAIN_TIMEOUT_S = STOP_LIMIT_S - 1
"""Maximum duration of the drain. What has not been sent by then is lost, and an error is logged. The last second of a
stop is for closing the log."""
ANSWERS_TIMEOUT_S = 7.0
"""A stop waits for HTTP answers that have begun, until this long after its start. The limit is low because the archive
stops later, and may need 8 s of ``DRAIN_TIMEOUT_S`` to save the open incidents."""


class CannotStart(Exception):
    """A port, a directory or a log can't be used. The text says which one, and why."""


def create_incident_dir(config: Config) -> None:
    """Raise ``CannotStart`` if ``--incident-dir`` can't be written. No later failure of it ends the process."""
    # The default directory never keeps the daemon from starting.
    if config.incident_dir is None or config.keep_incidents_days == 0:
        return
    try:
        Directory(config.incident_dir).create()
    except OSError as error:
        raise CannotStart(
            f"--incident-dir: {config.incident_dir} can't be written: {error.strerror};"
            " use a directory of the daemon's user"
        ) from None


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
        reactor: IDaemonReactor,
        monotonic: Callable[[], float] = time.monotonic,
        wall_ms: Callable[[], int] = _wall_ms,
        shared: SharedLog | None = None,
        supervisor: SupervisorNotifier | None = None,
        credentials: Credentials | None = None,
        kept_records: KeptRecords | None = None,
    ) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        :param wall_ms: a wall clock, in milliseconds since the Unix epoch; it may jump.
        :param shared: a log that other daemons also write to; ``None``: this daemon opens its own.
        :param supervisor: the notifier of the process; ``None``: there is no supervisor.
        :param credentials: ``None``: the files that ``config`` names are read now.
        :param kept_records: what earlier daemons of this process have sent; ``None``: there were none.
        :raises CannotStart: ``--data-dir`` can't be used, or a demo would publish into the log of real nodes.
        """
        super().__init__()
        context = Context(
            config=config,
            credentials=credentials or Credentials.read(config),
            reactor=reactor,
            monotonic=monotonic,
            # Daemons that share a log use one clock.
            wall_ms=wall_ms if shared is None else shared.log.now_ms,
            shared=shared,
        )
        self._context = context
        self._supervisor = supervisor or SupervisorNotifier({}, reactor)
        self.is_replaced = False
        self._stopped: Deferred[None] | None = None

        # Most parts start to listen to the log when they are created, and the log calls them in this order. A part
        # that needs a later one is given a function, which is only called when all exist.
        self._storage = _create_log(context)
        log = self._storage.log
        folds = self._storage.folds
        self._demo = _create_demo(context, folds)
        self._coalescer = _create_coalescer(context, log, folds, self._cpu_times, lambda: self._staleness.holds_log)
        self._staleness: StalenessMonitor = StalenessMonitor(
            log, self._coalescer, reactor, monotonic, context.wall_ms, self._has_recording_ended
        )
        certificates = context.credentials.certificates
        expiry_warnings = ExpiryWarnings(certificates, reactor, context.wall_ms)
        notifier = create_notifier(
            context,
            log.epoch,
            folds,
            self._staleness,
            lambda: self.status.expiries(),
            kept_records,
            self._coalescer.offer,
        )
        self._notifier = notifier
        pages = create_page_service(context, log.epoch, folds, self._staleness, kept_records)
        self._present = Present(folds.silences, folds.cluster)
        self._stream = self._create_stream_parts()
        self._staleness.listen(self._show_staleness)
        queries = ClusterQueries(folds, context.registry, lambda: self.status.stall, context.wall_ms)
        actions = create_actions(context, log, queries, self._coalescer, lambda: self.status.is_draining)
        self._ingest = create_ingest(context, self._storage, self._coalescer, queries, actions)
        archive = create_archive(config, self._stream, folds, lambda: parts)
        self.status: DaemonStatus = self._create_status(expiry_warnings, archive)
        heartbeat = create_heartbeat(context, folds, self._staleness, self.status, notifier)
        metrics = _create_metrics(config, folds, self.status, pages, notifier, heartbeat)
        stop_questions = self._create_stop_questions(queries)
        parts: DaemonParts = create_parts(
            self._stream, folds, self._present, self.status, metrics, stop_questions.ask, archive, actions
        )
        opened_files = None if archive is None else create_opened_files(archive, parts, reactor)
        self._http = create_http(context, parts, opened_files, self._ingest)
        self._watch = self._create_watch()
        self._staleness.watch_thread("gRPC thread", self._ingest.call_in_thread)
        if self._watch is not None:
            self._staleness.watch_thread("thread for --watch", self._watch.call_in_thread)

        clients = self._stream.clients
        services: list[Service | None] = [
            self._storage,
            notifier,
            pages,
            archive,
            clients,
            BudgetWaker(log, self._stream.conflated_streams, clients.waker.schedule_wake, reactor),
            self._coalescer,
            self._staleness,
            MemoryRelease(log, reactor, find_malloc_trim()),
            _create_adoption(context),
            self._ingest,
            opened_files,
            self._http,
            stop_questions,
            expiry_warnings if certificates else None,
            self._watch,
            heartbeat,
            ActivityLogger(log, clients, reactor) if config.log_level == "debug" else None,
        ]
        for service in services:
            if service is not None:
                service.setServiceParent(self)

    # Connecting the parts that depend on each other.

    def _create_stream_parts(self) -> StreamParts:
        context = self._context
        config = context.config
        log = self._storage.log
        folds = self._storage.folds
        admission = Admission(
            interfaces=config.interface,
            hosts=config.allowed_hosts,
            origins=config.allowed_origins,
            tokens=context.credentials.viewers,
            operators=context.credentials.operators,
            trusted_proxies=config.trusted_proxies,
            refusals=context.refusals,
        )
        return create_stream_parts(
            log=log,
            projection=folds.projection,
            new_projection=folds.new_projection,
            updates=ClusterUpdates(folds.insight, folds.incidents, self._present, log.epoch),
            admission=admission,
            reactor=context.reactor,
            # It leaves out the pauses of the process, in which no client could answer a ping.
            monotonic=context.reactor.seconds,
            wall_ms=context.wall_ms,
            coalesce_ms=config.coalesce_ms,
            max_clients=config.max_clients,
            reactor_limit=lambda: left_by_nodes(context, SELECT_CLIENTS),
            is_overloaded=lambda: self._coalescer.is_overloaded,
            request_missing_windows=self._request_missing_windows,
            allows_compression=config.websocket_compression == "on",
        )

    def _request_missing_windows(self, to_ms: int) -> OpenRange | None:
        """Request the windows that start before ``to_ms``; return ``None`` if the log has them all."""
        if self._has_recording_ended():
            # No window follows.
            return None
        return self._coalescer.request_missing_windows(to_ms)

    def _show_staleness(self) -> None:
        """Tell the clients that the daemon has become stale, or that it stores again."""
        if self._has_recording_ended():
            # No window follows, so the changes of the last second would never be sent.
            self._storage.folds.incidents.flush()
        staleness = self._staleness.current
        self._present.stale = None if staleness is None else staleness.fields()
        # While the daemon is stale, no new window wakes the clients.
        self._stream.clients.waker.schedule_wake()

    def _has_recording_ended(self) -> bool:
        return self._demo is not None and self._demo.has_ended

    def _cpu_times(self) -> CpuTimes:
        return CpuTimes(
            process_s=time.process_time(),
            reading_s=self._context.inbox.reading_s,
            live_s=self._stream.clients.waker.cpu_s,
            scheduled_s=self._stream.read_scheduler.cpu_s,
        )

    def _create_status(self, expiry_warnings: ExpiryWarnings, archive: Archive | None) -> DaemonStatus:
        context = self._context
        log_time = LogTimeCheck(self._storage.log, context.wall_ms)
        self._storage.log.listen(log_time.log_changes)
        return DaemonStatus(
            log=self._storage.log,
            clients=self._stream.clients,
            coalescer=self._coalescer,
            ingest=self._ingest,
            inbox=context.inbox,
            registry=context.registry,
            admission=self._stream.admission,
            archive=archive,
            file_problems=context.credentials.file_problems,
            failing_receivers=lambda: self._storage.folds.deliveries.failures.warnings(context.wall_ms()),
            expiries=expiry_warnings.expiries,
            insight=self._storage.folds.insight,
            monotonic=context.monotonic,
            started_s=context.monotonic(),
            present=self._present,
            cluster_name=context.config.cluster_name,
            log_time=log_time,
        )

    def _create_stop_questions(self, queries: ClusterQueries) -> StopQuestions:
        def doubt() -> str:
            stall_text = queries.stall_text()
            if self._present.stale is not None:
                return self._present.stale["text"]
            if stall_text is not None:
                return f"{stall_text[0].upper()}{stall_text[1:]}."
            if self.status.is_draining:
                return "The daemon is shutting down."
            return "The daemon is overloaded, so its events may be old." if self._coalescer.is_overloaded else ""

        context = self._context
        questions = StopQuestions(
            self._storage.folds,
            self._present,
            lambda: context.registry.streams,
            self._coalescer.submit,
            doubt,
            context.reactor,
        )
        self._storage.log.listen(questions.process_window)
        return questions

    def _create_watch(self) -> WatchService | None:
        context = self._context
        if not context.config.watch:
            return None
        from vizd.daemon.watch_service import WatchService, create_last_addresses

        return WatchService(
            context.config.watch,
            self._watch_target,
            context.credentials.publishers,
            context.reactor,
            create_last_addresses(context),
        )

    def _watch_target(self) -> str:
        # With TLS, the watcher has a port of its own, because it must work when the certificate has expired.
        return self._ingest.local_target or own_grpc_target(self._context.config, self.grpc_port)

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
        context = self._context
        file_limit_warning = raise_file_limit(
            http_connections=SPARE_CONNECTIONS + context.config.max_clients, grpc_connections=Limits().connections
        )
        if file_limit_warning is not None:
            _logger.warn("{text}", text=file_limit_warning)
        if uses_select(context.reactor):
            _logger.warn(
                "the select reactor limits this daemon to {limit} WebSocket clients and nodes together;"
                " twistd --help-reactors lists other reactors",
                limit=SELECT_CLIENTS,
            )
        if context.credentials.grpc_problem is not None:
            _logger.warn("{text}", text=context.credentials.grpc_problem)
        try:
            super().startService()
        except OSError as error:
            raise CannotStart(error.strerror or str(error)) from None
        self.status.is_http_listening = True
        self.status.http_port = self.http_port
        # Readiness waits for the reactor: until it runs, SIGTERM would end the process without a drain.
        context.reactor.callWhenRunning(self._report_ready)

    def _report_ready(self) -> None:
        context = self._context
        # Not earlier, because a daemon that can't start prints only its error.
        _logger.info("started norikv-vizd {version}", version=__version__)
        log_addresses(context.config, self.http_port, self.grpc_port)
        for text in context.credentials.warnings:
            _logger.warn("{text}", text=text)
        self._supervisor.report_ready(f"HTTP on {self.http_port}, gRPC on {self.grpc_port}", self._is_healthy)
        if self._demo is not None:
            self._demo.start(own_grpc_target(context.config, self.grpc_port))

    def _is_healthy(self) -> bool:
        http_status, _ = self.status.health()
        # A restart does not repair a log that stalls, but it replaces a thread that is stuck.
        staleness = self._staleness.current
        has_stuck_thread = staleness is not None and staleness.needs_restart
        return http_status == 200 and not has_stuck_thread

    def stopService(self) -> Deferred[None]:
        """Drain, and stop all services. After ``DRAIN_TIMEOUT_S``, nothing is waited for any more."""
        if self._stopped is None:
            self._stopped = ensureDeferred(self._stop())
        return self._stopped

    async def _stop(self) -> None:
        remaining = list(self)
        answers_deadline_s = self._context.reactor.seconds() + ANSWERS_TIMEOUT_S

        async def stop_in_order() -> None:
            await self._drain()
            self.status.is_http_listening = False
            # ``MultiService`` would not wait for one service before it stops the next.
            while remaining:
                service = remaining.pop()
                await maybeDeferred(service.stopService)
                if service is self._http:
                    await self._finish_answers(answers_deadline_s)

        try:
            await ensureDeferred(stop_in_order()).addTimeout(DRAIN_TIMEOUT_S, self._context.reactor)
        except Exception:
            _logger.failure("the drain did not finish")
            for service in reversed(remaining):
                service.stopService()
        # Not the method of ``MultiService``, which would stop the children again.
        Service.stopService(self)
        _logger.info("stopped")

    async def _finish_answers(self, deadline_s: float) -> None:
        """Wait for the HTTP answers that have begun, at most until this time of the reactor. They need the log."""
        if self.is_replaced:
            # The process keeps running, so the answers continue. The ports of the new daemon must not wait for them.
            return
        self._stream.open_ranges.shorten_waits(is_log_shared=self._context.shared is not None)
        aborted_count = await self._http.wait_for_answers(deadline_s)
        if aborted_count:
            _logger.warn(
                "aborted {count} HTTP {answers}, because a stop waits only {timeout_s:g} s",
                count=aborted_count,
                answers="answer" if aborted_count == 1 else "answers",
                timeout_s=ANSWERS_TIMEOUT_S,
            )

    async def _drain(self) -> None:
        """Stop receiving, and then store, acknowledge and send all that has been received."""
        log = self._storage.log
        clients = self._stream.clients
        self.status.is_draining = True
        nodes = len(self._context.registry.node_streams())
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
        # Before the last ticks, which store what it has sent.
        if self._notifier is not None:
            await self._notifier.stopService()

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


# The parts that need nothing but their arguments. ``None``: the configuration does not ask for the part.


def _create_log(context: Context) -> LogService:
    """Return the service of the log, which is opened unless it is shared.

    :raises CannotStart: ``--data-dir`` can't be used.
    """
    config = context.config
    log: ILog
    if context.shared is not None:
        log = context.shared.log
        folds = context.shared.folds
    else:
        folds = create_folds(config)
        try:
            log = open_log(config, folds, context.registry, context.reactor, context.monotonic)
        except UnusableDirectory as error:
            raise CannotStart(str(error)) from None
        folds.subscribe_to(log)
    folds.insight.listen(FindingsLogger())
    folds.incidents.listen(IncidentsLogger())
    log.listen(ShortHistoryWarning(log, config.buffer_minutes))
    return LogService(log, folds, is_shared=context.shared is not None)


def _create_coalescer(
    context: Context, log: ILog, folds: Folds, cpu_times: Callable[[], CpuTimes], is_held: Callable[[], bool]
) -> Coalescer:
    builder = WindowBuilder(log, context.wall_ms(), int(context.monotonic() * 1000), suspended_ms)
    simulation_guard = SimulationGuard(folds)
    log.listen(simulation_guard.process_window)
    return Coalescer(
        inbox=context.inbox,
        builder=builder,
        coalesce_ms=context.config.coalesce_ms,
        reactor=context.reactor,
        monotonic=context.monotonic,
        wall_ms=context.wall_ms,
        can_append=lambda: log.can_append and not is_held(),
        call_from_thread=context.reactor.callFromThread,
        cpu_times=cpu_times,
        divide_tick=simulation_guard.divide_tick,
    )


def _create_metrics(
    config: Config,
    folds: Folds,
    status: DaemonStatus,
    pages: PageService,
    notifier: Notifier | None,
    heartbeat: Heartbeat | None,
) -> Exposition:
    tally = Tally()
    status.log.listen(tally.count_window)
    folds.insight.listen(tally.count_finding)
    notifications = {} if notifier is None else notifier.counts
    heartbeats = {} if heartbeat is None else heartbeat.counts
    return Exposition(DaemonCollector(config, status, folds, tally, pages.current, notifications, heartbeats))


def _create_adoption(context: Context) -> Service | None:
    if context.shared is None:
        return None
    from vizd.daemon.node_handover import NodeAdoption

    return NodeAdoption(context.shared.log, context.shared.folds.publishers, context.wall_ms, context.reactor)


def _create_demo(context: Context, folds: Folds) -> Demo | DemoFile | None:
    """Return the publisher of ``--demo`` or ``--demo-file``.

    :raises CannotStart: real nodes have published to the log. The simulated ones would take their numbers.
    """
    if not context.config.demo and context.config.demo_file is None:
        return None
    if folds.publishers.real_nodes():
        option = "--demo" if context.config.demo else "--demo-file"
        store = "--data-dir" if context.shared is None else "--redis-url"
        raise CannotStart(
            f"{option} would mix simulated nodes into the log of a real cluster: run it with another {store},"
            " or with a log in memory"
        )
    from vizd.daemon.demo import Demo, DemoFile

    access = context.credentials.publisher_access()
    if context.config.demo_file is not None:
        return DemoFile(context.reactor, access, context.config.demo_file, context.registry.totals)
    return Demo(context.reactor, access)
