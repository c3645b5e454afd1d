"""Whether a replica has shown that it has caught up with its shard.

That nothing speaks against a replica is not enough. NoriKV restarts with an empty Raft log, and a replica that never
fills it looks like an idle one. A watched replica shows its commit index, and one that publishes its stored writes.
"""

from enum import Enum, auto
from functools import cache
from heapq import nsmallest
from typing import NamedTuple

from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.shards.commit_indexes import FOLLOWING_INDEX_MS, index_at
from vizd.diagnosis.verdicts.shards.replicas import ReplicaEvidence
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_recovery import is_catching_up
from vizd.diagnosis.verdicts.shards.shard_writes import OPENING_S
from vizd.diagnosis.verdicts.stops.obstacles import Obstacle
from vizd.diagnosis.verdicts.stops.open_shards import open_on
from vizd.diagnosis.verdicts.stops.sample import Sample
from vizd.diagnosis.verdicts.storage.span import Engine
from vizd.diagnosis.verdicts.timings import ENGINE_REPORT_MS

__all__ = ["FOLLOWING_MS", "LISTING_MS", "IndexLag", "Proof", "Proofs", "stored_ms"]

FOLLOWING_MS = 3_000
"""A follower reports a write within this time of its leader."""
LISTING_MS = ENGINE_REPORT_MS + FOLLOWING_MS
"""A node has reported its open shards within this time of its connect."""
_MAX_CATCHING_UP_MS = 600_000
"""For this time after its return, a replica that writes much more than its leader is catching up. Later, such a
difference is taken to be usual for it."""
_INDEXED_SHARDS = 10
"""The ``/health`` of NoriKV has the commit indexes of only this many open shards, those with the lowest numbers."""


class Proof(Enum):
    """The result for a replica that has no ``Obstacle``."""

    GIVEN = auto()
    IMPOSSIBLE = auto()
    """Nothing that the nodes report about this shard could show it."""


class IndexLag(NamedTuple):
    """The commit index of a replica, and the higher one that its leader had ``FOLLOWING_INDEX_MS`` earlier."""

    own: int
    of_leader: int


