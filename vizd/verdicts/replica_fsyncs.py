"""Turns the fsyncs of replicas into evidence about shards and disks.

A follower has to store what its leader stores. So each second in which a leader has an fsync counts as missed for its
followers, until they have one too. ``Group`` keeps this count for each replica, and ``Disks`` for each node. In this
module, a ``number`` is the number of a shard.
"""

from collections import Counter
from collections.abc import Sequence

from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.state.snapshots import CopiedDict
from vizd.verdicts.disks import Disks
from vizd.verdicts.event import LogTime
from vizd.verdicts.members import Members
from vizd.verdicts.replicas import Group
from vizd.verdicts.shard_evidence import Shard
from vizd.verdicts.shard_index import ShardIndex
from vizd.verdicts.status import Statuses

__all__ = ["FSYNC", "ReplicaFsyncs"]

FSYNC = next(kind for kind in KINDS if str(kind) == "Wal.Fsync")
_REOPENING_GRACE_MS = 20_000
"""A node that has restarted has this time to open its shards. After that, their writes count as missed."""
_CHANGED_BY_FSYNCS = ("leader-unseen", "majority-unseen", "stalled", "electing", "no-leader")
"""The values of ``writes_reason`` that can end because replicas are seen writing."""


class ReplicaFsyncs:
    """Records which replicas store the writes of their shards, and which miss them."""

    def __init__(
        self,
        time: LogTime,
        statuses: Statuses,
        members: Members,
        disks: Disks,
        shards: CopiedDict[int, Shard],
        index: ShardIndex,
        to_judge: set[int],
    ) -> None:
        """
        :param to_judge: the shards that need a new verdict. This object adds those whose verdict an fsync may change.
        """
        self._time = time
        self._statuses = statuses
        self._members = members
        self._disks = disks
        self._shards = shards
        self._index = index
        self._to_judge = to_judge

    def process_fsync(self, number: int, shard: Shard, node: int) -> None:
        """Process the first fsync of a replica in a second."""
        status = self._statuses.shards.get(number)
        may_end_doubt = status is not None and status.writes_reason in _CHANGED_BY_FSYNCS
        if may_end_doubt or shard.group.has_missed_writes(node):
            self._to_judge.add(number)
        replica = shard.group.replicas[node]
        replica.fsync_s = self._time.second
        replica.missed = 0
        was_disk_doubted = self._disks.count_fsync(node)
        if was_disk_doubted:
            self._to_judge |= self._index.of_node(node)
        # No fsyncs are expected in an oversized group, where a follower without them may have been replaced.
        is_leader = status is not None and status.leader == node
        if is_leader and number not in self._index.oversized and self._members.is_up(node):
            self._expect_fsyncs(number, shard.group, node)

    def _expect_fsyncs(self, number: int, group: Group, leader: int) -> None:
        """Expect an fsync of each follower, since its leader has had one. Misses count per node and per replica."""
        members = self._members
        opened = []
        overdue = []
        for node, replica in group.replicas.items():
            if node == leader or node not in self._disks.evidence or not members.is_up(node):
                continue
            if not self._disks.can_compare(leader, node):
                continue
            if members.has_open(node, replica.seen_s):
                opened.append(node)
            elif self._time.now_ms - members[node].process_ms >= _REOPENING_GRACE_MS:
                overdue.append(node)
        # A follower that has not opened the shard again misses its writes, but this says nothing about its disk.
        for node in self._disks.expect_fsyncs(opened):
            self._to_judge |= self._index.of_node(node)
        has_follower_stopped = group.expect_fsyncs(opened + overdue)
        if has_follower_stopped:
            self._to_judge.add(number)

    def count_recovery_fsyncs(self, facets: Sequence[Facet]) -> None:
        """Add the fsyncs of a window to the ``Recovery`` of each shard that has one."""
        for facet, count in Counter(facets).items():
            if facet.kind is FSYNC and facet.shard in self._index.recovering:
                shard = self._shards[facet.shard]
                node = facet.nodes[0]
                if shard.recovery is not None and node in shard.group.replicas:
                    shard.recovery.fsyncs[node] = shard.recovery.fsyncs.get(node, 0) + count

    def excuse_missed_writes(self, node: int) -> None:
        """Reset the count of missed fsyncs of each replica of a node."""
        for number in self._index.of_node(node):
            replica = self._shards[number].group.replicas.get(node)
            if replica is not None:
                replica.missed = 0

    def peers(self, node: int, from_ms: int) -> set[int]:
        """Return the replicas of the shards for which a node has had fsyncs since an instant."""
        peers: set[int] = set()
        for number in self._index.of_node(node):
            replicas = self._shards[number].group.replicas
            if node in replicas and replicas[node].fsync_s >= from_ms // 1_000:
                peers.update(replicas)
        return peers
