"""Scenarios of shard leadership and shard moves. Some break rules that Raft or a move must always keep."""

from collections.abc import Mapping

from vizd.sim.scenarios.healthy import repeat_fault, start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_VIOLATION_MS = 10_000
"""The duration of a state that Raft forbids, long enough to be seen."""


def _elect_repeatedly(cluster: ScenarioCluster) -> None:
    cluster.random_group().start_election_storm(for_ms=8_000)


def _split_votes(cluster: ScenarioCluster) -> None:
    cluster.random_group().split_votes(for_ms=8_000)


def _elect_second_leader(cluster: ScenarioCluster) -> None:
    group = cluster.context.rng.choice(cluster.groups_with_leader())
    group.elect_second_leader()
    cluster.context.scheduler.after(_VIOLATION_MS, group.step_down)


def _elect_in_old_term(cluster: ScenarioCluster) -> None:
    group = max(cluster.groups_with_leader(), key=lambda group: group.term)
    group.elect_in_old_term(for_ms=_VIOLATION_MS)


def _start_shard_moves(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    for first_ms in (3_000, 5_000, 7_000):
        cluster.schedule_repeatedly(first_ms, every_ms=30_000, act=_move_leader)


def _move_leader(cluster: ScenarioCluster) -> None:
    cluster.shard_moves.start_move(with_lead=True)


def _cut_over_early(cluster: ScenarioCluster) -> None:
    cluster.shard_moves.start_move(torn=True)


SCENARIOS: Mapping[str, Scenario] = {
    "election-storm": Scenario(
        "after 5 s and then every half minute, one shard elects one leader after another for 8 s",
        repeat_fault(_elect_repeatedly, first_ms=5_000, every_ms=30_000),
        findings=("election-storm",),
        min_nodes=3,
    ),
    "split-vote": Scenario(
        "after 5 s and then every half minute, the candidates of one shard compete for 8 s: the term rises quickly, "
        "and only then one candidate is elected",
        repeat_fault(_split_votes, first_ms=5_000, every_ms=30_000),
        findings=("shard-without-leader",),
        min_nodes=3,
    ),
    "split-brain": Scenario(
        "after 5 s and then every minute, voters of one shard forget their votes and elect a second leader in the same "
        "term; after 10 s a higher term ends this",
        repeat_fault(_elect_second_leader, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("two-leaders",),
        min_nodes=3,
    ),
    "old-term": Scenario(
        "after 5 s and then every minute, the leader of the shard with the highest term is restored from an old copy "
        "of its disk, and elected in an earlier term; after 10 s the terms continue from the highest one",
        repeat_fault(_elect_in_old_term, first_ms=5_000, every_ms=MINUTE_MS),
        findings=("term-back",),
        min_nodes=3,
    ),
    "shard-move": Scenario(
        "after 3 s and then every half minute, three shards move: each is planned, copied and cut over within 10 s, "
        "and the new replica becomes the leader",
        _start_shard_moves,
        min_nodes=2,
        needs_planned_nodes=True,
    ),
    "torn-move": Scenario(
        "after 3 s and then every minute, a shard is cut over before its snapshot is done; after 20 s it moves again, "
        "this time completely",
        repeat_fault(_cut_over_early, first_ms=3_000, every_ms=MINUTE_MS),
        findings=("cutover-without-snapshot",),
        needs_planned_nodes=True,
    ),
}
