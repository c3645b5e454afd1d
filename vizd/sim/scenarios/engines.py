"""Scenarios in which storage engines or disks are too slow."""

from collections.abc import Mapping

from vizd.sim.model.engine import FAILED_RETRY_MS
from vizd.sim.model.replica import SLOWDOWN_MS
from vizd.sim.scenarios.repeated import repeated_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, time_text

__all__ = ["SCENARIOS"]

_ENGINES_BEHIND = 3
_SLOW_COMPACTION_MS = 80_000
_NO_COMPACTION_MS = 30_000
_STUCK_MS = 11 * MINUTE_MS
_FAILING_MS = 2 * MINUTE_MS
_DISK_SLOWNESS = 40
_SLOW_DISK_MS = 15_000
_HUNG_DISK_MS = 20_000


def _slow_down_compactions_of_one_node(cluster: ScenarioCluster) -> None:
    rng = cluster.context.rng
    nodes_with_engines = [node for node in cluster.nodes if cluster.engines_of(node)]
    engines = cluster.engines_of(rng.choice(nodes_with_engines))
    for engine in rng.sample(engines, min(_ENGINES_BEHIND, len(engines))):
        engine.compact_slowly(for_ms=_SLOW_COMPACTION_MS)


def _stop_compacting(cluster: ScenarioCluster) -> None:
    cluster.random_engine().stop_compacting(for_ms=_NO_COMPACTION_MS)


def _hang_compaction(cluster: ScenarioCluster) -> None:
    cluster.random_engine().hang_compaction(for_ms=_STUCK_MS)


def _fail_compactions(cluster: ScenarioCluster) -> None:
    cluster.random_engine().fail_compactions(for_ms=_FAILING_MS)


def _fail_flush(cluster: ScenarioCluster) -> None:
    cluster.random_engine().fail_flush(for_ms=_FAILING_MS)


def _slow_down_disk(cluster: ScenarioCluster) -> None:
    disk = cluster.disks[cluster.busiest_leader()]
    disk.slow_down(cluster.context.scheduler, slowness=_DISK_SLOWNESS, for_ms=_SLOW_DISK_MS)


def _hang_disk(cluster: ScenarioCluster) -> None:
    cluster.membership.hang_disk(cluster.busiest_leader(), for_ms=_HUNG_DISK_MS)


SCENARIOS: Mapping[str, Scenario] = {
    "compaction-backlog": repeated_fault(
        _slow_down_compactions_of_one_node,
        f"a compaction of {time_text(_SLOW_COMPACTION_MS)} holds up each of {_ENGINES_BEHIND} engines of one node: "
        "files accumulate in L0, write pressure exceeds its threshold and writes stall in bursts; then the engines "
        "recover within seconds",
        first_ms=3_000,
        every_ms=2 * MINUTE_MS,
        findings=("write-pressure",),
    ),
    "l0-stall": repeated_fault(
        _stop_compacting,
        f"one engine starts no compaction for {time_text(_NO_COMPACTION_MS)}: files accumulate in L0 and writes stall "
        "in bursts; then the engine recovers within seconds",
        first_ms=3_000,
        every_ms=MINUTE_MS,
        findings=("stall-without-compaction", "shard-at-risk"),
    ),
    "stuck-compaction": repeated_fault(
        _hang_compaction,
        f"a compaction starts, makes no progress for {time_text(_STUCK_MS)}, and then finishes",
        first_ms=3_000,
        every_ms=15 * MINUTE_MS,
        findings=("compaction-unfinished",),
    ),
    "failing-compaction": repeated_fault(
        _fail_compactions,
        f"the compactions of one engine fail for {time_text(_FAILING_MS)}: one starts every "
        f"{time_text(FAILED_RETRY_MS)} and none finishes; then one succeeds",
        first_ms=3_000,
        every_ms=5 * MINUTE_MS,
        findings=("compaction-failing",),
    ),
    "failing-flush": repeated_fault(
        _fail_flush,
        f"a flush of one engine starts and never completes; the next one succeeds after {time_text(_FAILING_MS)}",
        first_ms=3_000,
        every_ms=10 * MINUTE_MS,
        findings=("flush-unfinished",),
    ),
    "slow-disk": repeated_fault(
        _slow_down_disk,
        f"the fsyncs of one node become {_DISK_SLOWNESS} times slower within {time_text(SLOWDOWN_MS)}, stay slow for "
        f"{time_text(_SLOW_DISK_MS)}, and recover within {time_text(SLOWDOWN_MS)}",
        first_ms=3_000,
        every_ms=MINUTE_MS,
        findings=("fsync-slow",),
    ),
    "hung-disk": repeated_fault(
        _hang_disk,
        f"no fsync of the node that leads most shards ends for {time_text(_HUNG_DISK_MS)}: its shards elect other "
        "leaders, and no node suspects it",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("fsync-stopped",),
        min_nodes=3,
    ),
}
