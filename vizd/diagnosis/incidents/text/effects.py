"""What an incident affects now: shards without writes or at risk, lost replicas, slow writes, sides of a partition.

The record has none of this. It is read from the current verdicts, so it agrees with all other answers of the daemon.
In a template, ``[takes|take]`` has the forms for one shard and for several.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from vizd.diagnosis.incidents.incident import Effect
from vizd.diagnosis.incidents.text.affected import AffectedShards, risk_clause
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.nodes.members import SEEN
from vizd.diagnosis.verdicts.nodes.partitions import Sides
from vizd.diagnosis.verdicts.phrases import MAX_LISTED, inflected, shard_count, shards_text
from vizd.diagnosis.verdicts.status import UNREACHABLE, WritesReason
from vizd.diagnosis.verdicts.stops.replica_checks import EvidenceChecks
from vizd.diagnosis.verdicts.stops.stop_judge import StopJudge

__all__ = ["MAX_NUMBERS", "effects_of", "side_sentences", "total_sentences", "unopened_clauses"]

MAX_NUMBERS = 1_000
"""A list in an incident has at most this many nodes or shards. Its sentences count all."""
_SIDE_NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
"""The names of the sides of a partition. Further sides have numbers."""
_MAX_SIDES_CHARACTERS = 200
"""Longer sentences about the sides would leave a notification too little room for its advice."""


def effects_of(cluster: Cluster, affected: AffectedShards, lasting: Sequence[Problem], sides: Sides) -> list[Effect]:
    """Return the effects of an incident whose problems last, the worst first.

    :param sides: those of a partition; empty if there is none.
    """
    groups = _group_by_replica_count(cluster, affected)
    current = [problem for problem in lasting if not problem.has_ceased]
    return [
        *_lost_majority_effects(groups),
        *_leader_and_risk_effects(cluster, affected),
        *_lost_replica_effects(groups),
        *_waiting_effects(cluster, current),
        *_partition_effects(cluster, sides),
        *_slow_leader_effects(cluster, current),
    ]


def total_sentences(cluster: Cluster, affected: AffectedShards) -> tuple[str, ...]:
    """Return sentences that count all shards without writes, and all at risk; none if one effect has them all."""
    if not affected.stopped:
        return ()
    groups = _group_by_replica_count(cluster, affected)
    stopped_counts = [len(group.shards) for count, group in groups.items() if count.reason == "no-majority"]
    leaderless = affected.with_reason("no-leader")
    if leaderless:
        stopped_counts.append(len(leaderless))
    effect_count = len(stopped_counts) + bool(affected.at_risk)
    if effect_count < 2:
        return ()
    stopped = shard_count("{shards} [takes|take] no writes.", sum(stopped_counts))
    if affected.at_risk:
        return stopped, _risk_sentence(cluster, affected)
    return (stopped,)


def side_sentences(cluster: Cluster, effects: Sequence[Effect], sides: Sides) -> tuple[str, ...]:
    """Return sentences that count the shards of each side of a partition; none if ``effects`` begin with a worse one.

    They cover up to ``MAX_LISTED`` sides. If they would be too long, they count the nodes instead of naming them.
    """
    listed = sides[:MAX_LISTED]
    if not listed or effects[0] != next(_partition_effects(cluster, listed)):
        return ()
    sentences = [effect.text for effect in effects[: len(listed)]]
    if len(" ".join(sentences)) > _MAX_SIDES_CHARACTERS:
        sentences = [effect.text for effect in _partition_effects(cluster, listed, has_names=False)]
    further_count = len(sides) - len(listed)
    if further_count:
        sentences.append(inflected(f"There [is|are] {further_count:,} more [side|sides].", further_count))
    return tuple(sentences)


# The effects that the verdicts of the shards show.


class _ReplicaCount(NamedTuple):
    """What some shards have in common.

    :ivar reason: their ``writes_reason``.
    :ivar remaining: the number of replicas that are left.
    :ivar size: the number of all replicas.
    """

    reason: WritesReason
    remaining: int
    size: int


@dataclass(slots=True)
class _ShardGroup:
    """The shards with one ``_ReplicaCount``, and the nodes that any of them misses."""

    shards: list[int] = field(default_factory=list)
    missing_nodes: set[int] = field(default_factory=set)

    def effect(self, template: str) -> Effect:
        return _counting_effect(template, self.shards, self.missing_nodes)


def _group_by_replica_count(cluster: Cluster, affected: AffectedShards) -> dict[_ReplicaCount, _ShardGroup]:
    """Return the shards that may miss replicas and are not at risk in groups, by reason and then by what remains."""
    nodes = cluster.statuses.nodes
    groups: dict[_ReplicaCount, _ShardGroup] = {}
    for (reason, opened), shards in affected.alike.items():
        evidence = cluster.shards.evidence[shards[0]]
        # In a partition, this saves the counting for most shards.
        is_whole = len(opened) == len(evidence.group.replicas) and not evidence.group.forgotten
        if reason != "no-majority" and is_whole and all(map(cluster.members.is_talking, opened)):
            continue
        quorum = cluster.shards.quorums.of(evidence)
        unreachable = [node for node in quorum.unseen if node in nodes and nodes[node].verdict == UNREACHABLE]
        missing = [*quorum.gone, *unreachable, *quorum.unopened]
        if reason == "no-majority":
            remaining = quorum.possible
        else:
            remaining = quorum.size - evidence.group.forgotten - len(missing)
        group = groups.setdefault(_ReplicaCount(reason, remaining, quorum.size), _ShardGroup())
        group.shards += shards
        group.missing_nodes.update(missing)
    return {count: groups[count] for count in sorted(groups)}


def _lost_majority_effects(groups: Mapping[_ReplicaCount, _ShardGroup]) -> Iterator[Effect]:
    for (reason, remaining, size), group in groups.items():
        if reason == "no-majority":
            yield group.effect(f"{{shards}} [has|have] {remaining} of {size} replicas and [takes|take] no writes.")


def _leader_and_risk_effects(cluster: Cluster, affected: AffectedShards) -> Iterator[Effect]:
    leaderless = affected.with_reason("no-leader")
    if leaderless:
        yield _counting_effect("{shards} [has|have] no leader and [takes|take] no writes.", leaderless)
    if affected.at_risk:
        yield _effect(_risk_sentence(cluster, affected), affected.at_risk)
    unknown = affected.unseen + affected.electing
    if unknown:
        yield _counting_effect("It is not known whether {shards} [takes|take] writes.", unknown)


def _risk_sentence(cluster: Cluster, affected: AffectedShards) -> str:
    risk = risk_clause(cluster.statuses, affected.at_risk)
    return f"{risk[0].upper()}{risk[1:]}."


def _lost_replica_effects(groups: Mapping[_ReplicaCount, _ShardGroup]) -> Iterator[Effect]:
    """Yield the effects on the shards that have lost replicas, and still take writes."""
    for (reason, remaining, size), group in groups.items():
        majority = size // 2 + 1
        if reason == "majority" and majority <= remaining < size:
            template = f"{{shards}} [has|have] {remaining} of {size} replicas."
            if remaining == majority:
                template += " If one more fails, [it stops|they stop] taking writes."
            yield group.effect(template)


def unopened_clauses(cluster: Cluster, nodes: Iterable[int]) -> Iterator[str]:
    """Yield which shards in use some nodes have not opened since their restart, and a warning; or nothing."""
    members = cluster.members
    restarted = {node for node in nodes if members.liveness(node) == SEEN and members[node].is_restart}
    # The others may only not have reported their shards yet.
    listed = [node for node in restarted if members[node].is_watched or members[node].has_listed_shards]
    judge = StopJudge(cluster, EvidenceChecks(cluster))
    shards_by_node = {node: unopened for node in listed if (unopened := judge.unopened_by(node))}
    if shards_by_node:
        shards = shards_text(set().union(*shards_by_node.values()))
        yield members.labels.clause(f"{{node}} [has not|have not all] opened {shards} yet", shards_by_node)
        yield 'do not stop another node until "vizctl open-shards" or requests have opened all replicas'


# The effects that no verdict shows.


def _waiting_effects(cluster: Cluster, problems: Iterable[Problem]) -> Iterator[Effect]:
    shards_by_node: dict[int, set[int]] = {}
    for problem in problems:
        if problem.traits.delays_engine and problem.node is not None and problem.shard is not None:
            shards_by_node.setdefault(problem.node, set()).add(problem.shard)
    for node, shards in sorted(shards_by_node.items()):
        yield _effect(f"Writes to {shards_text(shards)} on {cluster.members.labels[node]} wait.", shards, [node])


def _partition_effects(cluster: Cluster, sides: Sides, *, has_names: bool = True) -> Iterator[Effect]:
    """Yield how many shards each side leads. Without ``has_names``, a sentence only counts the nodes of its side."""
    for index, side in enumerate(sides):
        name = _SIDE_NAMES[index] if index < len(_SIDE_NAMES) else index + 1
        led = [shard for node in side for shard in cluster.shards.led_by(node)]
        nodes = cluster.members.labels.text(side) if has_names else inflected(f"{len(side):,} [node|nodes]", len(side))
        yield _counting_effect(f"Side {name} ({nodes}) leads {{shards}}.", led, side)


def _slow_leader_effects(cluster: Cluster, problems: Iterable[Problem]) -> Iterator[Effect]:
    slow_nodes = [problem.node for problem in problems if problem.traits.delays_leader and problem.node is not None]
    for node in sorted(slow_nodes):
        led = cluster.shards.led_by(node)
        if led:
            label = cluster.members.labels[node]
            yield _effect(f"Writes to {shards_text(led)} may be slow: {label} is the leader.", led, [node])


# For both kinds.


def _counting_effect(template: str, shards: Collection[int], nodes: Iterable[int] = ()) -> Effect:
    """Return an effect whose sentence has the number of its shards in place of ``{shards}``."""
    return _effect(shard_count(template, len(shards)), shards, nodes)


def _effect(text: str, shards: Iterable[int], nodes: Iterable[int] = ()) -> Effect:
    listed_shards = sorted(shards)[:MAX_NUMBERS]
    listed_nodes = sorted(nodes)[:MAX_NUMBERS]
    return Effect(text, tuple(listed_shards), tuple(listed_nodes))
