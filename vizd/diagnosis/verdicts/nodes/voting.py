"""What the members show about the number of voters of a shard, whoever has opened that shard.

The replicas that the daemon has seen are only a lower bound. In NoriKV, each seed node votes in each shard, also before
it opens the shard.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import NamedTuple, Self

from vizd.diagnosis.verdicts.nodes.node_evidence import Member

__all__ = ["Voting", "added_nodes"]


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

    Such a node states a higher number of voters than the others. So does an old node that has restarted with a longer
    list of seeds, and that one is needed. The difference is whether the others are as many as they state.
    """
    counts = Counter(member.voters for member in members.values() if member.voters)
    fewest = min(counts, default=0)
    if counts[fewest] < fewest:
        return set()
    return {node for node, member in members.items() if member.voters > fewest}
