"""What the members show about the number of voters of a shard, whoever has opened that shard.

The replicas that the daemon has seen are only a lower bound. In NoriKV, each seed node votes in each shard, also before
it opens the shard.
"""

from collections.abc import Collection
from typing import NamedTuple, Self

from vizd.diagnosis.verdicts.nodes.node_evidence import Member

__all__ = ["Voting"]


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