class Proofs:
    """Checks replicas at one instant.

    :ivar index_lags: for each replica that was found to have ``Obstacle.INDEX_BEHIND``.
    """

    def __init__(self, cluster: Cluster, sample: Sample | None) -> None:
        """:param sample: ``None``: a replica that has stored writes counts as caught up."""
        self.index_lags: dict[Engine, IndexLag] = {}
        self._cluster = cluster
        self._members = cluster.members
        self._sample = sample
        self._indexed_shards = cache(self._find_indexed_shards)

    def of(self, number: int, node: int) -> Proof | Obstacle:
        """Return what shows that a voter of a shard has caught up, or else what is missing."""
        shard = self._cluster.shards.evidence[number]
        if node not in shard.group.replicas or node not in self._members:
            return Proof.IMPOSSIBLE
        if self._members[node].is_watched:
            return self._by_commit_index(number, shard, node)
        return self._by_stored_writes(number, shard, node)

    # Watched replicas.

    def _by_commit_index(self, number: int, shard: Shard, node: int) -> Proof | Obstacle:
        # In an election, the leader that was known last had all that was committed.
        leader = self._cluster.statuses.shards[number].latest_leader
        if leader is None:
            return Proof.IMPOSSIBLE
        now_ms = self._cluster.time.now_ms
        own = self._commit_index(number, shard, node, now_ms)
        of_leader = self._commit_index(number, shard, leader, now_ms - FOLLOWING_INDEX_MS)
        if own is None or of_leader is None:
            return Proof.IMPOSSIBLE
        if own >= of_leader:
            return Proof.GIVEN
        self.index_lags[node, number] = IndexLag(own, of_leader)
        return Obstacle.INDEX_BEHIND

    def _commit_index(self, number: int, shard: Shard, node: int, at_ms: int) -> int | None:
        """Return the commit index of a replica at a recent time; ``None`` if it is not reported."""
        replica = shard.group.replicas.get(node)
        if replica is None or not replica.commit_indexes or not self._members.is_watched(node):
            return None
        # The last index stays when the node opens shards with lower numbers, and no longer lists this one.
        if number not in self._indexed_shards(node):
            return None
        return index_at(replica.commit_indexes, at_ms, process_ms=self._members[node].process_ms)

    def _find_indexed_shards(self, node: int) -> frozenset[int]:
        return frozenset(nsmallest(_INDEXED_SHARDS, open_on(self._cluster, node)))

    # Replicas that publish.

    def _by_stored_writes(self, number: int, shard: Shard, node: int) -> Proof | Obstacle:
        if self._is_behind(number, shard, node):
            return Obstacle.BEHIND
        if self._has_stored(shard, node):
            return Proof.GIVEN
        replicas = shard.group.replicas
        have_others_stored = any(self._has_stored(shard, other) for other in replicas if other != node)
        if have_others_stored and self._would_have_reported(shard, node):
            return Obstacle.NOTHING_STORED
        return Proof.IMPOSSIBLE

    def _has_stored(self, shard: Shard, node: int) -> bool:
        """Return whether the present process of a node has stored a write of a shard."""
        replica = shard.group.replicas[node]
        member = self._members.get(node)
        if member is None or not self._members.has_open(node, replica.seen_s):
            return False
        if member.is_watched:
            index = index_at(replica.commit_indexes, self._cluster.time.now_ms, process_ms=member.process_ms)
            election = shard.leadership.election
            # Each election commits one empty entry.
            return (index or 0) > ((election.term or 0) if election else 0)
        if replica.applied_ms:
            return replica.counts_writes or replica.applied_ms >= member.process_ms
        # The start of an engine has fsyncs too, and so has an election in a shard that has never written.
        return shard.progress.written_ms > 0 and replica.fsync_s >= replica.first_s + OPENING_S

    def _would_have_reported(self, shard: Shard, node: int) -> bool:
        """Return whether the daemon would have seen a write of a replica that has caught up."""
        replica = shard.group.replicas[node]
        member = self._members[node]
        reports_writes = member.reports_engines or stored_ms(replica) > 0 or node in self._cluster.shards.disks.evidence
        is_known_from_start = member.is_restart or (member.is_new and not member.lost_ms)
        was_opened_later = replica.first_s * 1_000 > member.process_ms + LISTING_MS
        has_leader_written_since = shard.progress.written_ms > member.process_ms + FOLLOWING_MS
        return reports_writes and (is_known_from_start or was_opened_later or has_leader_written_since)

    def _is_behind(self, number: int, shard: Shard, node: int) -> bool:
        """Return whether a follower lacks writes of its leader, or still stores old ones."""
        sample = self._sample
        leader = self._cluster.statuses.shards[number].leader
        if sample is None or leader is None or leader == node:
            return False
        replica = shard.group.replicas[node]
        last_ms = stored_ms(replica)
        # A node that wakes up can report a shard that has moved away meanwhile. It never stores a write of it.
        if not last_ms and node in self._cluster.shards.disks.evidence:
            last_ms = replica.first_s * 1_000
        # That write is older than the sample, so the follower has had the time to report it.
        if 0 < last_ms < sample.written_ms.get(number, 0) - FOLLOWING_MS:
            return True

        returned_ms = max(replica.first_s * 1_000, self._cluster.statuses.nodes[node].changed_ms)
        leader_replica = shard.group.replicas.get(leader)
        if leader_replica is None or self._cluster.time.now_ms - returned_ms > _MAX_CATCHING_UP_MS:
            return False
        of_follower, of_leader = (node, number), (leader, number)
        if replica.counts_writes and leader_replica.counts_writes:
            return is_catching_up(sample.applied[of_follower], sample.applied[of_leader])
        return leader_replica.fsync_s > 0 and is_catching_up(sample.fsyncs[of_follower], sample.fsyncs[of_leader])


def stored_ms(replica: ReplicaEvidence) -> int:
    """Return when a replica last applied a write, or else had an fsync; 0 if it has reported neither."""
    if replica.applied_ms:
        return replica.applied_ms
    # The end of its second.
    return replica.fsync_s and replica.fsync_s * 1_000 + 999
