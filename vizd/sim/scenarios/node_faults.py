"""Scenarios in which nodes fail: they crash, freeze, are partitioned, or repeatedly appear to fail."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from vizd.sim.model.raft import RaftGroup
from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_LARGEST_MINORITY = 20
"""The number of nodes in a rack."""
_CATCH_UP_MS = 6_000
_CRASHES = 5
_CRASH_INTERVAL_MS = 6_000
_FLAPS = 6
_FLAP_MS = 8_000
"""Longer than one suspicion, so that the node is seen alive between two of them."""


def _node_crash(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _crash)


def _crash(cluster: ScenarioCluster) -> None:
    victim = cluster.busiest_leader()
    led = cluster.groups_led_by(victim)
    cluster.membership.crash(victim, then=lambda: _catch_up(cluster, victim, led))


def _catch_up(cluster: ScenarioCluster, node: int, led: Sequence[RaftGroup]) -> None:
    """Flush what the node missed, then return the leaderships that it had."""
    after, pace = cluster.context.scheduler.after, cluster.context.pace
    flushes = cluster.engines_of(node)[: round(_CATCH_UP_MS / pace.cycle_ms)]
    for turn, engine in enumerate(flushes):
        after(turn * pace.cycle_ms, engine.flush)
    for turn, group in enumerate(led):
        after(_CATCH_UP_MS + turn * max(200, pace.election_ms), partial(group.transfer_leadership, node))


def _lost_majority(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    for group in cluster.groups:
        group.checks_quorum = False
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _crash_followers)


def _crash_followers(cluster: ScenarioCluster) -> None:
    group = cluster.groups[0]
    for node in [node for node in group.replicas if node != group.leader][:2]:
        cluster.membership.crash(node, 20_000)


def _node_freeze(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        5_000, MINUTE_MS, lambda cluster: cluster.membership.freeze(cluster.busiest_leader(), 20_000)
    )


def _stop_majority(cluster: ScenarioCluster, stop: Callable[[int, float], None]) -> None:
    for node in cluster.groups[0].replicas[:2]:
        stop(node, 30_000)


def _frozen_majority(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(15_000, 2 * MINUTE_MS, partial(_stop_majority, stop=cluster.membership.freeze))


def _hung_majority(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(15_000, 2 * MINUTE_MS, partial(_stop_majority, stop=cluster.membership.hang_disk))


def _partition(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _isolate_minority)


def _isolate_minority(cluster: ScenarioCluster) -> None:
    first = cluster.busiest_leader()
    others = [node for node in cluster.nodes if node != first]
    minority = min((len(cluster.nodes) - 1) // 2, _LARGEST_MINORITY)
    cluster.membership.partition_network([first, *cluster.context.rng.sample(others, minority - 1)], for_ms=15_000)


def _all_nodes_die(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, 2 * MINUTE_MS, _crash_all)


def _crash_all(cluster: ScenarioCluster) -> None:
    for node in cluster.nodes:
        cluster.membership.crash(node, 20_000)


def _restart_loop(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, 10 * MINUTE_MS, _crash_repeatedly)


def _crash_repeatedly(cluster: ScenarioCluster) -> None:
    crash = partial(cluster.membership.crash, cluster.busiest_leader(), 500)
    for turn in range(_CRASHES):
        cluster.context.scheduler.after(turn * _CRASH_INTERVAL_MS, crash)


def _flapping(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, 10 * MINUTE_MS, _flap)


def _flap(cluster: ScenarioCluster) -> None:
    node = cluster.context.rng.choice(cluster.nodes)
    for turn in range(_FLAPS):
        cluster.context.scheduler.after(turn * _FLAP_MS, partial(cluster.membership.suspect_temporarily, node))


SCENARIOS: Mapping[str, Scenario] = {
    "node-crash": Scenario(
        "after 5 s and then every minute, the node that leads most shards dies: it is suspected and confirmed dead, "
        "and its shards elect other leaders; 8 to 15 s later it restarts, catches up and becomes leader again",
        _node_crash,
        findings=("node-dead", "node-suspected", "node-silent"),
        min_nodes=3,
    ),
    "lost-majority": Scenario(
        "after 5 s and then every minute, two nodes die for 20 s: the shards with replicas on both take no writes, and "
        "their leaders do not step down",
        _lost_majority,
        findings=("shard-without-majority", "shard-without-leader", "node-dead", "node-suspected", "node-silent"),
        min_nodes=3,
    ),
    "all-nodes-die": Scenario(
        "after 5 s and then every two minutes, all nodes die for 20 s: none is left to report the others",
        _all_nodes_die,
        findings=("cluster-silent", "shard-at-risk", "node-silent"),
    ),
    "restart-loop": Scenario(
        "after 5 s and then every ten minutes, one node crashes five times within 30 s, and is restarted at once",
        _restart_loop,
        findings=("restart-loop",),
        min_nodes=3,
    ),
    "node-freeze": Scenario(
        "after 5 s and then every minute, the node that leads most shards is stopped for 20 s: its stream stays open, "
        "it is confirmed dead, and its shards elect other leaders; then the same process continues",
        _node_freeze,
        min_nodes=3,
    ),
    "frozen-majority": Scenario(
        "after 15 s and then every two minutes, two nodes are stopped for 30 s: the shards with replicas on both take "
        "no writes, and nothing proves it",
        _frozen_majority,
        min_nodes=3,
    ),
    "hung-majority": Scenario(
        "after 15 s and then every two minutes, the disks of two nodes hang for 30 s: the nodes go on answering, and "
        "the shards with replicas on both take no writes",
        _hung_majority,
        min_nodes=3,
    ),
    "partition": Scenario(
        "after 5 s and then every minute, a minority of the nodes is cut off for 15 s: both sides suspect and confirm "
        "each other, leaders without a majority step down, and each shard elects a leader on the side with its "
        "majority",
        _partition,
        min_nodes=3,
    ),
    "flapping": Scenario(
        "after 5 s and then every ten minutes, one node is suspected and seen alive again, six times within 50 s; then "
        "it stays alive",
        _flapping,
        findings=("swim-flapping", "node-suspected"),
        min_nodes=3,
    ),
}
