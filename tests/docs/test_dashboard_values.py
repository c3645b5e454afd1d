"""Each panel of the Grafana dashboard shows the true value, also if several daemons share a log.

Three daemons export all metrics, with several values of each label. ``promtool`` evaluates the queries, and Python
computes what they have to return.
"""

import itertools
import operator
import re
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from tests.docs import DOCS
from tests.support.grafana import Labels, QueryTestCase, Scraped, expectation, input_series, queries
from vizd.diagnosis.verdicts.status import VERDICTS, WRITES
from vizd.monitoring.metric_definitions import METRICS, MetricType

Lines = list[tuple[Labels, float]]

LOGS = {"a": "shared", "b": "shared", "c": "own"}
"""The log of each daemon."""
LOG_METRICS = {
    "events_total",
    "events_lost_total",
    "windows_total",
    "log_events",
    "log_windows",
    "nodes",
    "shards",
    "shards_at_risk",
    "node_led_shards",
    "node_fsync_seconds",
    "node_disk_free_bytes",
    "node_disk_size_bytes",
    "node_disk_probe_seconds",
    "node_requests_per_second",
    "node_operations_per_second",
    "node_request_mean_seconds",
    "findings_open",
    "findings_opened_total",
    "incidents_open",
    "incident_info",
    "rule_has_data",
    "silence_remaining_seconds",
    "node_silence_remaining_seconds",
}
"""Daemons that share a log have the same values of these metrics, so only one of them counts."""
LABEL_VALUES = {
    "severity": ("critical", "warning"),
    "verdict": VERDICTS,
    "writes": WRITES,
    "reason": ("no-majority", "no-leader", "left"),
    "rank": ("0.5", "0.99", "1"),
    "operation": ("write", "read"),
    "status": ("success", "error", "unanswered"),
}
"""The values of the labels that queries select by. All other labels have the values ``x`` and ``y``."""
CONSTANTS = {"build_info": 1, "incident_info": 1, "stale": 0}
"""The metrics that do not get arbitrary values."""
HISTOGRAMS = [metric.name for metric in METRICS if metric.kind == MetricType.HISTOGRAM]
LABEL_NAMES = {
    **{metric.name.removeprefix("norikv_vizd_"): metric.labels for metric in METRICS if metric.name not in HISTOGRAMS},
    "process_resident_memory_bytes": (),
    "process_cpu_seconds_total": (),
    "process_open_fds": (),
    "process_max_fds": (),
}
"""The labels of each metric that is no histogram. The names of the metrics are without the daemon's prefix."""
RATE_INTERVAL_S = 300
STEP_S = 240
MINUTES = 10
"""The length of the series. They cover two steps, and the range of a rate."""
BUCKETS = {
    "a": {"1": 1, "2": 1, "+Inf": 1},
    "b": {"1": 1, "2": 1, "+Inf": 1},
    "c": {"1": 0, "2": 1, "+Inf": 1},
}
"""The histograms of each daemon. Two observe durations up to 1 s, and the third one as many between 1 and 2 s."""
P99_S = 1.97
"""The 99th percentile of ``BUCKETS``."""


def samples(metric: str, daemon: str) -> Iterator[tuple[Labels, int]]:
    """Yield the series of a metric, each with its value; for a counter, its increase in a second."""
    names = LABEL_NAMES[metric]
    choices = [LABEL_VALUES.get(name, ("x", "y")) for name in names]
    owner = LOGS[daemon] if metric in LOG_METRICS else daemon
    for values in itertools.product(*choices):
        labels = dict(zip(names, values, strict=True))
        # The values differ, so that a query that selects or adds the wrong series has a wrong result.
        identity = repr((metric, owner, values)).encode()
        arbitrary = 1 + zlib.crc32(identity) % 997
        yield labels, CONSTANTS.get(metric, arbitrary)


def counted_daemons(metric: str) -> list[str]:
    """Return the daemons whose values of a metric have to be combined."""
    if metric in LOG_METRICS:
        daemon_by_log = {log: daemon for daemon, log in LOGS.items()}
        return list(daemon_by_log.values())
    return list(LOGS)


@dataclass(frozen=True)
class Truth:
    """What one query has to return.

    :ivar by: the labels that distinguish its lines, separated by spaces.
    :ivar where: only series with these labels count. ``|`` separates the values that a label may have.
    :ivar combine: makes one value of the series of a line.
    :ivar seconds: for a counter, the time in which it increases.
    """

    metric: str
    by: str = ""
    where: Labels = field(default_factory=dict)
    combine: Callable[[list[int]], float] = sum
    seconds: int = 1

    def lines(self) -> Lines:
        """Return the labels and the value of each line of the plot."""
        is_histogram = self.metric not in LABEL_NAMES
        if is_histogram:
            return [({}, P99_S)]
        values_by_line = defaultdict(list)
        for daemon in counted_daemons(self.metric):
            for own_labels, value in samples(self.metric, daemon):
                labels = own_labels | {"job": "norikv-vizd", "instance": daemon, "log": LOGS[daemon]}
                if all(labels[name] in values.split("|") for name, values in self.where.items()):
                    line = tuple((name, labels[name]) for name in self.by.split())
                    values_by_line[line].append(value * self.seconds)
        return [(dict(line), self.combine(values)) for line, values in values_by_line.items()]


