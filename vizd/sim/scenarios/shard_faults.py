"""Scenarios of shard leadership and shard moves. Some break rules that Raft or a move must always keep."""

from collections.abc import Mapping

from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["SCENARIOS"]

_DIVIDED_MS = 10_000
"""The duration of a state that Raft forbids, long enough to be seen."""


def _election_storm(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        5_000, MINUTE_MS / 2, lambda cluster: cluster.context.rng.choice(cluster.groups).start_election_storm(8_000)
    )


def _split_vote(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(
        5_000, MINUTE_MS / 2, lambda cluster: cluster.context.rng.choice(cluster.groups).split_votes(8_000)
    )


def _split_brain(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _split)


def _split(cluster: ScenarioCluster) -> None:
    group = cluster.context.rng.choice([group for group in cluster.groups if group.leader is not None])
    group.elect_second_leader()
    cluster.context.scheduler.after(_DIVIDED_MS, group.step_down)


def _old_term(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(5_000, MINUTE_MS, _relapse)


def _relapse(cluster: ScenarioCluster) -> None:
    led = [group for group in cluster.groups if group.leader is not None]
    max(led, key=lambda group: group.term).elect_in_old_term(_DIVIDED_MS)


def _shard_move(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    for turn in range(3):
        cluster.schedule_repeatedly(
            3_000 + 2_000 * turn, MINUTE_MS / 2, lambda cluster: cluster.shard_moves.start_move(with_lead=True)
        )


def _torn_move(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(3_000, MINUTE_MS, lambda cluster: cluster.shard_moves.start_move(torn=True))


SCENARIOS: Mapping[str, Scenario] = {
    "election-storm": Scenario(
        "after 5 s and then every half minute, one shard elects one leader after another for 8 s",
        _election_storm,
        findings=("election-storm",),
        min_nodes=3,
    ),
    "split-vote": Scenario(
        "after 5 s and then every half minute, the candidates of one shard compete for 8 s: the term rises quickly, "
        "and only then one candidate is elected",
        _split_vote,
        findings=("shard-without-leader",),
        min_nodes=3,
    ),
    "split-brain": Scenario(
        "after 5 s and then every minute, voters of one shard forget their votes and elect a second leader in the same "
        "term; after 10 s a higher term ends this",
        _split_brain,
        findings=("two-leaders",),
        min_nodes=3,
    ),
    "old-term": Scenario(
        "after 5 s and then every minute, the leader of the shard with the highest term is restored from an old copy "
        "of its disk, and elected in an earlier term; after 10 s the terms continue from the highest one",
        _old_term,
        findings=("term-back",),
        min_nodes=3,
    ),
    "shard-move": Scenario(
        "after 3 s and then every half minute, three shards move: each is planned, copied and cut over within 10 s, "
        "and the new replica becomes the leader",
        _shard_move,
        min_nodes=2,
        needs_planned_nodes=True,
    ),
    "torn-move": Scenario(
        "after 3 s and then every minute, a shard is cut over before its snapshot is done; after 20 s it moves again, "
        "this time completely",
        _torn_move,
        findings=("cutover-without-snapshot",),
        needs_planned_nodes=True,
    ),
}
