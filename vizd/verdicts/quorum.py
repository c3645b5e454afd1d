"""Counts the replicas of a shard for a majority: those that surely work with its leader, and those that may."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import NamedTuple

from vizd.verdicts.disks import Disks
from vizd.verdicts.members import GONE, SEEN, UNSEEN, VOUCHED, Members
from vizd.verdicts.replicas import USUAL_SIZE, Group
from vizd.verdicts.reports import CONFIRMED
from vizd.verdicts.shard_evidence import Shard

__all__ = ["Quorum", "Quorums"]

_MAX_CACHED = 65_536
"""As ``Shards.MAX_SHARDS``."""
_NEVER_MS = 2**63


@dataclass(frozen=True, slots=True)
class Quorum:
    """The replicas of a shard at one instant.

    :ivar size: the number of replicas, also of those whose nodes are not known.
    :ivar voters: the nodes that are known to be replicas.
    :ivar gone: those whose processes have ended.
    :ivar unseen: those that are not talking, and may run.
    :ivar stalled: those that are talking, and store no writes.
    :ivar unopened: those that are watched, have restarted, and have not opened the shard again.
    :ivar working: those that are talking, store writes, and reach the leader; also the leader itself.
    :ivar assumed: the number of replicas that are not known, and must be on nodes that are up.
    :ivar possible: the most replicas that can work with one leader, if all that can't be seen are alive.
    :ivar probable: the most replicas that can work with one leader, without all that have probably failed.
    :ivar away_ms: when the last node went away that is, or may be, a replica; 0 if none is away.
    :ivar may_lead: the unseen nodes that may have a majority.
    :ivar may_have_unseen_leader: one of these, or a replica that is not known, may lead the shard.
    """

    size: int
    voters: tuple[int, ...]
    gone: tuple[int, ...]
    unseen: tuple[int, ...]
    stalled: tuple[int, ...]
    unopened: tuple[int, ...]
    working: frozenset[int]
    assumed: int
    possible: int
    probable: int
    away_ms: int
    may_lead: tuple[int, ...]
    may_have_unseen_leader: bool

    @property
    def needed(self) -> int:
        """The number of replicas in a majority."""
        return self.size // 2 + 1

    def is_majority(self, nodes: Collection[int]) -> bool:
        """Return whether these voters are a majority, of the known replicas as well as of all."""
        return len(nodes) + self.assumed >= self.needed and 2 * len(nodes) > len(self.voters)


class _Replicas(NamedTuple):
    """All of a shard that its quorum depends on.

    :ivar size: less than the number of ``voters`` while it is not clear which of them was replaced.
    :ivar forgotten: see ``Group``.
    :ivar leader: the node that was elected last, if it has not stepped down.
    :ivar stalled: the replicas that store no writes.
    :ivar doubtful: the replicas that are no voters, because they may have moved.
    :ivar unopened: see ``Quorum``.
    """

    voters: tuple[int, ...]
    size: int
    forgotten: int
    leader: int | None
    stalled: tuple[int, ...]
    doubtful: tuple[int, ...]
    unopened: tuple[int, ...]


class Quorums:
    """Counts the replicas of shards. Many shards have the same replicas and leader, so one count serves them all.

    :ivar usual_size: the size that most groups have.
    """

    def __init__(self, members: Members, disks: Disks, replication_factor: int | None) -> None:
        """
        :param replication_factor: the size of all groups; ``None``: it is inferred.
        """
        self.usual_size = 0
        self._members = members
        self._disks = disks
        self._replication_factor = replication_factor
        self._cache: dict[_Replicas, Quorum] = {}

    def clear_cache(self) -> None:
        """Call this when the evidence about a node has changed."""
        self._cache.clear()

    def size_of(self, group: Group) -> int:
        """Return the number of replicas that a group should have."""
        return self._replication_factor or max(group.size, self.usual_size)

    def of(self, shard: Shard) -> Quorum:
        """Return the count of the replicas of a shard."""
        replicas = self._replicas_of(shard)
        if replicas not in self._cache:
            if len(self._cache) >= _MAX_CACHED:
                self._cache.clear()
            self._cache[replicas] = _count(self._members, replicas)
        return self._cache[replicas]

    def _replicas_of(self, shard: Shard) -> _Replicas:
        members = self._members
        group = shard.group
        election = shard.leadership.election
        leader = election.node if election and not election.is_step_down and election.node in members else None
        voters = self._voters_of(group, leader)
        size = self.size_of(group)
        # A leader that reports no storage is a replica, unless others have taken its place.
        has_room = len(voters) < max(size, USUAL_SIZE)
        if leader is not None and leader not in voters and (has_room or members.is_up(leader)):
            voters = tuple(sorted((*voters, leader)))
        # A small group may have further replicas: on any member at first, later only on those that do not publish.
        if not self._replication_factor and size < USUAL_SIZE:
            room = len(voters) + len(members.unpublished) if group.is_formed else len(members)
            size = max(size, min(USUAL_SIZE, room))
        doubtful = tuple(sorted(group.replicas.keys() - voters))
        stalled = tuple(node for node in (*voters, *doubtful) if self._stores_nothing(shard, node))
        unopened = tuple(node for node in voters if self._has_not_reopened(group, node))
        return _Replicas(voters, max(size, 1), group.forgotten, leader, stalled, doubtful, unopened)

    def _stores_nothing(self, shard: Shard, node: int) -> bool:
        return node in shard.stalled or self._disks.has_stopped(node) or shard.group.has_missed_writes(node)

    def _has_not_reopened(self, group: Group, node: int) -> bool:
        """NoriKV opens a shard for a client, and not for its leader. Only a watcher lists all shards that are open."""
        members = self._members
        if node not in group.replicas or members.has_open(node, group.replicas[node].seen_s):
            return False
        return members.is_watched(node) and members.is_talking(node)

    def _voters_of(self, group: Group, leader: int | None) -> tuple[int, ...]:
        """Return the replicas, without those that may have moved to a node that sends no data."""
        members = self._members
        voters = sorted(group.replicas)
        for liveness in (UNSEEN, GONE):
            count = members.liveness_counts[liveness]
            if count and count > sum(members.liveness(node) == liveness for node in group.replicas):
                # A replica that has moved to a dead node is lost. This matters only if the old one is talking.
                doubtful = [node for node in voters if liveness == UNSEEN or members.is_talking(node)]
                for node in doubtful:
                    if node != leader and group.lags(node, (members.last_away_ms([node]) or _NEVER_MS) // 1_000):
                        voters.remove(node)
        return tuple(voters)


def _count(members: Members, replicas: _Replicas) -> Quorum:
    voters, size, forgotten, leader, stalled, _, unopened = replicas
    by_liveness: dict[str, list[int]] = {SEEN: [], VOUCHED: [], UNSEEN: [], GONE: []}
    for node in voters:
        by_liveness[members.liveness(node)].append(node)
    seen = by_liveness[SEEN]
    unseen = [*by_liveness[VOUCHED], *by_liveness[UNSEEN]]

    # The replicas that are not known are on other members, or on nodes that nothing has been reported about.
    missing = max(0, size - forgotten - len(voters))
    others = {name: max(0, members.liveness_counts[name] - len(nodes)) for name, nodes in by_liveness.items()}
    strangers = max(0, missing - sum(others.values()))
    unseen_others = others[VOUCHED] + others[UNSEEN] + strangers
    possibly_alive = min(missing, others[SEEN] + unseen_others)

    def count_reached(node: int) -> int:
        """Return the most replicas that would follow a node."""
        if node in seen:
            cut = sum(_is_confirmed(members, node, other) for other in unseen)
        else:
            cut = sum(_is_confirmed(members, other, node) for other in seen)
        return len(seen) + len(unseen) + possibly_alive - cut

    may_lead = tuple(node for node in unseen if count_reached(node) > size // 2)
    storing = [node for node in seen if node not in stalled and node not in unopened]
    return Quorum(
        size=size,
        voters=voters,
        gone=tuple(by_liveness[GONE]),
        unseen=tuple(unseen),
        stalled=tuple(node for node in seen if node in stalled),
        unopened=unopened,
        working=frozenset(node for node in storing if _reaches(members, node, leader)),
        assumed=max(0, missing - strangers - others[UNSEEN] - others[GONE]),
        possible=max(map(count_reached, (*seen, *unseen)), default=possibly_alive),
        probable=_count_probable(members, replicas),
        away_ms=members.last_away_ms(None if missing else voters),
        may_lead=may_lead,
        may_have_unseen_leader=bool(may_lead or (missing and unseen_others)),
    )


def _is_confirmed(members: Members, reporter: int, node: int) -> bool:
    report = members.reports.about(node).get(reporter)
    return report is not None and report.state == CONFIRMED


def _reaches(members: Members, node: int, leader: int | None) -> bool:
    """Return whether nothing speaks against contact between a talking node and the leader."""
    if leader is None or node == leader:
        return leader is not None
    if leader in members[node].missed_by or node in members[leader].missed_by:
        return False
    return not (members[node].is_unproven or _has_report(members, node, leader))


def _count_probable(members: Members, replicas: _Replicas) -> int:
    """Return ``Quorum.probable``. A replica that lags has more probably failed than moved, so it counts as itself."""
    known = (*replicas.voters, *replicas.doubtful)
    not_storing = (*replicas.stalled, *replicas.unopened)
    healthy = [node for node in known if node not in members.probably_down and node not in not_storing]
    # Only current reports separate two nodes here. The Swim of NoriKV never withdraws a doubt from a restart.
    leader = replicas.leader
    centers = [leader] if leader is not None and members.is_talking(leader) else healthy
    connected = max((sum(not _has_report(members, node, each) for node in healthy) for each in centers), default=0)
    # The replicas that are not known are on other members, or on nodes that nothing has been reported about.
    missing = max(0, replicas.size - replicas.forgotten - len(known))
    other_count = len(members) - sum(node in members for node in known)
    failed_count = len(members.probably_down) - sum(node in members.probably_down for node in known)
    # While it is not clear which replica was replaced, it may be one of the healthy ones.
    replaced_count = max(0, len(known) - replicas.size)
    return connected - replaced_count + min(missing, max(missing, other_count) - failed_count)


def _has_report(members: Members, one: int, other: int) -> bool:
    """Return whether one of two nodes reports that it can't reach the other."""
    return one in members.reports.about(other) or one in members.reports.by(other)