@dataclass(frozen=True)
class Arithmetic:
    """What a query has to return that computes each line from the same line of two others.

    :ivar combine: if given, makes one value of all lines.
    """

    left: Truth
    operation: Callable[[float, float], float]
    right: Truth
    combine: Callable[[Iterable[float]], float] | None = None

    def lines(self) -> Lines:
        pairs = zip(self.left.lines(), self.right.lines(), strict=True)
        lines = [(labels, self.operation(left, right)) for (labels, left), (_, right) in pairs]
        if self.combine is None:
            return lines
        return [({}, self.combine(value for _, value in lines))]


def share(used: str, limit: str, of_daemon: Callable[[Iterable[float]], float] = max) -> Arithmetic:
    """Return the truth for the share of a limit, on one of the daemons."""
    return Arithmetic(Truth(used, by="instance"), operator.truediv, Truth(limit, by="instance"), combine=of_daemon)


def by_node(metric: str, **where: str) -> Truth:
    return Truth(metric, by="log node number", where=where)


PANELS: dict[str, list[Truth | Arithmetic]] = {
    "Data": [Truth("stale", combine=max)],
    "Nodes dead or unreachable": [Truth("nodes", where={"verdict": "dead|unreachable"})],
    "Nodes missing or partitioned": [Truth("nodes", where={"verdict": "not-reporting|partitioned"})],
    "Shards without writes": [Truth("shards", where={"writes": "no", "reason": "no-majority|no-leader"})],
    "Shards at risk": [Truth("shards_at_risk")],
    "Critical findings": [Truth("findings_open", where={"severity": "critical"})],
    "Open incidents": [Truth("incident_info", by="severity title id instance", combine=max)],
    "Nodes by verdict": [
        Truth("nodes", by="verdict", where={"verdict": "partitioned|not-reporting|unreachable|dead|left"}),
        Truth("nodes", by="verdict", where={"verdict": "up"}),
    ],
    "Shards by writes": [
        Truth("shards", by="writes reason", where={"writes": "no"}),
        Truth("shards_at_risk"),
        Arithmetic(Truth("shards", where={"writes": "unknown"}), operator.sub, Truth("shards_at_risk")),
        Truth("shards", where={"writes": "yes"}),
    ],
    "Open findings": [
        Truth("findings_open", by="severity rule", where={"severity": "critical"}),
        Truth("findings_open", by="severity rule", where={"severity": "warning"}),
    ],
    "Shards with unknown writes, by reason": [Truth("shards", by="reason", where={"writes": "unknown"})],
    "Shards led, by node": [by_node("node_led_shards")],
    "Fsync time (p99), by node": [by_node("node_fsync_seconds", rank="0.99")],
    "Disk probe time, by node": [by_node("node_disk_probe_seconds")],
    "Free disk space, by node": [
        Arithmetic(by_node("node_disk_free_bytes"), operator.truediv, by_node("node_disk_size_bytes"))
    ],
    "Requests, by outcome": [
        Truth("node_requests_per_second", by="status", where={"status": "error|unanswered"}),
        Truth("node_operations_per_second", by="status", where={"status": "unanswered"}),
        Truth("node_requests_per_second", by="status", where={"status": "success"}),
    ],
    "Failed or unanswered writes, by node": [
        by_node("node_operations_per_second", operation="write", status="error|unanswered")
    ],
    "Mean request time, by node": [by_node("node_request_mean_seconds")],
    "Notifications": [Truth("notifications_total", by="line service result", seconds=STEP_S)],
    "Heartbeats": [Truth("heartbeats_total", by="result", seconds=STEP_S)],
    "Silences": [Truth("silence_remaining_seconds", by="log"), by_node("node_silence_remaining_seconds")],
    "Events stored, by type": [Truth("events_total", by="type")],
    "Events lost, by node": [Truth("events_lost_total", by="node", seconds=STEP_S)],
    "Events not stored": [
        Truth("events_invalid_total", seconds=STEP_S),
        Truth("events_unknown_total", seconds=STEP_S),
        Truth("events_duplicate_total", seconds=STEP_S),
    ],
    "WebSocket clients": [Truth("clients", by="encoding")],
    "Lag of clients": [Truth("client_lag_seconds", where={"rank": rank}, combine=max) for rank in ("1", "0.5")],
    "Gaps, by reason": [Truth("gaps_total", by="reason", seconds=STEP_S)],
    "Refusals, by reason": [Truth("refusals_total", by="reason", seconds=STEP_S)],
    "Time until a certificate expires": [
        Truth("certificate_remaining_seconds", by="job instance option"),
        Truth("certificate_warning_seconds", by="job instance option"),
    ],
    "CPU": [Truth("process_cpu_seconds_total", by="job instance")],
    "Memory": [Truth("process_resident_memory_bytes", by="job instance")],
    "Ticks (p99)": [Truth("tick_lateness_seconds"), Truth("tick_duration_seconds")],
    "Use of limits": [
        share("inbox_events", "inbox_limit_events"),
        share("log_bytes", "log_limit_bytes"),
        share("clients", "clients_limit"),
        share("process_open_fds", "process_max_fds"),
    ],
    "Time range of the log": [share("log_oldest_age_seconds", "log_wanted_age_seconds", of_daemon=min)],
    "Errors": [Truth("tick_failures_total", seconds=STEP_S), Truth("archive_errors_total", seconds=STEP_S)],
}
"""By the title of a panel, for each of its queries."""


