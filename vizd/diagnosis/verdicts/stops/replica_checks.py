"""Whether a replica works: it has been up, open and in contact for 10 s, has caught up, and takes writes.

``proofs`` decides whether it has caught up. For the rest, a kind of evidence that a node never sends is no obstacle.
"""

from collections import Counter
from collections.abc import Mapping, Set
from functools import cache, cached_property
from typing import NamedTuple

from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import DEAD, LEFT, NEVER_OPENED, TALKING, UP, NodeStatus, ShardStatus
from vizd.diagnosis.verdicts.stops.obstacles import DOUBTS, Obstacle
from vizd.diagnosis.verdicts.stops.proofs import FOLLOWING_MS, LISTING_MS, IndexLag, Proof, Proofs, stored_ms
from vizd.diagnosis.verdicts.stops.sample import Sample
from vizd.diagnosis.verdicts.storage.span import Engine
from vizd.diagnosis.verdicts.timings import CATCHING_UP_MS
from vizd.eventlog.marks import CLOSED, INTERRUPTED

__all__ = ["STEADY_MS", "EvidenceChecks", "StatusChecks", "Voters", "status_obstacle"]

STEADY_MS = 10_000
"""A replica that has recovered counts as reliable after this time. A fault that flaps returns sooner."""
_REPLACING_MS = 25_000
"""A replica that moves back within 15 s seems to have replaced one on a node that is away. By this time, its fsyncs
show that it has gone."""
_OF_RUNNING_NODE = (None, Obstacle.UNPROVEN, Obstacle.UNSTEADY)
"""With these obstacles of a node, its replicas may have a more specific one."""


