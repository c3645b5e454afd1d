"""The answer to ``/metrics``: the values of the metrics that ``metric_definitions`` declares.

Metrics cause no work for each event. A scrape reads each client and each publisher once, and the totals of everything
else from the counters of the other packages.

All known values of a label exist from the start, with the value 0: Prometheus does not see the increase if a series
starts with 1.
"""

import math
import platform
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from heapq import nsmallest
from typing import NamedTuple

from prometheus_client import exposition
from prometheus_client.gc_collector import GCCollector
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric as Family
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
from vizd.monitoring import metric_definitions as defined
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.metric_definitions import Metric, MetricType
from vizd.monitoring.tally import Tally, escape_controls
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.traffic import SentCounts
from vizd.util.duration_histogram import DurationHistogram
from vizd.verdicts.status import TALKING, UP, VERDICTS, WRITES_REASONS, NodeStatus, Statuses

__all__ = ["MAX_NODES", "DaemonCollector", "Exposition"]

MAX_NODES = 256
"""The number of nodes with series of their own. Each has several, and a scrape delays the reactor."""
MAX_INCIDENTS = 20
"""The number of incidents with a series of their own. More at the same time are one large problem for an operator."""
MAX_REASONS = 100
"""The number of refusal reasons with a series, a few times the number of error codes. More would be an error in the
daemon, and would enlarge each scrape."""

RANKS = (0.5, 0.9, 0.99, 1.0)
"""The percentiles of the lag of clients."""
ENCODINGS = (JSON.name, MESSAGEPACK.name)
CLOSE_CODES = (1000, 1001, 1002, 1003, 1006, 1007, 1008, 1009, 1011, 4008)
"""The codes that the daemon and ordinary clients use. A client may send any of 2,000; the others are one series."""

_STALE = "stale"
_READING_STEP_S = 10
_READING_STEPS = 6
"""The readings of a node count for about a minute. The timeline has records of 10 s, so that few have to be merged."""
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

_Series = dict[tuple[str, ...], float]
"""The values of one metric, by the values of its labels."""


class _NodeLabels(NamedTuple):
    """The labels of a node. It needs both, because names need not be unique."""

    node: str
    number: str


