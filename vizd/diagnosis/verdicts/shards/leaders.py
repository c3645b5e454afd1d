"""The elections of a shard: reads them from events, and decides which one counts.

A higher Raft term outranks a lower one, but only while the process that won the higher term is talking to the daemon.
After that, a later election in a lower term counts, because terms start again if a cluster was wiped or does not store
them.

A watcher sees only that a node claims a shard. A former leader goes on claiming it for a while, so the newest claim
counts.
"""

from collections.abc import Mapping

import msgspec

from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.nodes.members import Members

__all__ = ["ENDED_PROCESS", "Election", "RaftEvidence", "may_be_reset", "may_have_ended", "read_claim", "read_election"]

_MAX_CANDIDATES = 8
"""A shard keeps at most this many candidates. Raft groups have up to seven replicas."""
_MAX_EARLIER_CLAIMS = _MAX_CANDIDATES
"""A shard keeps at most this many claims beside the newest one, for the same reason."""
ENDED_PROCESS = -1
"""Stands for the incarnation of a process that a newer one has replaced. It equals no real incarnation."""


def may_have_ended(members: Members, processes: Mapping[int, int | None]) -> bool:
    """Return whether none of these processes is talking. They may have ended, so their terms prove nothing.

    :param processes: the incarnation of each process, by node.
    """
    for node, incarnation in processes.items():
        if members.is_talking(node) and members.incarnation(node) == incarnation:
            return False
    return True


def may_be_reset(members: Members, processes: Mapping[int, int | None], reported_ms: int, reporter: int) -> bool:
    """Return whether the terms of a shard may have started again since some processes reported one.

    :param processes: the incarnation of each process, by node.
    :param reported_ms: when they reported the term.
    :param reporter: the node that now contradicts them.
    """
    member = members.get(reporter)
    # A reporter that has started since may belong to a new cluster, unless one of the old processes still runs.
    if member is not None and member.process_ms > reported_ms:
        return may_have_ended(members, processes)
    # Otherwise each of the old processes must be known to be replaced.
    return all(
        incarnation is not None and incarnation != members.incarnation(node) for node, incarnation in processes.items()
    )


class Election(msgspec.Struct, array_like=True, frozen=True):
    """An election, or the end of a leadership.

    :ivar term: the Raft term; ``None`` for a claim that a watcher has seen.
    :ivar at_ms: when it happened, in the time of the log.
    :ivar node: the leader, or the node that has stepped down.
    :ivar incarnation: identifies the process of that node; ``None`` if the node had not published.
    :ivar reporter: the publisher of the event.
    :ivar is_step_down: the node has ceased to lead.
    """

    term: int | None
    at_ms: int
    node: int
    incarnation: int | None
    reporter: int
    is_step_down: bool = False

    def is_won_by(self, node: int, incarnation: int | None) -> bool:
        """Return whether this election has made the given process of a node the leader."""
        return not self.is_step_down and self.node == node and self.incarnation == incarnation

    def is_process_absent(self, members: Members) -> bool:
        """Return whether the process that has won or stepped down is not talking, and so may have ended."""
        return may_have_ended(members, {self.node: self.incarnation})


def read_election(event: Event, members: Members, now_ms: int, known: Election | None) -> Election:
    """Return what a LeaderElected or a StepDown reports.

    :param known: the election that has counted for the shard so far.
    """
    term = event.data["term"]
    is_step_down = event.kind == "StepDown"
    # NoriKV sends a hash instead of the number of the leader. But its nodes report only their own elections, so the
    # publisher is the leader if the event names no member.
    names_leader = not is_step_down and event.data["node"] in members
    node = event.data["node"] if names_leader else event.node
    is_about_ended_process = event.is_from_replaced_process and node == event.node
    incarnation = ENDED_PROCESS if is_about_ended_process else members.incarnation(node)

    at_ms = event_time_ms(event, members, now_ms)
    # A watcher sees a term some time after the claim, and each new watcher sees it again. That is no new election.
    is_watched_election = not is_step_down and members.is_watched(node)
    if is_watched_election and known is not None:
        is_same_election = known.is_won_by(node, incarnation) and known.term in (None, term)
        if is_same_election:
            at_ms = known.at_ms

    return Election(
        term=term, at_ms=at_ms, node=node, incarnation=incarnation, reporter=event.node, is_step_down=is_step_down
    )


def read_claim(event: Event, members: Members, now_ms: int) -> Election:
    """Return what a watcher's Leads or Follows reports: an election or a step down, without a term."""
    return Election(
        term=None,
        at_ms=event_time_ms(event, members, now_ms),
        node=event.node,
        incarnation=members.incarnation(event.node),
        reporter=event.node,
        is_step_down=event.kind == "Follows",
    )


