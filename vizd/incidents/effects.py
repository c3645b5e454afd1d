"""What an incident affects now: shards without writes or at risk, lost replicas, slow writes, sides of a partition.

The record has none of this. It is read from the current verdicts, so it agrees with all other answers of the daemon.
In a template, ``[takes|take]`` has the forms for one shard and for several.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from vizd.incidents.absence import Absence
from vizd.incidents.incident import Effect
from vizd.incidents.problem import Problem, nodes_of, shards_of
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.members import SILENCE_MS
from vizd.verdicts.phrases import MAX_LISTED, shard_count, shards_text
from vizd.verdicts.reports import Sides
from vizd.verdicts.status import STOPPED_REASONS, UNREACHABLE, Statuses

__all__ = [
    "AT_RISK",
    "MAX_NUMBERS",
    "STOPPED",
    "AffectedShards",
    "LostMajorities",
    "other_effects",
    "risk_clause",
    "stake_of",
]

MAX_NUMBERS = 1_000
"""A list in an incident has at most this many nodes or shards. Its sentences count all."""

# The stake says how bad a problem is for writes. A worse one is a higher number.
_NO_STAKE = 0
AT_RISK = 1
STOPPED = 2

_UNSEEN_REASONS = ("leader-unseen", "majority-unseen")
_SIDE_NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
"""The names of the sides of a partition. Further sides get no effect."""


def stake_of(stopped_count: int, at_risk_count: int) -> int:
    """Return the stake for the numbers of shards that take no writes, and that probably take none."""
    if stopped_count:
        return STOPPED
    if at_risk_count:
        return AT_RISK
    return _NO_STAKE


def risk_clause(statuses: Statuses, at_risk: Collection[int], fill_in: Callable[[str, int], str] = shard_count) -> str:
    """Return the clause about some shards at risk.

    If only the counters of failed requests show the risk, some writes may succeed, and the clause says less.

    :param fill_in: puts a number of shards into a template.
    """
    failing_count = sum(statuses.shards[shard].writes_reason == "failing" for shard in at_risk)
    if failing_count == len(at_risk):
        return fill_in("writes to {shards} may fail", failing_count)
    clause = fill_in("{shards} probably [takes|take] no writes", len(at_risk) - failing_count)
    if failing_count:
        clause += f", and writes to {failing_count:,} more may fail"
    return clause


class LostMajorities(NamedTuple):
    """The shards of an incident that have lost their majority.

    :ivar shard_count: their number; 0 if there are none.
    :ivar sufficient: each node whose process has ended, and whose start alone would give all of them a majority.
    :ivar were_led: each is known to have had a leader. Otherwise a majority may not be all that it lacks.
    """

    shard_count: int
    sufficient: set[int]
    were_led: bool = True


class _ReplicaCount(NamedTuple):
    """What some shards have in common.

    :ivar reason: their ``writes_reason``.
    :ivar remaining: the number of replicas that are left.
    :ivar size: the number of all replicas.
    """

    reason: str
    remaining: int
    size: int


@dataclass(slots=True)
class _ShardGroup:
    """The shards with one ``_ReplicaCount``, and the nodes that any of them misses."""

    shards: list[int] = field(default_factory=list)
    missing_nodes: set[int] = field(default_factory=set)

    def effect(self, template: str) -> Effect:
        return _counting_effect(template, self.shards, self.missing_nodes)


class AffectedShards:
    """Some shards by their verdicts.

    :ivar stopped: those that take no writes, unless their nodes have all left in order.
    :ivar at_risk: those that probably take none.
    :ivar electing: those of the others that wait for an election.
    :ivar unseen: those of the others whose leader or majority the daemon can't see.
    """

    def __init__(self, cluster: Cluster, shards: Iterable[int]) -> None:
        self._cluster = cluster
        self._alike: dict[tuple[str, tuple[int, ...]], list[int]] = {}
        """The shards that are not at risk, by their ``writes_reason`` and their replicas.

        Shards with the same replicas miss the same nodes. So the quorum of the first shard stands for its whole list.
        """
        self.at_risk: list[int] = []
        for shard in sorted(shards):
            status = cluster.statuses.shards.get(shard)
            if status is None:
                continue
            if status.at_risk:
                self.at_risk.append(shard)
            else:
                self._alike.setdefault((status.writes_reason, status.replicas), []).append(shard)
        self.stopped = self._with_reason(*STOPPED_REASONS)
        self.electing = self._with_reason("electing")
        self.unseen = self._with_reason(*_UNSEEN_REASONS)

    @classmethod
    def of_problems(cls, cluster: Cluster, lasting: Sequence[Problem], absences: Sequence[Absence]) -> "AffectedShards":
        """Return the shards whose writes some problems and absences can stop."""
        nodes = nodes_of(problem for problem in lasting if problem.harms_writes_of_node)
        nodes.update(absence.node for absence in absences)
        return cls(cluster, shards_of(lasting) | cluster.shards.affected_by(nodes))

    def _with_reason(self, *reasons: str) -> list[int]:
        return [shard for (reason, _), shards in self._alike.items() if reason in reasons for shard in shards]

    @property
    def stake(self) -> int:
        """How bad it is for their writes: ``STOPPED``, ``AT_RISK``, or 0 for neither."""
        return stake_of(len(self.stopped), len(self.at_risk))

    @property
    def is_any_in_doubt(self) -> bool:
        """Whether one of them takes no writes, or may take none."""
        return bool(self.stopped or self.at_risk or self.unseen or self.electing)

    def count_long_at_risk(self) -> int:
        """Return how many have been at risk for ``SILENCE_MS``, even if their rule has no finding yet.

        The notification about frozen nodes then has their shards, and no second one has to follow.
        """
        latest_ms = self._cluster.time.now_ms - SILENCE_MS
        evidence = self._cluster.shards.evidence
        return sum((evidence[shard].trouble_ms or 0) <= latest_ms for shard in self.at_risk)

    def clause(self) -> str:
        """Return the worst that can be said about their writes; an empty string unless ``is_any_in_doubt``."""
        if self.stopped:
            clause = shard_count("{shards} [takes|take] no writes", len(self.stopped))
            if self.at_risk:
                clause += f", and {len(self.at_risk):,} more probably none"
            return clause
        if self.at_risk:
            return risk_clause(self._cluster.statuses, self.at_risk)
        if self.unseen:
            count = len(self.unseen) + len(self.electing)
            return shard_count("it is not known whether {shards} [takes|take] writes", count)
        if self.electing:
            return shard_count("{shards} [has|have] no leader yet", len(self.electing))
        return ""

    def effects(self) -> Iterator[Effect]:
        """Yield the effects on their writes and replicas, the worst first."""
        groups = self._group_by_replica_count()
        yield from _lost_majority_effects(groups)
        yield from self._leader_and_risk_effects()
        yield from _lost_replica_effects(groups)

    def _leader_and_risk_effects(self) -> Iterator[Effect]:
        leaderless = self._with_reason("no-leader")
        if leaderless:
            yield _counting_effect("{shards} [has|have] no leader and [takes|take] no writes.", leaderless)
        if self.at_risk:
            risk = risk_clause(self._cluster.statuses, self.at_risk)
            yield _effect(f"{risk[0].upper()}{risk[1:]}.", self.at_risk)
        unknown = self.unseen + self.electing
        if unknown:
            yield _counting_effect("It is not known whether {shards} [takes|take] writes.", unknown)

    def _group_by_replica_count(self) -> dict[_ReplicaCount, _ShardGroup]:
        """Return the shards that are not at risk in groups, sorted by their reason and then by what remains."""
        cluster = self._cluster
        nodes = cluster.statuses.nodes
        groups: dict[_ReplicaCount, _ShardGroup] = {}
        for (reason, _), shards in self._alike.items():
            evidence = cluster.shards.evidence[shards[0]]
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

    def lost_majorities(self) -> LostMajorities:
        """Return what the advice needs to know about the shards without a majority."""
        stopped = self._with_reason("no-majority")
        choices = [
            self._sufficient_nodes(shards) for (reason, _), shards in self._alike.items() if reason == "no-majority"
        ]
        sufficient = set.intersection(*choices) if choices else set()
        were_led = all(self._cluster.statuses.shards[shard].term is not None for shard in stopped)
        return LostMajorities(len(stopped), sufficient, were_led)

    def _sufficient_nodes(self, shards: Sequence[int]) -> set[int]:
        """Return each node whose process has ended, and whose start alone would give these shards a majority.

        The shards must have the same replicas. A replica counts for the majority only if it is up and stores writes.
        """
        cluster = self._cluster
        evidence = cluster.shards.evidence
        quorum = cluster.shards.quorums.of(evidence[shards[0]])
        # Fsyncs also end when the majority is lost. A node counts as stalled only if it has missed writes.
        stalled = {node for node in quorum.stalled if cluster.shards.disks.has_missed_writes(node)}
        for shard in shards:
            stalled.update(evidence[shard].stalled)
        working = {node for node in quorum.voters if cluster.members.is_up(node)} - stalled
        return {node for node in quorum.gone if quorum.is_majority(working | {node})}


def _lost_majority_effects(groups: Mapping[_ReplicaCount, _ShardGroup]) -> Iterator[Effect]:
    for (reason, remaining, size), group in groups.items():
        if reason == "no-majority":
            yield group.effect(f"{{shards}} [has|have] {remaining} of {size} replicas and [takes|take] no writes.")


def _lost_replica_effects(groups: Mapping[_ReplicaCount, _ShardGroup]) -> Iterator[Effect]:
    """Yield the effects on the shards that have lost replicas, and still take writes."""
    for (reason, remaining, size), group in groups.items():
        majority = size // 2 + 1
        if reason == "majority" and majority <= remaining < size:
            template = f"{{shards}} [has|have] {remaining} of {size} replicas."
            if remaining == majority:
                template += " If one more fails, [it stops|they stop] taking writes."
            yield group.effect(template)


def other_effects(cluster: Cluster, lasting: Sequence[Problem], sides: Sides) -> Iterator[Effect]:
    """Yield the effects that no verdict shows: writes that wait, the sides of a partition, and slow leaders."""
    current = [problem for problem in lasting if not problem.has_ceased]
    yield from _waiting_effects(cluster, current)
    yield from _partition_effects(cluster, sides)
    yield from _slow_leader_effects(cluster, current)


def _waiting_effects(cluster: Cluster, problems: Iterable[Problem]) -> Iterator[Effect]:
    shards_by_node: dict[int, set[int]] = {}
    for problem in problems:
        if problem.traits.delays_engine and problem.node is not None and problem.shard is not None:
            shards_by_node.setdefault(problem.node, set()).add(problem.shard)
    for node, shards in sorted(shards_by_node.items()):
        yield _effect(f"Writes to {shards_text(shards)} on {cluster.members.labels[node]} wait.", shards, [node])


def _partition_effects(cluster: Cluster, sides: Sides) -> Iterator[Effect]:
    for name, side in zip(_SIDE_NAMES, sides, strict=False):
        led = [shard for node in side for shard in cluster.shards.led_by(node)]
        yield _counting_effect(f"Side {name} ({cluster.members.labels.text(side)}) leads {{shards}}.", led, side)


def _slow_leader_effects(cluster: Cluster, problems: Iterable[Problem]) -> Iterator[Effect]:
    slow_nodes = [problem.node for problem in problems if problem.traits.delays_leader and problem.node is not None]
    for node in sorted(slow_nodes)[:MAX_LISTED]:
        led = cluster.shards.led_by(node)
        if led:
            label = cluster.members.labels[node]
            yield _effect(f"Writes to {shards_text(led)} may be slow: {label} is the leader.", led, [node])


def _counting_effect(template: str, shards: Collection[int], nodes: Iterable[int] = ()) -> Effect:
    """Return an effect whose sentence has the number of its shards in place of ``{shards}``."""
    return _effect(shard_count(template, len(shards)), shards, nodes)


def _effect(text: str, shards: Iterable[int], nodes: Iterable[int] = ()) -> Effect:
    listed_shards = sorted(shards)[:MAX_NUMBERS]
    listed_nodes = sorted(nodes)[:MAX_NUMBERS]
    return Effect(text, tuple(listed_shards), tuple(listed_nodes))
