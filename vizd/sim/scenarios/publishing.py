"""Scenarios in which the cluster is healthy, but its events do not arrive as they should."""

from collections.abc import Mapping
from functools import partial

from vizd.sim.scenarios.healthy import repeat_fault, start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_FAULT_MS = 20_000
_CLOCK_ERROR_MS = 3_000
_SHORT_BUFFER_S = 1.5
"""The buffer of a lossy node holds the events of this time, which is enough for a daemon that is busy for a moment."""
_SHORT_BUFFER_MIN_EVENTS = 50
"""Holds the events of two flushes and compactions at once in one half, and events in flight in the other."""
_SHORT_PAUSE_MS = 4_000
"""Less than the 5 s after which a node counts as silent, and more than the short buffer holds."""


def _pause_uplink(cluster: ScenarioCluster, for_ms: float = _FAULT_MS) -> None:
    uplink = cluster.uplinks[cluster.random_node()]

    def resume() -> None:
        uplink.is_paused = False

    uplink.is_paused = True
    cluster.context.scheduler.after(for_ms, resume)


def _start_lossy_node(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    node_count = len(cluster.nodes)
    # At the start each node reports at once which shards it leads, and the buffer has to hold that.
    min_events = _SHORT_BUFFER_MIN_EVENTS + 2 * len(cluster.groups) // node_count
    buffered_events = round(_SHORT_BUFFER_S * cluster.rate / node_count)
    for uplink in cluster.uplinks.values():
        uplink.max_buffered_events = max(min_events, buffered_events)
    pause_briefly = partial(_pause_uplink, for_ms=_SHORT_PAUSE_MS)
    cluster.schedule_repeatedly(first_ms=5_000, every_ms=2 * MINUTE_MS, act=pause_briefly)


def _duplicate_process(cluster: ScenarioCluster) -> None:
    node = cluster.random_node()
    uplink = cluster.uplinks[node]

    def end_duplicate() -> None:
        uplink.has_duplicate = False

    uplink.has_duplicate = True
    cluster.context.scheduler.after(_FAULT_MS, end_duplicate)
    # The second process leads nothing.
    for group in cluster.groups_led_by(node):
        group.remove_leader()


def _set_one_clock_wrong(cluster: ScenarioCluster) -> None:
    error_ms = cluster.context.rng.choice((-_CLOCK_ERROR_MS, _CLOCK_ERROR_MS))
    cluster.clock_errors_ms[cluster.random_node()] = error_ms
    cluster.context.scheduler.after(_FAULT_MS, cluster.clock_errors_ms.clear)


def _set_all_clocks_back(cluster: ScenarioCluster) -> None:
    for node in cluster.nodes:
        cluster.clock_errors_ms[node] = -_CLOCK_ERROR_MS
    cluster.context.scheduler.after(_FAULT_MS, cluster.clock_errors_ms.clear)


SCENARIOS: Mapping[str, Scenario] = {
    "silent-node": Scenario(
        "after 5 s and then every minute, one node sends nothing for 20 s, though its stream stays open; then it sends "
        "all events that it has buffered",
        repeat_fault(_pause_uplink, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("node-silent",),
    ),
    "lossy-node": Scenario(
        "after 5 s and then every two minutes, one node can't publish for 4 s; its buffer holds the events of 1.5 s "
        "and overflows",
        _start_lossy_node,
        findings=("node-lossy",),
    ),
    "twin": Scenario(
        "after 5 s and then every two minutes, a second process with the identity of one node replaces its stream; the "
        "first one is refused when it reconnects, its shards elect other leaders; after 20 s only the second is left",
        repeat_fault(_duplicate_process, first_ms=5_000, every_ms=2 * MINUTE_MS),
        findings=("two-processes",),
        min_nodes=3,
    ),
    "clock-skew": Scenario(
        "after 5 s and then every minute, the clock of one node is wrong by 3 s for 20 s",
        repeat_fault(_set_one_clock_wrong, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("clock-skew",),
    ),
    "late-daemon": Scenario(
        "after 5 s and then every minute, the messages of all nodes have timestamps that are 3 s old for 20 s, as when "
        "the daemon reads them late",
        repeat_fault(_set_all_clocks_back, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("daemon-late",),
        min_nodes=2,
    ),
}
