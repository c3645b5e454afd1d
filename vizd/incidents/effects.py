"""What an incident affects now, according to the current verdicts about its shards."""

from collections.abc import Iterable, Iterator, Sequence

from vizd.incidents.incident import Effect
from vizd.incidents.record import Problem
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.phrases import MAX_LISTED, inflected, shards_text
from vizd.verdicts.reports import Sides
from vizd.verdicts.status import UNREACHABLE

__all__ = ["MAX_NUMBERS", "AffectedShards", "other_effects", "shard_count"]

MAX_NUMBERS = 1_000
"""The number of nodes or shards in a list. Sentences count all."""
_IN_DOUBT = ("leader-unseen", "majority-unseen", "stalled")
_SIDE_NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"


def shard_count(template: str, count: int) -> str:
    """Return a template such as ``{shards} [takes|take] no writes`` for a number of shards."""
    return inflected(template, count).replace("{shards}", f"{count:,} shard{'s' if count != 1 else ''}")


def _effect(text: str, shards: Iterable[int], nodes: Iterable[int] = ()) -> Effect:
    return Effect(text, tuple(sorted(shards)[:MAX_NUMBERS]), tuple(sorted(nodes)[:MAX_NUMBERS]))


class AffectedShards:
    """Some shards by their verdicts.

    :ivar stopped: those that take no writes, unless their nodes have all left in order.
    :ivar electing: those that wait for an election.
    :ivar in_doubt: those of which a failure makes it unknown whether they take writes.
    """

    def __init__(self, cluster: Cluster, shards: Iterable[int]) -> None:
        self._cluster = cluster
        self._alike: dict[tuple[str, tuple[int, ...]], list[int]] = {}
        for number in sorted(shards):
            if status := cluster.statuses.shards.get(number):
                self._alike.setdefault((status.writes_reason, status.replicas), []).append(number)
        self.stopped = self._with_reason("no-majority", "no-leader")
        self.electing = self._with_reason("electing")
        self.in_doubt = self._with_reason(*_IN_DOUBT)

    def _with_reason(self, *reasons: str) -> list[int]:
        return [each for (reason, _), shards in self._alike.items() if reason in reasons for each in shards]

    def clause(self) -> str:
        """Return the worst that can be said about their writes; an empty string if all take writes."""
        if self.stopped:
            return shard_count("{shards} [takes|take] no writes", len(self.stopped))
        if self.in_doubt:
            count = len(self.in_doubt) + len(self.electing)
            return shard_count("it is not known whether {shards} [takes|take] writes", count)
        return shard_count("{shards} [has|have] no leader yet", len(self.electing)) if self.electing else ""

    def effects(self) -> Iterator[Effect]:
        """Yield the effects on their writes and replicas, the worst first."""
        by_count = self._by_replicas()
        for (reason, left, size), (shards, down) in by_count:
            if reason == "no-majority":
                text = f"{{shards}} [has|have] {left} of {size} replicas and [takes|take] no writes."
                yield _effect(shard_count(text, len(shards)), shards, down)
        for text, shards in (
            ("{shards} [has|have] no leader and [takes|take] no writes.", self._with_reason("no-leader")),
            ("It is not known whether {shards} [takes|take] writes.", self.in_doubt + self.electing),
        ):
            if shards:
                yield _effect(shard_count(text, len(shards)), shards)
        for (reason, left, size), (shards, down) in by_count:
            if reason == "majority" and size // 2 < left < size:
                text = f"{{shards}} [has|have] {left} of {size} replicas."
                text += " If one more fails, [it stops|they stop] taking writes." if left == size // 2 + 1 else ""
                yield _effect(shard_count(text, len(shards)), shards, down)

    def _by_replicas(self) -> list[tuple[tuple[str, int, int], tuple[list[int], set[int]]]]:
        """Return the shards and the nodes that they miss, by the reason, the replicas that are left, and all."""
        cluster, found = self._cluster, dict[tuple[str, int, int], tuple[list[int], set[int]]]()
        for (reason, _), shards in self._alike.items():
            shard = cluster.shards.evidence[shards[0]]
            quorum, nodes = cluster.shards.judge.quorum_of(shard), cluster.statuses.nodes
            down = [
                *quorum.gone,
                *(each for each in quorum.unseen if each in nodes and nodes[each].verdict == UNREACHABLE),
            ]
            left = quorum.possible if reason == "no-majority" else quorum.size - shard.group.forgotten - len(down)
            all_shards, all_down = found.setdefault((reason, left, quorum.size), ([], set()))
            all_shards += shards
            all_down.update(down)
        return sorted(found.items(), key=lambda each: each[0])


def other_effects(cluster: Cluster, lasting: Sequence[Problem], sides: Sides) -> Iterator[Effect]:
    """Yield the engines whose writes wait, what the sides of a partition lead, and the shards of slow leaders."""
    labels, by_node = cluster.members.labels, dict[int, set[int]]()
    for each in lasting:
        if each.rule in ("stall-without-compaction", "write-pressure") and None not in (each.node, each.shard):
            by_node.setdefault(each.node or 0, set()).add(each.shard or 0)
    for node, waiting in sorted(by_node.items()):
        yield _effect(f"Writes to {shards_text(waiting)} on {labels[node]} wait.", waiting, (node,))
    for name, side in zip(_SIDE_NAMES, sides, strict=False):
        led = [shard for node in side for shard in cluster.shards.led_by(node)]
        yield _effect(shard_count(f"Side {name} ({labels.text(side)}) leads {{shards}}.", len(led)), led, side)
    slow = sorted(each.node for each in lasting if each.rule == "fsync-slow" and each.node is not None)
    for node in slow[:MAX_LISTED]:
        if led := cluster.shards.led_by(node):
            yield _effect(f"Writes to {shards_text(led)} may be slow: {labels[node]} is the leader.", led, (node,))
