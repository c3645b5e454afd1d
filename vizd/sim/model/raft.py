"""Raft leadership of simulated shards: terms, votes, elections and leaders that step down.

This is no implementation of Raft. A group knows which of its replicas reach each other, decides what would happen, and
reports the events that real nodes would.
"""

from collections.abc import Set

from vizd.sim.model.context import SimulationContext
from vizd.wire.vizd_pb2 import RaftEvt, VizEvent

__all__ = ["ELECTION_TIMEOUT_MS", "ElectionSchedule", "RaftGroup"]

ELECTION_TIMEOUT_MS = (150, 300)
"""The range of the time after which a replica without a leader asks for votes."""
_TRANSFER_MS = (5, 30)
"""The range of the time after which the replica to which a leader hands over asks for votes."""
_VOTING_MS = (1, 8)
"""The range of the time from a request for votes to the result."""
_WITHOUT_QUORUM_MS = 1_000
"""The time until a group without a majority tries again."""
_CONTENTION_PACE = 0.4
"""The share of ``Pace.election_ms`` for an election without a winner, which has two events instead of five."""
_STORM_PAUSE_MS = (300, 800)
"""The range of the time between two elections of a storm."""
_OLD_TERM_DISTANCE = 3
"""A node that is restored from an old copy of its disk is so many terms behind."""


