"""Scenarios without a fault that lasts: flushes, compactions, moving heat, leadership transfers and shard moves.

This activity also continues in all other scenarios.
"""

from collections.abc import Callable, Mapping

from vizd.sim.model.engine import StorageEngine
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS", "start_healthy_activity"]


def _on_random_engines(cluster: ScenarioCluster, interval_ms: float, act: Callable[[StorageEngine], object]) -> None:
    cluster.context.every(interval_ms, lambda: cluster.has_open_engine and act(cluster.random_engine()))


def _start_activity(cluster: ScenarioCluster) -> None:
    context, pace = cluster.context, cluster.context.pace
    _on_random_engines(cluster, pace.cycle_ms, lambda engine: engine.flush())
    _on_random_engines(cluster, pace.heat_ms, lambda engine: engine.move_hot_slot())
    context.every(pace.transfer_ms, lambda: context.rng.choice(cluster.groups).transfer_leadership())
    context.every(pace.move_ms, cluster.shard_moves.start_move)


def start_healthy_activity(cluster: ScenarioCluster) -> None:
    """Start the normal activity of a healthy cluster, to which the other scenarios add their fault."""
    _start_activity(cluster)
    rng = cluster.context.rng
    _on_random_engines(
        cluster, cluster.context.pace.pressure_ms, lambda engine: engine.raise_write_pressure(rng.uniform(0.4, 0.7), 0)
    )


def _start_batch_jobs(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(3 * MINUTE_MS, 5 * MINUTE_MS, lambda cluster: cluster.pause_clients(2 * MINUTE_MS))


def _start_lively_activity(cluster: ScenarioCluster) -> None:
    _start_activity(cluster)
    context, uniform = cluster.context, cluster.context.rng.uniform
    _on_random_engines(
        cluster,
        context.pace.pressure_ms,
        lambda engine: engine.raise_write_pressure(uniform(0.9, 1.0), uniform(2_000, 4_000)),
    )
    context.every(context.pace.disturbance_ms, cluster.membership.disturb_random_node)


SCENARIOS: Mapping[str, Scenario] = {
    "lively": Scenario(
        "normal activity with small faults: every 40 s a node is suspected, crashes or leaves, and returns; every "
        "25 s an engine stalls for some seconds",
        _start_lively_activity,
    ),
    "healthy": Scenario("normal activity without faults", start_healthy_activity),
    "batch-job": Scenario(
        "normal activity without faults; the clients write for three minutes, and then not for two", _start_batch_jobs
    ),
}
