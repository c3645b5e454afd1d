"""Counts the replicas of a shard for a majority: those that surely work with its leader, and those that may.

The daemon may not know all replicas, and some that it knows may send no data. So a ``Quorum`` counts in three ways:

- ``working``: the replicas that are seen to work. If they are a majority, the shard can take writes.
- ``possible``: also all replicas that can't be seen, and may be alive. If they are no majority, it takes no writes.
- ``probable``: all replicas that have not probably failed. If they are no majority, the shard is at risk.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

from vizd.diagnosis.verdicts.event import NEVER_MS
from vizd.diagnosis.verdicts.nodes.members import GONE, SEEN, UNSEEN, VOUCHED, Members
from vizd.diagnosis.verdicts.nodes.reports import CONFIRMED
from vizd.diagnosis.verdicts.nodes.voting import Voting
from vizd.diagnosis.verdicts.shards.replicas import DEFAULT_SIZE, Group
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.storage.disks import Disks

__all__ = ["Quorum", "Quorums"]

_MAX_CACHED = 65_536
"""The most quorums in the cache. It equals ``ShardStore.MAX_SHARDS``: enough even if no two shards share one."""


@dataclass(frozen=True, slots=True)
class Quorum:
    """The replicas of a shard at one instant.

    :ivar size: the number of replicas, including those whose nodes are not known.
    :ivar voters: the nodes that are known to be replicas.
    :ivar gone: the voters whose processes have ended.
    :ivar unseen: the voters that are not talking, and may run.
    :ivar stalled: the voters that are talking, and store no writes.
    :ivar unopened: the voters that run, and have not opened the shard, or not again since their restart.
    :ivar working: the voters that are talking, store writes, and reach the leader or are the leader.
    :ivar assumed: how many of the unknown replicas must be on nodes that are up, since too few other nodes are left.
    :ivar possible: the most replicas that can work with one leader, if all that can't be seen are alive.
    :ivar probable: the most replicas that can work with one leader, without all that have probably failed.
    :ivar away_ms: when the last node went away that is, or may be, a replica; 0 if none is away.
    :ivar may_lead: the unseen voters that enough replicas could follow to make a majority.
    :ivar may_have_unseen_leader: a node of ``may_lead``, or a replica that is not known, may lead the shard.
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

    @property
    def is_possible(self) -> bool:
        """Whether a majority is left, if all replicas that can't be seen are alive."""
        return 2 * self.possible > self.size

    def is_majority(self, nodes: Collection[int]) -> bool:
        """Return whether some voters are enough for a majority.

        They must be a majority of the known voters. Together with the ``assumed`` replicas, they must also be a
        majority of the whole group.
        """
        is_majority_of_known = 2 * len(nodes) > len(self.voters)
        return is_majority_of_known and len(nodes) + self.assumed >= self.needed