class ElectionSchedule:
    """Spaces elections, so that the failure of a node with many leaders does not cause a burst of votes."""

    def __init__(self, context: SimulationContext) -> None:
        """:param context: its pace has the shortest time between two elections."""
        self._context = context
        self._free_ms = float(context.scheduler.now_ms)
        """The earliest time for the next election."""

    def reserve_delay_ms(self) -> float:
        """Reserve the next time for an election and return the delay until then."""
        now_ms = self._context.scheduler.now_ms
        timeout_ms = self._context.rng.uniform(*ELECTION_TIMEOUT_MS)
        start_ms = max(self._free_ms, now_ms + timeout_ms)
        self._free_ms = start_ms + self._context.pace.election_ms
        return start_ms - now_ms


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
        isolated_nodes: Set[int],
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
        """Until this time, no election has a winner."""
        self._old_leaders: dict[int, int] = {}
        """The nodes that take themselves for the leader of an earlier term, each with that term."""

    @property
    def followers(self) -> list[int]:
        """The replicas other than the leader, whether they can be reached or not."""
        return [node for node in self.replicas if node != self.leader]

    @property
    def reachable_replicas(self) -> list[int]:
        """The replicas that are up and reach each other; in a network partition, those on the larger side."""
        reachable = [node for node in self.replicas if node not in self._unreachable_nodes]
        if not self._isolated_nodes:
            return reachable
        main_side = [node for node in reachable if node not in self._isolated_nodes]
        isolated_side = [node for node in reachable if node in self._isolated_nodes]
        return max(main_side, isolated_side, key=len)

    @property
    def majority(self) -> list[int]:
        """The ``reachable_replicas`` if they are a majority; else empty."""
        reachable = self.reachable_replicas
        if 2 * len(reachable) > len(self.replicas):
            return reachable
        return []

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
        candidates = [node for node in self.majority if node != self.leader]
        if to is not None:
            candidates = [node for node in candidates if node == to]
        if self.leader is not None and candidates:
            self._report(self.leader, RaftEvt(step_down=RaftEvt.StepDown()))
            self.leader = None
            successor = self._context.rng.choice(candidates)
            self._context.after_random(_TRANSFER_MS, lambda: self._request_votes(successor))

    def step_down(self) -> None:
        """Let the leader step down. Another one is elected soon."""
        if self.leader is not None:
            self._report(self.leader, RaftEvt(step_down=RaftEvt.StepDown()))
            self.remove_leader()

    def check_quorum(self) -> None:
        """React to a change of the nodes that reach each other, as the timeouts of Raft do."""
        majority = self.majority
        for node in majority:
            # An old leader that is back learns of the newer term.
            if node in self._old_leaders:
                old_term = self._old_leaders.pop(node)
                self._report(node, RaftEvt(step_down=RaftEvt.StepDown()), old_term)
        if self.leader is None or self.leader in majority:
            return
        if self.checks_quorum:
            self.step_down()
        elif majority:
            # The others elect a new leader, and this one does not notice.
            self._old_leaders[self.leader] = self.term
            self.remove_leader()

    def close(self, node: int) -> None:
        """Close the replica on ``node``, whose process has ended. If it was the leader, another one is elected soon."""
        self._old_leaders.pop(node, None)
        if self.leader == node:
            self.remove_leader()

    def remove_leader(self) -> None:
        """Remove the leader without a report from it. Another one is elected soon."""
        if self.leader is not None:
            former_leader = self.leader
            self.leader = None
            delay_ms = self._elections.reserve_delay_ms()
            self._context.scheduler.after(delay_ms, lambda: self._start_election(former_leader))

    def start_election_storm(self, for_ms: float) -> None:
        """Elect one leader after another for ``for_ms``, about two in a second."""
        until_ms = self._context.scheduler.now_ms + for_ms

        def elect() -> None:
            if self._context.scheduler.now_ms < until_ms:
                self._elect_again()
                self._context.after_random(_STORM_PAUSE_MS, elect)

        elect()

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
        """Elect the leader again in an earlier term, which Raft forbids.

        Nothing happens without a leader or in the first term.

        :param for_ms: the time until it steps down. Terms then continue from the highest one.
        """
        if self.leader is None or self.term < 2:
            return
        highest_term = self.term
        self.term = max(0, self.term - _OLD_TERM_DISTANCE)

        def recover() -> None:
            self.step_down()
            self.term = max(self.term, highest_term)

        candidate = self.leader
        self.leader = None
        self._request_votes(candidate)
        self._context.scheduler.after(for_ms, recover)

    def _elect_again(self) -> None:
        """Hold an election although there is a leader. ``RealNodeRaftGroup`` does this in another way."""
        self.transfer_leadership()

    def _start_election(self, avoided_node: int | None) -> None:
        """Let a replica ask for votes, as soon as there is a majority.

        :param avoided_node: the last leader or candidate. It is only chosen if there is no other.
        """
        majority = self.majority
        if not majority:
            self._context.scheduler.after(_WITHOUT_QUORUM_MS, lambda: self._start_election(avoided_node))
            return
        others = [node for node in majority if node != avoided_node]
        candidate = self._context.rng.choice(others or majority)
        self._request_votes(candidate)

    def _request_votes(self, candidate: int) -> None:
        self.term += 1
        self._report(candidate, RaftEvt(vote_req=RaftEvt.VoteReq(from_node=candidate)))
        self._context.after_random(_VOTING_MS, lambda: self._count_votes(candidate))

    def _count_votes(self, candidate: int) -> None:
        scheduler = self._context.scheduler
        majority = self.majority
        is_contended = scheduler.now_ms < self._contended_until_ms and len(majority) > 1
        if candidate not in majority:
            # The candidate has become unreachable, or has lost its majority, since it asked for votes.
            self._start_election(candidate)
        elif is_contended:
            self._report_vote(candidate, voter=candidate)
            timeout_ms = self._context.rng.uniform(*ELECTION_TIMEOUT_MS)
            delay_ms = max(timeout_ms, _CONTENTION_PACE * self._context.pace.election_ms)
            scheduler.after(delay_ms, lambda: self._start_election(candidate))
        else:
            for voter in majority:
                self._report_vote(candidate, voter)
            self.leader = candidate
            self._old_leaders.pop(candidate, None)
            self.report_leader()

    def _report_vote(self, candidate: int, voter: int) -> None:
        self._report(candidate, RaftEvt(vote_granted=RaftEvt.VoteGranted(from_node=voter)))

    def _report(self, node: int, raft: RaftEvt, term: int | None = None) -> None:
        """Complete ``raft`` with the shard and a term, by default the current one, and let ``node`` publish it."""
        raft.shard = self.shard
        raft.term = self.term if term is None else term
        self._context.report(node, VizEvent(raft=raft))