def series(name: str, daemon: str, labels: Labels, value: int) -> dict[str, str]:
    """Return an input series of ``promtool``, with a sample in each minute."""
    is_counter = name.endswith(("_total", "_bucket"))
    values = f"0+{value * 60}x{MINUTES}" if is_counter else f"{value}x{MINUTES}"
    return input_series(name, daemon, labels, values)


def full_name(metric: str) -> str:
    """Return the exported name for a key of ``LABEL_NAMES``."""
    if metric.startswith("process_"):
        return metric
    return f"norikv_vizd_{metric}"


def all_series() -> Iterator[dict[str, str]]:
    """Yield all that Prometheus has scraped from the three daemons."""
    for daemon, log in LOGS.items():
        yield series("up", daemon, {}, 1)
        # Each daemon has the newest scrape of its log, except "a". So "b" stands for the shared log.
        last_minute = MINUTES - 1 if daemon == "a" else MINUTES
        yield input_series("norikv_vizd_log_info", daemon, {"log": log}, f"1x{last_minute}")
        for metric in LABEL_NAMES.keys() - {"log_info"}:
            for labels, value in samples(metric, daemon):
                yield series(full_name(metric), daemon, labels, value)
        for name in HISTOGRAMS:
            for bound, count in BUCKETS[daemon].items():
                yield series(f"{name}_bucket", daemon, {"le": bound}, count)


def all_expectations() -> list[dict[str, Any]]:
    """Return a test of ``promtool`` for each query of ``PANELS``, at the end of ``all_series``."""
    by_title = queries(step_s=STEP_S, rate_interval_s=RATE_INTERVAL_S)
    return [
        expectation(query, truth.lines(), at_s=MINUTES * 60)
        for title, truths in PANELS.items()
        for query, truth in zip(by_title[title], truths, strict=True)
    ]


class DashboardValuesTests(QueryTestCase):
    def check_all_panels(self, scraped: Scraped) -> None:
        self.assertEqual(queries().keys() ^ PANELS.keys(), set(), "each panel needs an entry in PANELS")
        expectations = all_expectations()
        self.assertEqual([test["expr"] for test in expectations if not test["exp_samples"]], [])
        self.check(scraped, expectations, interval_s=60)

    def test_each_query_returns_the_truth_beside_another_program_in_the_same_job(self) -> None:
        values = {name: 1_000 for name in LABEL_NAMES if name.startswith("process_")} | {"up": 1}
        other_program = [series(name, "other", {}, value) for name, value in values.items()]
        self.check_all_panels([*other_program, *all_series()])

    def test_the_previous_log_of_a_daemon_does_not_count(self) -> None:
        # A Prometheus that restarts together with the daemon does not mark the old series as stale.
        until_restart = f"1x{MINUTES - 2}"
        previous_logs = [input_series("norikv_vizd_log_info", daemon, {"log": "old"}, until_restart) for daemon in LOGS]
        self.check_all_panels([*previous_logs, *all_series()])

    def test_a_new_label_of_the_targets_does_not_double_the_cluster(self) -> None:
        # After a restart of Prometheus with other labels, it has both series for 5 minutes.
        scraped = list(all_series())
        relabelled = [old | {"series": old["series"].replace("{", '{team="db", ')} for old in scraped]
        expectations = [test for test in all_expectations() if "norikv_vizd_log_info" in test["expr"]]
        self.check([*scraped, *relabelled], expectations, interval_s=60)

    def test_a_rate_has_a_value_with_the_scrape_interval_of_the_manual(self) -> None:
        [interval] = re.findall(r"scrape_interval: (\d+)s", (DOCS / "howto/alerts.md").read_text())
        interval_s = int(interval)
        scrapes = MINUTES * 60 // interval_s
        counter = input_series("process_cpu_seconds_total", "a", {}, f"0+{interval_s}x{scrapes}")
        [query] = queries()["CPU"]
        between_scrapes_s = 301
        one_core = expectation(query, [({"job": "norikv-vizd", "instance": "a"}, 1)], at_s=between_scrapes_s)
        build_info = input_series("norikv_vizd_build_info", "a", {}, f"1x{scrapes}")
        self.check([counter, build_info], [one_core], interval_s)
