"""Each panel of the Grafana dashboard shows the true value, also if several daemons share a log.

Three daemons export all metrics, with two values of each label. ``promtool`` evaluates the queries, and Python computes
what they have to return.
"""

import itertools
import json
import re
import tempfile
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from tests.support.promtool import promtool
from vizd.monitoring.metric_definitions import METRICS, MetricType

Labels = dict[str, str]

DASHBOARD = DOCS / "grafana" / "norikv-vizd.json"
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
    "state": ("connected", "silent"),
    "rank": ("0.5", "0.99"),
    "generation": ("1", "2"),
}
"""The values of the labels that queries select by. All other labels have the values ``x`` and ``y``."""
CONSTANTS = {"build_info": 1, "incident_info": 1, "rule_has_data": 0}
"""The metrics that do not get arbitrary values."""
HISTOGRAMS = [metric.name for metric in METRICS if metric.kind == MetricType.HISTOGRAM]
LABEL_NAMES = {
    **{metric.name.removeprefix("norikv_vizd_"): metric.labels for metric in METRICS if metric.name not in HISTOGRAMS},
    "process_resident_memory_bytes": (),
    "process_cpu_seconds_total": (),
    "process_open_fds": (),
    "process_max_fds": (),
    "python_gc_collections_total": ("generation",),
}
"""The labels of each metric that is no histogram. The names of the metrics are without the daemon's prefix."""
RATE_INTERVAL_S = 300
SHORTEST_RATE_INTERVAL_S = 60
"""Grafana's ``$__rate_interval`` for a short time range, with the defaults of a data source."""
MINUTES = 70
"""The length of the series. The longest range of a query is an hour."""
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
    :ivar where: only series with these labels count.
    :ivar combine: makes one value of the series of a line.
    :ivar seconds: for a counter, the time in which it increases.
    """

    metric: str
    by: str = ""
    where: Labels = field(default_factory=dict)
    combine: Callable[[list[int]], float] = sum
    seconds: int = 1

    def lines(self) -> list[tuple[Labels, float]]:
        """Return the labels and the value of each line of the plot."""
        is_histogram = self.metric not in LABEL_NAMES
        if is_histogram:
            return [({}, P99_S)]
        values_by_line = defaultdict(list)
        for daemon in counted_daemons(self.metric):
            for own_labels, value in samples(self.metric, daemon):
                labels = own_labels | {"job": "norikv-vizd", "instance": daemon, "log": LOGS[daemon]}
                if labels.items() >= self.where.items():
                    line = tuple((name, labels[name]) for name in self.by.split())
                    values_by_line[line].append(value * self.seconds)
        return [(dict(line), self.combine(values)) for line, values in values_by_line.items()]


PANELS = {
    "State of the cluster": [Truth("stale", combine=max)],
    "Ready": [Truth("ready", combine=min)],
    "Nodes that publish": [Truth("publishers", where={"state": "connected"})],
    "Events stored": [Truth("events_total")],
    "Dashboards": [Truth("clients")],
    "Critical findings": [Truth("findings_open", where={"severity": "critical"})],
    "Events lost, last hour": [Truth("events_lost_total", seconds=3_600)],
    "Shards by writes": [Truth("shards", by="writes reason"), Truth("shards_at_risk")],
    "Nodes by verdict": [Truth("nodes", by="verdict")],
    "Shards led, by node": [Truth("node_led_shards", by="log node number")],
    "Fsync time, by node": [
        Truth("node_fsync_seconds", by="log node number", where={"rank": "0.99"}),
        Truth("node_fsync_seconds", by="log node number", where={"rank": "0.5"}),
    ],
    "Requests": [
        Truth("node_requests_per_second", by="log node number status"),
        Truth("node_operations_per_second", by="log node number operation status"),
    ],
    "Disk space, by node": [Truth(f"node_disk_{name}_bytes", by="log node number") for name in ("free", "size")],
    "Disk probe time, by node": [Truth("node_disk_probe_seconds", by="log node number")],
    "Mean request time": [Truth("node_request_mean_seconds", by="log node number")],
    "Events by type": [Truth("events_total", by="type")],
    "Events lost, by node": [Truth("events_lost_total", by="node")],
    "Events not stored": [
        Truth("events_duplicate_total"),
        Truth("events_invalid_total"),
        Truth("events_unknown_total"),
    ],
    "Streams of nodes": [Truth("publishers", by="state")],
    "Tick": [Truth("tick_lateness_seconds"), Truth("tick_duration_seconds"), Truth("tick_failures_total")],
    "Inbox": [Truth("inbox_events"), Truth("inbox_limit_events")],
    "Memory of the log": [Truth("log_bytes"), Truth("log_limit_bytes")],
    "Time range of the log": [
        Truth("log_oldest_age_seconds", combine=min),
        Truth("log_wanted_age_seconds", combine=min),
        Truth("log_shortened", combine=max),
    ],
    "Content of the log": [
        Truth("log_events"),
        Truth("log_windows"),
        Truth("windows_total"),
        Truth("log_waiting_windows"),
        Truth("log_stalled_seconds", combine=max),
    ],
    "Connected": [Truth("clients", by="encoding"), Truth("clients_limit")],
    "Lag of dashboards": [Truth("client_lag_seconds", by="rank", combine=max)],
    "Sent": [Truth("sent_bytes_total", by="encoding")],
    "Messages": [Truth("sent_frames_total"), Truth("sent_batches_total"), Truth("sent_events_total")],
    "Gaps, by reason": [Truth("gaps_total", by="reason", seconds=RATE_INTERVAL_S)],
    "Closes, by code": [Truth("client_closes_total", by="code", seconds=RATE_INTERVAL_S)],
    "Findings open": [Truth("findings_open", by="rule severity")],
    "Findings opened": [
        Truth("findings_opened_total", by="rule", seconds=RATE_INTERVAL_S),
        Truth("rule_has_data", combine=len),
    ],
    "Refusals, by reason": [Truth("refusals_total", by="reason")],
    "Incidents open": [Truth("incidents_open", by="severity"), Truth("archive_errors_total", seconds=RATE_INTERVAL_S)],
    "Open incidents": [Truth("incident_info", by="severity title id", combine=max)],
    "Notifications": [
        Truth("notifications_total", by="line service result", seconds=RATE_INTERVAL_S),
        Truth("heartbeats_total", by="result", seconds=RATE_INTERVAL_S),
    ],
    "Silences": [
        Truth("silence_remaining_seconds", by="log"),
        Truth("node_silence_remaining_seconds", by="log node number"),
    ],
    "Time of the log ahead of the clock": [Truth("log_ahead_seconds", by="job instance")],
    "Time until a certificate expires": [
        Truth("certificate_remaining_seconds", by="job instance option"),
        Truth("certificate_warning_seconds", by="job instance option"),
    ],
    "Memory": [Truth("process_resident_memory_bytes", by="job instance")],
    "CPU": [Truth("process_cpu_seconds_total", by="job instance")],
    "Open files and garbage collections": [
        Truth("process_open_fds", by="job instance"),
        Truth("process_max_fds", by="job instance"),
        Truth("python_gc_collections_total", by="job instance generation", where={"generation": "2"}),
        Truth("build_info", by="version"),
    ],
}
"""By the title of a panel, for each of its queries."""


def selector(labels: Labels) -> str:
    """Return labels in the syntax of Prometheus."""
    pairs = [f'{name}="{value}"' for name, value in labels.items()]
    return "{" + ", ".join(pairs) + "}"


def series(name: str, daemon: str, labels: Labels, value: int) -> dict[str, str]:
    """Return an input series of ``promtool``, with a sample in each minute."""
    is_counter = name.endswith(("_total", "_bucket"))
    # For promtool, "0+60x70" starts at 0 and adds 60 seventy times, and "5x70" repeats the value 5.
    values = f"0+{value * 60}x{MINUTES}" if is_counter else f"{value}x{MINUTES}"
    all_labels = labels | {"job": "norikv-vizd", "instance": daemon}
    return {"series": name + selector(all_labels), "values": values}


def full_name(metric: str) -> str:
    """Return the exported name for a key of ``LABEL_NAMES``."""
    if metric.startswith(("process_", "python_")):
        return metric
    return f"norikv_vizd_{metric}"


def all_series() -> Iterator[dict[str, str]]:
    """Yield all that Prometheus has scraped from the three daemons."""
    for daemon, log in LOGS.items():
        yield series("up", daemon, {}, 1)
        yield series("norikv_vizd_log_info", daemon, {"log": log}, 1)
        for metric in LABEL_NAMES.keys() - {"log_info"}:
            for labels, value in samples(metric, daemon):
                yield series(full_name(metric), daemon, labels, value)
        for name in HISTOGRAMS:
            for bound, count in BUCKETS[daemon].items():
                yield series(f"{name}_bucket", daemon, {"le": bound}, count)


def queries(rate_interval_s: int = RATE_INTERVAL_S) -> dict[str, list[str]]:
    """Return the queries of each panel by its title, with values for Grafana's variables."""
    text = DASHBOARD.read_text().replace("$__rate_interval", f"{rate_interval_s}s")
    text = text.replace("$job", ".+").replace("$instance", ".+")
    panels = [panel for panel in json.loads(text)["panels"] if "targets" in panel]
    return {panel["title"]: [target["expr"] for target in panel["targets"]] for panel in panels}


