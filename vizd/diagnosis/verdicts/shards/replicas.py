"""Which nodes have a replica of a shard, and how large its Raft group is.

Nodes do not report the members of a group. A replica is a node that reports storage events of the shard. A node that
starts to do so later replaces another one, or makes the group larger: the next minute shows which.
"""

from collections.abc import Collection, Iterable

import msgspec

from vizd.diagnosis.verdicts.shards.commit_indexes import CommitIndexes
from vizd.diagnosis.verdicts.timings import ENGINE_REPORT_MS

__all__ = ["DEFAULT_SIZE", "Group", "ReplicaEvidence"]

DEFAULT_SIZE = 3
"""The standard size of a Raft group. A group that seems smaller may have replicas that have not reported yet."""
_MAX_REPLICAS = 16
"""Further replicas of a shard are ignored. Raft groups have up to seven."""
_FORMING_S = ENGINE_REPORT_MS // 1_000
"""The replicas that appear within this time of the first one form the group, because each open engine reports at least
this often."""
_FORMED_S = 3 * _FORMING_S
"""A group is taken to be smaller than ``DEFAULT_SIZE`` only after it has reported for this time."""
_STOPPED_S = 15
"""In a group with too many replicas, one that reports nothing for this time has been replaced. This is longer than
``_FORMING_S``, within which an open engine would have reported."""
_FOLLOWING_S = 2
"""The replicas of a group report the same writes within this time."""
_REPLICA_MISSED_SECONDS = 10
"""A replica stores no writes if it has no fsync in this many seconds in which its leader has some. The limit for a
whole node is lower, because the few events of one shard are weaker evidence."""
_GROWN_S = 60
"""If more replicas than before keep reporting for this time, the group has grown."""


class ReplicaEvidence(msgspec.Struct, array_like=True):
    """What one node has reported about the storage of one shard.

    :ivar first_s: the second in which the current process of the node first reported the shard.
    :ivar seen_s: the second in which the node last reported the shard.
    :ivar fsync_s: the second of the replica's last fsync; 0 if it has reported none.
    :ivar missed: in how many seconds since then the leader has had an fsync.
    :ivar counts_writes: the replica reports the writes that it applies.
    :ivar applied_ms: when it last reported some, by the clock of the log; else 0.
    :ivar steady_since_ms: since when it has reported them without an unusual pause, up to ``applied_ms``.
    :ivar stall_from_ms: when the last stall of its engine was first reported, and ``last_stall_ms`` when last; else 0.
    :ivar is_stalled: no write has disproved that stall. See ``stalls``.
    :ivar commit_indexes: those that a watcher has reported.
    """

    first_s: int
    seen_s: int
    fsync_s: int = 0
    missed: int = 0
    counts_writes: bool = False
    applied_ms: int = 0
    steady_since_ms: int = 0
    stall_from_ms: int = 0
    last_stall_ms: int = 0
    is_stalled: bool = False
    commit_indexes: CommitIndexes = ()

    def stalls_at(self, at_ms: int) -> bool:
        """Return whether an instant is within its last stall."""
        return self.stall_from_ms <= at_ms and (self.is_stalled or at_ms < self.last_stall_ms)


