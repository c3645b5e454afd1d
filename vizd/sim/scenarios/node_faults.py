"""Scenarios in which nodes fail: they crash, freeze, are partitioned, or repeatedly appear to fail."""

from collections.abc import Mapping, Sequence
from functools import partial

from vizd.sim.model.raft import RaftGroup
from vizd.sim.scenarios.repeated import repeated_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, time_text

__all__ = ["SCENARIOS"]

_OUTAGE_MS = 20_000
_STUCK_MAJORITY_MS = 30_000
_PARTITION_MS = 15_000
_LARGEST_MINORITY = 20
"""A partition separates at most this many nodes: those of one rack."""
_CATCH_UP_MS = 6_000
"""The time in which a restarted node flushes what it has missed."""
_MIN_TRANSFER_INTERVAL_MS = 200
"""The shortest time between two transfers with which a restarted node gets its leaderships back."""
_CRASHES = 5
_QUICK_RESTART_MS = 500
_CRASH_INTERVAL_MS = 6_000
_HANGING_START_MS = 80_000
_FLAPS = 6
_FLAP_INTERVAL_MS = 8_000
"""Longer than one suspicion, so that the node is seen alive between two of them."""


def _crash(cluster: ScenarioCluster) -> None:
    node = cluster.busiest_leader()
    led_groups = cluster.groups_led_by(node)
    cluster.membership.crash(node, then=lambda: _catch_up(cluster, node, led_groups))


def _catch_up(cluster: ScenarioCluster, node: int, led_groups: Sequence[RaftGroup]) -> None:
    """Flush what the node missed, then return the leaderships that it had."""
    scheduler = cluster.context.scheduler
    pace = cluster.context.pace
    flush_count = round(_CATCH_UP_MS / pace.cycle_ms)
    for index, engine in enumerate(cluster.engines_of(node)[:flush_count]):
        scheduler.after(index * pace.cycle_ms, engine.flush)
    transfer_interval_ms = max(_MIN_TRANSFER_INTERVAL_MS, pace.election_ms)
    for index, group in enumerate(led_groups):
        scheduler.after(_CATCH_UP_MS + index * transfer_interval_ms, partial(group.transfer_leadership, node))


def _keep_leaders_without_majority(cluster: ScenarioCluster) -> None:
    for group in cluster.groups:
        group.checks_quorum = False


def _crash_followers(cluster: ScenarioCluster) -> None:
    """Leave the leader of shard 0 alone, with one replica of three."""
    for node in cluster.groups[0].followers[:2]:
        cluster.membership.crash(node, for_ms=_OUTAGE_MS)


def _crash_all(cluster: ScenarioCluster) -> None:
    for node in cluster.nodes:
        cluster.membership.crash(node, for_ms=_OUTAGE_MS)


def _crash_twice(cluster: ScenarioCluster) -> None:
    cluster.membership.swim.gives_up = True
    crash = partial(cluster.membership.crash, cluster.busiest_leader(), for_ms=_OUTAGE_MS)
    crash(then=lambda: cluster.context.scheduler.after(_OUTAGE_MS, crash))


def _crash_repeatedly(cluster: ScenarioCluster) -> None:
    crash = partial(cluster.membership.crash, cluster.busiest_leader(), for_ms=_QUICK_RESTART_MS)
    for index in range(_CRASHES):
        cluster.context.scheduler.after(index * _CRASH_INTERVAL_MS, crash)


def _hang_start(cluster: ScenarioCluster) -> None:
    cluster.membership.hang_start(cluster.busiest_leader(), down_ms=_QUICK_RESTART_MS, for_ms=_HANGING_START_MS)


def _freeze(cluster: ScenarioCluster) -> None:
    cluster.membership.freeze(cluster.busiest_leader(), for_ms=_OUTAGE_MS)


def _majority_of_first_shard(cluster: ScenarioCluster) -> list[int]:
    """Return the nodes of two of the three replicas of shard 0."""
    return cluster.groups[0].replicas[:2]


def _freeze_majority(cluster: ScenarioCluster) -> None:
    for node in _majority_of_first_shard(cluster):
        cluster.membership.freeze(node, for_ms=_STUCK_MAJORITY_MS)


def _hang_disks_of_majority(cluster: ScenarioCluster) -> None:
    for node in _majority_of_first_shard(cluster):
        cluster.membership.hang_disk(node, for_ms=_STUCK_MAJORITY_MS)


