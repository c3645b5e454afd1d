"""The metrics about the cluster: its verdicts, measurements, findings, incidents and silences.

They are read from the folds, the objects that compute these results from the log. So they are also available for an
incident file, unlike the metrics about the daemon, which are in ``metrics``.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from heapq import nsmallest
from typing import NamedTuple

from prometheus_client.registry import Collector

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.verdicts.status import TALKING, UP, VERDICTS, WRITES_REASONS, NodeStatus, Statuses
from vizd.eventlog.interfaces import ILog
from vizd.folds import Folds
from vizd.monitoring import metric_definitions as defined
from vizd.monitoring.label_values import escape_controls
from vizd.monitoring.metric_definitions import MAX_INCIDENTS, READING_STEP_S, READING_STEPS
from vizd.monitoring.metric_families import Family, Series, series_by_label, series_by_labels, single_series
from vizd.monitoring.tally import Tally
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading
from vizd.state.timeline.reports import Report, sum_of_reports

__all__ = ["ClusterCollector"]

MAX_NODES = 256
"""The number of nodes with series of their own. Each has several, and a scrape delays the reactor."""

_STALE = "stale"
"""The label of nodes that were up, and of shards that took writes, before the daemon became stale."""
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
"""The labels ``operation`` and ``status``, by the field of a ``Requests`` event."""


class _NodeLabels(NamedTuple):
    """The labels of a node. It needs both, because names need not be unique."""

    node: str
    number: str


@dataclass(slots=True, eq=False)
class ClusterCollector(Collector):
    """Collects the metrics of the cluster as of the end of a log. It must be called in the reactor thread.

    :ivar present: knows whether the daemon is stale, that is, has stored nothing for seconds; and the silences.
    :ivar tally: counts the findings that have opened.
    """

    log: ILog
    folds: Folds
    present: Present
    tally: Tally

    def collect(self) -> Iterator[Family]:
        """Yield all metrics except those of ``silence_metrics``, which mean nothing for a file."""
        yield from self._verdict_metrics()
        yield from self._finding_metrics()
        yield from self._incident_metrics()

    def _verdict_metrics(self) -> Iterator[Family]:
        statuses = self.folds.cluster.statuses
        is_stale = self.present.stale is not None
        # A stale daemon no longer reports that nodes and shards are healthy. But it still reports their problems,
        # because alerts would otherwise resolve as if the cluster had recovered.
        yield series_by_label(defined.NODES, _count_nodes(statuses, is_stale))
        yield series_by_labels(defined.SHARDS, _count_shards(statuses, is_stale))
        yield single_series(defined.SHARDS_AT_RISK, len(statuses.shards_at_risk))
        nodes = {} if is_stale else _labelled_nodes(statuses)
        led_shards: Series = {labels: statuses.shards_by_leader[node] for node, labels in nodes.items()}
        yield series_by_labels(defined.LED_SHARDS, led_shards)
        yield from self._reading_metrics(nodes, statuses)

    def _reading_metrics(self, nodes: Mapping[int, _NodeLabels], statuses: Statuses) -> Iterator[Family]:
        """Yield what each of ``nodes`` has measured recently: its fsyncs, its requests and its disk."""
        timeline = self.folds.timeline
        # This makes the values of the current second readable.
        timeline.flush()
        now_ms = self.log.head.end_ms or 0
        recent = {labels: _recent_values(timeline, node, now_ms) for node, labels in nodes.items()}
        readings = {labels: reading for labels, (reading, _) in recent.items()}
        yield series_by_labels(defined.FSYNC, _fsync_durations_s(readings))
        # Other nodes have taken over the requests of one that is down, so a sum would have them twice.
        serving = {labels: readings[labels] for node, labels in nodes.items() if not statuses.nodes[node].is_down}
        yield series_by_labels(defined.REQUESTS, _request_rates(serving))
        yield series_by_labels(defined.OPERATIONS, _operation_rates(serving))
        yield series_by_labels(defined.REQUEST_DURATION, _mean_request_durations_s(serving))
        spaces = {labels: report.space for labels, (_, report) in recent.items() if report.space}
        probes_ms = {labels: report.probe_ms for labels, (_, report) in recent.items() if report.probe_ms is not None}
        yield series_by_labels(defined.DISK_FREE, {labels: free for labels, (free, _, _) in spaces.items()})
        yield series_by_labels(defined.DISK_SIZE, {labels: size for labels, (_, size, _) in spaces.items()})
        yield series_by_labels(defined.DISK_PROBE, {labels: ms / 1_000 for labels, ms in probes_ms.items()})

    def _finding_metrics(self) -> Iterator[Family]:
        # Counted at each scrape, because findings may already be open when the daemon starts.
        open_now = Counter(finding.rule for finding in self.folds.insight.open_findings())
        opened = self.tally.opened_findings
        without_data = self.folds.insight.no_data
        yield series_by_labels(defined.FINDINGS, {(rule.name, rule.severity): open_now[rule.name] for rule in RULES})
        yield series_by_labels(
            defined.FINDINGS_OPENED, {(rule.name, rule.severity): opened[rule.name] for rule in RULES}
        )
        yield series_by_label(defined.RULE_HAS_DATA, {rule.name: rule.name not in without_data for rule in RULES})

    def _incident_metrics(self) -> Iterator[Family]:
        incidents = self.folds.incidents.open_incidents()
        severities = Counter(incident.severity for incident in incidents)
        yield series_by_label(defined.INCIDENTS, {name: severities[name] for name in SEVERITIES})
        info: Series = {(incident.id, incident.severity, incident.title): 1 for incident in incidents[:MAX_INCIDENTS]}
        yield series_by_labels(defined.INCIDENT_INFO, info)

    def silence_metrics(self) -> Iterator[Family]:
        """Yield how long the silences for the cluster and for single nodes still last."""
        # While the daemon is stale, the time of the log stands still, but silences still run out.
        now_ms = max(self.log.head.end_ms or 0, self.present.stale_until_ms)
        cluster_remaining_s = 0.0
        remaining_by_node_s: dict[int, float] = {}
        for silence in self.present.silences:
            remaining_s = (silence.until_ms - now_ms) / 1_000
            # A silence that names no node is for the whole cluster.
            if not silence.nodes:
                cluster_remaining_s = max(cluster_remaining_s, remaining_s)
            for node in silence.nodes:
                remaining_by_node_s[node] = max(remaining_s, remaining_by_node_s.get(node, 0.0))
        yield single_series(defined.SILENCE, cluster_remaining_s)

        series: Series = {}
        if remaining_by_node_s:
            for node, labels in _labelled_nodes(self.folds.cluster.statuses).items():
                if node in remaining_by_node_s:
                    series[labels] = remaining_by_node_s[node]
        yield series_by_labels(defined.NODE_SILENCE, series)


def _count_nodes(statuses: Statuses, is_stale: bool) -> dict[str, int]:
    """Return the number of members by verdict."""
    verdicts = Counter(status.verdict for status in statuses.nodes.values())
    counts = {verdict: verdicts[verdict] for verdict in VERDICTS}
    if is_stale:
        counts[_STALE] = counts[UP]
        counts[UP] = 0
    return counts


def _count_shards(statuses: Statuses, is_stale: bool) -> Series:
    """Return the number of shards by whether they take writes, and by the reason."""
    counts: Series = {}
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


def _recent_values(timeline: Timeline, node: int, now_ms: int) -> tuple[StorageReading, Report]:
    """Return what a node has reported in the last ``READING_STEPS``. The timeline has to be flushed first."""
    reading = StorageReading()
    node_timeline = timeline.nodes.get(node)
    if node_timeline is None:
        return reading, Report()
    current_step = now_ms // 1_000 // READING_STEP_S
    to_s = (current_step + 1) * READING_STEP_S
    from_s = to_s - READING_STEPS * READING_STEP_S
    for _, record in timeline.timely(node, node_timeline.readings, from_s, to_s, READING_STEP_S):
        reading.add_packed(record)
    reports = timeline.timely(node, node_timeline.reports, from_s, to_s, READING_STEP_S)
    return reading, sum_of_reports(record for _, record in reports)


def _fsync_durations_s(readings: Mapping[_NodeLabels, StorageReading]) -> Series:
    """Return p50, p99 and the longest duration, for each node that has fsyncs."""
    series: Series = {}
    for labels, reading in readings.items():
        if reading.bins:
            p50_ms, p99_ms = reading.percentiles(50, 99)
            series[*labels, "0.5"] = p50_ms / 1_000
            series[*labels, "0.99"] = p99_ms / 1_000
            series[*labels, "1"] = reading.longest_ms / 1_000
    return series


def _request_rates(readings: Mapping[_NodeLabels, StorageReading]) -> Series:
    """Return the requests per second by their outcome, for each node that reports requests."""
    series: Series = {}
    for labels, reading in readings.items():
        requests = reading.requests
        if requests is not None:
            series[*labels, "success"] = requests.per_second(requests.succeeded)
            series[*labels, "not_leader"] = requests.per_second(requests.not_leader)
            series[*labels, "error"] = requests.per_second(requests.failed)
    return series


def _operation_rates(readings: Mapping[_NodeLabels, StorageReading]) -> Series:
    """Return the writes and reads per second by their outcome, for each node that tells them apart."""
    series: Series = {}
    for labels, reading in readings.items():
        if reading.operations is not None:
            for name, rate in reading.operations.rates().items():
                operation, status = _OPERATION_LABELS[name]
                series[*labels, operation, status] = rate
    return series


def _mean_request_durations_s(readings: Mapping[_NodeLabels, StorageReading]) -> Series:
    """Return the mean duration of a request, for each node that has answered one."""
    series: Series = {}
    for labels, reading in readings.items():
        if reading.requests is not None and reading.requests.mean_ms is not None:
            series[labels] = reading.requests.mean_ms / 1_000
    return series