class Group(msgspec.Struct, array_like=True):
    """The replicas of one shard.

    :ivar first_s: the second in which the first replica appeared; 0 if none has.
    :ivar size: the inferred number of replicas.
    :ivar replicas: the known replicas, by the number of their node.
    :ivar forgotten: the number of replicas whose nodes are no members any more, and which have not been replaced.
    :ivar forgotten_ms: when the last of the forgotten replicas went away.
    :ivar is_voting_refuted: since its last fault, it has taken writes with too few nodes for the size of ``Voting``.
    :ivar sufficient_count: with how many nodes it has done that for longer than a backlog lasts; else 0.
    """

    first_s: int = 0
    size: int = 0
    replicas: dict[int, ReplicaEvidence] = {}
    forgotten: int = 0
    forgotten_ms: int = 0
    is_voting_refuted: bool = False
    sufficient_count: int = 0

    @property
    def is_full(self) -> bool:
        """Whether further replicas are ignored."""
        return len(self.replicas) >= _MAX_REPLICAS

    @property
    def is_formed(self) -> bool:
        """Whether the group has reported for so long that each of its replicas should be known."""
        return any(replica.seen_s - self.first_s >= _FORMED_S for replica in self.replicas.values())

    def may_count_a_move(self, second: int) -> bool:
        """Return whether it is new, and its even size may come from a replica that has moved while it formed."""
        return self.size > DEFAULT_SIZE and self.size % 2 == 0 and second - self.first_s < _GROWN_S

    def stopped_replicas(self) -> list[int]:
        """Return the nodes that no longer report the shard, while others do."""
        newest_s = max((replica.seen_s for replica in self.replicas.values()), default=0)
        return [node for node, replica in self.replicas.items() if newest_s - replica.seen_s > _STOPPED_S]

    @property
    def last_fsync_s(self) -> int:
        """The second of the last fsync of any replica; 0 if there was none."""
        return max((replica.fsync_s for replica in self.replicas.values()), default=0)

    # Which nodes are replicas.

    def add_replica(self, node: int, second: int) -> ReplicaEvidence | None:
        """Add a node that has started to report the shard, and return its evidence; ``None`` if the group is full."""
        if self.is_full:
            return None
        if not self.first_s:
            self.first_s = second
        # If a replica was forgotten, the new one takes its place.
        if self.forgotten:
            self.forgotten -= 1
        replica = self.replicas[node] = ReplicaEvidence(first_s=second, seen_s=second)
        count = len(self.replicas) + self.forgotten
        # A group grows at once while it is small or new. Later, a further replica may replace another one, so the size
        # stays until ``remove_replaced`` can tell.
        if count <= DEFAULT_SIZE or second - self.first_s < _FORMING_S:
            self.size = max(self.size, count)
        return replica

    def forget_replica(self, node: int, away_ms: int) -> None:
        """Remove a node that is no member any more. The group still needs the same majority."""
        if node in self.replicas:
            del self.replicas[node]
            self.forgotten += 1
            self.forgotten_ms = max(self.forgotten_ms, away_ms)

    def remove_moved(self, node: int) -> None:
        """Remove a replica that has moved away without a known successor. The group may become smaller."""
        del self.replicas[node]
        self.size = min(self.size, len(self.replicas) + self.forgotten)

    def remove_replaced(self, size: int, second: int, away: Collection[int], gone: Collection[int]) -> list[int]:
        """Remove the replicas that newer ones have replaced, as far as this is clear. Return their nodes.

        If all replicas keep reporting, the group grows instead.

        :param size: the number of replicas that the group should have. It must be below the number that it has.
        :param second: the current second.
        :param away: the replicas whose nodes are away, see ``Member.is_away``.
        :param gone: the part of ``away`` whose processes have ended.
        """
        excess = len(self.replicas) - size
        joined_s = max(replica.first_s for replica in self.replicas.values())
        # A replica has "stopped" if its node is not away, but no longer reports this shard.
        present = [node for node in self.replicas if node not in away]
        stopped = [node for node in self.stopped_replicas() if node not in away]
        if not stopped and not away:
            self._grow_if_due(since_joined_s=second - joined_s)
            return []

        # A replica that is away need not be the one that has moved. So it is removed only if two things hold.
        # First, the others have shown that they remain.
        do_others_remain = all(self._has_remained(node, joined_s) for node in present if node not in stopped)
        # Second, it can't be working unseen: there are new replicas for all missing ones, or all absent nodes are gone.
        can_all_have_moved = len(stopped) + len(away) <= excess
        have_all_ended = len(gone) == len(away)
        candidates = self._longest_unseen_first(stopped)
        if do_others_remain and (can_all_have_moved or have_all_ended):
            # If more replicas have stopped than can have moved, stopping is no sign of a move. Absent ones go first.
            if len(stopped) > excess:
                candidates = self._longest_unseen_first(away) + candidates
            else:
                candidates += self._longest_unseen_first(away)

        replaced = candidates[:excess]
        for node in replaced:
            del self.replicas[node]
        return replaced

    def _grow_if_due(self, since_joined_s: int) -> None:
        """Take the number of replicas as the new size, if all have kept reporting for long enough.

        :param since_joined_s: the seconds since the newest replica appeared.
        """
        # Raft groups have an odd size, so an even number is a replacement that takes long.
        is_odd = len(self.replicas) % 2 == 1
        if is_odd and since_joined_s >= _GROWN_S:
            self.size = len(self.replicas)

    def _has_remained(self, node: int, joined_s: int) -> bool:
        """Return whether a replica has shown that it is not the one that the newest replica replaces.

        :param joined_s: the second in which the newest replica appeared.
        """
        replica = self.replicas[node]
        is_newest = replica.first_s >= joined_s
        has_written_since = replica.fsync_s > joined_s + _FOLLOWING_S
        has_reported_since = replica.seen_s > joined_s + _STOPPED_S
        return is_newest or has_written_since or has_reported_since

    def _longest_unseen_first(self, nodes: Iterable[int]) -> list[int]:
        return sorted(nodes, key=lambda node: (self.replicas[node].seen_s, node))

    # Which replicas store writes.

    def expect_fsyncs(self, followers: Iterable[int]) -> bool:
        """Add 1 to ``missed`` of these followers, because their leader has had an fsync in this second.

        Return whether one of them has just reached the limit. The next fsync of a follower resets its count.
        """
        has_stopped = False
        for node in followers:
            replica = self.replicas[node]
            # Some publishers report no fsyncs.
            if replica.fsync_s:
                replica.missed += 1
                if replica.missed == _REPLICA_MISSED_SECONDS:
                    has_stopped = True
        return has_stopped

    def has_missed_writes(self, node: int) -> bool:
        """Return whether a replica has long stored none of its leader's writes. Its node may still write elsewhere."""
        return node in self.replicas and self.replicas[node].missed >= _REPLICA_MISSED_SECONDS

    def lags(self, node: int, until_s: int) -> bool:
        """Return whether the fsyncs of a replica had stopped by ``until_s``, while those of another one continued."""
        expected_s = min(self.last_fsync_s, until_s) - _FOLLOWING_S
        # 0 means that the node reports no fsyncs at all.
        return 0 < self.replicas[node].fsync_s < expected_s
