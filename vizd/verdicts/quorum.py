"""Counts the replicas of a shard for a majority: those that surely work with its leader, and those that may.

Many shards have the same replicas and leader, so one count serves them all.
"""

from collections.abc import Collection
from dataclasses import dataclass

from vizd.verdicts.members import GONE, SEEN, UNSEEN, VOUCHED, Members
from vizd.verdicts.reports import CONFIRMED

__all__ = ["Quorum", "count_quorum"]


@dataclass(frozen=True, slots=True)
class Quorum:
    """The replicas of a shard at one instant.

    :ivar size: the number of replicas, also of those whose nodes are not known.
    :ivar voters: the nodes that are known to be replicas.
    :ivar gone: those whose processes have ended.
    :ivar unseen: those that are not talking, and may run.
    :ivar stalled: those that are talking, and store no writes.
    :ivar working: those that are talking, store writes, and reach the leader; also the leader itself.
    :ivar assumed: the number of replicas that are not known, and must be on nodes that are up.
    :ivar possible: the most replicas that can work with one leader, if all that can't be seen are alive.
    :ivar away_ms: when the last node went away that is, or may be, a replica; 0 if none is away.
    :ivar may_lead: the unseen nodes that may have a majority.
    :ivar may_have_unseen_leader: one of these, or a replica that is not known, may lead the shard.
    """

    size: int
    voters: tuple[int, ...]
    gone: tuple[int, ...]
    unseen: tuple[int, ...]
    stalled: tuple[int, ...]
    working: frozenset[int]
    assumed: int
    possible: int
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


def count_quorum(
    members: Members, voters: tuple[int, ...], size: int, forgotten: int, leader: int | None, stalled: Collection[int]
) -> Quorum:
    """Count the replicas of a shard.

    :param size: less than the number of ``voters`` while it is not clear which of them was replaced.
    :param forgotten: see ``Group``.
    :param leader: the node that was elected last, if it has not stepped down.
    :param stalled: the voters that store no writes.
    """
    by_standing: dict[str, list[int]] = {SEEN: [], VOUCHED: [], UNSEEN: [], GONE: []}
    for node in voters:
        by_standing[members.standing(node)].append(node)
    seen, unseen = by_standing[SEEN], [*by_standing[VOUCHED], *by_standing[UNSEEN]]
    # The replicas that are not known are on other members, or on nodes that nothing has been reported about.
    others = {name: max(0, members.standing_counts[name] - len(nodes)) for name, nodes in by_standing.items()}
    strangers = max(0, size - forgotten - len(voters) - sum(others.values()))
    missing = max(0, size - forgotten - len(voters))
    unseen_others = others[VOUCHED] + others[UNSEEN] + strangers
    maybe = min(missing, others[SEEN] + unseen_others)

    def count_reached(node: int) -> int:
        """Return the most replicas that would follow a node."""
        if node in seen:
            cut = sum(_is_confirmed(members, node, other) for other in unseen)
        else:
            cut = sum(_is_confirmed(members, other, node) for other in seen)
        return len(seen) + len(unseen) + maybe - cut

    may_lead = tuple(node for node in unseen if count_reached(node) > size // 2)
    return Quorum(
        size,
        voters,
        tuple(by_standing[GONE]),
        tuple(unseen),
        tuple(node for node in seen if node in stalled),
        frozenset(node for node in seen if node not in stalled and _reaches(members, node, leader)),
        max(0, missing - strangers - others[UNSEEN] - others[GONE]),
        max(map(count_reached, (*seen, *unseen)), default=maybe),
        members.last_away_ms(None if missing else voters),
        may_lead,
        bool(may_lead or (missing and unseen_others)),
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
    return not (
        members[node].is_unproven or node in members.reports.about(leader) or node in members.reports.by(leader)
    )
