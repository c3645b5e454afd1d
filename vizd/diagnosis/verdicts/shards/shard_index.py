"""Indexes with which ``Shards`` finds the shards that need a new verdict, without visiting all shards in each window.

The indexes can be rebuilt from the evidence, so keyframes do not store them. A ``number`` is the number of a shard.
"""

from collections import Counter
from typing import NamedTuple

from vizd.diagnosis.verdicts.event import NEVER_MS
from vizd.diagnosis.verdicts.shards.replicas import DEFAULT_SIZE
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard

__all__ = ["ShardIndex"]


class _Placement(NamedTuple):
    """The nodes of a shard and the size of its group, as they were indexed. The size is 0 without a known replica."""

    nodes: set[int]
    size: int


_UNPLACED = _Placement(nodes=set(), size=0)
"""The placement of a shard that is not in the index."""


class ShardIndex:
    """The numbers of the shards by node, and by what they wait for.

    :ivar by_node: for each node, the shards that have it among their ``Shard.nodes``.
    :ivar incomplete: the shards that may have replicas that are not known.
    :ivar oversized: the shards with more replicas than their size, until it is clear which ones were replaced.
    :ivar recovering: the shards whose fsyncs are counted after an outage.
    :ivar due_ms: for each shard whose verdict expires, when it does.
    :ivar next_due_ms: no verdict expires before this time.
    """

    def __init__(self) -> None:
        self.by_node: dict[int, set[int]] = {}
        self.incomplete: set[int] = set()
        self.oversized: set[int] = set()
        self.recovering: set[int] = set()
        self.due_ms: dict[int, int] = {}
        self.next_due_ms = NEVER_MS
        self._placements: dict[int, _Placement] = {}
        self._size_counts = Counter[int]()
        """How many groups have each size."""

    def of_node(self, node: int) -> set[int]:
        """Return the shards of a node in ``by_node``; empty if it has none. The result must not be changed."""
        return self.by_node.get(node) or set()

    def usual_size(self) -> int:
        """Return the most common size of a group, or 0 if there are no groups. In a tie, the larger size wins."""
        counts = self._size_counts
        sizes = [size for size, count in counts.items() if count]
        return max(sizes, key=lambda size: (counts[size], size), default=0)

    def place(self, number: int, shard: Shard) -> None:
        """Index a shard by its nodes and by the size of its group."""
        nodes = shard.nodes
        size = shard.group.size
        before = self._placements.get(number, _UNPLACED)
        if nodes != before.nodes or size != before.size:
            placement = self._placements[number] = _Placement(nodes, size)
            self._move(number, before, placement)

    def _move(self, number: int, before: _Placement, after: _Placement) -> None:
        """Update ``by_node`` and the counts of sizes for a shard whose placement has changed."""
        if before.size:
            self._size_counts[before.size] -= 1
        if after.size:
            self._size_counts[after.size] += 1
        for node in after.nodes - before.nodes:
            self.by_node.setdefault(node, set()).add(number)
        for node in before.nodes - after.nodes:
            self.by_node[node].remove(number)
            if not self.by_node[node]:
                del self.by_node[node]

    def classify(self, number: int, shard: Shard, expected_size: int) -> None:
        """Enter a shard in ``incomplete``, ``oversized``, ``recovering`` and ``due_ms``, or remove it, as it now fits.

        :param expected_size: the number of replicas that the shard should have.
        """
        replica_count = len(shard.group.replicas)
        if replica_count < max(expected_size, DEFAULT_SIZE):
            self.incomplete.add(number)
        else:
            self.incomplete.discard(number)

        if replica_count > expected_size:
            self.oversized.add(number)
        else:
            self.oversized.discard(number)

        if shard.recovery is not None:
            self.recovering.add(number)
        else:
            self.recovering.discard(number)

        if shard.due_ms is not None:
            self.due_ms[number] = shard.due_ms
            self.next_due_ms = min(self.next_due_ms, shard.due_ms)
        else:
            self.due_ms.pop(number, None)

    def take_due(self, now_ms: int) -> list[int]:
        """Return the shards whose verdicts have expired, and advance ``next_due_ms`` past them.

        They stay in ``due_ms`` until the caller has judged them, and has called ``classify`` again.
        """
        self.next_due_ms = min((due_ms for due_ms in self.due_ms.values() if due_ms > now_ms), default=NEVER_MS)
        return [number for number, due_ms in self.due_ms.items() if due_ms <= now_ms]

    def remove(self, number: int) -> None:
        """Remove a shard from all indexes."""
        before = self._placements.pop(number, _UNPLACED)
        self._move(number, before, _UNPLACED)
        self.due_ms.pop(number, None)
        for numbers in (self.incomplete, self.oversized, self.recovering):
            numbers.discard(number)