@dataclass(slots=True, eq=False)
class DaemonCollector(Collector):
    """The collector of one daemon. It must be called in the reactor thread.

    :ivar notifications: the counts of the notifier, by the labels of their metric. The notifier updates them.
    :ivar heartbeats: the same for ``--heartbeat-url``.
    """

    config: Config
    status: DaemonStatus
    folds: Folds
    tally: Tally
    notifications: Mapping[tuple[str, ...], float] = field(default_factory=dict)
    heartbeats: Mapping[str, float] = field(default_factory=dict)

    def collect(self) -> Iterator[Family]:
        yield _family(defined.BUILD_INFO, {(__version__, platform.python_version()): 1})
        ready_status, _ = self.status.ready()
        yield _family_without_labels(defined.READY, ready_status == 200)
        yield from self._publisher_metrics()
        yield from self._tick_metrics()
        yield from self._log_metrics()
        yield from self._client_metrics()
        yield _family_without_labels(defined.STALE, self.status.present.stale is not None)
        yield from self._cluster_metrics()
        yield from self._finding_metrics()
        yield from self._incident_metrics()
        yield from self._silence_metrics()
        yield _family(defined.NOTIFICATIONS, self.notifications)
        yield _family_by_label(defined.HEARTBEATS, self.heartbeats)
        archive = self.status.archive
        archive_errors = archive.error_count if archive else 0
        yield _family_without_labels(defined.ARCHIVE_ERRORS, archive_errors)
        yield _family_by_label(defined.REFUSALS, _limit_reasons(self.status.admission.refusals))

    def _publisher_metrics(self) -> Iterator[Family]:
        totals = self.status.registry.totals
        yield _family_by_label(defined.EVENTS, self.tally.events)
        yield _family_without_labels(defined.EVENTS_DUPLICATE, totals.duplicates)
        yield _family_without_labels(defined.EVENTS_INVALID, totals.invalid)
        yield _family_without_labels(defined.EVENTS_UNKNOWN, totals.unknown)
        yield _family_by_label(defined.EVENTS_LOST, self.tally.lost_events)
        yield _family_without_labels(defined.WINDOWS, self.status.log.head.seq)
        silent = [stream.silent for stream in self.status.registry.node_streams()]
        yield _family_by_label(defined.PUBLISHERS, {"connected": silent.count(False), "silent": silent.count(True)})

    def _tick_metrics(self) -> Iterator[Family]:
        yield _histogram_family(defined.TICK_LATENESS, self.status.coalescer.lateness)
        yield _histogram_family(defined.TICK_DURATION, self.status.coalescer.durations)
        yield _family_without_labels(defined.TICK_FAILURES, self.status.coalescer.failures)
        yield _family_without_labels(defined.INBOX_EVENTS, self.status.inbox.event_count)
        yield _family_without_labels(defined.INBOX_LIMIT, Inbox.MAX_EVENTS)

    def _log_metrics(self) -> Iterator[Family]:
        log = self.status.log
        yield _family_by_label(defined.LOG_INFO, {log.epoch.hex(): 1})
        yield _family_without_labels(defined.LOG_BYTES, log.memory_bytes)
        yield _family_without_labels(defined.LOG_LIMIT, self.config.buffer_mb << 20)
        yield _family_without_labels(defined.LOG_WINDOWS, log.head.seq - log.oldest.seq)
        yield _family_without_labels(defined.LOG_EVENTS, log.head.total_events - log.oldest.total_events)
        yield _family_without_labels(defined.LOG_AGE, log.retention_ms / 1_000)
        yield _family_without_labels(defined.LOG_WANTED_AGE, self.config.buffer_minutes * 60)
        yield _family_without_labels(defined.LOG_SHORTENED, log.is_trimmed_by_size)
        stall = self.status.stall
        stalled_s = stall.duration_s if stall else 0
        yield _family_without_labels(defined.LOG_STALLED, stalled_s)
        log_time = self.status.log_time
        ahead_ms = log_time.ahead_ms if log_time else 0
        yield _family_without_labels(defined.LOG_AHEAD, ahead_ms / 1_000)
        yield _family_without_labels(defined.LOG_WAITING, as_stalling(log).waiting_count)

    def _client_metrics(self) -> Iterator[Family]:
        clients = self.status.clients
        traffic = clients.total_traffic()
        encodings = dict.fromkeys(ENCODINGS, 0)
        lags_ms = []
        for encoding, lag_ms in clients.encodings_and_lags():
            encodings[encoding] += 1
            lags_ms.append(lag_ms)
        yield _family_by_label(defined.CLIENTS, encodings)
        yield _family_without_labels(defined.CLIENTS_LIMIT, self.config.max_clients)
        yield _family_by_label(defined.CLIENT_LAG, _lags_by_rank_s(lags_ms))
        yield _family_by_label(defined.GAPS, dict.fromkeys(GAP_REASONS, 0) | traffic.gaps)
        yield _family_by_label(defined.CLOSES, _close_counts(clients.closes))
        sent = {name: traffic.sent.get(name, SentCounts()) for name in ENCODINGS}
        yield _family_by_label(defined.SENT_BYTES, {name: counts.size_bytes for name, counts in sent.items()})
        yield _family_by_label(defined.SENT_FRAMES, {name: counts.frames for name, counts in sent.items()})
        yield _family_by_label(defined.SENT_BATCHES, {name: counts.batches for name, counts in sent.items()})
        yield _family_by_label(defined.SENT_EVENTS, {name: counts.events for name, counts in sent.items()})

    def _cluster_metrics(self) -> Iterator[Family]:
        statuses = self.folds.cluster.statuses
        is_stale = self.status.present.stale is not None
        # A stale daemon withdraws only its good news. Without the problems, alerts would resolve as if the cluster had
        # recovered.
        yield _family_by_label(defined.NODES, _count_nodes(statuses, is_stale))
        yield _family(defined.SHARDS, _count_shards(statuses, is_stale))
        yield _family_without_labels(defined.SHARDS_AT_RISK, len(statuses.shards_at_risk))
        nodes = {} if is_stale else _labelled_nodes(statuses)
        yield _family(defined.LED_SHARDS, {labels: statuses.shards_by_leader[node] for node, labels in nodes.items()})
        yield from self._reading_metrics(nodes)

    def _reading_metrics(self, nodes: Mapping[int, _NodeLabels]) -> Iterator[Family]:
        timeline = self.folds.timeline
        timeline.flush()
        now_ms = self.status.log.head.end_ms or 0
        fsyncs_s: _Series = {}
        request_rates: _Series = {}
        operation_rates: _Series = {}
        mean_durations_s: _Series = {}
        for node, labels in nodes.items():
            reading = _recent_reading(timeline, node, now_ms)
            for rank, seconds in _fsyncs_by_rank_s(reading).items():
                fsyncs_s[*labels, rank] = seconds
            requests = reading.requests
            if requests:
                request_rates[*labels, "success"] = requests.per_second(requests.succeeded)
                request_rates[*labels, "not_leader"] = requests.per_second(requests.not_leader)
                request_rates[*labels, "error"] = requests.per_second(requests.failed)
                if requests.mean_ms is not None:
                    mean_durations_s[labels] = requests.mean_ms / 1_000
            if reading.operations:
                for name, rate in reading.operations.rates().items():
                    operation, status = _OPERATION_LABELS[name]
                    operation_rates[*labels, operation, status] = rate
        yield _family(defined.FSYNC, fsyncs_s)
        yield _family(defined.REQUESTS, request_rates)
        yield _family(defined.OPERATIONS, operation_rates)
        yield _family(defined.REQUEST_DURATION, mean_durations_s)

    def _finding_metrics(self) -> Iterator[Family]:
        # Counted at each scrape, because findings may already be open when the daemon starts.
        open_now = Counter(finding.rule for finding in self.folds.insight.open_findings())
        opened = self.tally.opened_findings
        without_data = self.folds.insight.no_data
        yield _family(defined.FINDINGS, {(rule.name, rule.severity): open_now[rule.name] for rule in RULES})
        yield _family(defined.FINDINGS_OPENED, {(rule.name, rule.severity): opened[rule.name] for rule in RULES})
        yield _family_by_label(defined.RULE_HAS_DATA, {rule.name: rule.name not in without_data for rule in RULES})

    def _incident_metrics(self) -> Iterator[Family]:
        incidents = self.folds.incidents.open_incidents()
        severities = Counter(incident.severity for incident in incidents)
        yield _family_by_label(defined.INCIDENTS, {name: severities[name] for name in SEVERITIES})
        info: _Series = {(incident.id, incident.severity, incident.title): 1 for incident in incidents[:MAX_INCIDENTS]}
        yield _family(defined.INCIDENT_INFO, info)

    def _silence_metrics(self) -> Iterator[Family]:
        present = self.status.present
        now_ms = max(self.status.log.head.end_ms or 0, present.stale_until_ms)
        cluster_remaining_s = 0.0
        remaining_by_node_s: dict[int, float] = {}
        for silence in present.silences:
            remaining_s = (silence.until_ms - now_ms) / 1_000
            if not silence.nodes:
                cluster_remaining_s = remaining_s
            for node in silence.nodes:
                remaining_by_node_s[node] = max(remaining_s, remaining_by_node_s.get(node, 0.0))
        yield _family_without_labels(defined.SILENCE, cluster_remaining_s)

        series: _Series = {}
        if remaining_by_node_s:
            for node, labels in _labelled_nodes(self.folds.cluster.statuses).items():
                if node in remaining_by_node_s:
                    series[labels] = remaining_by_node_s[node]
        yield _family(defined.NODE_SILENCE, series)


