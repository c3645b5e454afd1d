"""All metrics of the daemon, with their types, labels and meanings.

The names follow the conventions of Prometheus: the prefix ``norikv_vizd_``, base units, and the suffix ``_total`` for
counters. ``metrics`` and ``cluster_metrics`` read the values. ``prometheus_client`` adds the metrics of the process and
of Python.
"""

from dataclasses import dataclass
from enum import StrEnum

from vizd.monitoring.tally import Tally

__all__ = ["MAX_INCIDENTS", "METRICS", "READING_STEPS", "READING_STEP_S", "Metric", "MetricType"]

MAX_INCIDENTS = 20
"""The number of incidents with a series of their own. More at the same time are one large problem for an operator."""
READING_STEP_S = 10
"""The measurements of a node are read from records of this length, so that few have to be merged."""
READING_STEPS = 6
"""So many records count, including the unfinished one."""
_RECENTLY = f"in the last {(READING_STEPS - 1) * READING_STEP_S} to {READING_STEPS * READING_STEP_S} s"


class MetricType(StrEnum):
    """The type of a metric."""

    COUNTER = "counter"
    GAUGE = "gauge"
    HISTOGRAM = "histogram"


@dataclass(frozen=True, slots=True)
class Metric:
    """A metric, and its row in ``docs/reference/metrics.md``.

    :ivar name: the exposed name; of a histogram, without ``_bucket``, ``_sum`` and ``_count``.
    :ivar labels: the names of the labels.
    :ivar meaning: the help text: one or two sentences.
    """

    name: str
    kind: MetricType
    labels: tuple[str, ...]
    meaning: str


def _counter(name: str, meaning: str, labels: tuple[str, ...] = ()) -> Metric:
    return Metric(f"norikv_vizd_{name}_total", MetricType.COUNTER, labels, meaning)


def _gauge(name: str, meaning: str, labels: tuple[str, ...] = ()) -> Metric:
    return Metric(f"norikv_vizd_{name}", MetricType.GAUGE, labels, meaning)


def _histogram(name: str, meaning: str) -> Metric:
    return Metric(f"norikv_vizd_{name}", MetricType.HISTOGRAM, (), meaning)


BUILD_INFO = _gauge("build_info", "Always 1. The labels contain the running versions.", labels=("version", "python"))
READY = _gauge("ready", "1 if /ready returns 200, else 0.")

EVENTS = _counter("events", "Events stored in the log.", labels=("type",))
EVENTS_DUPLICATE = _counter("events_duplicate", "Events that were received again. They are stored once.")
EVENTS_INVALID = _counter("events_invalid", "Events rejected because a field was invalid.")
EVENTS_UNKNOWN = _counter("events_unknown", "Events of kinds that this version does not know. They are not stored.")
EVENTS_LOST = _counter(
    "events_lost",
    f"Events that a node dropped or that never arrived. Beyond {Tally.MAX_NODES:,} nodes, further nodes are `other`.",
    labels=("node",),
)
WINDOWS = _counter("windows", "Windows appended to the log.")
PUBLISHERS = _gauge(
    "publishers", "Open streams of nodes. `silent`: the daemon has received nothing for 5 s.", labels=("state",)
)

TICK_LATENESS = _histogram("tick_lateness_seconds", "Delay of a tick beyond --coalesce-ms after the previous tick.")
TICK_DURATION = _histogram("tick_duration_seconds", "Duration of a tick, which appends the received events to the log.")
TICK_FAILURES = _counter("tick_failures", "Failed ticks. Their events are lost, and the daemon logs the error.")
INBOX_EVENTS = _gauge("inbox_events", "Events that are waiting for the next tick.")
INBOX_LIMIT = _gauge("inbox_limit_events", "Number of waiting events at which the daemon stops reading from nodes.")

LOG_INFO = _gauge("log_info", "Always 1. Daemons that share a log in Redis have the same label.", labels=("log",))
LOG_BYTES = _gauge("log_bytes", "Estimated size of the log, in memory or on disk.")
LOG_LIMIT = _gauge("log_limit_bytes", "Maximum size of the log (--buffer-mb).")
LOG_WINDOWS = _gauge("log_windows", "Windows in the log.")
LOG_EVENTS = _gauge("log_events", "Events in the log.")
LOG_AGE = _gauge("log_oldest_age_seconds", "Time range of the log.")
LOG_WANTED_AGE = _gauge("log_wanted_age_seconds", "Configured time range of the log (--buffer-minutes).")
LOG_SHORTENED = _gauge("log_shortened", "1 if --buffer-mb limits the log, 0 if --buffer-minutes does.")
LOG_STALLED = _gauge("log_stalled_seconds", "Time since the daemon could last store a window; 0 if it can.")
LOG_AHEAD = _gauge("log_ahead_seconds", "How far the time of the log is ahead of the clock, after that has gone back.")
LOG_WAITING = _gauge("log_waiting_windows", "Windows that are waiting to be stored.")

CLIENTS = _gauge("clients", "Connected WebSocket clients.", labels=("encoding",))
CLIENTS_LIMIT = _gauge("clients_limit", "Maximum number of clients (--max-clients).")
CLIENT_LAG = _gauge(
    "client_lag_seconds",
    "Lag of clients: how long the oldest window that is not sent to a client has been in the log. Messages that wait in"
    " socket buffers or in the client do not count, so a slow client can have no lag. `rank` 0.5 is the median of all"
    " clients, and 1 the highest lag. A paused client has no lag.",
    labels=("rank",),
)
GAPS = _counter("gaps", "Gaps reported to clients.", labels=("reason",))
CLOSES = _counter("client_closes", "Closed connections of clients, by WebSocket close code.", labels=("code",))
SENT_BYTES = _counter(
    "sent_bytes", "Bytes sent to clients, without the framing of WebSocket and TLS.", labels=("encoding",)
)
SENT_FRAMES = _counter("sent_frames", "Messages sent to clients.", labels=("encoding",))
SENT_BATCHES = _counter("sent_batches", "Messages with events that were sent to clients.", labels=("encoding",))
SENT_EVENTS = _counter("sent_events", "Events sent to clients.", labels=("encoding",))