def expectation(query: str, lines: list[tuple[Labels, float]]) -> dict[str, Any]:
    """Return a test of ``promtool``. It compares numbers exactly, so both sides are rounded to hundredths."""
    return {
        "expr": f"round(100 * ({query}))",
        "eval_time": f"{MINUTES}m",
        "exp_samples": [{"labels": selector(labels), "value": round(100 * value)} for labels, value in lines],
    }


class DashboardValuesTests(SynchronousTestCase):
    def check(
        self, input_series: list[dict[str, str]], expectations: list[dict[str, Any]], interval_s: int = 60
    ) -> None:
        test = {"interval": f"{interval_s}s", "input_series": input_series, "promql_expr_test": expectations}
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory) / "test.yml"  # JSON is YAML.
            path.write_text(json.dumps({"evaluation_interval": "1m", "tests": [test]}))
            tested = promtool("test", "rules", path)
        self.assertEqual(tested.returncode, 0, tested.stdout + tested.stderr)

    def check_all_panels(self, input_series: list[dict[str, str]]) -> None:
        by_title = queries()
        self.assertEqual(by_title.keys() ^ PANELS.keys(), set(), "each panel needs an entry in PANELS")
        expectations = [
            expectation(query, truth.lines())
            for title, truths in PANELS.items()
            for query, truth in zip(by_title[title], truths, strict=True)
        ]
        self.check(input_series, expectations)

    def test_each_query_returns_the_truth(self) -> None:
        self.check_all_panels(list(all_series()))

    def test_the_previous_log_of_a_daemon_does_not_count(self) -> None:
        # A Prometheus that restarts together with the daemon does not mark the old series as stale.
        ended = {"values": f"1x{MINUTES - 2}"}
        previous_logs = [series("norikv_vizd_log_info", daemon, {"log": "previous"}, 1) | ended for daemon in LOGS]
        self.check_all_panels([*previous_logs, *all_series()])

    def test_a_rate_has_a_value_with_the_scrape_interval_of_the_manual(self) -> None:
        [interval] = re.findall(r"scrape_interval: (\d+)s", (DOCS / "howto/alerts.md").read_text())
        interval_s = int(interval)
        scrapes = MINUTES * 60 // interval_s
        counter = series("process_cpu_seconds_total", "a", {}, 1) | {"values": f"0+{interval_s}x{scrapes}"}
        [query] = queries(SHORTEST_RATE_INTERVAL_S)["CPU"]
        one_core = expectation(query, [({"job": "norikv-vizd", "instance": "a"}, 1)])
        between_scrapes = {"eval_time": "10m1s"}
        self.check([counter], [one_core | between_scrapes], interval_s)

    def test_a_daemon_that_does_not_answer_is_not_ready_and_does_not_know_the_cluster(self) -> None:
        [ready] = queries()["Ready"]
        [stale] = queries()["State of the cluster"]
        input_series = [
            series("up", "a", {}, 1),
            series("norikv_vizd_ready", "a", {}, 1),
            series("norikv_vizd_stale", "a", {}, 0),
            series("up", "b", {}, 0),
        ]
        self.check(input_series, [expectation(ready, [({}, 0)]), expectation(stale, [({}, 1)])])