class RaftEvidence(msgspec.Struct, array_like=True):
    """What Raft events and watchers have reported about the leadership of one shard.

    :ivar election: the election or step down that counts; ``None`` if none was reported.
    :ivar rival: a later election in a lower term. It takes over if the process of ``election`` stops talking.
    :ivar candidates: the nodes that have requested or granted votes while the shard had no leader.
    :ivar voted_ms: when a vote was last requested or granted.
    :ivar claims: one for each watched node that says that it leads the shard, the oldest first.
    :ivar commit: the leader that has last reported its commit index, and that index.
    :ivar committed_s: the last second in which a leader applied a write, or its commit index rose.
    :ivar challenger: the node that has last requested votes in a higher term than ``election``, which still counts.
    :ivar wins: the newest election that each node has won, the oldest first.
    """

    election: Election | None = None
    rival: Election | None = None
    candidates: frozenset[int] = frozenset()
    voted_ms: int = 0
    claims: tuple[Election, ...] = ()
    commit: tuple[int, int] | None = None
    committed_s: int = 0
    challenger: int | None = None
    wins: tuple[Election, ...] = ()

    def add_win(self, new: Election, *, is_restated: bool) -> bool:
        """Note who has won an election. Return whether it is reported for the first time. Call it before it is added.

        Nodes deliver their buffers in any order. So the election is compared with the last one of the same winner, and
        need not be the one that counts.
        """
        known = self.election
        # Keyframes up to release 1.1.0 have no ``wins``.
        wins = self.wins or ((known,) if known and not known.is_step_down else ())
        last = next((win for win in wins if win.node == new.node), None)
        if last is not None and not _follows(new, last, is_restated=is_restated):
            return False
        others = [win for win in wins if win is not last]
        self.wins = (*others[-_MAX_CANDIDATES:], new)
        # A node restates its last election, however long ago another node has replaced it.
        return not (is_restated and known is not None and new.at_ms < known.at_ms)

    def add_election(self, new: Election) -> None:
        """Process a LeaderElected or a StepDown."""
        known = self.election
        if known is None:
            self._set_election(new)
        elif known.term is None or new.term is None:
            # Without terms, the time decides. The reports about one node arrive in order, whatever their times.
            is_later = new.at_ms >= known.at_ms or new.node == known.node
            if is_later and _may_replace(new, known):
                self._set_election(new)
        elif new.term < known.term:
            # Terms may have started again. ``update_election`` decides when that counts.
            if new.at_ms >= known.at_ms and _may_replace(new, self.rival):
                self.rival = new
        elif new.term > known.term or _may_replace(new, known):
            self._set_election(new)

    def _set_election(self, election: Election) -> None:
        """Make an election the one that counts. What has competed with the previous one is dropped."""
        self.election = election
        self.rival = None
        self.candidates = frozenset()
        self.challenger = None
        # A new leader commits an empty entry, which is no write.
        self.commit = None

    @property
    def winner(self) -> int | None:
        """The node that was elected last; ``None`` if it has stepped down, or none was."""
        if self.election is None or self.election.is_step_down:
            return None
        return self.election.node

    def current_winner(self, members: Members) -> int | None:
        """Return ``winner`` if it is a member, and its last process has won the election; else ``None``."""
        election = self.election
        if election is None or election.node not in members:
            return None
        member = members[election.node]
        # An election that was reported before its node published has no incarnation.
        is_first_process = election.incarnation is None and not member.is_restart
        return self.winner if is_first_process or election.incarnation == member.incarnation else None

    def add_claim(self, new: Election) -> None:
        """Process that a watched node says that it leads the shard or, with ``is_step_down``, that it follows."""
        # A new stream of the watcher repeats what is known. That must not make an old claim the newest one.
        if not new.is_step_down and any(claim.is_won_by(new.node, new.incarnation) for claim in self.claims):
            return
        other_claims = tuple(claim for claim in self.claims if claim.node != new.node)
        self.claims = other_claims[-_MAX_EARLIER_CLAIMS:]
        if not new.is_step_down:
            self.claims += (new,)
            self.add_election(new)
        # Each follower says that it does not lead. That ends a leadership only if the leader says it.
        elif self.election is not None and self.election.is_won_by(new.node, new.incarnation):
            self.add_election(new)

    def add_commit_index(self, node: int, index: int) -> bool:
        """Process the commit index of a watched node. Return whether it is the leader's, and has risen in its term."""
        if node != self.winner:
            return False
        before = self.commit
        self.commit = (node, index)
        if before is None:
            return False
        last_node, last_index = before
        return node == last_node and index > last_index

    def add_vote(self, candidate: int, at_ms: int, *, is_led: bool) -> None:
        """Process a VoteReq or a VoteGranted. A vote ends no leadership, because an isolated node asks in vain.

        :param is_led: the shard has a leader. Then the node is not recorded as a candidate.
        """
        self.voted_ms = max(self.voted_ms, at_ms)
        if not is_led and len(self.candidates) < _MAX_CANDIDATES:
            self.candidates |= {candidate}

    def add_challenge(self, candidate: int, term: int) -> None:
        """Process a VoteReq in a shard that has a leader. In Raft, a higher term makes that leader step down."""
        election = self.election
        if election is not None and election.term is not None and term > election.term and candidate != election.node:
            self.challenger = candidate

    def update_election(self, members: Members) -> Election | None:
        """Let a rival or another claim take over if the election no longer counts. Return the one that counts now."""
        known = self.election
        if known is None:
            return None
        if self.rival is not None and known.is_process_absent(members):
            self._set_election(self.rival)
        elif known.is_step_down:
            # Several nodes may have claimed the shard. The newest claim that still holds counts.
            for claim in reversed(self.claims):
                if not claim.is_process_absent(members):
                    self.election = claim
                    break
        return self.election


def _follows(new: Election, last: Election, *, is_restated: bool) -> bool:
    """Return whether ``new`` is a later election than ``last``, which the same node has won."""
    if new.term is None or last.term is None or new.term > last.term:
        return True
    # Terms can start again, as those of NoriKV do at each restart.
    is_other = new.term < last.term or last.incarnation not in (None, new.incarnation)
    # A follower may report an election after the winner has reported its next one.
    return is_other and new.reporter == new.node and new.at_ms > last.at_ms and not is_restated


def _may_replace(new: Election, known: Election | None) -> bool:
    """Return whether ``new`` may replace ``known``, if their terms do not decide. Only a step down can be refused."""
    if not new.is_step_down:
        return True
    # A step down counts only if it comes from the leader, or from the node that has reported the leader's election.
    return known is not None and new.node in (known.node, known.reporter)
