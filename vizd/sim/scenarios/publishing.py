"""Scenarios in which the cluster is healthy, but its events do not arrive as they should."""

from collections.abc import Mapping
from functools import partial

from vizd.sim.scenarios.repeated import repeated_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, time_text

__all__ = ["SCENARIOS"]

_FAULT_MS = 20_000
_CLOCK_ERROR_MS = 3_000
_SHORT_BUFFER_S = 1.5
"""The buffer of a lossy node holds the events of this time, which is enough for a daemon that is busy for a moment."""
_SHORT_BUFFER_MIN_EVENTS = 50
"""At a low rate, the buffer still has to hold the bursts of two flushes, and as many events that are in flight."""
_SHORT_PAUSE_MS = 4_000
"""Too short for the daemon to take the node for silent, but longer than ``_SHORT_BUFFER_S``."""


def _pause_uplink(cluster: ScenarioCluster, for_ms: float) -> None:
    """Let a random node send nothing for ``for_ms``."""
    uplink = cluster.uplinks[cluster.random_node()]

    def resume() -> None:
        uplink.is_paused = False

    uplink.is_paused = True
    cluster.context.scheduler.after(for_ms, resume)


def _shorten_buffers(cluster: ScenarioCluster) -> None:
    node_count = len(cluster.nodes)
    # At the start each node reports at once which shards it leads. The buffer has room for twice the average number.
    room_for_leaders = 2 * len(cluster.groups) // node_count
    min_events = _SHORT_BUFFER_MIN_EVENTS + room_for_leaders
    buffered_events = round(_SHORT_BUFFER_S * cluster.rate / node_count)
    for uplink in cluster.uplinks.values():
        uplink.max_buffered_events = max(min_events, buffered_events)


def _duplicate_process(cluster: ScenarioCluster) -> None:
    uplink = cluster.uplinks[cluster.random_node()]

    def end_duplicate() -> None:
        uplink.has_duplicate = False

    uplink.has_duplicate = True
    cluster.context.scheduler.after(_FAULT_MS, end_duplicate)


def _set_one_clock_wrong(cluster: ScenarioCluster) -> None:
    error_ms = cluster.context.rng.choice((-_CLOCK_ERROR_MS, _CLOCK_ERROR_MS))
    cluster.clock_errors_ms[cluster.random_node()] = error_ms
    cluster.context.scheduler.after(_FAULT_MS, cluster.clock_errors_ms.clear)


def _set_all_clocks_back(cluster: ScenarioCluster) -> None:
    for node in cluster.nodes:
        cluster.clock_errors_ms[node] = -_CLOCK_ERROR_MS
    cluster.context.scheduler.after(_FAULT_MS, cluster.clock_errors_ms.clear)


SCENARIOS: Mapping[str, Scenario] = {
    "silent-node": repeated_fault(
        partial(_pause_uplink, for_ms=_FAULT_MS),
        f"one node sends nothing for {time_text(_FAULT_MS)}, though its stream stays open; then it sends all events "
        "that it has buffered",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("node-silent",),
    ),
    "lossy-node": repeated_fault(
        partial(_pause_uplink, for_ms=_SHORT_PAUSE_MS),
        f"one node can't publish for {time_text(_SHORT_PAUSE_MS)}; its buffer holds the events of {_SHORT_BUFFER_S} s "
        "and overflows",
        first_ms=5_000,
        every_ms=2 * MINUTE_MS,
        prepare=_shorten_buffers,
        findings=("node-lossy",),
    ),
    "twin": repeated_fault(
        _duplicate_process,
        f"a second process with the identity of one node is started, and is refused for {time_text(_FAULT_MS)}; "
        "then it ends",
        first_ms=5_000,
        every_ms=2 * MINUTE_MS,
        findings=("two-processes",),
        min_nodes=3,
    ),
    "clock-skew": repeated_fault(
        _set_one_clock_wrong,
        f"the clock of one node is wrong by {time_text(_CLOCK_ERROR_MS)} for {time_text(_FAULT_MS)}",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("clock-skew",),
    ),
    "late-daemon": repeated_fault(
        _set_all_clocks_back,
        f"the messages of all nodes have timestamps that are {time_text(_CLOCK_ERROR_MS)} old for "
        f"{time_text(_FAULT_MS)}, as when the daemon reads them late",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("daemon-late",),
        min_nodes=2,
    ),
}
