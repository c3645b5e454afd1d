"""Scenarios of faults that only real NoriKV nodes have. They need ``--as-of-today``; see ``model.real_nodes``."""

from collections.abc import Mapping
from functools import partial

from vizd.sim.model.real_nodes.raft import RealNodeRaftGroup
from vizd.sim.scenarios.repeated import repeated_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, time_text

__all__ = ["REAL_NODE_SCENARIOS"]

_BUSY_SHARDS = 2
_BUSY_MS = 30_000
_MAX_RESTARTED_NODES = 9
"""So many nodes can all restart before the first new request for a shard, so that none remembers its term."""
_RESTART_INTERVAL_MS = 2_000
_DOWN_MS = 1_500
"""Shorter than the interval, so that only one node is down at a time."""
_STALL_MS = 10_000


def _hide_peers(cluster: ScenarioCluster) -> None:
    for group in cluster.groups:
        assert isinstance(group, RealNodeRaftGroup)  # noqa: S101 -- the scenario is only offered for real nodes
        group.finds_peers = False


def _delay_heartbeats(cluster: ScenarioCluster) -> None:
    groups = cluster.groups_with_leader()
    busy_groups = cluster.context.rng.sample(groups, min(_BUSY_SHARDS, len(groups)))
    for group in busy_groups:
        group.start_election_storm(for_ms=_BUSY_MS)


def _restart_one_by_one(cluster: ScenarioCluster) -> None:
    for index, node in enumerate(cluster.nodes[:_MAX_RESTARTED_NODES]):
        restart = partial(cluster.membership.crash, node, for_ms=_DOWN_MS)
        cluster.context.scheduler.after(index * _RESTART_INTERVAL_MS, restart)


def _fill_memtable(cluster: ScenarioCluster) -> None:
    """Stall the writes to a random engine. If it is busy, this round has no stall."""
    cluster.random_engine().raise_write_pressure(max_pressure=1.0, stalled_ms=_STALL_MS)


REAL_NODE_SCENARIOS: Mapping[str, Scenario] = {
    "no-leader": Scenario(
        "no shard ever elects a leader, so nothing is written: the nodes have their default configuration, in which "
        "they address their peers by unregistered names",
        _hide_peers,
        findings=("shard-without-leader",),
        min_nodes=2,
    ),
    "busy-machine": repeated_fault(
        _delay_heartbeats,
        f"the heartbeats of {_BUSY_SHARDS} shards are late for {time_text(_BUSY_MS)}: they elect one leader after "
        "another, and their terms rise quickly",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("election-storm",),
    ),
    "rolling-restart": repeated_fault(
        _restart_one_by_one,
        f"all nodes ({_MAX_RESTARTED_NODES} at most) are killed and restarted, one every "
        f"{time_text(_RESTART_INTERVAL_MS)}: shards other than 0 open at their first request, and their terms start at "
        "1 again",
        first_ms=40_000,
        every_ms=2 * MINUTE_MS,
        min_nodes=2,
    ),
    "memory-stall": repeated_fault(
        _fill_memtable,
        f"writes to one engine stall for {time_text(_STALL_MS)} because its memtable is full, although L0 has fewer "
        "files than its threshold",
        first_ms=3_000,
        every_ms=MINUTE_MS,
    ),
}
