"""The Raft group of a shard on real nodes, which keep their terms only in memory."""

from collections.abc import Set

from vizd.sim.model.context import SimulationContext
from vizd.sim.model.raft import ELECTION_TIMEOUT_MS, ElectionSchedule, RaftGroup

__all__ = ["RealNodeRaftGroup"]

_SECOND_ELECTION_MS = (600, 1_200)
"""The range of the time from the opening of a shard to its second election."""


class RealNodeRaftGroup(RaftGroup):
    """A Raft group whose replicas take part while the shard is open on their node.

    The term is lost when no running process knows it. A leader without a majority does not step down.

    :ivar finds_peers: whether replicas reach each other. If not, no leader is elected, unless there is only one
        replica.
    """

    def __init__(
        self,
        context: SimulationContext,
        elections: ElectionSchedule,
        shard: int,
        replicas: list[int],
        unreachable_nodes: Set[int],
        isolated_nodes: Set[int],
    ) -> None:
        """Create a group without a leader. The parameters are those of ``RaftGroup``."""
        super().__init__(context, elections, shard, replicas, unreachable_nodes, isolated_nodes)
        self.leader = None
        self.term = 0
        self.checks_quorum = False
        self.finds_peers = True
        self._open_replicas: set[int] = set()
        self._replicas_with_term: set[int] = set()
        """The replicas that have the current term in their memory."""
        self._has_started = False

    @property
    def reachable_replicas(self) -> list[int]:
        """The open replicas that can be reached and reach each other."""
        reachable = [node for node in super().reachable_replicas if node in self._open_replicas]
        if not self.finds_peers:
            # Each replica is alone, so the largest set of those that reach each other has one.
            return reachable[:1]
        return reachable

    def open(self, node: int) -> None:
        """Add the replica on ``node`` to the group. The first replica ever starts an election."""
        self._open_replicas.add(node)
        # It learns the term from the others.
        if self._replicas_with_term:
            self._replicas_with_term.add(node)
        self.check_quorum()
        if not self._has_started:
            self._has_started = True
            self._context.after_random(ELECTION_TIMEOUT_MS, lambda: self._start_election(avoided_node=None))
            # The shortest election timeout is as long as the heartbeat interval, so a second election follows.
            self._context.after_random(_SECOND_ELECTION_MS, self._elect_again)

    def close(self, node: int) -> None:
        """Remove the replica on ``node``, whose process has ended. The term was only in its memory."""
        super().close(node)
        self._open_replicas.discard(node)
        self._replicas_with_term.discard(node)
        if not self._replicas_with_term:
            self.term = 0

    def _elect_again(self) -> None:
        """Elect a random open replica in the next term, or in the one after it if an election had no winner."""
        majority = self.majority
        if self.leader is not None and majority:
            self.term += self._context.rng.randint(1, 2)
            self._replicas_with_term.update(majority)
            self.leader = self._context.rng.choice(majority)
            self.report_leader()

    def _request_votes(self, candidate: int) -> None:
        self._replicas_with_term.update(self.reachable_replicas)
        super()._request_votes(candidate)
