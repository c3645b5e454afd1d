"""Scenarios without a fault that lasts: flushes, compactions, moving heat, leadership transfers and shard moves.

Nearly all other scenarios add their fault to this activity, most of them with ``repeated_fault``.
"""

from collections.abc import Callable, Mapping

from vizd.sim.model.engine import StorageEngine
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, time_text

__all__ = ["SCENARIOS", "start_healthy_activity"]

_DISTURBANCE_MS = 40_000
"""The average time between two faults in which a node is suspected, crashes or leaves."""
_PRESSURE_MS = 25_000
"""The average time between two rises of the write pressure, each of one engine."""
_JOB_MS = 3 * MINUTE_MS
_JOB_PAUSE_MS = 2 * MINUTE_MS


def start_healthy_activity(cluster: ScenarioCluster) -> None:
    """Start the normal activity of a healthy cluster. Its write pressure rises at times, but is never high."""

    def raise_pressure(engine: StorageEngine) -> None:
        max_pressure = cluster.context.rng.uniform(0.4, 0.7)
        engine.raise_write_pressure(max_pressure, stalled_ms=0)

    _start_routine_work(cluster)
    _on_random_engines(cluster, _PRESSURE_MS, raise_pressure)


def _start_lively_activity(cluster: ScenarioCluster) -> None:
    context = cluster.context

    def stall(engine: StorageEngine) -> None:
        max_pressure = context.rng.uniform(0.9, 1.0)
        stalled_ms = context.rng.uniform(2_000, 4_000)
        engine.raise_write_pressure(max_pressure, stalled_ms)

    _start_routine_work(cluster)
    _on_random_engines(cluster, _PRESSURE_MS, stall)
    context.every(_DISTURBANCE_MS, cluster.membership.disturb_random_node)


def _start_batch_jobs(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(first_ms=_JOB_MS, every_ms=_JOB_MS + _JOB_PAUSE_MS, act=_pause_clients)


def _pause_clients(cluster: ScenarioCluster) -> None:
    cluster.pause_clients(_JOB_PAUSE_MS)


def _start_routine_work(cluster: ScenarioCluster) -> None:
    context = cluster.context
    pace = context.pace
    _on_random_engines(cluster, pace.cycle_ms, lambda engine: engine.flush())
    _on_random_engines(cluster, pace.heat_ms, lambda engine: engine.move_hot_slot())
    context.every(pace.transfer_ms, lambda: cluster.random_group().transfer_leadership())
    context.every(pace.move_ms, cluster.shard_moves.start_move)


def _on_random_engines(cluster: ScenarioCluster, interval_ms: float, act: Callable[[StorageEngine], object]) -> None:
    """Call ``act`` about every ``interval_ms``, each time with a newly drawn engine."""

    def act_on_one() -> None:
        if cluster.has_open_engine:
            act(cluster.random_engine())

    cluster.context.every(interval_ms, act_on_one)


SCENARIOS: Mapping[str, Scenario] = {
    "lively": Scenario(
        f"normal activity with small faults: about every {time_text(_DISTURBANCE_MS)} a node is suspected, crashes "
        f"or leaves, and returns; about every {time_text(_PRESSURE_MS)} an engine stalls for some seconds",
        _start_lively_activity,
    ),
    "healthy": Scenario("normal activity without faults", start_healthy_activity),
    "batch-job": Scenario(
        f"normal activity without faults; the clients write for {time_text(_JOB_MS)}, and then not for "
        f"{time_text(_JOB_PAUSE_MS)}",
        _start_batch_jobs,
    ),
}
