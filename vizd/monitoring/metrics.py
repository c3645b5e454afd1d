"""Collects the metrics at each scrape from the counters of the other packages.

Metrics cause no work for each event. A scrape reads each client and each publisher once, and the totals of everything
else.
"""

import platform
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from heapq import nsmallest

from prometheus_client import exposition
from prometheus_client.gc_collector import GCCollector
from prometheus_client.metrics_core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
)
from prometheus_client.metrics_core import (
    Metric as Family,
)
from prometheus_client.openmetrics import exposition as openmetrics
from prometheus_client.process_collector import ProcessCollector
from prometheus_client.registry import Collector, CollectorRegistry

from vizd import __version__
from vizd.config.options import Config
from vizd.eventlog.interfaces import as_stalling
from vizd.folds import Folds
from vizd.ingest.inbox import Inbox
from vizd.insight.finding import SEVERITIES
from vizd.insight.rules import RULES
from vizd.messages.websocket import GAP_REASONS
from vizd.monitoring import metric_definitions as the
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.metric_definitions import Metric, MetricType
from vizd.monitoring.tally import Tally, escape_controls
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.traffic import SentCounts
from vizd.util.duration_histogram import DurationHistogram
from vizd.verdicts.status import TALKING, UP, VERDICTS, WRITES_REASONS, NodeStatus, Statuses

__all__ = ["DaemonCollector", "MAX_NODES", "Exposition"]

MAX_NODES = 256
"""The number of nodes with series of their own. Each has four, and a scrape delays the reactor."""
_OPERATION_LABELS = {
    "writes_succeeded": ("write", "success"),
    "writes_not_leader": ("write", "not_leader"),
    "writes_failed": ("write", "error"),
    "writes_unanswered": ("write", "unanswered"),
    "reads_succeeded": ("read", "success"),
    "reads_not_leader": ("read", "not_leader"),
    "reads_failed": ("read", "error"),
    "reads_unanswered": ("read", "unanswered"),
}
_STALE = "stale"
_FSYNC_STEP_S, _FSYNC_STEPS = 10, 6
"""Fsyncs count for about a minute. The timeline has records of 10 s, so that few have to be merged."""


def labelled_nodes(statuses: Statuses) -> Iterator[tuple[int, tuple[str, str]]]:
    """Yield the members that have series, each with its labels ``node`` and ``number``. Names need not be unique."""

    def rank(status: NodeStatus) -> tuple[bool, int]:
        return status.stream != TALKING, status.node

    for status in nsmallest(MAX_NODES, statuses.nodes.values(), key=rank):
        yield status.node, (escape_controls(status.name or status.label), str(status.node))


