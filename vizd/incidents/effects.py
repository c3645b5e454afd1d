"""What an incident affects now: shards without writes or at risk, lost replicas, slow writes, sides of a partition."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from vizd.incidents.absences import Absence
from vizd.incidents.advice import Outage
from vizd.incidents.incident import Effect
from vizd.incidents.record import Problem
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.members import SILENCE_MS
from vizd.verdicts.phrases import MAX_LISTED, shard_count, shards_text
from vizd.verdicts.reports import Sides
from vizd.verdicts.status import STOPPED_REASONS, UNREACHABLE, Statuses

__all__ = ["AT_RISK", "MAX_NUMBERS", "STOPPED", "AffectedShards", "other_effects", "risk_clause"]

MAX_NUMBERS = 1_000
"""The number of nodes or shards in a list. Sentences count all."""
AT_RISK, STOPPED = 1, 2
"""The values of ``Headline.stake``."""
_UNSEEN_REASONS = ("leader-unseen", "majority-unseen")
_SIDE_NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"


def _effect(text: str, shards: Iterable[int], nodes: Iterable[int] = ()) -> Effect:
    return Effect(text, tuple(sorted(shards)[:MAX_NUMBERS]), tuple(sorted(nodes)[:MAX_NUMBERS]))


def risk_clause(statuses: Statuses, at_risk: Collection[int], clause: Callable[[str, int], str] = shard_count) -> str:
    """Return the clause about some shards at risk. If only counters show it, some of their writes may succeed.

    :param clause: puts a number of shards into a template.
    """
    failing_count = sum(statuses.shards[each].writes_reason == "failing" for each in at_risk)
    if failing_count == len(at_risk):
        return clause("writes to {shards} may fail", failing_count)
    more = f", and writes to {failing_count:,} more may fail" if failing_count else ""
    return clause("{shards} probably [takes|take] no writes", len(at_risk) - failing_count) + more


class _ReplicaCount(NamedTuple):
    """What some shards have in common: the reason of their verdict, the replicas that are left, and all."""

    reason: str
    left: int
    size: int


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
        """The shards that are not at risk, by their reason and their replicas."""
        self.at_risk: list[int] = []
        for number in sorted(shards):
            status = cluster.statuses.shards.get(number)
            if status is not None and status.at_risk:
                self.at_risk.append(number)
            elif status is not None:
                self._alike.setdefault((status.writes_reason, status.replicas), []).append(number)
        self.stopped = self._with_reason(*STOPPED_REASONS)
        self.electing = self._with_reason("electing")
        self.unseen = self._with_reason(*_UNSEEN_REASONS)

    @classmethod
    def by(cls, cluster: Cluster, lasting: Sequence[Problem], absences: Sequence[Absence]) -> "AffectedShards":
        """Return the shards whose writes some problems and absences can stop."""
        of_writes = [each for each in lasting if each.traits.stops_node or each.traits.fails_writes]
        nodes = {each.node for each in of_writes if each.node is not None}
        nodes.update(each.node for each in absences)
        shards = {each.shard for each in lasting if each.shard is not None}
        return cls(cluster, shards | cluster.shards.affected_by(nodes))

    def _with_reason(self, *reasons: str) -> list[int]:
        return [each for (reason, _), shards in self._alike.items() if reason in reasons for each in shards]

    @property
    def stake(self) -> int:
        """``STOPPED``, ``AT_RISK`` or 0."""
        if self.stopped:
            return STOPPED
        return AT_RISK if self.at_risk else 0

    def count_long_at_risk(self) -> int:
        """Return how many have been at risk for more than a moment, even if their rule still waits.

        The message about frozen nodes then has their shards, and no second one has to follow.
        """
        latest_ms = self._cluster.time.now_ms - SILENCE_MS
        evidence = self._cluster.shards.evidence
        return sum((evidence[each].trouble_ms or 0) <= latest_ms for each in self.at_risk)

    def clause(self) -> str:
        """Return the worst that can be said about their writes; an empty string if all take writes."""
        if self.stopped:
            more = f", and {len(self.at_risk):,} more probably none" if self.at_risk else ""
            return shard_count("{shards} [takes|take] no writes", len(self.stopped)) + more
        if self.at_risk:
            return risk_clause(self._cluster.statuses, self.at_risk)
        if self.unseen:
            count = len(self.unseen) + len(self.electing)
            return shard_count("it is not known whether {shards} [takes|take] writes", count)
        return shard_count("{shards} [has|have] no leader yet", len(self.electing)) if self.electing else ""

    def effects(self) -> Iterator[Effect]:
        """Yield the effects on their writes and replicas, the worst first."""
        by_count = self._by_replicas()
        for (reason, left, size), (shards, down) in by_count:
            if reason == "no-majority":
                text = f"{{shards}} [has|have] {left} of {size} replicas and [takes|take] no writes."
                yield _effect(shard_count(text, len(shards)), shards, down)
        risk = risk_clause(self._cluster.statuses, self.at_risk)
        for text, shards in (
            ("{shards} [has|have] no leader and [takes|take] no writes.", self._with_reason("no-leader")),
            (f"{risk[0].upper()}{risk[1:]}.", self.at_risk),
            ("It is not known whether {shards} [takes|take] writes.", self.unseen + self.electing),
        ):
            if shards:
                yield _effect(shard_count(text, len(shards)), shards)
        for (reason, left, size), (shards, down) in by_count:
            if reason == "majority" and size // 2 < left < size:
                text = f"{{shards}} [has|have] {left} of {size} replicas."
                if left == size // 2 + 1:
                    text += " If one more fails, [it stops|they stop] taking writes."
                yield _effect(shard_count(text, len(shards)), shards, down)

    def outage(self) -> Outage:
        """Return those without a majority. Only replicas that are up and store writes count for a new one."""
        cluster = self._cluster
        evidence = cluster.shards.evidence
        choices: list[set[int]] = []
        for (reason, _), shards in self._alike.items():
            if reason == "no-majority":
                quorum = cluster.shards.quorums.of(evidence[shards[0]])
                # A node whose fsyncs have only ended with the majority is able to store writes.
                stalled = set(filter(cluster.shards.disks.has_missed_writes, quorum.stalled))
                stalled = stalled.union(*(evidence[each].stalled for each in shards))
                working = set(filter(cluster.members.is_up, quorum.voters)) - stalled
                choices.append({node for node in quorum.gone if quorum.is_majority(working | {node})})
        stopped = self._with_reason("no-majority")
        were_led = all(cluster.statuses.shards[each].term is not None for each in stopped)
        return Outage(len(stopped), set.intersection(*choices) if choices else set(), were_led)

    def _by_replicas(self) -> list[tuple[_ReplicaCount, tuple[list[int], set[int]]]]:
        """Return the shards, and the nodes that they miss, for each count of replicas."""
        cluster = self._cluster
        nodes = cluster.statuses.nodes
        found: dict[_ReplicaCount, tuple[list[int], set[int]]] = {}
        for (reason, _), shards in self._alike.items():
            shard = cluster.shards.evidence[shards[0]]
            quorum = cluster.shards.quorums.of(shard)
            unreachable = [each for each in quorum.unseen if each in nodes and nodes[each].verdict == UNREACHABLE]
            down = [*quorum.gone, *unreachable, *quorum.unopened]
            left = quorum.possible if reason == "no-majority" else quorum.size - shard.group.forgotten - len(down)
            all_shards, all_down = found.setdefault(_ReplicaCount(reason, left, quorum.size), ([], set()))
            all_shards += shards
            all_down.update(down)
        return sorted(found.items(), key=lambda each: each[0])


def other_effects(cluster: Cluster, lasting: Sequence[Problem], sides: Sides) -> Iterator[Effect]:
    """Yield the engines whose writes wait, what the sides of a partition lead, and the shards of slow leaders."""
    labels = cluster.members.labels
    current = [each for each in lasting if not each.has_ceased]
    waiting_by_node: dict[int, set[int]] = {}
    for each in current:
        if each.traits.delays_engine and each.node is not None and each.shard is not None:
            waiting_by_node.setdefault(each.node, set()).add(each.shard)
    for node, waiting in sorted(waiting_by_node.items()):
        yield _effect(f"Writes to {shards_text(waiting)} on {labels[node]} wait.", waiting, (node,))
    for name, side in zip(_SIDE_NAMES, sides, strict=False):
        led = [shard for node in side for shard in cluster.shards.led_by(node)]
        yield _effect(shard_count(f"Side {name} ({labels.text(side)}) leads {{shards}}.", len(led)), led, side)
    slow = sorted(each.node for each in current if each.traits.delays_leader and each.node is not None)
    for node in slow[:MAX_LISTED]:
        if led := cluster.shards.led_by(node):
            yield _effect(f"Writes to {shards_text(led)} may be slow: {labels[node]} is the leader.", led, (node,))
