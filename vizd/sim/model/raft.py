"""Raft leadership of simulated shards: terms, votes, elections and leaders that step down."""

from collections.abc import Set

from vizd.sim.model.context import SimulationContext
from vizd.wire.vizd_pb2 import RaftEvt, VizEvent

__all__ = ["ElectionSchedule", "RaftGroup"]

_WITHOUT_QUORUM_MS = 1_000
"""The time until a group without a majority tries again."""
_CONTENTION_PACE = 0.4
"""An election without a winner has two events, one with a winner has five."""
_STORM_PAUSE_MS = 300, 800
_OLD_TERM_DISTANCE = 3
"""The simulated node is restored from a copy that is a few elections old. The next election continues from there."""


class ElectionSchedule:
    """Spaces elections, so that the failure of a node with many leaders does not cause a burst of votes."""

    def __init__(self, context: SimulationContext) -> None:
        """:param context: its pace has the shortest time between two elections."""
        self._context = context
        self._free_ms = float(context.scheduler.now_ms)

    def reserve_delay_ms(self) -> float:
        """Reserve the next time for an election and return the delay until then."""
        now_ms = self._context.scheduler.now_ms
        begins_ms = max(self._free_ms, now_ms + self._context.rng.uniform(150, 300))
        self._free_ms = begins_ms + self._context.pace.election_ms
        return begins_ms - now_ms


