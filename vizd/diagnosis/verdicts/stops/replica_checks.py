"""Whether a replica works: it has been up, open and in contact for 10 s, has caught up, and takes writes.

A kind of evidence that a node never sends is no obstacle. Only a node that has restarted has to prove something.
"""

from collections import Counter
from collections.abc import Set
from functools import cache
from typing import NamedTuple

from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.nodes.node_evidence import CATCHING_UP_MS
from vizd.diagnosis.verdicts.shards.replicas import ReplicaEvidence
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_recovery import is_catching_up
from vizd.diagnosis.verdicts.status import DEAD, LEFT, TALKING, UP, NodeStatus
from vizd.diagnosis.verdicts.stops.obstacles import Obstacle
from vizd.diagnosis.verdicts.stops.sample import Sample
from vizd.eventlog.marks import CLOSED, INTERRUPTED

__all__ = ["STEADY_MS", "EvidenceChecks", "StatusChecks", "Voters", "status_obstacle"]

STEADY_MS = 10_000
"""A replica that has recovered counts as reliable after this time. A fault that flaps returns sooner."""
_FOLLOWING_MS = 3_000
"""A follower reports a write within this time of its leader."""
_REPLACING_MS = 25_000
"""A replica that moves back within 15 s seems to have replaced one on a node that is away. By this time, its fsyncs
show that it has gone."""
_MAX_CATCHING_UP_MS = 600_000
"""For this time after its return, a replica that writes much more than its leader is catching up. Later, such a
difference is taken to be usual for it."""
_OF_RUNNING_NODE = (None, Obstacle.UNPROVEN, Obstacle.UNSTEADY)
"""With these obstacles of a node, its replicas may have a more specific one."""


class Voters(NamedTuple):
    """The replicas of a shard.

    :ivar nodes: those that are known.
    :ivar size: the number that the shard has. There can be more ``nodes`` while one replaces another.
    :ivar forgotten: the number of those whose nodes are no members any more.
    """

    nodes: tuple[int, ...]
    size: int
    forgotten: int = 0

    @property
    def are_hidden(self) -> bool:
        """Whether some are on nodes that the daemon does not know."""
        return len(self.nodes) + self.forgotten < self.size


def _has_ended(status: NodeStatus) -> bool:
    return status.stream != TALKING and status.verdict in (DEAD, LEFT)


def status_obstacle(status: NodeStatus) -> Obstacle | None:
    """Return why no replica of a node is seen to work, as far as its status shows that."""
    if _has_ended(status) or status.stream == CLOSED:
        return Obstacle.ENDED
    if status.stream == INTERRUPTED:
        return Obstacle.RECONNECTING
    if status.stream != TALKING:
        return Obstacle.SILENT
    if status.verdict != UP:
        return Obstacle.LEAVING if status.verdict == LEFT else Obstacle.CUT_OFF
    return None


class StatusChecks:
    """The checks that need only the statuses. An incident file can have no other evidence about its end."""

    def __init__(self, cluster: Cluster, impaired: Set[int] = frozenset()) -> None:
        """:param impaired: the nodes whose storage has an open finding."""
        self._cluster = cluster
        self._now_ms = cluster.time.now_ms
        self._impaired = impaired
        self.node_obstacle = cache(self._find_node_obstacle)
        self._usual_size = cache(self._find_usual_size)

    def _find_usual_size(self) -> int:
        sizes = Counter(len(status.replicas) for status in self._cluster.statuses.shards.values())
        [(usual_size, _)] = sizes.most_common(1)
        return max(usual_size, self._cluster.shards.quorums.standard_size)

    def voters(self, number: int) -> Voters:
        """Return the replicas of a shard."""
        replicas = self._cluster.statuses.shards[number].replicas
        return Voters(replicas, size=max(len(replicas), self._usual_size()))

    def has_ended(self, node: int) -> bool:
        """Return whether the process of a member has ended."""
        return _has_ended(self._cluster.statuses.nodes[node])

    def reports_its_shards(self, node: int) -> bool:
        """Return whether the daemon would know each shard that a member has open."""
        return False

    def has_just_connected(self, node: int) -> bool:
        """Return whether a member may have open shards that it has not reported yet."""
        return False

    def keeps_electing(self, number: int) -> bool:
        """Return whether a shard is electing a leader, or has just done so repeatedly."""
        return self._cluster.statuses.shards[number].writes_reason in ("electing", "leader-unseen")

    def is_unopened(self, number: int, node: int) -> bool:
        """Return whether the obstacle of a replica is that its node has not opened the shard since its restart."""
        return False

    def obstacle(self, number: int, node: int) -> Obstacle | None:
        """Return why a replica is not seen to work; ``None`` if it is."""
        return self.node_obstacle(node)

    def _find_node_obstacle(self, node: int) -> Obstacle | None:
        status = self._cluster.statuses.nodes.get(node)
        if status is None:
            return Obstacle.FORGOTTEN
        if obstacle := status_obstacle(status):
            return obstacle
        if node in self._impaired:
            return Obstacle.NOT_STORING
        return Obstacle.UNSTEADY if self._now_ms - status.changed_ms < STEADY_MS else None


