"""Which nodes have a replica of a shard, and how large its Raft group is.

Nodes do not report the members of a group. A replica is a node that reports storage events of the shard. A node that
begins to do so later replaces another one, or makes the group larger: the next minute shows which.
"""

from collections.abc import Collection, Iterable

import msgspec

__all__ = ["USUAL_SIZE", "Group", "ReplicaEvidence"]

USUAL_SIZE = 3
"""A group is taken to have room for this many replicas, unless the replication factor is configured."""
_MAX_REPLICAS = 16
"""Further replicas of a shard are ignored. Raft groups have up to seven."""
_FORMING_S = 10
"""The replicas that appear within this time are the group: each open engine reports at least this often."""
_FORMED_S = 3 * _FORMING_S
"""A group is taken to have fewer than three replicas only after it has reported for this time."""
_STOPPED_S = 15
"""In a group with too many replicas, one that reports nothing for this time has been replaced."""
_FOLLOWING_S = 2
"""The replicas of a group report the same writes within this time."""
_MISSED_SECONDS = 10
"""A replica stores no writes if it has no fsync in this many seconds in which its leader has some. More than for a
whole node, because the few events of one shard are weaker evidence."""
_GROWN_S = 60
"""If more replicas than before keep reporting for this time, the group has grown."""


class ReplicaEvidence(msgspec.Struct, array_like=True):
    """The seconds in which a node first and last reported the storage of a shard, and its last fsync.

    :ivar missed: the number of seconds since then in which the leader has had one.
    """

    first_s: int
    seen_s: int
    fsync_s: int = 0
    missed: int = 0


class Group(msgspec.Struct, array_like=True):
    """The replicas of one shard.

    :ivar first_s: when the first replica appeared.
    :ivar size: the inferred number of replicas.
    :ivar forgotten: the number of replicas whose nodes are no members any more, and which have not been replaced.
    :ivar forgotten_ms: when the last of these went away.
    """

    first_s: int = 0
    size: int = 0
    replicas: dict[int, ReplicaEvidence] = {}
    forgotten: int = 0
    forgotten_ms: int = 0

    @property
    def is_formed(self) -> bool:
        """Whether the group has reported for so long that each of its replicas should be known."""
        return any(each.seen_s - self.first_s >= _FORMED_S for each in self.replicas.values())

    def add_replica(self, node: int, second: int) -> ReplicaEvidence | None:
        """Add a node that has begun to report the shard. Return ``None`` if the group is full."""
        if len(self.replicas) >= _MAX_REPLICAS:
            return None
        self.first_s = self.first_s or second
        self.forgotten = max(0, self.forgotten - 1)
        replica = self.replicas[node] = ReplicaEvidence(second, second)
        count = len(self.replicas) + self.forgotten
        if count <= USUAL_SIZE or second - self.first_s < _FORMING_S:
            self.size = max(self.size, count)
        return replica

    def forget_replica(self, node: int, away_ms: int) -> None:
        """Remove a node that is no member any more. The group still needs the same majority."""
        if self.replicas.pop(node, None):
            self.forgotten += 1
            self.forgotten_ms = max(self.forgotten_ms, away_ms)

    def find_replaced(self, size: int, second: int, away: Collection[int], gone: Collection[int]) -> list[int]:
        """Return the nodes that newer replicas have replaced in a group of ``size``, as far as this is clear.

        :param away: the replicas that are not talking.
        :param gone: those of them whose processes have ended.
        """
        replicas, excess = self.replicas, len(self.replicas) - size
        newest_s = max(each.seen_s for each in replicas.values())
        joined_s = max(each.first_s for each in replicas.values())
        talking = {node: each for node, each in replicas.items() if node not in away}
        stopped = [node for node, each in talking.items() if newest_s - each.seen_s > _STOPPED_S]
        # Groups have an odd size. One replica too many is a replacement that takes long.
        if not (stopped or away) and len(replicas) % 2 and second - joined_s >= _GROWN_S:
            self.size = len(replicas)
        # The replica that has moved need not be one that is away: the others first have to show that they remain.
        is_clear = all(
            each.fsync_s > joined_s + _FOLLOWING_S or each.seen_s > joined_s + _STOPPED_S
            for node, each in talking.items()
            if node not in stopped and each.first_s < joined_s
        )
        if is_clear and (len(stopped) + len(away) <= excess or len(gone) == len(away)):
            # If more replicas are quiet than can have moved, it is not known which have moved.
            first = away if len(stopped) > excess else stopped
            return sorted((*stopped, *away), key=lambda node: (node not in first, replicas[node].seen_s, node))[:excess]
        return sorted(stopped, key=lambda node: (replicas[node].seen_s, node))[:excess]

    def expect_fsyncs(self, followers: Iterable[int]) -> bool:
        """Count a second in which the leader has had an fsync. Return whether a follower has just missed too many."""
        has_stopped = False
        for node in followers:
            replica = self.replicas[node]
            if replica.fsync_s:  # Some publishers report no fsyncs.
                replica.missed += 1
                has_stopped |= replica.missed == _MISSED_SECONDS
        return has_stopped

    def has_missed_writes(self, node: int) -> bool:
        """Return whether the leader stores writes, and a replica does not. Its node may go on with other shards."""
        return node in self.replicas and self.replicas[node].missed >= _MISSED_SECONDS

    def lags(self, node: int, until_s: int) -> bool:
        """Return whether the fsyncs of a replica had stopped by ``until_s``, while those of another one continued."""
        newest_s = max(each.fsync_s for each in self.replicas.values())
        return 0 < self.replicas[node].fsync_s < min(newest_s, until_s) - _FOLLOWING_S
