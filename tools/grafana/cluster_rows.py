"""The rows of the dashboard about the cluster. The first one fills the first screen."""

from tools.grafana import colors
from tools.grafana.panels import Bars, IncidentTable, Lines, Row, Series, Tile
from tools.grafana.queries import DataState, data_state, if_current, log_highest, log_latest, log_lowest, positive_sums
from vizd.diagnosis.verdicts.status import WRITES_REASONS

__all__ = ["CLUSTER_ROWS", "by_node"]

_PLANNED_STOP = -1
"""The value of the tile "Shards without writes" if only shards whose nodes have all left take no writes."""
_WORST_OF_A_BAR = "A bar of several scrapes has the worst value of each series, so a stack can differ from the total."
_ONLY_WATCHED = "No request was reported in this time. Only watched nodes (--watch) report them."
_ONLY_PROBED = "No probe of a disk was reported in this time. Probes are optional."


def by_node(query: str) -> Series:
    """Return a series for each node, from a query whose results have ``log``, ``node`` and ``number``."""
    return Series(
        query=f"sum by (log, node, number) ({query})",
        legend="{{node}} (#{{number}})",
        color=("number", colors.NODES),
    )


def _count(name: str, *matchers: str) -> str:
    """Return the latest sum of a metric over all clusters."""
    return f"sum({log_latest(name, *matchers)})"


def _problems(count: str, all_clear: str = "vector(0)") -> str:
    """Return the query of a tile: a count above 0, and otherwise ``all_clear``, but only while the data is current.

    A stale daemon keeps its last problems, because nothing shows that they are over. So does the tile.
    """
    return f"{count} > 0 or {if_current(all_clear)}"


def _dead_nodes() -> str:
    dead = _count("nodes", 'verdict=~"dead|unreachable"')
    missing = _count("nodes", 'verdict="not-reporting"')
    return _problems(dead, all_clear=f"vector(0) unless {missing} > 0")


def _shards_without_writes() -> str:
    stopped = _count("shards", 'writes="no"', 'reason!="left"')
    left = _count("shards", 'reason="left"')
    writing = _count("shards", 'writes="yes"')
    at_risk = _count("shards_at_risk")
    planned_stop = f"vector({_PLANNED_STOP}) and {left} > 0"
    none_stopped = f"vector(0) and {writing} > 0"
    return _problems(stopped, all_clear=f"({planned_stop} or {none_stopped}) unless {at_risk} > 0")


def _open_incidents() -> str:
    incidents = f"max by (severity, title, id, instance) ({log_latest('incident_info')})"
    # Without this row, a daemon that is down would leave the same empty table as a healthy cluster.
    warning = f"({data_state()}) > {DataState.CURRENT}"
    texts = {"severity": "unknown", "title": "Incidents can be missing here. See the tile Data."}
    for label, text in texts.items():
        warning = f'label_replace({warning}, "{label}", "{text}", "", "")'
    return f"{incidents} or {warning}"


def _shards_by_writes() -> list[Series]:
    stopped = log_highest("shards", 'writes="no"')
    unknown = log_highest("shards", 'writes="unknown"')
    writing = log_lowest("shards", 'writes="yes"')
    at_risk = log_highest("shards_at_risk")
    stop_colors = {"no-majority": colors.CRITICAL, "no-leader": "dark-red", "left": colors.NEUTRAL}
    return [
        Series(positive_sums("writes, reason", stopped), "{{writes}}: {{reason}}", ("reason", stop_colors)),
        Series(f"sum({at_risk}) > 0", "unknown: at risk", colors.WARNING),
        Series(f"sum({unknown}) - sum({at_risk}) > 0", "unknown: other", colors.UNKNOWN),
        Series(f"sum({writing}) > 0", "yes", colors.HEALTHY),
    ]


def _nodes_by_verdict() -> list[Series]:
    not_up = log_highest("nodes", 'verdict!="up"')
    up = log_lowest("nodes", 'verdict="up"')
    return [
        Series(positive_sums("verdict", nodes), "{{verdict}}", ("verdict", colors.VERDICTS)) for nodes in (not_up, up)
    ]


def _findings(matcher: str) -> Series:
    findings = log_highest("findings_open", matcher)
    return Series(positive_sums("severity, rule", findings), "{{severity}}: {{rule}}", ("severity", colors.SEVERITIES))


def _unknown_shards() -> Series:
    unknown = log_highest("shards", 'writes="unknown"')
    reasons = [reason for reason, writes in WRITES_REASONS.items() if writes == "unknown"]
    reason_colors = colors.neutral_colors(reasons) | {"stale": colors.UNKNOWN}
    return Series(positive_sums("reason", unknown), "{{reason}}", ("reason", reason_colors))


