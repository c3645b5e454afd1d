"""Scenarios in which nodes fail: they crash, freeze, are partitioned, or repeatedly appear to fail."""

from collections.abc import Mapping, Sequence
from functools import partial

from vizd.sim.model.raft import RaftGroup
from vizd.sim.scenarios.healthy import repeat_fault, start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_LARGEST_MINORITY = 20
"""A partition separates at most this many nodes: those of one rack."""
_CATCH_UP_MS = 6_000
"""The time in which a restarted node flushes what it has missed."""
_CRASHES = 5
_CRASH_INTERVAL_MS = 6_000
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
    transfer_interval_ms = max(200, pace.election_ms)
    for index, group in enumerate(led_groups):
        scheduler.after(_CATCH_UP_MS + index * transfer_interval_ms, partial(group.transfer_leadership, node))


def _start_lost_majority(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    for group in cluster.groups:
        group.checks_quorum = False
    cluster.schedule_repeatedly(first_ms=5_000, every_ms=MINUTE_MS, act=_crash_followers)


def _crash_followers(cluster: ScenarioCluster) -> None:
    for node in cluster.groups[0].followers[:2]:
        cluster.membership.crash(node, for_ms=20_000)


def _crash_all(cluster: ScenarioCluster) -> None:
    for node in cluster.nodes:
        cluster.membership.crash(node, for_ms=20_000)


def _crash_repeatedly(cluster: ScenarioCluster) -> None:
    crash = partial(cluster.membership.crash, cluster.busiest_leader(), for_ms=500)
    for index in range(_CRASHES):
        cluster.context.scheduler.after(index * _CRASH_INTERVAL_MS, crash)


def _freeze(cluster: ScenarioCluster) -> None:
    cluster.membership.freeze(cluster.busiest_leader(), for_ms=20_000)


def _freeze_majority(cluster: ScenarioCluster) -> None:
    for node in cluster.groups[0].replicas[:2]:
        cluster.membership.freeze(node, for_ms=30_000)


def _hang_disks_of_majority(cluster: ScenarioCluster) -> None:
    for node in cluster.groups[0].replicas[:2]:
        cluster.membership.hang_disk(node, for_ms=30_000)


def _isolate_minority(cluster: ScenarioCluster) -> None:
    leader = cluster.busiest_leader()
    others = [node for node in cluster.nodes if node != leader]
    minority_size = min((len(cluster.nodes) - 1) // 2, _LARGEST_MINORITY)
    minority = [leader, *cluster.context.rng.sample(others, minority_size - 1)]
    cluster.membership.partition_network(minority, for_ms=15_000)


def _flap(cluster: ScenarioCluster) -> None:
    suspect = partial(cluster.membership.suspect_temporarily, cluster.random_node())
    for index in range(_FLAPS):
        cluster.context.scheduler.after(index * _FLAP_INTERVAL_MS, suspect)


SCENARIOS: Mapping[str, Scenario] = {
    "node-crash": Scenario(
        "after 5 s and then every minute, the node that leads most shards dies: it is suspected and confirmed dead, "
        "and its shards elect other leaders; 8 to 15 s later it restarts, catches up and becomes leader again",
        repeat_fault(_crash, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("node-dead", "node-suspected", "node-silent"),
        min_nodes=3,
    ),
    "lost-majority": Scenario(
        "after 5 s and then every minute, two nodes die for 20 s: the shards with replicas on both take no writes, and "
        "their leaders do not step down",
        _start_lost_majority,
        findings=("shard-without-majority", "shard-without-leader", "node-dead", "node-suspected", "node-silent"),
        min_nodes=3,
    ),
    "all-nodes-die": Scenario(
        "after 5 s and then every two minutes, all nodes die for 20 s: none is left to report the others",
        repeat_fault(_crash_all, first_ms=5_000, every_ms=2 * MINUTE_MS),
        findings=("cluster-silent", "shard-at-risk", "node-silent"),
    ),
    "restart-loop": Scenario(
        "after 5 s and then every ten minutes, one node crashes five times within 30 s, and is restarted at once",
        repeat_fault(_crash_repeatedly, first_ms=5_000, every_ms=10 * MINUTE_MS),
        findings=("restart-loop",),
        min_nodes=3,
    ),
    "node-freeze": Scenario(
        "after 5 s and then every minute, the node that leads most shards is stopped for 20 s: its stream stays open, "
        "it is confirmed dead, and its shards elect other leaders; then the same process continues",
        repeat_fault(_freeze, first_ms=5_000, every_ms=MINUTE_MS),
        min_nodes=3,
    ),
    "frozen-majority": Scenario(
        "after 15 s and then every two minutes, two nodes are stopped for 30 s: the shards with replicas on both take "
        "no writes, and nothing proves it",
        repeat_fault(_freeze_majority, first_ms=15_000, every_ms=2 * MINUTE_MS),
        min_nodes=3,
    ),
    "hung-majority": Scenario(
        "after 15 s and then every two minutes, the disks of two nodes hang for 30 s: the nodes go on answering, and "
        "the shards with replicas on both take no writes",
        repeat_fault(_hang_disks_of_majority, first_ms=15_000, every_ms=2 * MINUTE_MS),
        min_nodes=3,
    ),
    "partition": Scenario(
        "after 5 s and then every minute, a minority of the nodes is cut off for 15 s: both sides suspect and confirm "
        "each other, leaders without a majority step down, and each shard elects a leader on the side with its "
        "majority",
        repeat_fault(_isolate_minority, first_ms=5_000, every_ms=MINUTE_MS),
        min_nodes=3,
    ),
    "flapping": Scenario(
        "after 5 s and then every ten minutes, one node is suspected and seen alive again, six times within 50 s; then "
        "it stays alive",
        repeat_fault(_flap, first_ms=5_000, every_ms=10 * MINUTE_MS),
        findings=("swim-flapping", "node-suspected"),
        min_nodes=3,
    ),
}