STALE = _gauge("stale", "1 while the daemon stores no new events, so that the state of the cluster is not known.")
NODES = _gauge(
    "nodes",
    "Members of the cluster by their verdict, see docs/reference/verdicts.md. While the daemon is stale, those that"
    " were `up` count as `stale`.",
    labels=("verdict",),
)
SHARDS = _gauge(
    "shards",
    "Shards by whether they take writes, and the reason; see docs/reference/verdicts.md. While the daemon is stale,"
    " those that took writes count as `unknown`, with the reason `stale`.",
    labels=("writes", "reason"),
)
SHARDS_AT_RISK = _gauge("shards_at_risk", "Shards whose `writes` is `unknown`, and that probably take no writes.")
LED_SHARDS = _gauge("node_led_shards", "Shards that a node leads.", labels=("node", "number"))
FSYNC = _gauge(
    "node_fsync_seconds",
    f"Duration of the fsyncs of a node {_RECENTLY}. `rank` 0.5 is the median, and 1 the slowest. A node"
    " without fsyncs has no series.",
    labels=("node", "number", "rank"),
)
DISK_FREE = _gauge("node_disk_free_bytes", f"Free space by the last probe {_RECENTLY}.", labels=("node", "number"))
DISK_SIZE = _gauge("node_disk_size_bytes", "Size of the disk that a node probes.", labels=("node", "number"))
DISK_PROBE = _gauge("node_disk_probe_seconds", f"The longest disk probe {_RECENTLY}.", labels=("node", "number"))
REQUESTS = _gauge(
    "node_requests_per_second",
    f"gRPC requests that a watched node has answered {_RECENTLY}. `status` is `success`, `not_leader` or `error`.",
    labels=("node", "number", "status"),
)
OPERATIONS = _gauge(
    "node_operations_per_second",
    "The requests of a watched node by `operation`: `write` or `read`. `status` can also be `unanswered`: they hang,"
    " were cancelled or were invalid.",
    labels=("node", "number", "operation", "status"),
)
REQUEST_DURATION = _gauge(
    "node_request_mean_seconds",
    "Mean duration of the requests of a watched node. A node without requests has no series.",
    labels=("node", "number"),
)

FINDINGS = _gauge("findings_open", "Open findings, see docs/reference/insight.md.", labels=("rule", "severity"))
FINDINGS_OPENED = _counter(
    "findings_opened", "Findings opened since the start of the daemon.", labels=("rule", "severity")
)
INCIDENTS = _gauge("incidents_open", "Open incidents.", labels=("severity",))
INCIDENT_INFO = _gauge(
    "incident_info",
    f"Always 1. There is a series for each open incident, but for at most {MAX_INCIDENTS}: the worst ones, and of these"
    " the newest.",
    labels=("id", "severity", "title"),
)
PAGES = _gauge(
    "pages_open",
    "Series of `norikv_vizd_page_info`. It is missing after a start, until the daemon has read its earlier pages."
    " `log` is that of `norikv_vizd_log_info`.",
    labels=("log",),
)
PAGE_INFO = _gauge(
    "page_info",
    "Always 1. There is a series for each page of an open incident, after silences; see docs/howto/alerts.md. Only"
    " its label `log` can change. Labels without a value are left out.",
    labels=("cluster", "incident", "page", "severity", "title", "description", "cause", "nodes", "link", "log"),
)
SILENCE = _gauge("silence_remaining_seconds", "Time until the silence for the whole cluster ends; 0 without one.")
NODE_SILENCE = _gauge(
    "node_silence_remaining_seconds",
    "Time until the last silence that names a node ends. A node without one has no series.",
    labels=("node", "number"),
)
NOTIFICATIONS = _counter(
    "notifications",
    "Messages to the receiver in a line of --notify-file. `result` is `sent` once no recipient is left out, `failed`"
    " for each attempt, or `dropped` for an incident whose end it has not accepted for a day. `receiver` is the"
    " name in the line, if it has one.",
    labels=("line", "service", "result", "receiver"),
)
HEARTBEATS = _counter(
    "heartbeats",
    "Requests to --heartbeat-url. `result` is `sent`, `failed`, or `withheld` for each minute in which the daemon could"
    " not store, judge or notify.",
    labels=("result",),
)
CERTIFICATE_REMAINING = _gauge(
    "certificate_remaining_seconds",
    "Time until the certificate in use, or a CA in its chain, expires; negative after that."
    " Without TLS there is no series.",
    labels=("option",),
)
CERTIFICATE_WARNING = _gauge(
    "certificate_warning_seconds",
    "The remaining time at which the daemon warns about this certificate.",
    labels=("option",),
)
ARCHIVE_ERRORS = _counter("archive_errors", "Failures to write, read or delete a file of the archive of incidents.")
RULE_HAS_DATA = _gauge(
    "rule_has_data", "1 if the rule has received input. With 0 it cannot detect anything.", labels=("rule",)
)

REFUSALS = _counter("refusals", "Refused requests, connections and streams, by error code.", labels=("reason",))

METRICS = tuple(value for value in vars().values() if isinstance(value, Metric))
"""All metrics above, in their order, which is also that of the table in the manual."""