class Voters(NamedTuple):
    """The voters of a shard.

    :ivar replicas: those that have reported the shard.
    :ivar size: the number that the shard has. There can be more ``replicas`` while one replaces another.
    :ivar may_be_all_members: that number is only inferred, and nothing refutes that further members vote.
    :ivar lacking: the members that are known to vote, and have never reported the shard.
    :ivar forgotten: the number of those whose nodes are no members any more.
    """

    replicas: tuple[int, ...]
    size: int
    may_be_all_members: bool
    lacking: tuple[int, ...] = ()
    forgotten: int = 0

    @property
    def nodes(self) -> tuple[int, ...]:
        """All that are known."""
        return self.replicas + self.lacking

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
        self.index_lags: Mapping[Engine, IndexLag] = {}
        self.node_obstacle = cache(self._find_node_obstacle)
        self._usual_size = cache(self._find_usual_size)

    def _find_usual_size(self) -> int:
        sizes = Counter(len(status.replicas) for status in self._cluster.statuses.shards.values())
        [(usual_size, _)] = sizes.most_common(1)
        return max(usual_size, self._cluster.shards.quorums.standard_size)

    def voters(self, number: int) -> Voters:
        """Return the voters of a shard."""
        status = self._cluster.statuses.shards[number]
        size = max(len(status.replicas), self._usual_size())
        return Voters(status.replicas, size, self._may_all_vote(status, status.replicas, size))

    def holders(self, number: int) -> frozenset[int]:
        """Return the nodes whose stop takes a replica from a shard."""
        return frozenset(self._cluster.statuses.shards[number].replicas)

    def _may_all_vote(self, status: ShardStatus, replicas: tuple[int, ...], size: int) -> bool:
        """Return whether a shard may have more voters than its inferred size, because all members vote."""
        if self._cluster.shards.quorums.is_size_stated or size >= len(self._cluster.statuses.nodes):
            return False
        # Then its leader would have needed more votes than those of the nodes that have the shard, or may have it.
        most_votes = len(replicas) + self._unpublished_count
        surely_lacking = len(self._talking) - len(self._talking.intersection(replicas))
        return status.latest_leader is None or most_votes > surely_lacking

    @cached_property
    def _talking(self) -> set[int]:
        return {node for node, status in self._cluster.statuses.nodes.items() if status.stream == TALKING}

    @cached_property
    def _unpublished_count(self) -> int:
        return sum(status.stream == NEVER_OPENED for status in self._cluster.statuses.nodes.values())

    @cached_property
    def members_down(self) -> set[int]:
        """The members of which no replica would work."""
        return {node for node in self._cluster.statuses.nodes if self.node_obstacle(node) not in _OF_RUNNING_NODE}

    def has_restarted_since(self, node: int, from_ms: int) -> bool:
        """Return whether a node has got a new process since an instant."""
        member = self._cluster.members.get(node)
        return member is not None and member.is_restart and member.process_ms >= from_ms

    def is_back_since(self, node: int, from_ms: int) -> bool:
        """Return whether a node has restarted since an instant, and works again."""
        return self.has_restarted_since(node, from_ms) and self.node_obstacle(node) is None

    def is_moving(self, number: int, size: int) -> bool:
        """Return whether a replica of a shard moves, and the new one is not open yet."""
        return False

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

    def check_voter(self, number: int, node: int) -> tuple[Obstacle | None, Proof | Obstacle]:
        """Return why a voter is not seen to work, or ``None`` if it is; and the result of ``Proofs`` for it."""
        return self.node_obstacle(node), Proof.IMPOSSIBLE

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
        """:param sample: ``None``: each node that is talking counts as running."""
        super().__init__(cluster)
        self._members = cluster.members
        self._shards = cluster.shards
        self._sample = sample
        self._away = set(filter(cluster.members.is_away, cluster.statuses.nodes))
        self._proofs = Proofs(cluster, sample)
        self.index_lags = self._proofs.index_lags

    def voters(self, number: int) -> Voters:
        quorums = self._shards.quorums
        shard = self._shards.evidence[number]
        replicas, counted_size, _ = quorums.known_voters(shard)
        # Writes refute a size only until the next fault, and a stop is one.
        size = max(counted_size, quorums.least_size)
        lacking: tuple[int, ...] = ()
        if len(replicas) < size and quorums.do_all_vote(shard.group, size):
            lacking = tuple(sorted(filter(self._is_known, self._members.evidence.keys() - shard.nodes)))
        may_all_vote = self._may_all_vote(self._cluster.statuses.shards[number], replicas, size)
        return Voters(replicas, size, may_all_vote, lacking, shard.group.forgotten)

    def _is_known(self, node: int) -> bool:
        """Return whether a member is known to work in no shard that it has not reported."""
        member = self._members[node]
        return member.has_listed_shards or member.is_away

    def holders(self, number: int) -> frozenset[int]:
        return frozenset(self._shards.evidence[number].nodes)

    def is_moving(self, number: int, size: int) -> bool:
        shard = self._shards.evidence[number]
        return shard.move is not None and shard.move.is_running(shard.group, size, self._now_ms)

    def reports_its_shards(self, node: int) -> bool:
        member = self._members.get(node)
        return member is not None and (member.reports_engines or member.is_watched)

    def has_just_connected(self, node: int) -> bool:
        member = self._members[node]
        return not member.is_restart and self._now_ms - member.process_ms < LISTING_MS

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
        if replica is None or written_ms < self._members[node].process_ms + FOLLOWING_MS:
            return False
        return stored_ms(replica) >= written_ms - FOLLOWING_MS

    def is_unopened(self, number: int, node: int) -> bool:
        replica = self._shards.evidence[number].group.replicas.get(node)
        if replica is None or self._members.has_open(node, replica.seen_s):
            return False
        return self.node_obstacle(node) in _OF_RUNNING_NODE and not self._has_voted(number, node)

    def check_voter(self, number: int, node: int) -> tuple[Obstacle | None, Proof | Obstacle]:
        proof = self._proofs.of(number, node)
        return self._find_obstacle(number, node, proof), proof

    def _find_obstacle(self, number: int, node: int, proof: Proof | Obstacle) -> Obstacle | None:
        of_node = self.node_obstacle(node)
        if of_node not in _OF_RUNNING_NODE:
            return of_node
        shard = self._shards.evidence[number]
        replica = shard.group.replicas.get(node)
        if replica is None:
            # A leader is a replica even if it reports no storage.
            return of_node if node == shard.leadership.winner else Obstacle.NEVER_OPENED
        if self.is_unopened(number, node):
            return Obstacle.UNOPENED
        if node in shard.stalled or shard.group.has_missed_writes(node):
            return Obstacle.NOT_STORING
        if isinstance(proof, Obstacle) and proof not in DOUBTS:
            return proof
        open_ms = self._now_ms - replica.first_s * 1_000
        if of_node is not None or open_ms < STEADY_MS:
            return of_node or Obstacle.UNSTEADY
        if isinstance(proof, Obstacle):
            return proof
        may_replace_absent = open_ms < _REPLACING_MS and not self._away <= shard.group.replicas.keys()
        return Obstacle.JUST_OPENED if may_replace_absent else None

    def _has_voted(self, number: int, node: int) -> bool:
        """Return whether an election shows that a replica is open, although it has not reported the shard."""
        if not self._members[node].has_listed_shards:
            return False
        return node not in self._shards.quorums.replicas_of(self._shards.evidence[number]).unopened