class EvidenceChecks(StatusChecks):
    """All checks."""

    def __init__(self, cluster: Cluster, sample: Sample | None = None) -> None:
        """:param sample: ``None``: each node that is talking counts as running, and each open replica as caught up."""
        super().__init__(cluster)
        self._members = cluster.members
        self._shards = cluster.shards
        self._sample = sample
        self._away = set(filter(cluster.members.is_away, cluster.statuses.nodes))
        self._replicas_of = cache(lambda number: cluster.shards.quorums.replicas_of(cluster.shards.evidence[number]))

    def voters(self, number: int) -> Voters:
        replicas = self._replicas_of(number)
        return Voters(replicas.voters, replicas.size, replicas.forgotten)

    def reports_its_shards(self, node: int) -> bool:
        member = self._members[node]
        return member.reports_engines or member.is_watched

    def has_just_connected(self, node: int) -> bool:
        member = self._members[node]
        # An idle engine reports once in 10 s.
        return not member.is_restart and self._now_ms - member.process_ms < STEADY_MS + _FOLLOWING_MS

    def keeps_electing(self, number: int) -> bool:
        progress = self._shards.evidence[number].progress
        # A single election is no obstacle: among a thousand shards, there may always be one.
        is_repeated = progress.churn > 1 and self._now_ms - progress.elected_ms < STEADY_MS
        is_storm = progress.is_in_storm(self._now_ms) or progress.is_churning(self._now_ms)
        return is_repeated or is_storm or super().keeps_electing(number)

    def _find_node_obstacle(self, node: int) -> Obstacle | None:
        of_status = super()._find_node_obstacle(node)
        if of_status not in (None, Obstacle.UNSTEADY, Obstacle.CUT_OFF):
            return of_status
        disks = self._shards.disks
        probe = disks.probes.evidence.get(node)
        if self._members.deaths.is_intruder(node):
            return Obstacle.DISPLACED
        if self._members[node].is_behind:
            return Obstacle.OVERLOADED
        if self._sample is not None and node not in self._sample.heard:
            return Obstacle.SILENT
        # Only now, because a frozen node looks cut off at first.
        if of_status is Obstacle.CUT_OFF:
            return of_status
        if disks.has_bad_probe(node) or disks.probes.slow_since_ms(node):
            return Obstacle.BAD_DISK
        if disks.has_missed_writes(node) or node in self._cluster.client_writes.failing:
            return Obstacle.NOT_STORING
        if self._is_unproven(node):
            return Obstacle.UNPROVEN
        if probe is not None and self._now_ms - probe.since_ms < STEADY_MS:
            return Obstacle.UNSTEADY
        return of_status

    def _is_unproven(self, node: int) -> bool:
        """Return whether a node may be stuck in its start, or may have restarted on one side of a partition."""
        member = self._members[node]
        if not (member.is_unproven or member.missed_by or member.is_starting(self._now_ms)):
            return False
        if self._now_ms - member.process_ms < CATCHING_UP_MS:
            return True
        # The verdicts look for this evidence only in a shard that needs the node for its majority.
        shards = (self._shards.evidence[number] for number in self._shards.of_node(node))
        return not any(self._has_written_with_leader(shard, node) for shard in shards)

    def _has_written_with_leader(self, shard: Shard, node: int) -> bool:
        replica = shard.group.replicas.get(node)
        written_ms = shard.progress.written_ms
        if replica is None or written_ms < self._members[node].process_ms + _FOLLOWING_MS:
            return False
        return _stored_ms(replica) >= written_ms - _FOLLOWING_MS

    def is_unopened(self, number: int, node: int) -> bool:
        replica = self._shards.evidence[number].group.replicas.get(node)
        if replica is None or self._members.has_open(node, replica.seen_s):
            return False
        return self.node_obstacle(node) in _OF_RUNNING_NODE and not self._has_voted(number, node)

    def obstacle(self, number: int, node: int) -> Obstacle | None:
        of_node = self.node_obstacle(node)
        if of_node not in _OF_RUNNING_NODE:
            return of_node
        shard = self._shards.evidence[number]
        replica = shard.group.replicas.get(node)
        # A leader is a replica even if it reports no storage.
        if replica is None:
            return of_node
        if self.is_unopened(number, node):
            return Obstacle.UNOPENED
        if node in shard.stalled or shard.group.has_missed_writes(node):
            return Obstacle.NOT_STORING
        if self._is_behind(number, shard, node):
            return Obstacle.BEHIND
        open_ms = self._now_ms - replica.first_s * 1_000
        if of_node is not None or open_ms >= _REPLACING_MS:
            return of_node
        if open_ms < STEADY_MS:
            return Obstacle.UNSTEADY
        return None if self._away <= shard.group.replicas.keys() else Obstacle.JUST_OPENED

    def _has_voted(self, number: int, node: int) -> bool:
        """Return whether an election shows that a replica is open, although it has not reported the shard."""
        return self._members[node].has_listed_shards and node not in self._replicas_of(number).unopened

    def _is_behind(self, number: int, shard: Shard, node: int) -> bool:
        """Return whether a follower lacks writes of its leader, or still stores old ones."""
        sample = self._sample
        leader = self._cluster.statuses.shards[number].leader
        if sample is None or leader is None or leader == node:
            return False
        replica = shard.group.replicas[node]
        stored_ms = _stored_ms(replica)
        # A node that wakes up can report a shard that has moved away meanwhile. It never stores a write of it.
        if not stored_ms and node in self._shards.disks.evidence:
            stored_ms = replica.first_s * 1_000
        # That write is older than the sample, so the follower has had the time to report it.
        if 0 < stored_ms < sample.written_ms.get(number, 0) - _FOLLOWING_MS:
            return True

        of_follower, of_leader = (node, number), (leader, number)
        if of_follower in sample.commit_indexes and len(sample.commit_indexes.get(of_leader, ())) > 1:
            return sample.commit_indexes[of_follower][-1] < sample.commit_indexes[of_leader][0]

        returned_ms = max(replica.first_s * 1_000, self._cluster.statuses.nodes[node].changed_ms)
        if self._now_ms - returned_ms > _MAX_CATCHING_UP_MS:
            return False
        leader_replica = shard.group.replicas.get(leader)
        if leader_replica is None:
            return False
        if replica.counts_writes and leader_replica.counts_writes:
            return is_catching_up(sample.applied[of_follower], sample.applied[of_leader])
        return leader_replica.fsync_s > 0 and is_catching_up(sample.fsyncs[of_follower], sample.fsyncs[of_leader])


def _stored_ms(replica: ReplicaEvidence) -> int:
    """Return when a replica last applied a write, or else had an fsync; 0 if it has reported neither."""
    if replica.applied_ms:
        return replica.applied_ms
    # The end of its second.
    return replica.fsync_s and replica.fsync_s * 1_000 + 999