def _isolate_minority(cluster: ScenarioCluster) -> None:
    leader = cluster.busiest_leader()
    others = [node for node in cluster.nodes if node != leader]
    minority_size = min((len(cluster.nodes) - 1) // 2, _LARGEST_MINORITY)
    minority = [leader, *cluster.context.rng.sample(others, minority_size - 1)]
    cluster.membership.partition_network(minority, for_ms=_PARTITION_MS)


def _flap(cluster: ScenarioCluster) -> None:
    suspect = partial(cluster.membership.suspect_temporarily, cluster.random_node())
    for index in range(_FLAPS):
        cluster.context.scheduler.after(index * _FLAP_INTERVAL_MS, suspect)


SCENARIOS: Mapping[str, Scenario] = {
    "node-crash": repeated_fault(
        _crash,
        "the node that leads most shards dies: it is suspected and confirmed dead, and its shards elect other leaders; "
        "some seconds later it restarts, catches up and becomes leader again",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("node-dead", "node-suspected", "node-silent"),
        min_nodes=3,
    ),
    "lost-majority": repeated_fault(
        _crash_followers,
        f"two nodes die for {time_text(_OUTAGE_MS)}: the shards with replicas on both take no writes, and their "
        "leaders do not step down",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        prepare=_keep_leaders_without_majority,
        findings=("shard-without-majority", "shard-without-leader", "node-dead", "node-suspected", "node-silent"),
        min_nodes=3,
    ),
    "all-nodes-die": repeated_fault(
        _crash_all,
        f"all nodes die for {time_text(_OUTAGE_MS)}: none is left to report the others",
        first_ms=5_000,
        every_ms=2 * MINUTE_MS,
        findings=("cluster-silent", "shard-at-risk", "node-silent", "node-missing"),
    ),
    "second-death": repeated_fault(
        _crash_twice,
        f"one node dies for {time_text(_OUTAGE_MS)}, runs as long, and dies again: Swim does not report it a second "
        "time",
        first_ms=5_000,
        every_ms=3 * MINUTE_MS,
        findings=("node-missing", "node-dead", "node-suspected", "node-silent"),
        min_nodes=3,
    ),
    "restart-loop": repeated_fault(
        _crash_repeatedly,
        f"one node crashes {_CRASHES} times, once every {time_text(_CRASH_INTERVAL_MS)}, and is restarted at once",
        first_ms=5_000,
        every_ms=10 * MINUTE_MS,
        findings=("restart-loop",),
        min_nodes=3,
    ),
    "hanging-start": repeated_fault(
        _hang_start,
        f"one node crashes, and its next start hangs: it is connected, and joins after {time_text(_HANGING_START_MS)}",
        first_ms=5_000,
        every_ms=10 * MINUTE_MS,
        findings=("start-failing", "node-suspected", "fsync-stopped"),
        min_nodes=3,
    ),
    "node-freeze": repeated_fault(
        _freeze,
        f"the node that leads most shards is stopped for {time_text(_OUTAGE_MS)}: its stream stays open, it is "
        "confirmed dead, and its shards elect other leaders; then the same process continues",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        min_nodes=3,
    ),
    "frozen-majority": repeated_fault(
        _freeze_majority,
        f"two nodes are stopped for {time_text(_STUCK_MAJORITY_MS)}: the shards with replicas on both take no writes, "
        "and nothing proves it",
        first_ms=15_000,
        every_ms=2 * MINUTE_MS,
        min_nodes=3,
    ),
    "hung-majority": repeated_fault(
        _hang_disks_of_majority,
        f"the disks of two nodes hang for {time_text(_STUCK_MAJORITY_MS)}: the nodes go on answering, and the shards "
        "with replicas on both take no writes",
        first_ms=15_000,
        every_ms=2 * MINUTE_MS,
        min_nodes=3,
    ),
    "partition": repeated_fault(
        _isolate_minority,
        f"a minority of the nodes is cut off for {time_text(_PARTITION_MS)}: both sides suspect and confirm each "
        "other, leaders without a majority step down, and each shard elects a leader on the side with its majority",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        min_nodes=3,
    ),
    "flapping": repeated_fault(
        _flap,
        f"one node is suspected and seen alive again {_FLAPS} times, once every {time_text(_FLAP_INTERVAL_MS)}; then "
        "it stays alive",
        first_ms=5_000,
        every_ms=10 * MINUTE_MS,
        findings=("swim-flapping", "node-suspected"),
        min_nodes=3,
    ),
}