class _Replicas(NamedTuple):
    """The facts about a shard that its quorum depends on. They are the key of the cache.

    :ivar voters: the nodes that are known to be replicas, in order.
    :ivar size: the size of the group. There can be more ``voters`` while a new replica replaces an old one.
    :ivar forgotten: the number of replicas whose nodes are no members any more.
    :ivar leader: the node that was elected last, if it has not stepped down.
    :ivar stalled: the replicas that store no writes, with the doubtful ones that have the shard closed.
    :ivar doubtful: the replicas that are no voters, because they may have moved.
    :ivar unopened: the voters that are known to have the shard closed.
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
    :ivar voting: what the members show about the size of all groups.
    """

    def __init__(self, members: Members, disks: Disks, replication_factor: int | None) -> None:
        """
        :param replication_factor: the size of all groups; ``None``: it is inferred.
        """
        self.usual_size = 0
        self.voting = Voting()
        self._members = members
        self._disks = disks
        self._replication_factor = replication_factor
        self._cache: dict[_Replicas, Quorum] = {}
        self._last_away_ms = cache(members.last_away_ms)
        """Visits all members. Without the cache, each shard with an unknown replica would do that."""

    def clear_cache(self) -> None:
        """Forget all counts. Call it when the evidence about a node has changed."""
        self._cache.clear()
        self._last_away_ms.cache_clear()

    def size_of(self, group: Group) -> int:
        """Return the number of replicas that a group should have."""
        least_size = 0 if group.is_voting_refuted else self.least_size
        return self._replication_factor or max(group.size, self.usual_size, least_size)

    @property
    def least_size(self) -> int:
        """The number of replicas that each group has, whichever of them were seen; 0 if nothing shows that."""
        return self._replication_factor or max(self.voting)

    @property
    def is_size_stated(self) -> bool:
        """Whether the operator or a node has stated the number of replicas. Otherwise it is only a lower bound."""
        return bool(self._replication_factor or self.voting.stated)

    @property
    def standard_size(self) -> int:
        """The number of replicas of a group, without evidence about that group."""
        return self.least_size if self.is_size_stated else max(DEFAULT_SIZE, self.least_size)

    def rests_on_voting(self, group: Group) -> bool:
        """Return whether only ``voting`` shows that a group is as large as ``size_of`` says."""
        return not self._replication_factor and self.size_of(group) > max(group.size, self.usual_size)

    def may_be_larger(self, quorum: Quorum) -> bool:
        """Return whether a group has an inferred size below the standard one. A replica may then not publish."""
        return not self._replication_factor and quorum.size < DEFAULT_SIZE

    def of(self, shard: Shard) -> Quorum:
        """Return the quorum of a shard, from the cache if another shard has the same replicas."""
        replicas = self.replicas_of(shard)
        quorum = self._cache.get(replicas)
        if quorum is None:
            if len(self._cache) >= _MAX_CACHED:
                self._cache.clear()
            quorum = self._cache[replicas] = _count_quorum(self._members, replicas, self._last_away_ms)
        return quorum

    def has_working_majority(self, shard: Shard) -> bool:
        """Return whether the ``working`` replicas of a shard are a majority. This is quicker than ``of``."""
        replicas = self.replicas_of(shard)
        # Only the whole count shows how many of the unknown replicas are up.
        if len(replicas.voters) < replicas.size:
            quorum = self.of(shard)
            return quorum.is_majority(quorum.working)
        return 2 * len(_working_voters(self._members, replicas)) > len(replicas.voters)

    def known_voters(self, shard: Shard) -> tuple[tuple[int, ...], int, int | None]:
        """Return the voters that have reported a shard, the size of its group, and its ``_Replicas.leader``."""
        members = self._members
        group = shard.group
        election = shard.leadership.election
        leader = None
        if election is not None and not election.is_step_down and election.node in members:
            leader = election.node
        voters = self._voters_of(group, leader)
        size = self.size_of(group)

        # A leader that reports no storage is a replica, unless others have taken its place.
        has_room = len(voters) < max(size, DEFAULT_SIZE)
        if leader is not None and leader not in voters and (has_room or members.is_up(leader)):
            voters = tuple(sorted((*voters, leader)))

        # An inferred size may be too small, because not all replicas have reported yet.
        if not self._replication_factor and size < DEFAULT_SIZE:
            size = max(size, self._room_of_small_group(group, len(voters)))
        # The size is still 0 if no replica is known, but every shard has at least one.
        return voters, max(size, 1), leader

    def replicas_of(self, shard: Shard) -> _Replicas:
        """Return the replicas of a shard, without counting them."""
        group = shard.group
        voters, size, leader = self.known_voters(shard)
        doubtful = tuple(sorted(group.replicas.keys() - voters))
        stalled = tuple(node for node in (*voters, *doubtful) if self._stores_nothing(shard, node))
        if doubtful:
            stalled += tuple(node for node in doubtful if self._has_not_reopened(group, node))
        unopened = tuple(node for node in voters if self._has_not_reopened(group, node))
        # A shard that has never had a leader is not in use, so it misses none of its voters.
        if len(voters) < size and shard.leadership.election is not None and self.do_all_vote(group, size):
            lacking = self._lacking_members(shard)
            voters = tuple(sorted((*voters, *lacking)))
            unopened = tuple(sorted((*unopened, *lacking)))
        if unopened and leader is not None and self._have_voted(shard, voters, unopened):
            unopened = ()
        # Keywords would be slower, and this runs for each verdict about a shard.
        return _Replicas(voters, size, group.forgotten, leader, stalled, doubtful, unopened)

    def do_all_vote(self, group: Group, size: int) -> bool:
        """Return whether a group of this size has a voter on each member, and would list each one that reports it."""
        return size - group.forgotten >= len(self._members) and not group.is_full

    def _lacking_members(self, shard: Shard) -> list[int]:
        """Return the talking members that report their shards, and have never reported this one."""
        members = self._members
        others = members.evidence.keys() - shard.nodes
        return [node for node in others if members[node].has_listed_shards and members.is_talking(node)]

    def _room_of_small_group(self, group: Group, voter_count: int) -> int:
        """Return how many replicas a group may really have, if its inferred size is below ``DEFAULT_SIZE``."""
        # At first, any member may have a further replica. Later, the members that publish would have reported theirs.
        if not group.is_formed:
            return min(DEFAULT_SIZE, len(self._members))
        return min(DEFAULT_SIZE, voter_count + len(self._members.unpublished))

    def _voters_of(self, group: Group, leader: int | None) -> tuple[int, ...]:
        """Return the replicas, without those that may have moved to a node that sends no data.

        Nothing would report such a move, except that the fsyncs of the old replica stop before those of the others.
        """
        members = self._members
        voters = sorted(group.replicas)
        # The counts are checked first, for speed: they are usually 0, and a window may count thousands of shards.
        counts = members.liveness_counts
        if counts[UNSEEN] and self._has_other_member(group, UNSEEN):
            return tuple(node for node in voters if node == leader or not self._has_stopped_early(group, node))
        # A replica that has moved to a dead node is lost. Then its old node must not count, even though it is talking.
        if counts[GONE] and self._has_other_member(group, GONE):
            talking_followers = [node for node in voters if node != leader and members.is_talking(node)]
            moved = [node for node in talking_followers if self._has_stopped_early(group, node)]
            return tuple(node for node in voters if node not in moved)
        return tuple(voters)

    def _has_other_member(self, group: Group, liveness: str) -> bool:
        """Return whether some member has this liveness, and is not among the known replicas of the group."""
        members = self._members
        replicas = [node for node in group.replicas if members.liveness(node) == liveness]
        return members.liveness_counts[liveness] > len(replicas)

    def _has_stopped_early(self, group: Group, node: int) -> bool:
        """Return whether the fsyncs of a replica stopped before those of the others, and before its node went away."""
        away_ms = self._members.last_away_ms([node]) or NEVER_MS
        return group.lags(node, until_s=away_ms // 1_000)

    def _stores_nothing(self, shard: Shard, node: int) -> bool:
        """Return whether the engine of a replica stalls, or the fsyncs of the replica or its node have stopped."""
        if node in shard.stalled or self._disks.has_stopped(node) or shard.group.has_missed_writes(node):
            return True
        replica = shard.group.replicas.get(node)
        return replica is not None and self._disks.is_blocked(node, replica.fsync_s)

    def _have_voted(self, shard: Shard, voters: Collection[int], unopened: Collection[int]) -> bool:
        """Return whether the last election needed a replica that has not reported the shard. Then it has it open."""
        members = self._members
        election = shard.leadership.election
        # The list of a watcher is certain, and the time of its election is not.
        if election is None or any(map(members.is_watched, unopened)):
            return False
        restarted_ms = max(members[node].process_ms for node in unopened)
        others = [node for node in voters if members.is_talking(node) and node not in unopened]
        return 2 * len(others) <= len(voters) and election.at_ms > max(restarted_ms, members.last_away_ms(voters))

    def _has_not_reopened(self, group: Group, node: int) -> bool:
        """Return whether a replica is known to have the shard closed since its restart.

        NoriKV opens a shard only when a client asks for it. A message from the shard's leader does not open it.
        """
        members = self._members
        if node not in group.replicas or members.has_open(node, group.replicas[node].seen_s):
            return False
        member = members[node]
        return members.is_talking(node) and (member.is_watched or member.has_listed_shards)


class _UnknownReplicas(NamedTuple):
    """The replicas of a shard whose nodes are not known. They are on other members, or on nodes that are no members.

    :ivar total: their number.
    :ivar surely_up: how many are on nodes that are up, because too few other nodes are left for them.
    :ivar possibly_alive: how many can be on nodes that may run.
    :ivar may_be_unseen: one of them can be on a node that may run, and sends no data.
    """

    total: int
    surely_up: int
    possibly_alive: int
    may_be_unseen: bool


def _count_quorum(members: Members, replicas: _Replicas, last_away_ms: Callable[[], int]) -> Quorum:
    """Return the quorum of some replicas, by the current evidence about their nodes.

    :param last_away_ms: returns when the last of all members went away.
    """
    by_liveness: dict[str, list[int]] = {SEEN: [], VOUCHED: [], UNSEEN: [], GONE: []}
    for node in replicas.voters:
        by_liveness[members.liveness(node)].append(node)
    seen = by_liveness[SEEN]
    unseen = by_liveness[VOUCHED] + by_liveness[UNSEEN]
    unknown = _count_unknown(members, replicas, by_liveness)

    follower_counts = _count_followers(members, seen, unseen, unknown_count=unknown.possibly_alive)
    may_lead = tuple(node for node in unseen if follower_counts[node] > replicas.size // 2)

    # Any member may have a replica that is not known.
    away_ms = last_away_ms() if unknown.total else members.last_away_ms(replicas.voters)
    return Quorum(
        size=replicas.size,
        voters=replicas.voters,
        gone=tuple(by_liveness[GONE]),
        unseen=tuple(unseen),
        stalled=tuple(node for node in seen if node in replicas.stalled),
        unopened=replicas.unopened,
        working=frozenset(_working_voters(members, replicas)),
        assumed=unknown.surely_up,
        possible=max(follower_counts.values(), default=unknown.possibly_alive),
        probable=_count_probable(members, replicas),
        away_ms=away_ms,
        may_lead=may_lead,
        may_have_unseen_leader=bool(may_lead) or unknown.may_be_unseen,
    )


def _working_voters(members: Members, replicas: _Replicas) -> list[int]:
    not_storing = (*replicas.stalled, *replicas.unopened)
    storing = [node for node in replicas.voters if members.liveness(node) == SEEN and node not in not_storing]
    # A node that has left may still publish, but takes no part any more.
    return [node for node in storing if not members[node].has_left and _reaches_leader(members, node, replicas.leader)]


def _count_followers(members: Members, seen: list[int], unseen: list[int], unknown_count: int) -> dict[int, int]:
    """Return for each voter that may run the most replicas that could work with it as their leader, itself included.

    These are all that may run, except where a talking node has confirmed that it can't reach an unseen one.

    :param unknown_count: the number of replicas that may run, and whose nodes are not known.
    """
    running_count = len(seen) + len(unseen) + unknown_count
    counts = {}
    for node in seen:
        counts[node] = running_count - sum(1 for other in unseen if _has_confirmed(members, node, other))
    for node in unseen:
        counts[node] = running_count - sum(1 for other in seen if _has_confirmed(members, other, node))
    return counts


def _count_unknown(members: Members, replicas: _Replicas, by_liveness: Mapping[str, list[int]]) -> _UnknownReplicas:
    """Count where the replicas can be whose nodes are not known.

    :param by_liveness: the voters, grouped by their liveness.
    """
    total = max(0, replicas.size - replicas.forgotten - len(replicas.voters))
    # How many members of each liveness are no voters.
    counts = members.liveness_counts
    others = {liveness: max(0, counts[liveness] - len(voters)) for liveness, voters in by_liveness.items()}
    # If the other members are too few, the rest is on nodes that nothing has been reported about.
    unreported_count = max(0, total - sum(others.values()))
    without_data_count = others[VOUCHED] + others[UNSEEN] + unreported_count
    not_up_count = others[UNSEEN] + others[GONE] + unreported_count
    return _UnknownReplicas(
        total=total,
        surely_up=max(0, total - not_up_count),
        possibly_alive=min(total, others[SEEN] + without_data_count),
        may_be_unseen=total > 0 and without_data_count > 0,
    )


def _count_probable(members: Members, replicas: _Replicas) -> int:
    """Return the most replicas that can work with one leader, without all that have probably failed."""
    probably_down = members.absent.probably_down
    # A doubtful replica has more probably failed than moved. So here it counts as a known replica on its old node.
    known = (*replicas.voters, *replicas.doubtful)
    not_storing = (*replicas.stalled, *replicas.unopened)
    healthy = [node for node in known if node not in probably_down and node not in not_storing]

    if replicas.leader is not None and members.is_talking(replicas.leader):
        possible_leaders = [replicas.leader]
    else:
        possible_leaders = healthy
    connected_count = 0
    for leader in possible_leaders:
        # Unlike in ``_reaches_leader``, doubts from restarts do not count: the Swim of NoriKV may never end them.
        connected = [node for node in healthy if not members.has_report_between(node, leader)]
        connected_count = max(connected_count, len(connected))

    # While it is not clear which replica was replaced, it may be one of the healthy ones.
    replaced_count = max(0, len(known) - replicas.size)

    # The replicas that are not known are on other members, or on nodes that nothing has been reported about.
    unknown_count = max(0, replicas.size - replicas.forgotten - len(known))
    other_member_count = len(members) - sum(1 for node in known if node in members)
    failed_other_count = len(probably_down) - sum(1 for node in known if node in probably_down)
    healthy_other_count = max(unknown_count, other_member_count) - failed_other_count

    return connected_count - replaced_count + min(unknown_count, healthy_other_count)


def _reaches_leader(members: Members, node: int, leader: int | None) -> bool:
    """Return whether there is a leader, and nothing speaks against its contact with a talking node."""
    if leader is None:
        return False
    if node == leader:
        return True
    # One of the two may have restarted on the other side of a partition.
    if members[node].is_unproven or leader in members[node].missed_by or node in members[leader].missed_by:
        return False
    return not members.has_report_between(node, leader)


def _has_confirmed(members: Members, reporter: int, node: int) -> bool:
    """Return whether ``reporter`` has confirmed ``node`` as dead, and that is neither withdrawn nor in doubt."""
    report = members.reports.about(node).get(reporter)
    return report is not None and report.state == CONFIRMED and not members.is_awaited(node)
