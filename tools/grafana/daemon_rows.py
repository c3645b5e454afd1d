"""The rows of the dashboard about the daemon itself. They are collapsed, because an outage rarely needs them."""

from tools.grafana import colors
from tools.grafana.cluster_rows import by_node
from tools.grafana.panels import Bars, Lines, Row, Series
from tools.grafana.queries import (
    highest_in_step,
    increase_in_step,
    log_increase,
    log_latest,
    metric,
    of_daemons,
    p99,
    positive_sums,
    rate,
    selected,
)
from vizd.events.catalogue import TYPES

__all__ = ["DAEMON_ROWS"]

_GAP_COLORS = {
    "slow": colors.WARNING,
    "trimmed": "dark-orange",
    "budget": "super-light-orange",
    "corrupt": colors.CRITICAL,
    "paused": colors.NEUTRAL,
    "restart": colors.SECOND_NEUTRAL,
}
_REFUSAL_COLORS = colors.neutral_colors(
    ["UNAUTHENTICATED", "wrong_tokens", "host", "origin", "max_clients", "busy", "rate", "not_found", "grpc_token"]
)
"""For the frequent reasons. Shades of one colour, which the others get, are hard to tell apart."""


def _counts(counter_name: str, by: str = "") -> str:
    """Return how many events all daemons have counted in each step. Steps without any are left out."""
    return positive_sums(by, increase_in_step(metric(counter_name)))


def _share(used: str, limit: str) -> str:
    """Return the share of a limit that is in use, on the daemon that is nearest to it."""
    return f"max(({highest_in_step(used)}) / {limit})"


def _client_share() -> str:
    clients = f"sum without (encoding) ({highest_in_step(metric('clients'))})"
    return f"max({clients} / {metric('clients_limit')})"


def _lag(rank: str) -> str:
    lags = metric("client_lag_seconds", f'rank="{rank}"')
    return f"max({highest_in_step(lags)})"


_NOTIFICATIONS = Row(
    id=26,
    title="The daemon: notifications",
    is_collapsed=True,
    panels=[
        Bars(
            id=43,
            title="Notifications",
            shows="The messages to the receiver in each line of --notify-file. `failed` counts each attempt, and "
            "`dropped` each incident whose end a receiver has not accepted for a day.",
            worry="Red: this receiver may have missed an incident. The log output of the daemon has the reason.",
            empty="No message was reported in this time. Messages need --notify-file.",
            series=[
                Series(
                    query=_counts("notifications_total", by="line, service, result"),
                    legend="{{service}} (line {{line}}): {{result}}",
                    color=("result", colors.RESULTS),
                )
            ],
        ),
        Bars(
            id=57,
            title="Heartbeats",
            shows="The requests to --heartbeat-url, one each minute.",
            worry="`failed`: check the URL and the network. `withheld`: the daemon can't store, judge or notify.",
            empty="No heartbeat was reported in this time. Heartbeats need --heartbeat-url.",
            series=[Series(_counts("heartbeats_total", by="result"), "{{result}}", ("result", colors.RESULTS))],
        ),
        Lines(
            id=45,
            title="Silences",
            shows="The time until a silence ends. It holds back notifications about the cluster or about a node.",
            worry="A silence lasts longer than the planned work. `vizctl status` lists the silences.",
            empty="No silence was reported in this time.",
            series=[
                Series(
                    query=positive_sums("log", log_latest("silence_remaining_seconds")),
                    legend="the whole cluster",
                    color="text",
                ),
                by_node(log_latest("node_silence_remaining_seconds")),
            ],
            unit="s",
        ),
    ],
)

_EVENTS = Row(
    id=8,
    title="The daemon: events",
    is_collapsed=True,
    panels=[
        Bars(
            id=9,
            title="Events stored, by type",
            shows="The events per second that the daemon stores in its log.",
            worry="The rate falls to 0 while the nodes have clients, or it rises until ticks are late.",
            series=[
                Series(
                    query=f"sum by (type) ({log_latest('events_total', is_rate=True)})",
                    legend="{{type}}",
                    color=("type", colors.neutral_colors(event_type.name for event_type in TYPES)),
                )
            ],
            unit="eps",
        ),
        Bars(
            id=10,
            title="Events lost, by node",
            shows="Events that a node has dropped, or that never arrived. If daemons share a log, one loss can be in "
            "two bars.",
            worry="Any: findings can be incomplete for this time. /api/coverage has the time ranges.",
            empty="No loss was reported in this time.",
            series=[Series(positive_sums("node", log_increase("events_lost_total")), "{{node}}")],
            shades=colors.WARNING,
        ),
        Bars(
            id=11,
            title="Events not stored",
            shows="Events that the daemon has received, and has left out of its log.",
            worry="`invalid`: a publisher has a bug. `unknown kind`: a node is newer than the daemon. Events that are "
            "`sent again` are normal after a reconnect, and are stored once.",
            empty="No such event was reported in this time.",
            series=[
                Series(_counts("events_invalid_total"), "invalid", colors.CRITICAL),
                Series(_counts("events_unknown_total"), "unknown kind", colors.WARNING),
                Series(_counts("events_duplicate_total"), "sent again", colors.NEUTRAL),
            ],
        ),
    ],
)