def _requests_by_status() -> list[Series]:
    not_served = log_highest("node_requests_per_second", 'status!="success"')
    unanswered = log_highest("node_operations_per_second", 'status="unanswered"')
    served = log_lowest("node_requests_per_second", 'status="success"')
    return [
        Series(f"sum by (status) ({requests})", "{{status}}", ("status", colors.STATUSES))
        for requests in (not_served, unanswered, served)
    ]


_END_OF_RANGE = Row(
    id=1,
    title="At the end of the time range",
    panels=[
        Tile(
            id=44,
            title="Data",
            shows="Whether the state of the cluster at the end of the time range is known. With several daemons, the "
            "worst one counts. This does not say that the cluster is healthy.",
            worry="If it is not `current`, an outage can be missing from all panels. `no data`: the time range ends "
            "in the future, as after zooming out or with Today. Or no daemon has answered in this range or the last "
            "day, or Prometheus has no such target at its end. `stale`: a daemon stores no new events, and its "
            "/health has the reason. `outdated`: the last scrape of a daemon is over 150 s old. `no answer`: a "
            "scrape has failed. `no nodes`: a daemon knows no node. If another daemon shares the log, select it in "
            "Instance.",
            query=data_state(),
            words={
                # Not green, because it is also current during an outage.
                DataState.CURRENT: ("current", colors.NEUTRAL),
                DataState.NO_NODES: ("no nodes", colors.UNKNOWN),
                DataState.STALE: ("stale", colors.CRITICAL),
                DataState.OUTDATED: ("outdated", colors.CRITICAL),
                DataState.NO_ANSWER: ("no answer", colors.CRITICAL),
                DataState.NO_TARGET: ("no data", colors.CRITICAL),
            },
            width=4,
        ),
        Tile(
            id=50,
            title="Nodes dead or unreachable",
            shows="Nodes that send no data, and whose failure is confirmed. Instead of 0, it says `not known` while a "
            "node is missing, or the data is not current.",
            worry="Above 0. `vizctl incidents` names the nodes, and says what to do.",
            query=_dead_nodes(),
        ),
        Tile(
            id=51,
            title="Nodes missing or partitioned",
            shows="Nodes that send no data although their failure is not confirmed (`not-reporting`), and nodes that "
            "are cut off from the others (`partitioned`). A member that has never published counts as missing.",
            worry="Above 0 for longer than a restart takes, unless you know that a node does not publish.",
            query=_problems(_count("nodes", 'verdict=~"not-reporting|partitioned"')),
            color=colors.WARNING,
        ),
        Tile(
            id=52,
            title="Shards without writes",
            shows="Shards that have no majority or no leader. Instead of 0, it says `not known` while a shard is at "
            "risk, no shard is known to take writes, or the data is not current. `planned stop`: all nodes of some "
            "shards have left in order.",
            worry="Above 0: clients can't write to these shards. `vizctl incidents` shows the cause.",
            query=_shards_without_writes(),
            words={_PLANNED_STOP: ("planned stop", colors.NEUTRAL)},
        ),
        Tile(
            id=53,
            title="Shards at risk",
            shows="Further shards that probably take no writes, although the daemon has no proof.",
            worry="Above 0. Try a write. `vizctl incidents` shows the evidence.",
            query=_problems(_count("shards_at_risk")),
            color=colors.WARNING,
        ),
        Tile(
            id=6,
            title="Critical findings",
            shows="The critical problems that last at the end of the time range, including silenced ones. An incident "
            "combines related findings, and can stay open and critical after they have ended.",
            worry="Above 0, even if all other tiles are green: a disk may be filling up, or writes may be lost.",
            query=_problems(_count("findings_open", 'severity="critical"')),
            width=4,
            height=6,
        ),
        IncidentTable(
            id=35,
            title="Open incidents",
            shows="The open incidents, at most 20 for each cluster. The built-in page of the daemon in `instance` has "
            "their cause, their impact and what to do. So does `vizctl incidents`.",
            worry="A critical incident, unless its problems are over. It stays open for some time after that, so "
            "compare it with the tiles.",
            empty="No open incident is reported.",
            query=_open_incidents(),
            width=20,
            height=6,
        ),
        Bars(
            id=38,
            title="Nodes by verdict",
            shows=f"The members of the cluster. A stale daemon counts those that were up as `stale`. {_WORST_OF_A_BAR}",
            worry="Red or orange. Nodes that have `left` were stopped in order.",
            empty="No daemon has reported a node in this time.",
            series=_nodes_by_verdict(),
            width=12,
        ),
        Bars(
            id=37,
            title="Shards by writes",
            shows=f"Whether the shards take writes. Click a name in the legend to see it alone. {_WORST_OF_A_BAR}",
            worry="Red or orange. Grey means that the daemon has no evidence either way, as in an election.",
            empty="No daemon has reported a shard in this time.",
            series=_shards_by_writes(),
            width=12,
        ),
    ],
)

