"""Scenarios of shard leadership and shard moves. Some break rules that Raft or a move must always keep."""

from collections.abc import Mapping

from vizd.sim.model.shard_moves import REPAIRED_AFTER_MS
from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.repeated import repeated_fault
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster, schedule_text, time_text

__all__ = ["SCENARIOS"]

_VIOLATION_MS = 10_000
"""The duration of a state that Raft forbids, long enough to be seen."""
_UNREST_MS = 8_000
"""The duration of a series of elections."""
_FIRST_MOVES_MS = (3_000, 5_000, 7_000)
"""When the moves of the first round start. They overlap."""
_MOVE_INTERVAL_MS = 30_000


def _elect_repeatedly(cluster: ScenarioCluster) -> None:
    cluster.random_group().start_election_storm(for_ms=_UNREST_MS)


def _split_votes(cluster: ScenarioCluster) -> None:
    cluster.random_group().split_votes(for_ms=_UNREST_MS)


def _elect_second_leader(cluster: ScenarioCluster) -> None:
    groups = cluster.groups_with_leader()
    # With few shards, all of them can be between two leaders.
    if not groups:
        return
    group = cluster.context.rng.choice(groups)
    group.elect_second_leader()
    cluster.context.scheduler.after(_VIOLATION_MS, group.step_down)


def _elect_in_old_term(cluster: ScenarioCluster) -> None:
    groups = cluster.groups_with_leader()
    if not groups:
        return
    group = max(groups, key=lambda group: group.term)
    group.elect_in_old_term(for_ms=_VIOLATION_MS)


def _start_shard_moves(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    for first_ms in _FIRST_MOVES_MS:
        cluster.schedule_repeatedly(first_ms, every_ms=_MOVE_INTERVAL_MS, act=_move_leader)


def _move_leader(cluster: ScenarioCluster) -> None:
    cluster.shard_moves.start_move(with_leadership=True)


def _cut_over_early(cluster: ScenarioCluster) -> None:
    cluster.shard_moves.start_move(torn=True)


SCENARIOS: Mapping[str, Scenario] = {
    "election-storm": repeated_fault(
        _elect_repeatedly,
        f"one shard elects one leader after another for {time_text(_UNREST_MS)}",
        first_ms=5_000,
        every_ms=30_000,
        findings=("election-storm",),
        min_nodes=3,
    ),
    "split-vote": repeated_fault(
        _split_votes,
        f"the candidates of one shard compete for {time_text(_UNREST_MS)}: the term rises quickly, and only then one "
        "candidate is elected",
        first_ms=5_000,
        every_ms=30_000,
        findings=("shard-without-leader",),
        min_nodes=3,
    ),
    "split-brain": repeated_fault(
        _elect_second_leader,
        "voters of one shard forget their votes and elect a second leader in the same term; after "
        f"{time_text(_VIOLATION_MS)} a higher term ends this",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("two-leaders",),
        min_nodes=3,
    ),
    "old-term": repeated_fault(
        _elect_in_old_term,
        "the leader of the shard with the highest term is restored from an old copy of its disk, and elected in an "
        f"earlier term; after {time_text(_VIOLATION_MS)} the terms continue from the highest one",
        first_ms=5_000,
        every_ms=MINUTE_MS,
        findings=("term-back",),
        min_nodes=3,
    ),
    "shard-move": Scenario(
        f"{schedule_text(_FIRST_MOVES_MS[0], _MOVE_INTERVAL_MS)}, {len(_FIRST_MOVES_MS)} shards move: each is planned, "
        "copied and cut over within seconds, and the new replica becomes the leader",
        _start_shard_moves,
        min_nodes=2,
        needs_planned_nodes=True,
    ),
    "torn-move": repeated_fault(
        _cut_over_early,
        f"a shard is cut over before its snapshot is done; after {time_text(REPAIRED_AFTER_MS)} it moves again, this "
        "time completely",
        first_ms=3_000,
        every_ms=MINUTE_MS,
        findings=("cutover-without-snapshot",),
        needs_planned_nodes=True,
    ),
}