_CLIENTS = Row(
    id=19,
    title="The daemon: clients",
    is_collapsed=True,
    panels=[
        Bars(
            id=20,
            title="WebSocket clients",
            shows="The connected dashboards and programs, by their encoding.",
            worry="The number keeps rising: a program may leak connections. /api/stats lists the clients.",
            series=[
                Series(
                    query=f"sum by (encoding) ({metric('clients')})",
                    legend="{{encoding}}",
                    color=("encoding", colors.neutral_colors(["json", "messagepack"])),
                )
            ],
        ),
        Lines(
            id=21,
            title="Lag of clients",
            shows="How long events wait in the log until they are sent to a WebSocket client. With several daemons, "
            "the highest value counts.",
            worry="The median stays above a second: the daemon or its network is overloaded. If only the highest lag "
            "rises, some clients are too slow.",
            series=[
                Series(_lag(rank="1"), "highest", colors.SECOND_NEUTRAL),
                Series(_lag(rank="0.5"), "median", colors.NEUTRAL),
            ],
            unit="s",
        ),
        Bars(
            id=24,
            title="Gaps, by reason",
            shows="How often the daemon has told a WebSocket client that it misses events.",
            worry="`corrupt`: the log is damaged on disk. Repeated `slow`, `trimmed` or `budget`: a client does not "
            "keep up with its stream.",
            empty="No gap was reported in this time.",
            series=[Series(_counts("gaps_total", by="reason"), "{{reason}}", ("reason", _GAP_COLORS))],
        ),
        Bars(
            id=29,
            title="Refusals, by reason",
            shows="Refused requests, connections and streams. docs/reference/security.md explains the reasons.",
            worry="They keep coming: a node or a client has a wrong token or address, or a limit is reached.",
            empty="No refusal was reported in this time.",
            series=[Series(_counts("refusals_total", by="reason"), "{{reason}}", ("reason", _REFUSAL_COLORS))],
            shades=colors.WARNING,
            width=12,
        ),
        Lines(
            id=47,
            title="Time until a certificate expires",
            shows="For each option with a certificate, the time until it or a CA in its chain expires.",
            worry="It reaches the orange line, at which the daemon warns. Below 0, new connections fail.",
            empty="No certificate was reported in this time. Only a daemon with TLS has one.",
            series=[
                Series(metric("certificate_remaining_seconds"), "{{instance}} {{option}}"),
                Series(metric("certificate_warning_seconds"), "{{instance}} {{option}}: warning", colors.WARNING),
            ],
            unit="s",
            width=12,
        ),
    ],
)

_PROCESS = Row(
    id=30,
    title="The daemon: load and errors",
    is_collapsed=True,
    panels=[
        Lines(
            id=32,
            title="CPU",
            shows="The CPU time of each daemon, as a share of one core.",
            worry="Near 100 %, because the daemon uses little more than one core.",
            series=[Series(of_daemons(rate(selected("process_cpu_seconds_total"))), "{{instance}}")],
            unit="percentunit",
        ),
        Lines(
            id=31,
            title="Memory",
            shows="The resident memory of each daemon. It rises until the log is full.",
            worry="It exceeds --buffer-mb by more than 384 MiB, and so nears the recommended limit.",
            series=[Series(of_daemons(selected("process_resident_memory_bytes")), "{{instance}}")],
            unit="bytes",
        ),
        Lines(
            id=13,
            title="Ticks (p99)",
            shows="How late a tick starts, and how long it takes. A tick appends the received events to the log.",
            worry="The delay stays above 250 ms: the daemon or its machine is overloaded, and dashboards are late.",
            series=[
                Series(p99("tick_lateness_seconds"), "delay", colors.SECOND_NEUTRAL),
                Series(p99("tick_duration_seconds"), "duration", colors.NEUTRAL),
            ],
            unit="s",
            least_top=0.05,
        ),
        Lines(
            id=58,
            title="Use of limits",
            shows="How much of each limit is in use. With several daemons, the highest share counts.",
            worry="The inbox stays above 50 %: the disk or Redis is too slow. Clients or open files near 100 %: new "
            "connections are refused. A log at 100 % only keeps less history.",
            series=[
                Series(_share(metric("inbox_events"), metric("inbox_limit_events")), "inbox", colors.SECOND_NEUTRAL),
                Series(_share(metric("log_bytes"), metric("log_limit_bytes")), "log (--buffer-mb)", colors.NEUTRAL),
                Series(_client_share(), "clients (--max-clients)", "yellow"),
                Series(
                    _share(selected("process_open_fds"), of_daemons(selected("process_max_fds"))), "open files", "text"
                ),
            ],
            unit="percentunit",
            least_top=0.1,
        ),
        Lines(
            id=17,
            title="Time range of the log",
            shows="How far back the stored events reach, as a share of --buffer-minutes. It starts at 0 in a new log. "
            "With several daemons, the lowest share counts.",
            worry="It stays below 100 %: --buffer-mb or the free disk space limits the history.",
            series=[
                Series(
                    query=f"min({metric('log_oldest_age_seconds')} / {metric('log_wanted_age_seconds')})",
                    legend="stored",
                    color=colors.NEUTRAL,
                )
            ],
            unit="percentunit",
        ),
        Bars(
            id=59,
            title="Errors",
            shows="Ticks that have failed, and files of the archive that could not be written, read or deleted.",
            worry="Any. A failed tick is a bug, and loses its events. For the archive, /api/stats has the last error.",
            empty="No error was reported in this time.",
            series=[
                Series(_counts("tick_failures_total"), "failed ticks", colors.CRITICAL),
                Series(_counts("archive_errors_total"), "errors of the archive", colors.WARNING),
            ],
        ),
    ],
)

DAEMON_ROWS = (_NOTIFICATIONS, _EVENTS, _CLIENTS, _PROCESS)
