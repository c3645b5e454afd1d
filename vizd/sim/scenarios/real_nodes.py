"""Scenarios of faults that only today's nodes have, for ``--as-of-today``."""

from collections.abc import Mapping
from functools import partial
from typing import cast

from vizd.sim.model.real_nodes import TodaysRaftGroup
from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["TODAYS_SCENARIOS"]

_RESTARTED_NODES = 9
_RESTART_EVERY_MS = 2_000
"""Nine nodes take 18 s. Clients request a shard again after 20 s at the earliest, when no process knows its term."""
_RESTART_MS = 1_500
_BUSY_SHARDS = 2


def _memory_stall(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        3_000, MINUTE_MS, lambda cluster: cluster.random_engine().raise_write_pressure(1.0, 10_000)
    )


def _busy_machine(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _be_busy)


def _be_busy(cluster: ScenarioCluster) -> None:
    led = [group for group in cluster.groups if group.leader is not None]
    for group in cluster.context.rng.sample(led, min(_BUSY_SHARDS, len(led))):
        group.start_election_storm(MINUTE_MS / 2)


def _rolling_restart(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(40_000, 2 * MINUTE_MS, _restart_all)


def _restart_all(cluster: ScenarioCluster) -> None:
    for turn, node in enumerate(cluster.nodes[:_RESTARTED_NODES]):
        cluster.context.scheduler.after(turn * _RESTART_EVERY_MS, partial(cluster.membership.crash, node, _RESTART_MS))


def _no_leader(cluster: ScenarioCluster) -> None:
    for group in cluster.groups:
        cast(TodaysRaftGroup, group).finds_peers = False


TODAYS_SCENARIOS: Mapping[str, Scenario] = {
    "no-leader": Scenario(
        "no shard ever elects a leader, so nothing is written: the nodes have their default configuration, in which "
        "they address their peers by unregistered names",
        _no_leader,
        findings=("shard-without-leader",),
        min_nodes=2,
    ),
    "busy-machine": Scenario(
        "after 5 s and then every minute, the heartbeats of two shards are late for 30 s: they elect one leader after "
        "another, and terms rise by two or three a second",
        _busy_machine,
        findings=("election-storm",),
    ),
    "rolling-restart": Scenario(
        "after 40 s and then every two minutes, all nodes (nine at most) are killed and restarted, one every 2 s: "
        "shards other than 0 open at their first request, and their terms begin at 1 again",
        _rolling_restart,
        min_nodes=2,
    ),
    "memory-stall": Scenario(
        "after 3 s and then every minute, writes to one engine stall for 10 s because its memtable is full, although "
        "L0 has fewer files than its threshold",
        _memory_stall,
    ),
}
"""The additional scenarios by name."""