def _count_nodes(statuses: Statuses, is_stale: bool) -> dict[str, int]:
    """Return the number of members by verdict."""
    verdicts = Counter(status.verdict for status in statuses.nodes.values())
    counts = {verdict: verdicts[verdict] for verdict in VERDICTS}
    if is_stale:
        counts[_STALE] = counts[UP]
        counts[UP] = 0
    return counts


def _count_shards(statuses: Statuses, is_stale: bool) -> _Series:
    """Return the number of shards by whether they take writes, and by the reason."""
    counts: _Series = {}
    for reason, writes in WRITES_REASONS.items():
        is_withdrawn = is_stale and writes == "yes"
        counts[writes, reason] = 0 if is_withdrawn else statuses.shards_by_reason[reason]
    if is_stale:
        counts["unknown", _STALE] = statuses.count_shards("yes")
    return counts


def _labelled_nodes(statuses: Statuses) -> dict[int, _NodeLabels]:
    """Return the labels of at most ``MAX_NODES`` members. Those that are sending events come first."""

    def order(status: NodeStatus) -> tuple[bool, int]:
        return status.stream != TALKING, status.node

    labels = {}
    for status in nsmallest(MAX_NODES, statuses.nodes.values(), key=order):
        name = escape_controls(status.name or status.label)
        labels[status.node] = _NodeLabels(name, str(status.node))
    return labels


