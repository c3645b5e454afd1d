"""The status of the daemon itself: the answers to ``/health``, ``/ready`` and ``/api/stats``.

An unhealthy daemon should be restarted. One that is not ready should get no new clients. A degraded one has a problem
that its operator should know of, but it still answers ``/health`` with 200. Such a problem is a *warning* if the
daemon would still notice an outage, and otherwise an *impairment*.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from vizd import __version__
from vizd.coalescer import Coalescer
from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rules.publisher_streams import DaemonLate
from vizd.diagnosis.incidents.present import Present
from vizd.eventlog.interfaces import ILog, Stall, as_stalling
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry
from vizd.ingest.service import IngestService
from vizd.messages.daemon import Health, Ready, Stats
from vizd.monitoring.log_time import LogTimeCheck
from vizd.monitoring.stats import StatsSource, read_stats
from vizd.util.certificate_expiry import Expiry
from vizd.util.time_units import duration_text
from vizd.web.admission import Admission
from vizd.web.websocket.clients import Clients

__all__ = ["DaemonStatus"]

MAX_LATE_S = 5.0
"""A daemon is unhealthy if its tick, the timer that moves received events into the log, is later than this."""


@dataclass(slots=True)
class DaemonStatus:
    """Collects the status from the parts of the daemon.

    :ivar started_s: when the daemon started, by ``monotonic``.
    :ivar present: knows whether the daemon is stale, that is, has stored nothing for seconds.
    :ivar is_http_listening: whether the HTTP port is open; ``Vizd`` sets it.
    :ivar http_port: its number, once it is open; ``Vizd`` sets it.
    :ivar is_draining: whether the daemon is stopping; ``Vizd`` sets it.
    :ivar log_time: compares the time of the log with the clock; ``None``: they are not compared.
    :ivar expiries: returns when the daemon's certificates expire.
    :ivar file_problems: returns what is wrong with the files of tokens, certificates and receivers.
    :ivar failing_receivers: returns a clause about each receiver of notifications that fails.
    """

    log: ILog
    clients: Clients
    coalescer: Coalescer
    ingest: IngestService
    inbox: Inbox
    registry: Registry
    admission: Admission
    insight: Insight
    monotonic: Callable[[], float]
    started_s: float
    present: Present
    is_http_listening: bool = False
    http_port: int = 0
    is_draining: bool = False
    archive: Archive | None = None
    cluster_name: str | None = None
    log_time: LogTimeCheck | None = None
    expiries: Callable[[], Sequence[Expiry]] = tuple
    file_problems: Callable[[], Sequence[str]] = tuple
    failing_receivers: Callable[[], Sequence[str]] = tuple

    def health(self) -> tuple[int, Health]:
        """Return the HTTP status and the body of ``/health``."""
        impairments = self.impairments()
        if self.coalescer.late_s > MAX_LATE_S:
            return 503, {"status": "unhealthy", "version": __version__, "reasons": impairments}
        warnings = self._warnings()
        if not impairments and not warnings:
            return 200, {"status": "ok", "version": __version__}
        body: Health = {"status": "degraded", "version": __version__, "reasons": impairments + warnings}
        if warnings:
            body["warnings"] = warnings
        return 200, body

    def impairments(self) -> list[str]:
        """Return the problems because of which the daemon may miss an outage."""
        late_s = self.coalescer.late_s
        if late_s > MAX_LATE_S:
            return [f"the tick, which stores events, is {late_s:.1f} s late"]
        reasons = self._stall_reasons()
        tick_failure = self.coalescer.recent_failure
        if tick_failure:
            reasons.append(f"{tick_failure}; its events are lost")
        for finding in self.insight.open_findings():
            # This rule is about the daemon itself: it reads the messages of all nodes late.
            if finding.rule == DaemonLate.name:
                reasons.append(finding.detail)
        reasons += [expiry.problem for expiry in self.expiries() if expiry.problem and expiry.blocks_nodes]
        return reasons

    def _warnings(self) -> list[str]:
        """Return the problems in spite of which the daemon would notice an outage."""
        problems = [self.log_time.problem if self.log_time else None, self.log.warning]
        problems += [expiry.problem for expiry in self.expiries() if not expiry.blocks_nodes]
        problems += self.file_problems()
        problems += self.failing_receivers()
        problems.append(self.present.token_warning)
        return [problem for problem in problems if problem]

    @property
    def stall(self) -> Stall | None:
        """Why nothing is stored now; ``None`` if events are stored.

        The log reports its own errors at once. All other causes are known when the daemon has become stale.
        """
        stale = self.present.stale
        if stale is not None:
            return Stall(stale["reason"], stale["duration_ms"] / 1_000)
        return as_stalling(self.log).stall

    def _stall_reasons(self) -> list[str]:
        """Return the reason in a list if the log cannot store events, else an empty list."""
        stall = self.stall
        if stall is None:
            return []
        return [f"nothing has been stored for {duration_text(round(stall.duration_s) * 1_000)}: {stall.reason}"]

    def ready(self) -> tuple[int, Ready]:
        """Return the HTTP status and the body of ``/ready``."""
        reasons = []
        if self.is_draining:
            reasons.append("shutting down")
        if not self.is_http_listening:
            reasons.append("the HTTP port is not open")
        if not self.ingest.is_listening:
            reasons.append("the gRPC port is not open")
        reasons += self._stall_reasons()
        if reasons:
            return 503, {"status": "not ready", "reasons": reasons}
        return 200, {"status": "ready"}

    def stats(self) -> Stats:
        """Return the body of ``/api/stats``."""
        source = StatsSource(
            uptime_ms=int((self.monotonic() - self.started_s) * 1000),
            log=self.log,
            clients=self.clients,
            traffic=self.clients.total_traffic(),
            tick_late_s=self.coalescer.late_s,
            tick_failures=self.coalescer.failures,
            daemon_id=self.ingest.daemon_id,
            grpc_hosts=self.ingest.hosts,
            grpc_port=self.ingest.port,
            http_port=self.http_port,
            inbox=self.inbox,
            totals=self.registry.totals,
            streams=self.registry.node_streams(),
            simulated_nodes=self.insight.cluster.members.simulated_nodes(),
            refusals=self.admission.refusals,
            archive=self.archive,
            cluster_name=self.cluster_name,
        )
        return read_stats(source)
