"""The Raft group of a shard as real nodes have it today: replicas join when they open, and terms are not stored."""

from collections.abc import Set

from vizd.sim.model.context import SimulationContext
from vizd.sim.model.raft import ElectionSchedule, RaftGroup

__all__ = ["TodaysRaftGroup"]

_ELECTION_MS = 150, 300
_SECOND_ELECTION_MS = 600, 1_200


class TodaysRaftGroup(RaftGroup):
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
        isolated_nodes: Set[int] = frozenset(),
    ) -> None:
        """Create a group without a leader. The parameters are those of ``RaftGroup``."""
        super().__init__(context, elections, shard, replicas, unreachable_nodes, isolated_nodes)
        self.leader = None
        self.term = 0
        self.checks_quorum = False
        self.finds_peers = True
        self._open: set[int] = set()
        self._know_term: set[int] = set()
        self._has_begun = False

    @property
    def reachable_replicas(self) -> list[int]:
        """The open replicas that can be reached and reach each other."""
        present = [node for node in super().reachable_replicas if node in self._open]
        return present if self.finds_peers else present[:1]

    def open(self, node: int) -> None:
        """Add the replica on ``node`` to the group. The first replica ever starts an election."""
        self._open.add(node)
        if self._know_term:
            self._know_term.add(node)
        self.check_quorum()
        if not self._has_begun:
            self._has_begun = True
            after, uniform = self._context.timeline.after, self._context.rng.uniform
            after(uniform(*_ELECTION_MS), lambda: self._start_election(None))
            # The shortest election timeout is as long as the heartbeat interval, so a second election follows.
            after(uniform(*_SECOND_ELECTION_MS), self._elect_again)

    def close(self, node: int) -> None:
        """Remove the replica on ``node``, whose process has ended. The term was only in its memory."""
        super().close(node)
        self._open.discard(node)
        self._know_term.discard(node)
        if not self._know_term:
            self.term = 0

    def _elect_again(self) -> None:
        """Elect a random open replica in the next term, or in the one after it if an election had no winner."""
        present = self.majority
        if self.leader is not None and present:
            self.term += self._context.rng.randint(1, 2)
            self._know_term.update(present)
            self.leader = self._context.rng.choice(present)
            self.report_leader()

    def _request_votes(self, candidate: int) -> None:
        self._know_term.update(self.reachable_replicas)
        super()._request_votes(candidate)