def _recent_reading(timeline: Timeline, node: int, now_ms: int) -> StorageReading:
    """Return what a node has reported in the last 50 to 60 s. The timeline has to be flushed first."""
    reading = StorageReading()
    node_timeline = timeline.nodes.get(node)
    if node_timeline is None:
        return reading
    current_step = now_ms // 1_000 // _READING_STEP_S
    to_s = (current_step + 1) * _READING_STEP_S
    from_s = to_s - _READING_STEPS * _READING_STEP_S
    for _, record in node_timeline.readings.read(from_s, to_s, _READING_STEP_S):
        reading.add_packed(record)
    return reading


def _fsyncs_by_rank_s(reading: StorageReading) -> dict[str, float]:
    """Return p50, p99 and the longest of the fsyncs of a reading; nothing if it has none."""
    if not reading.bins:
        return {}
    p50_ms, p99_ms = reading.percentiles(50, 99)
    return {"0.5": p50_ms / 1_000, "0.99": p99_ms / 1_000, "1": reading.longest_ms / 1_000}


def _lags_by_rank_s(lags_ms: list[int]) -> dict[str, float]:
    """Return the nearest-rank percentiles in seconds, or 0 if there are no clients."""
    sorted_ms = sorted(lags_ms) if lags_ms else [0]
    by_rank_s = {}
    for rank in RANKS:
        index = math.ceil(rank * len(sorted_ms)) - 1
        by_rank_s[f"{rank:g}"] = sorted_ms[index] / 1_000
    return by_rank_s


def _close_counts(closes: Mapping[int, int]) -> dict[str, int]:
    """Return the counts of the ``CLOSE_CODES``, and the sum of all others as ``other``."""
    counts = {str(code): closes.get(code, 0) for code in CLOSE_CODES}
    counts["other"] = sum(closes.values()) - sum(counts.values())
    return counts


def _limit_reasons(refusals: Mapping[str, int]) -> dict[str, int]:
    """Return the first ``MAX_REASONS`` counts, and the sum of all others as ``other``."""
    counts = dict(list(refusals.items())[:MAX_REASONS])
    rest = sum(refusals.values()) - sum(counts.values())
    if rest:
        counts["other"] = rest
    return counts


def _family(metric: Metric, values: Mapping[tuple[str, ...], float]) -> Family:
    """Return a counter or gauge with a series for each key of ``values``, which has the values of its labels."""
    family_type = CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily
    family = family_type(metric.name, metric.meaning, labels=metric.labels)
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
    """The metrics of one daemon and of its process, as text.

    It has its own registry, because that of the library is shared by all daemons of a process.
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
