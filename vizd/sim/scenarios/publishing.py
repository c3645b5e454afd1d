"""Scenarios in which the cluster is healthy, but its events do not arrive as they should."""

from collections.abc import Mapping

from vizd.sim.model.context import Uplink
from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_SHORT_BUFFER_S = 1.5
"""Enough for a daemon that is busy for a moment."""
_SHORT_BUFFER_LEAST = 50
"""Holds the events of two flushes and compactions at once in one half, and events in flight in the other."""
_SHORT_BREAK_MS = 4_000
"""Less than the 5 s after which a node counts as silent, and more than the short buffer holds."""
_CLOCK_OFF_MS = 3_000


def _silent_node(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        5_000, MINUTE_MS, lambda cluster: _pause_uplink(cluster, cluster.random_uplink(), 20_000)
    )


def _pause_uplink(cluster: ScenarioCluster, uplink: Uplink, for_ms: float) -> None:
    def resume() -> None:
        uplink.is_paused = False

    uplink.is_paused = True
    cluster.context.scheduler.after(for_ms, resume)


def _lossy_node(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    # At the start each node reports at once which shards it leads, and the buffer has to hold that.
    least = _SHORT_BUFFER_LEAST + 2 * len(cluster.groups) // len(cluster.nodes)
    for uplink in cluster.uplinks.values():
        uplink.max_buffered_events = max(least, round(_SHORT_BUFFER_S * cluster.rate / len(cluster.nodes)))
    cluster.schedule_repeatedly(
        5_000, 2 * MINUTE_MS, lambda cluster: _pause_uplink(cluster, cluster.random_uplink(), _SHORT_BREAK_MS)
    )


def _twin(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, 2 * MINUTE_MS, _duplicate_process)


def _duplicate_process(cluster: ScenarioCluster) -> None:
    node = cluster.context.rng.choice(cluster.nodes)
    uplink = cluster.uplinks[node]

    def be_one_again() -> None:
        uplink.has_duplicate = False

    uplink.has_duplicate = True
    cluster.context.scheduler.after(20_000, be_one_again)
    for group in cluster.groups_led_by(node):  # The second process leads nothing.
        group.remove_leader()


def _clock_skew(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _set_a_clock_wrong)


def _set_a_clock_wrong(cluster: ScenarioCluster) -> None:
    rng, clock_errors_ms = cluster.context.rng, cluster.clock_errors_ms
    clock_errors_ms[rng.choice(cluster.nodes)] = rng.choice((-1, 1)) * _CLOCK_OFF_MS
    cluster.context.scheduler.after(20_000, clock_errors_ms.clear)


def _late_daemon(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _set_all_clocks_back)


def _set_all_clocks_back(cluster: ScenarioCluster) -> None:
    cluster.clock_errors_ms.update(dict.fromkeys(cluster.nodes, -_CLOCK_OFF_MS))
    cluster.context.scheduler.after(20_000, cluster.clock_errors_ms.clear)


SCENARIOS: Mapping[str, Scenario] = {
    "silent-node": Scenario(
        "after 5 s and then every minute, one node sends nothing for 20 s, though its stream stays open; then it sends "
        "all events that it has buffered",
        _silent_node,
        findings=("node-silent",),
    ),
    "lossy-node": Scenario(
        "after 5 s and then every two minutes, one node can't publish for 4 s; its buffer holds the events of 1.5 s "
        "and overflows",
        _lossy_node,
        findings=("node-lossy",),
    ),
    "twin": Scenario(
        "after 5 s and then every two minutes, a second process with the identity of one node replaces its stream; the "
        "first one is refused when it reconnects, its shards elect other leaders; after 20 s only the second is left",
        _twin,
        findings=("two-processes",),
        min_nodes=3,
    ),
    "clock-skew": Scenario(
        "after 5 s and then every minute, the clock of one node is wrong by 3 s for 20 s",
        _clock_skew,
        findings=("clock-skew",),
    ),
    "late-daemon": Scenario(
        "after 5 s and then every minute, the messages of all nodes have timestamps that are 3 s old for 20 s, as when "
        "the daemon reads them late",
        _late_daemon,
        findings=("daemon-late",),
        min_nodes=2,
    ),
}
