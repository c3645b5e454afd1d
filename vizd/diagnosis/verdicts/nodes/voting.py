"""What the members show about the number of voters of a shard, whoever has opened that shard.

The replicas that the daemon has seen are only a lower bound. In NoriKV, each seed node votes in each shard, also before
it opens the shard.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import NamedTuple, Self

from vizd.diagnosis.verdicts.nodes.node_evidence import Member

__all__ = ["Voting", "added_nodes"]

_SMALLEST_CLUSTER = 3
"""A node that states fewer voters has lost its seeds, or runs alone."""


class Voting(NamedTuple):
    """The two sources of the number of voters. Each is 0 if it says nothing.

    :ivar stated: the largest number that a member has stated in its ``Hello``.
    :ivar watched: the number of members that are known to be NoriKV, because some are watched.
    """

    stated: int = 0
    watched: int = 0

    @classmethod
    def of(cls, members: Collection[Member]) -> Self:
        """Return what these members show."""
        stated = max((member.voters for member in members), default=0)
        # A member without an address is only in the lists of Swim, or another node has replaced it at its address.
        watched = sum(member.address is not None for member in members)
        if not watched:
            return cls(stated)
        # The engines that publish beside watched nodes belong to the same cluster.
        publishing = sum(member.address is None and member.reports_engines for member in members)
        return cls(stated, watched + publishing)


def added_nodes(members: Mapping[int, Member]) -> set[int]:
    """Return the members that were added to a running cluster, whose voters do not include them.

    Such a node states a higher number of voters than the others. But so does a needed one, after a restart with a
    longer list of seeds, or beside a node of another cluster. To call that one added would prolong an outage. So the
    others must be exactly as many as they state, and the majority.
    """
    counts = Counter(member.voters for member in members.values() if member.voters)
    fewest = min(counts, default=0)
    with_more = {node for node, member in members.items() if member.voters > fewest}
    are_others_whole = fewest >= _SMALLEST_CLUSTER and counts[fewest] == fewest
    return with_more if are_others_whole and len(with_more) < fewest else set()
