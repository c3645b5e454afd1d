"""Scenarios of faults that only today's nodes have, for ``--as-of-today``."""

from collections.abc import Mapping
from functools import partial
from typing import cast

from vizd.sim.model.real_nodes import TodaysRaftGroup
from vizd.sim.scenarios.healthy import repeat_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["TODAYS_SCENARIOS"]

_BUSY_SHARDS = 2
_RESTARTED_NODES = 9
_RESTART_EVERY_MS = 2_000
"""Nine nodes take 18 s. Clients request a shard again after 20 s at the earliest, when no process knows its term."""
_RESTART_MS = 1_500
"""How long each node is down."""


def _hide_peers(cluster: ScenarioCluster) -> None:
    for group in cluster.groups:
        cast(TodaysRaftGroup, group).finds_peers = False


def _delay_heartbeats(cluster: ScenarioCluster) -> None:
    groups = cluster.groups_with_leader()
    for group in cluster.context.rng.sample(groups, min(_BUSY_SHARDS, len(groups))):
        group.start_election_storm(for_ms=30_000)


def _restart_all(cluster: ScenarioCluster) -> None:
    for index, node in enumerate(cluster.nodes[:_RESTARTED_NODES]):
        restart = partial(cluster.membership.crash, node, for_ms=_RESTART_MS)
        cluster.context.scheduler.after(index * _RESTART_EVERY_MS, restart)


def _fill_memtable(cluster: ScenarioCluster) -> None:
    cluster.random_engine().raise_write_pressure(max_pressure=1.0, stalled_ms=10_000)


TODAYS_SCENARIOS: Mapping[str, Scenario] = {
    "no-leader": Scenario(
        "no shard ever elects a leader, so nothing is written: the nodes have their default configuration, in which "
        "they address their peers by unregistered names",
        _hide_peers,
        findings=("shard-without-leader",),
        min_nodes=2,
    ),
    "busy-machine": Scenario(
        "after 5 s and then every minute, the heartbeats of two shards are late for 30 s: they elect one leader after "
        "another, and terms rise by two or three a second",
        repeat_fault(_delay_heartbeats, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("election-storm",),
    ),
    "rolling-restart": Scenario(
        "after 40 s and then every two minutes, all nodes (nine at most) are killed and restarted, one every 2 s: "
        "shards other than 0 open at their first request, and their terms begin at 1 again",
        repeat_fault(_restart_all, first_ms=40_000, every_ms=2 * MINUTE_MS),
        min_nodes=2,
    ),
    "memory-stall": Scenario(
        "after 3 s and then every minute, writes to one engine stall for 10 s because its memtable is full, although "
        "L0 has fewer files than its threshold",
        repeat_fault(_fill_memtable, first_ms=3_000, every_ms=MINUTE_MS),
    ),
}
"""The additional scenarios by name."""