def recent_reading(timeline: Timeline, node: int, now_ms: int) -> StorageReading:
    """Return what a node has reported in the last 50 to 60 s. The timeline has to be flushed first."""
    subject, reading = timeline.nodes.get(node), StorageReading()
    if subject is not None:
        to_s = (now_ms // 1_000 // _FSYNC_STEP_S + 1) * _FSYNC_STEP_S
        for _, record in subject.readings.read(to_s - _FSYNC_STEPS * _FSYNC_STEP_S, to_s, _FSYNC_STEP_S):
            reading.add_packed(record)
    return reading


def fsync_seconds(reading: StorageReading) -> dict[str, float]:
    """Return the durations of the fsyncs of a reading, by rank; nothing if it has none."""
    if not reading.bins:
        return {}
    median_ms, slow_ms = reading.percentiles(50, 99)
    return {"0.5": median_ms / 1_000, "0.99": slow_ms / 1_000, "1": reading.longest_ms / 1_000}


RANKS = (0.5, 0.9, 0.99, 1.0)
ENCODINGS = (JSON.name, MESSAGEPACK.name)
"""Those in ``docs/reference/websocket.md``, "Opening a connection".

All known values of a label exist from the start, with the value 0: Prometheus does not see the increase if a series
begins with 1."""
CLOSE_CODES = (1000, 1001, 1002, 1003, 1006, 1007, 1008, 1009, 1011, 4008)
"""The codes that the daemon and ordinary clients use. A client may send any of 2,000; the others are one series."""
MAX_REASONS = 100
"""The number of refusal reasons with a series, a few times the number of error codes. More would be an error in the
daemon, and would enlarge each scrape."""

MAX_INCIDENTS = 20
"""The number of incidents with a series of their own. More at the same time are one large problem for an operator."""


@dataclass(slots=True, eq=False)
class DaemonCollector(Collector):
    """The collector of one daemon. It must be called in the reactor thread."""

    config: Config
    status: DaemonStatus
    folds: Folds
    tally: Tally
    notifications: Mapping[tuple[str, ...], float] = field(default_factory=dict)
    heartbeats: Mapping[str, float] = field(default_factory=dict)

    def collect(self) -> Iterator[Family]:
        yield _family(the.BUILD_INFO, {(__version__, platform.python_version()): 1})
        yield _family_without_labels(the.READY, self.status.ready()[0] == 200)
        yield from self._publisher_metrics()
        yield from self._tick_metrics()
        yield from self._log_metrics()
        yield from self._client_metrics()
        yield _family_without_labels(the.STALE, self.status.present.stale is not None)
        yield from self._cluster_metrics()
        yield from self._finding_metrics()
        yield from self._incident_metrics()
        yield from self._silence_metrics()
        yield _family(the.NOTIFICATIONS, self.notifications)
        yield _family_by_label(the.HEARTBEATS, self.heartbeats)
        yield _family_without_labels(the.ARCHIVE_ERRORS, self.status.archive.error_count if self.status.archive else 0)
        yield _family_by_label(the.REFUSALS, _limit_reasons(self.status.admission.refusals))

    def _publisher_metrics(self) -> Iterator[Family]:
        totals = self.status.registry.totals
        yield _family_by_label(the.EVENTS, self.tally.events)
        yield _family_without_labels(the.EVENTS_DUPLICATE, totals.duplicates)
        yield _family_without_labels(the.EVENTS_INVALID, totals.invalid)
        yield _family_without_labels(the.EVENTS_UNKNOWN, totals.unknown)
        yield _family_by_label(the.EVENTS_LOST, self.tally.lost_events)
        yield _family_without_labels(the.WINDOWS, self.status.log.head.seq)
        silent = [stream.silent for stream in self.status.registry.node_streams()]
        yield _family_by_label(the.PUBLISHERS, {"connected": silent.count(False), "silent": silent.count(True)})

    def _tick_metrics(self) -> Iterator[Family]:
        yield _histogram_family(the.TICK_LATENESS, self.status.coalescer.lateness)
        yield _histogram_family(the.TICK_DURATION, self.status.coalescer.durations)
        yield _family_without_labels(the.TICK_FAILURES, self.status.coalescer.failures)
        yield _family_without_labels(the.INBOX_EVENTS, self.status.inbox.event_count)
        yield _family_without_labels(the.INBOX_LIMIT, Inbox.MAX_EVENTS)

    def _log_metrics(self) -> Iterator[Family]:
        log = self.status.log
        yield _family_by_label(the.LOG_INFO, {log.epoch.hex(): 1})
        yield _family_without_labels(the.LOG_BYTES, log.memory_bytes)
        yield _family_without_labels(the.LOG_LIMIT, self.config.buffer_mb << 20)
        yield _family_without_labels(the.LOG_WINDOWS, log.head.seq - log.oldest.seq)
        yield _family_without_labels(the.LOG_EVENTS, log.head.total_events - log.oldest.total_events)
        yield _family_without_labels(the.LOG_AGE, log.retention_ms / 1_000)
        yield _family_without_labels(the.LOG_WANTED_AGE, self.config.buffer_minutes * 60)
        yield _family_without_labels(the.LOG_SHORTENED, log.is_trimmed_by_size)
        stall = self.status.stall
        yield _family_without_labels(the.LOG_STALLED, stall.duration_s if stall else 0)
        log_time = self.status.log_time
        yield _family_without_labels(the.LOG_AHEAD, log_time.ahead_ms / 1_000 if log_time else 0)
        yield _family_without_labels(the.LOG_WAITING, as_stalling(log).waiting_count)

    def _client_metrics(self) -> Iterator[Family]:
        clients, traffic = self.status.clients, self.status.clients.total_traffic()
        encodings, lags_ms = dict.fromkeys(ENCODINGS, 0), []
        for encoding, lag_ms in clients.encodings_and_lags():
            encodings[encoding] += 1
            lags_ms.append(lag_ms)
        yield _family_by_label(the.CLIENTS, encodings)
        yield _family_without_labels(the.CLIENTS_LIMIT, self.config.max_clients)
        yield _family_by_label(the.CLIENT_LAG, _lags_by_rank_s(lags_ms))
        yield _family_by_label(the.GAPS, dict.fromkeys(GAP_REASONS, 0) | traffic.gaps)
        yield _family_by_label(the.CLOSES, _close_counts(clients.closes))
        sent = {name: traffic.sent.get(name, SentCounts()) for name in ENCODINGS}
        yield _family_by_label(the.SENT_BYTES, {name: each.size_bytes for name, each in sent.items()})
        yield _family_by_label(the.SENT_FRAMES, {name: each.frames for name, each in sent.items()})
        yield _family_by_label(the.SENT_BATCHES, {name: each.batches for name, each in sent.items()})
        yield _family_by_label(the.SENT_EVENTS, {name: each.events for name, each in sent.items()})

    def _cluster_metrics(self) -> Iterator[Family]:
        statuses, now_ms = self.folds.cluster.statuses, self.status.log.head.end_ms or 0
        verdicts = Counter(each.verdict for each in statuses.nodes.values())
        node_counts = {verdict: verdicts[verdict] for verdict in VERDICTS}
        by_reason = statuses.shards_by_reason
        shard_counts: dict[tuple[str, ...], int] = {
            (writes, reason): by_reason[reason] for reason, writes in WRITES_REASONS.items()
        }
        nodes = dict(labelled_nodes(statuses))
        if self.status.present.stale is not None:
            # Only good news is withdrawn. Without the problems, alerts would resolve as if the cluster had recovered.
            node_counts |= {UP: 0, _STALE: verdicts[UP]}
            shard_counts |= {labels: 0 for labels in shard_counts if labels[0] == "yes"}
            shard_counts["unknown", _STALE] = statuses.count_shards("yes")
            nodes = {}
        yield _family_by_label(the.NODES, node_counts)
        yield _family(the.SHARDS, shard_counts)
        yield _family_without_labels(the.SHARDS_AT_RISK, len(statuses.shards_at_risk))
        yield _family(the.LED_SHARDS, {labels: statuses.shards_by_leader[node] for node, labels in nodes.items()})
        self.folds.timeline.flush()
        fsyncs, rates, durations = (dict[tuple[str, ...], float]() for _ in range(3))
        operations: dict[tuple[str, ...], float] = {}
        for node, labels in nodes.items():
            reading = recent_reading(self.folds.timeline, node, now_ms)
            fsyncs |= {(*labels, rank): seconds for rank, seconds in fsync_seconds(reading).items()}
            if requests := reading.requests:
                counts = {"success": requests.succeeded, "not_leader": requests.not_leader, "error": requests.failed}
                rates |= {(*labels, status): requests.per_second(count) for status, count in counts.items()}
                if requests.mean_ms is not None:
                    durations[labels] = requests.mean_ms / 1_000
            if reading.operations:
                by_field = reading.operations.rates()
                operations |= {(*labels, *_OPERATION_LABELS[field]): rate for field, rate in by_field.items()}
        yield _family(the.FSYNC, fsyncs)
        yield _family(the.REQUESTS, rates)
        yield _family(the.OPERATIONS, operations)
        yield _family(the.REQUEST_DURATION, durations)

    def _finding_metrics(self) -> Iterator[Family]:
        rules = {(rule.name, rule.severity): rule.name for rule in RULES}
        # Counted at each scrape, because findings may already be open when the daemon starts.
        open_now = Counter(finding.rule for finding in self.folds.insight.open_findings())
        yield _family(the.FINDINGS, {labels: open_now[name] for labels, name in rules.items()})
        yield _family(the.FINDINGS_OPENED, {labels: self.tally.opened_findings[name] for labels, name in rules.items()})
        blind = self.folds.insight.no_data
        yield _family_by_label(the.RULE_HAS_DATA, {name: name not in blind for name in rules.values()})

    def _incident_metrics(self) -> Iterator[Family]:
        found = self.folds.incidents.open_incidents()
        severities = Counter(each.severity for each in found)
        yield _family_by_label(the.INCIDENTS, {name: severities[name] for name in SEVERITIES})
        shown = found[:MAX_INCIDENTS]
        yield _family(the.INCIDENT_INFO, {(each.id, each.severity, each.title): 1 for each in shown})

    def _silence_metrics(self) -> Iterator[Family]:
        present = self.status.present
        now_ms = max(self.status.log.head.end_ms or 0, present.stale_until_ms)
        of_cluster_s = 0.0
        by_node_s: dict[int, float] = {}
        for silence in present.silences:
            remaining_s = (silence.until_ms - now_ms) / 1_000
            if not silence.nodes:
                of_cluster_s = remaining_s
            for node in silence.nodes:
                by_node_s[node] = max(remaining_s, by_node_s.get(node, 0.0))
        yield _family_without_labels(the.SILENCE, of_cluster_s)
        nodes = labelled_nodes(self.folds.cluster.statuses) if by_node_s else ()
        yield _family(the.NODE_SILENCE, {labels: by_node_s[node] for node, labels in nodes if node in by_node_s})


def _lags_by_rank_s(lags_ms: list[int]) -> dict[str, float]:
    """Return the nearest-rank percentiles in seconds, or 0 if there are no clients."""
    lags_ms.sort()
    return {
        f"{rank:g}": lags_ms[max(0, -int(-rank * len(lags_ms) // 1) - 1)] / 1_000 if lags_ms else 0.0 for rank in RANKS
    }


def _close_counts(closes: Mapping[int, int]) -> dict[str, int]:
    known = {str(code): closes.get(code, 0) for code in CLOSE_CODES}
    return known | {"other": sum(closes.values()) - sum(known.values())}


def _limit_reasons(counts: Mapping[str, int]) -> dict[str, int]:
    """Return the first ``MAX_REASONS`` counts, and the sum of all others as ``other``."""
    known = dict(list(counts.items())[:MAX_REASONS])
    rest = sum(counts.values()) - sum(known.values())
    return known | ({"other": rest} if rest else {})


def _family(metric: Metric, values: Mapping[tuple[str, ...], float]) -> Family:
    make = CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily
    family = make(metric.name, metric.meaning, labels=metric.labels)
    for labels, value in values.items():
        family.add_metric(labels, value)
    return family


def _family_by_label(metric: Metric, values: Mapping[str, float]) -> Family:
    return _family(metric, {(label,): value for label, value in values.items()})


def _family_without_labels(metric: Metric, value: float) -> Family:
    return _family(metric, {(): value})


def _histogram_family(metric: Metric, histogram: DurationHistogram) -> Family:
    family = HistogramMetricFamily(metric.name, metric.meaning)
    family.add_metric((), list(histogram.cumulative()), histogram.sum_s)
    return family


class Exposition:
    """The metrics of one daemon. It has its own registry, because that of the library is shared by all daemons of a
    process.
    """

    def __init__(self, daemon: Collector) -> None:
        self._registry = CollectorRegistry(auto_describe=False)
        self._registry.register(daemon)
        ProcessCollector(registry=self._registry)
        GCCollector(registry=self._registry)

    def response(self, is_openmetrics: bool = False) -> tuple[str, bytes]:
        """Return a content type and a body."""
        if is_openmetrics:
            return openmetrics.CONTENT_TYPE_LATEST, openmetrics.generate_latest(self._registry)
        return exposition.CONTENT_TYPE_PLAIN_0_0_4, exposition.generate_latest(self._registry)
