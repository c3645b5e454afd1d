"""Scenarios in which storage engines or disks are too slow."""

from collections.abc import Mapping

from vizd.sim.model.engine import StorageEngine
from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_ENGINES_BEHIND = 3


def _compaction_backlog(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(3_000, 2 * MINUTE_MS, _fall_behind)


def _fall_behind(cluster: ScenarioCluster) -> None:
    for engine in _some_of_one_node(cluster, _ENGINES_BEHIND):
        engine.delay_compaction(80_000)


def _l0_stall(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        3_000, MINUTE_MS, lambda cluster: cluster.random_engine().delay_compaction(30_000, compacting=False)
    )


def _stuck_compaction(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        3_000, 15 * MINUTE_MS, lambda cluster: cluster.random_engine().hang_compaction(11 * MINUTE_MS)
    )


def _failing_compaction(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        3_000, 5 * MINUTE_MS, lambda cluster: cluster.random_engine().fail_compactions(2 * MINUTE_MS)
    )


def _slow_disk(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        3_000,
        MINUTE_MS,
        lambda cluster: cluster.disks[cluster.busiest_leader()].slow_down(cluster.context.scheduler, 40, 15_000),
    )


def _hung_disk(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        5_000, MINUTE_MS, lambda cluster: cluster.membership.hang_disk(cluster.busiest_leader(), 20_000)
    )


def _some_of_one_node(cluster: ScenarioCluster, count: int) -> list[StorageEngine]:
    rng = cluster.context.rng
    engines = cluster.engines_of(rng.choice([node for node in cluster.nodes if cluster.engines_of(node)]))
    return rng.sample(engines, min(count, len(engines)))


SCENARIOS: Mapping[str, Scenario] = {
    "compaction-backlog": Scenario(
        "after 3 s and then every two minutes, a compaction of 80 s holds up each of three engines of one node: files "
        "accumulate in L0, write pressure exceeds its threshold and writes stall in bursts; then the engines recover "
        "within 10 s",
        _compaction_backlog,
        findings=("write-pressure",),
    ),
    "l0-stall": Scenario(
        "after 3 s and then every minute, one engine starts no compaction for 30 s: files accumulate in L0 and writes "
        "stall in bursts; then the engine recovers within 10 s",
        _l0_stall,
        findings=("stall-without-compaction", "shard-at-risk"),
    ),
    "stuck-compaction": Scenario(
        "after 3 s and then every 15 minutes, a compaction starts, makes no progress for 11 minutes, and then finishes",
        _stuck_compaction,
        findings=("compaction-unfinished",),
    ),
    "failing-compaction": Scenario(
        "after 3 s and then every five minutes, the compactions of one engine fail for two minutes: one starts every "
        "10 s and none finishes; then one succeeds",
        _failing_compaction,
        findings=("compaction-failing",),
    ),
    "slow-disk": Scenario(
        "after 3 s and then every minute, the fsyncs of one node become 40 times slower within 12 s, stay slow for "
        "15 s, and recover within 12 s",
        _slow_disk,
        findings=("fsync-slow",),
    ),
    "hung-disk": Scenario(
        "after 5 s and then every minute, no fsync of the node that leads most shards ends for 20 s: its shards elect "
        "other leaders, and no node suspects it",
        _hung_disk,
        findings=("fsync-stopped",),
        min_nodes=3,
    ),
}
