"""Which election of a shard counts.

A higher term outranks a lower one, but a term belongs to the process that won it. Terms begin again if a cluster was
wiped or does not store them. So a later election in a lower term counts as soon as that process is not talking.

A watcher sees only that a node claims a shard. A former leader goes on claiming it for a while, so the newest claim
counts.
"""

import msgspec

from vizd.verdicts.members import Members

__all__ = ["MAX_CANDIDATES", "Election", "RaftEvidence"]

MAX_CANDIDATES = 8
"""The number of candidates of a shard that are counted."""


class Election(msgspec.Struct, array_like=True, frozen=True):
    """An election, or the end of a leadership.

    :ivar term: ``None`` if a watcher has seen it, and does not know the term.
    :ivar at_ms: when it happened, in the time of the log.
    :ivar node: the leader, or the node that has stepped down.
    :ivar incarnation: that of its process; ``None`` if the node had not published.
    :ivar reporter: the publisher of the event.
    """

    term: int | None
    at_ms: int
    node: int
    incarnation: int | None
    reporter: int
    is_step_down: bool = False

    def is_same_leadership(self, node: int, incarnation: int | None, term: int) -> bool:
        """Return whether this election has made a process the leader, in that term or in one that is not known."""
        is_same_process = (self.node, self.incarnation) == (node, incarnation)
        return is_same_process and not self.is_step_down and self.term in (None, term)


class RaftEvidence(msgspec.Struct, array_like=True):
    """The Raft events of one shard.

    :ivar election: the one that counts; ``None`` if none was reported.
    :ivar rival: a later election in a lower term.
    :ivar candidates: the nodes that have requested or granted votes while the shard had no leader.
    :ivar voted_ms: when a vote was last requested or granted.
    :ivar claims: those of the watched nodes that say that they lead the shard, the oldest first.
    :ivar commit: the leader that has last reported its commit index, and that index.
    :ivar committed_s: the last second in which the commit index of a leader rose.
    """

    election: Election | None = None
    rival: Election | None = None
    candidates: frozenset[int] = frozenset()
    voted_ms: int = 0
    claims: tuple[Election, ...] = ()
    commit: tuple[int, int] | None = None
    committed_s: int = 0

    def add_election(self, new: Election) -> None:
        """Process a LeaderElected or a StepDown."""
        known = self.election
        if known is not None and (known.term is None or new.term is None):
            if _follows(new, known) and (new.at_ms >= known.at_ms or new.node == known.node):
                self.election, self.rival, self.candidates = new, None, frozenset()
        elif known is not None and (new.term or 0) < (known.term or 0):
            if new.at_ms >= known.at_ms and _follows(new, self.rival):
                self.rival = new
        elif known is None or new.term != known.term or _follows(new, known):
            self.election, self.rival, self.candidates = new, None, frozenset()

    def add_claim(self, new: Election) -> None:
        """Process that a watched node leads the shard, or does not. A new stream repeats what is known."""
        known = next((each for each in self.claims if each.node == new.node), None)
        if known is not None and known.incarnation == new.incarnation and not new.is_step_down:
            return
        self.claims = tuple(each for each in self.claims if each is not known)[-MAX_CANDIDATES:]
        last = self.election
        if not new.is_step_down:
            self.claims += (new,)
            self.add_election(new)
        elif last and not last.is_step_down and (last.node, last.incarnation) == (new.node, new.incarnation):
            self.add_election(new)

    def add_commit_index(self, node: int, index: int, second: int) -> None:
        """Process the commit index of a watched node. That of a leader rises only with a majority."""
        if self.election is not None and self.election.node == node and not self.election.is_step_down:
            if self.commit is not None and self.commit[0] == node and index > self.commit[1]:
                self.committed_s = second
            self.commit = node, index

    def add_vote(self, candidate: int, at_ms: int, *, is_led: bool) -> None:
        """Process a VoteReq or a VoteGranted. It does not end a leadership: an isolated node asks in vain."""
        self.voted_ms = max(self.voted_ms, at_ms)
        if not is_led and len(self.candidates) < MAX_CANDIDATES:
            self.candidates |= {candidate}

    def current(self, members: Members) -> Election | None:
        """Return the election that counts now."""
        known = self.election
        if self.rival is not None and known is not None and members.have_ended({known.node: known.incarnation}):
            self.election, self.rival, self.candidates = self.rival, None, frozenset()
        elif known is not None and known.is_step_down:
            for claim in self.claims:  # Two nodes have claimed the shard, and the other one still does.
                if not members.have_ended({claim.node: claim.incarnation}):
                    self.election = claim
        return self.election


def _follows(new: Election, known: Election | None) -> bool:
    """Return whether an event replaces one of the same rank. Only a leader, or its reporter, ends its leadership."""
    return not new.is_step_down or (known is not None and new.node in (known.node, known.reporter))
