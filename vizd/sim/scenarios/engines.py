"""Scenarios in which storage engines or disks are too slow."""

from collections.abc import Mapping

from vizd.sim.scenarios.healthy import repeat_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_ENGINES_BEHIND = 3


def _delay_compactions_of_one_node(cluster: ScenarioCluster) -> None:
    rng = cluster.context.rng
    nodes_with_engines = [node for node in cluster.nodes if cluster.engines_of(node)]
    engines = cluster.engines_of(rng.choice(nodes_with_engines))
    for engine in rng.sample(engines, min(_ENGINES_BEHIND, len(engines))):
        engine.delay_compaction(for_ms=80_000)


def _stop_compacting(cluster: ScenarioCluster) -> None:
    cluster.random_engine().delay_compaction(for_ms=30_000, compacting=False)


def _hang_compaction(cluster: ScenarioCluster) -> None:
    cluster.random_engine().hang_compaction(for_ms=11 * MINUTE_MS)


def _fail_compactions(cluster: ScenarioCluster) -> None:
    cluster.random_engine().fail_compactions(for_ms=2 * MINUTE_MS)


def _slow_down_disk(cluster: ScenarioCluster) -> None:
    disk = cluster.disks[cluster.busiest_leader()]
    disk.slow_down(cluster.context.scheduler, slowness=40, for_ms=15_000)


def _hang_disk(cluster: ScenarioCluster) -> None:
    cluster.membership.hang_disk(cluster.busiest_leader(), for_ms=20_000)


SCENARIOS: Mapping[str, Scenario] = {
    "compaction-backlog": Scenario(
        "after 3 s and then every two minutes, a compaction of 80 s holds up each of three engines of one node: files "
        "accumulate in L0, write pressure exceeds its threshold and writes stall in bursts; then the engines recover "
        "within 10 s",
        repeat_fault(_delay_compactions_of_one_node, first_ms=3_000, every_ms=2 * MINUTE_MS),
        findings=("write-pressure",),
    ),
    "l0-stall": Scenario(
        "after 3 s and then every minute, one engine starts no compaction for 30 s: files accumulate in L0 and writes "
        "stall in bursts; then the engine recovers within 10 s",
        repeat_fault(_stop_compacting, first_ms=3_000, every_ms=MINUTE_MS),
        findings=("stall-without-compaction", "shard-at-risk"),
    ),
    "stuck-compaction": Scenario(
        "after 3 s and then every 15 minutes, a compaction starts, makes no progress for 11 minutes, and then finishes",
        repeat_fault(_hang_compaction, first_ms=3_000, every_ms=15 * MINUTE_MS),
        findings=("compaction-unfinished",),
    ),
    "failing-compaction": Scenario(
        "after 3 s and then every five minutes, the compactions of one engine fail for two minutes: one starts every "
        "10 s and none finishes; then one succeeds",
        repeat_fault(_fail_compactions, first_ms=3_000, every_ms=5 * MINUTE_MS),
        findings=("compaction-failing",),
    ),
    "slow-disk": Scenario(
        "after 3 s and then every minute, the fsyncs of one node become 40 times slower within 12 s, stay slow for "
        "15 s, and recover within 12 s",
        repeat_fault(_slow_down_disk, first_ms=3_000, every_ms=MINUTE_MS),
        findings=("fsync-slow",),
    ),
    "hung-disk": Scenario(
        "after 5 s and then every minute, no fsync of the node that leads most shards ends for 20 s: its shards elect "
        "other leaders, and no node suspects it",
        repeat_fault(_hang_disk, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("fsync-stopped",),
        min_nodes=3,
    ),
}
