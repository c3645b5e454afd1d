"""A rule about two leaders of a shard in the same term, which Raft does not allow.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

import msgspec

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.shards.leaders import may_be_reset
from vizd.eventlog.window import Position

__all__ = ["TwoLeaders"]

_MAX_TERMS = 8
"""The number of terms that are kept for each shard. More would cost memory, and only help if a report is very late."""
_MAX_REPORTERS = 64
"""The most reporters that are kept for an election, to limit the memory. A real shard has far fewer replicas."""
_EXPIRES_AFTER_MS = 600_000
"""The election that would close a finding may never come. So the finding also closes after this time, which is long
enough for an operator to see it."""


class _Election(msgspec.Struct, array_like=True):
    """The election that was reported first for a term.

    :ivar leader: the number by which the event names the leader.
    :ivar at_ms: when the first report arrived.
    :ivar position: the position in the log after the window with that report.
    :ivar reporters: the incarnations of the processes that have reported it, by node; the first reporter first.
    """

    leader: int
    at_ms: int
    position: Position
    reporters: dict[int, int | None] = {}


class TwoLeaders(Rule):
    """A shard elects two different leaders in the same term.

    Leaders are compared by the number in the event. That is either the number of a member, or a hash that matches no
    member. A node that sends a hash reports only its own elections, so the hash stands for the reporter.
    """

    name = "two-leaders"
    severity = "critical"
    symbol = "noleader"
    # This problem comes before all others: it breaks a guarantee of Raft, which no failure of a node explains.
    traits = Traits(precedence=1, may_lose_data=True)
    is_momentary = True
    wording = Wording(
        title="{shard} [has|have] elected two leaders<: {leaders}|>",
        ended="{shard} had two leaders<: {leaders}|>",
        began="{shard} elected a second leader in the same term<: {leaders}|>",
        over="{shard} elected a leader in a later term",
    )
    advice = Guidance(
        action="Stop writes to {shard}, and copy the data of [its|their] replicas before you restart a node.",
        check=(
            "Check whether a replica of {shard} lost its data before {since},"
            " or whether two clusters publish to this daemon."
        ),
        event_types="raft",
    )
    opens_when = "Two different leaders were elected in the same term of a shard."
    closes_when = f"A leader is elected in a later term, or {duration_text(_EXPIRES_AFTER_MS)} have passed."
    limitations = (
        "No finding opens if the second election is only restated. None opens either if the cluster may have been"
        " reset, because its terms then repeat. A reset is possible if the nodes that reported the first election have"
        " restarted, or if they are away and a newer process reports the second."
    )
    kinds = ("Raft.LeaderElected",)
    inputs = ("Raft.LeaderElected",)

    def prepare_subjects(self) -> None:
        self._elections: Subjects[int | None, dict[int, _Election]] = self.create_subjects(
            "elections", tuple[int | None, dict[int, _Election]]
        )
        """The first reported election of each recent term: by shard, then by term."""

    def process_event(self, event: Event) -> None:
        # An event of a replaced process is late, and the cluster may have been wiped since.
        if event.is_from_replaced_process:
            return
        elections = self._elections.get(event.shard, {})
        self._elections.set_newest(event.shard, elections)
        first = elections.get(event.data["term"])
        if first is None:
            self._add_election(event, elections)
        elif first.leader == event.data["node"]:
            self._add_reporter(first, event.node)
        elif may_be_reset(self.cluster.members, first.reporters, first.at_ms, event.node):
            # A cluster that was wiped goes through the same terms again.
            self._add_election(event, elections)
        # A restated election is ignored, because it is old and could be from before a wipe.
        elif not event.restated:
            self._report_leaders(event, first)

    def _add_reporter(self, election: _Election, node: int) -> None:
        if len(election.reporters) < _MAX_REPORTERS:
            election.reporters[node] = self.cluster.members.incarnation(node)

    def _add_election(self, event: Event, elections: dict[int, _Election]) -> None:
        """Store an election as the first one of its term. This ends the problems of earlier terms.

        :param elections: the stored elections of the event's shard, by term.
        """
        term = event.data["term"]
        for other_term in elections:
            if other_term < term:
                self.cases.end_condition({"shard": event.shard, "term": other_term})
        time = self.cluster.time
        election = _Election(leader=event.data["node"], at_ms=time.now_ms, position=time.position)
        self._add_reporter(election, event.node)
        elections[term] = election
        if len(elections) > _MAX_TERMS:
            first_stored_term = next(iter(elections))
            del elections[first_stored_term]

    def _report_leaders(self, event: Event, first: _Election) -> None:
        term = event.data["term"]
        first_reporter = next(iter(first.reporters))
        first_text = self._leader_text(first.leader, first_reporter)
        second_text = self._leader_text(event.data["node"], event.node)
        nodes = {self._leader_node(first.leader, first_reporter), self._leader_node(event.data["node"], event.node)}
        values = {}
        # If one node has reported two hashes, it is not known which nodes they are.
        if len(nodes) == 2:
            values["leaders"] = self.cluster.members.labels.text(nodes)
        self.cases.report_condition(
            {"shard": event.shard, "term": term},
            f"Shard {event.shard} has elected two leaders in term {term}: {first_text} and {second_text}.",
            values=values,
            conclusive=self.cluster.has_all_events((first_reporter, event.node), first.at_ms),
            since_ms=first.at_ms,
            expires_after_ms=_EXPIRES_AFTER_MS,
            evidence=(first.position,),
        )

    def _leader_node(self, leader: int, reporter: int) -> int:
        """Return the node that an event names as the leader. A hash, which is no member, stands for the reporter."""
        return leader if leader in self.cluster.members else reporter

    def _leader_text(self, leader: int, reporter: int) -> str:
        if leader in self.cluster.members:
            return self.cluster.node_text(leader)
        return f"{leader} (reported by {self.cluster.node_text(reporter)})"