_CLUSTER = Row(
    id=36,
    title="The cluster",
    panels=[
        Bars(
            id=27,
            title="Open findings",
            shows="The problems that the daemon has detected, by their rule. A bar has the highest count of each rule.",
            worry="Red. docs/howto/runbook.md has a section for each rule.",
            empty="No finding was reported in this time.",
            series=[_findings('severity="critical"'), _findings('severity!="critical"')],
        ),
        Bars(
            id=55,
            title="Shards with unknown writes, by reason",
            shows="Why the daemon can't say whether a shard takes writes; see docs/reference/verdicts.md. A bar has "
            "the highest count of each reason.",
            worry="`stalled`, `failing` and `recovering` mean that the shards are at risk, and other reasons can, as "
            "*Shards by writes* shows. `quiet`, `not-open` and `partly-open` are normal for shards without clients.",
            empty="No such shard was reported in this time.",
            series=[_unknown_shards()],
        ),
        Bars(
            id=39,
            title="Shards led, by node",
            shows="How the leaders of the shards are spread over the nodes, at the end of each bar.",
            worry="The stack becomes lower, so shards have no known leader. Or the shares keep changing.",
            empty="No daemon has reported a node in this time.",
            series=[by_node(log_latest("node_led_shards"))],
        ),
        Lines(
            id=40,
            title="Fsync time (p99), by node",
            shows="The 99th percentile of the fsyncs of a node in the last minute.",
            worry="Above 100 ms, which is the default of the rule `fsync-slow`. Or one node is far above the others.",
            empty="No fsync was reported in this time. Watched nodes report none.",
            series=[by_node(log_highest("node_fsync_seconds", 'rank="0.99"'))],
            unit="s",
            least_top=0.01,
        ),
        Lines(
            id=49,
            title="Disk probe time, by node",
            shows="The longest probe of a node's disk in the last minute. A probe is a small write with an fsync.",
            worry="Above 100 ms. A probe that hangs opens the finding `disk-hanging`.",
            empty=_ONLY_PROBED,
            series=[by_node(log_highest("node_disk_probe_seconds"))],
            unit="s",
            least_top=0.01,
        ),
        Lines(
            id=48,
            title="Free disk space, by node",
            shows="The share of a node's disk that is free.",
            worry="Below 5 %, or if it falls steadily. NoriKV needs 256 MiB for each shard that it opens.",
            empty=_ONLY_PROBED,
            series=[by_node(f"{log_lowest('node_disk_free_bytes')} / {log_highest('node_disk_size_bytes')}")],
            unit="percentunit",
        ),
        Bars(
            id=41,
            title="Requests, by outcome",
            shows="The gRPC requests per second of all watched nodes, as a mean of the last minute. A dead node keeps "
            "its rate for up to a minute. A bar of several scrapes adds the nodes' peaks, which can be of different "
            "moments. So it can show more errors per second than the cluster ever had. For `success`, it adds the "
            "nodes' lowest rates.",
            worry="`error` appears, or `success` falls. `unanswered` requests hang, or were cancelled or invalid. "
            "`not_leader` is normal if clients then try another node.",
            empty=_ONLY_WATCHED,
            series=_requests_by_status(),
            unit="reqps",
        ),
        Bars(
            id=56,
            title="Failed or unanswered writes, by node",
            shows="The writes per second that a watched node has answered with an error, or not at all, as a mean of "
            f"the last minute. {_WORST_OF_A_BAR}",
            worry="Any that last. NoriKV also counts no answer for invalid, cancelled and repeated writes.",
            empty=_ONLY_WATCHED,
            series=[
                by_node(log_highest("node_operations_per_second", 'operation="write"', 'status=~"error|unanswered"'))
            ],
            unit="reqps",
        ),
        Lines(
            id=42,
            title="Mean request time, by node",
            shows="The mean duration of the gRPC requests that a watched node has answered in the last minute.",
            worry="It rises without more requests, or one node is far above the others.",
            empty=_ONLY_WATCHED,
            series=[by_node(log_highest("node_request_mean_seconds"))],
            unit="s",
            least_top=0.01,
        ),
    ],
)

CLUSTER_ROWS = (_END_OF_RANGE, _CLUSTER)