class RaftGroup:
    """The Raft group of one shard.

    :ivar shard: the number of the shard.
    :ivar replicas: the nodes that have a replica.
    :ivar leader: the leader of the current term, which may have lost its majority; ``None`` between two leaders.
    :ivar checks_quorum: whether a leader without a majority steps down. If not, it stays until it meets a newer one.
    :ivar term: the current term, which each election increases.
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
        """
        :param replicas: the nodes that have a replica. The first one leads at first.
        :param unreachable_nodes: nodes that cannot be reached. The caller updates this set.
        :param isolated_nodes: nodes that reach each other, but not the rest. The caller updates this set.
        """
        self.shard = shard
        self.replicas = replicas
        self.leader: int | None = replicas[0]
        self.term = context.rng.randint(1, 5)
        self.checks_quorum = True
        self._context = context
        self._elections = elections
        self._unreachable_nodes = unreachable_nodes
        self._isolated_nodes = isolated_nodes
        self._contended_until_ms = 0.0
        self._old_leaders: dict[int, int] = {}
        """The nodes that take themselves for the leader of an earlier term, each with that term."""

    @property
    def reachable_replicas(self) -> list[int]:
        """The replicas that are up and reach each other; in a network partition, those on the larger side."""
        there = [node for node in self.replicas if node not in self._unreachable_nodes]
        if not self._isolated_nodes:
            return there
        sides = (
            [node for node in there if node not in self._isolated_nodes],
            [node for node in there if node in self._isolated_nodes],
        )
        return max(sides, key=len)

    @property
    def majority(self) -> list[int]:
        """The ``reachable_replicas`` if they are a majority; else empty."""
        present = self.reachable_replicas
        return present if 2 * len(present) > len(self.replicas) else []

    @property
    def takes_writes(self) -> bool:
        """Whether it has a leader that reaches a majority."""
        return self.leader in self.majority

    def report_leader(self) -> None:
        """Report the current leader."""
        if self.leader is not None:
            self._report(self.leader, RaftEvt(leader_elected=RaftEvt.LeaderElected(node=self.leader)))

    def transfer_leadership(self, to: int | None = None) -> None:
        """Transfer the leadership to another replica, which requests votes immediately.

        :param to: the new leader; ``None``: any. Nothing happens if it has no replica or cannot be reached.
        """
        others = [node for node in self.majority if node != self.leader and to in (node, None)]
        if self.leader is not None and others:
            self._report(self.leader, RaftEvt(step_down=RaftEvt.StepDown()))
            self.leader = None
            heir = self._context.rng.choice(others)
            self._context.scheduler.after(self._context.rng.uniform(5, 30), lambda: self._request_votes(heir))

    def step_down(self) -> None:
        """Let the leader step down. Another one is elected soon."""
        if self.leader is not None:
            self._report(self.leader, RaftEvt(step_down=RaftEvt.StepDown()))
            self.remove_leader()

    def check_quorum(self) -> None:
        """React to a change of the nodes that reach each other, as the timeouts of Raft do."""
        majority = self.majority
        for node in majority:
            if node in self._old_leaders:
                self._report(node, RaftEvt(step_down=RaftEvt.StepDown()), self._old_leaders.pop(node))
        if self.leader is None or self.leader in majority:
            return
        if self.checks_quorum:
            self.step_down()
        elif majority:
            self._old_leaders[self.leader] = self.term
            self.remove_leader()

    def close(self, node: int) -> None:
        """End the leadership of ``node``, if it has one, because its process has ended."""
        self._old_leaders.pop(node, None)
        if self.leader == node:
            self.remove_leader()

    def remove_leader(self) -> None:
        """Remove the leader without a report from it. Another one is elected soon."""
        if self.leader is not None:
            former, self.leader = self.leader, None
            self._context.scheduler.after(self._elections.reserve_delay_ms(), lambda: self._start_election(former))

    def start_election_storm(self, for_ms: float) -> None:
        """Elect one leader after another for ``for_ms``, about two in a second."""
        until_ms = self._context.scheduler.now_ms + for_ms

        def again() -> None:
            if self._context.scheduler.now_ms < until_ms:
                self._elect_again()
                self._context.scheduler.after(self._context.rng.uniform(*_STORM_PAUSE_MS), again)

        again()

    def split_votes(self, for_ms: float) -> None:
        """Let the leader step down, and let each candidate receive only its own vote for ``for_ms``."""
        self._contended_until_ms = self._context.scheduler.now_ms + for_ms
        self.step_down()

    def elect_second_leader(self) -> None:
        """Elect a second leader in the current term, which Raft forbids."""
        others = [node for node in self.reachable_replicas if node != self.leader]
        if self.leader is not None and others:
            second = self._context.rng.choice(others)
            self._report(second, RaftEvt(vote_req=RaftEvt.VoteReq(from_node=second)))
            for voter in others:
                self._report_vote(second, voter)
            self._report(second, RaftEvt(leader_elected=RaftEvt.LeaderElected(node=second)))

    def elect_in_old_term(self, for_ms: float) -> None:
        """Elect the leader again in an earlier term, which Raft forbids, too.

        Nothing happens without a leader or in the first term.

        :param for_ms: the time until it steps down. Terms then continue from the highest one.
        """
        if self.leader is None or self.term < 2:
            return
        highest, self.term = self.term, max(0, self.term - _OLD_TERM_DISTANCE)

        def recover() -> None:
            self.step_down()
            self.term = max(self.term, highest)

        candidate, self.leader = self.leader, None
        self._request_votes(candidate)
        self._context.scheduler.after(for_ms, recover)

    def _elect_again(self) -> None:
        self.transfer_leadership()

    def _start_election(self, former: int | None) -> None:
        present = self.majority
        if not present:
            self._context.scheduler.after(_WITHOUT_QUORUM_MS, lambda: self._start_election(former))
            return
        self._request_votes(self._context.rng.choice([node for node in present if node != former] or present))

    def _request_votes(self, candidate: int) -> None:
        self.term += 1
        self._report(candidate, RaftEvt(vote_req=RaftEvt.VoteReq(from_node=candidate)))
        self._context.scheduler.after(self._context.rng.uniform(1, 8), lambda: self._count_votes(candidate))

    def _count_votes(self, candidate: int) -> None:
        scheduler, rng, present = self._context.scheduler, self._context.rng, self.majority
        if candidate not in present:
            self._start_election(candidate)
        elif scheduler.now_ms < self._contended_until_ms and len(present) > 1:
            self._report_vote(candidate, candidate)
            again_ms = max(rng.uniform(150, 300), _CONTENTION_PACE * self._context.pace.election_ms)
            scheduler.after(again_ms, lambda: self._start_election(candidate))
        else:
            for voter in present:
                self._report_vote(candidate, voter)
            self.leader = candidate
            self._old_leaders.pop(candidate, None)
            self.report_leader()

    def _report_vote(self, candidate: int, voter: int) -> None:
        self._report(candidate, RaftEvt(vote_granted=RaftEvt.VoteGranted(from_node=voter)))

    def _report(self, node: int, raft: RaftEvt, term: int | None = None) -> None:
        raft.shard = self.shard
        raft.term = self.term if term is None else term
        self._context.report(node, VizEvent(raft=raft))
