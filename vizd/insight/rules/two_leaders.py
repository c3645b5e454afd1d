"""A rule about two leaders of a shard in the same term, which Raft does not allow."""

import msgspec

from vizd.eventlog.window import Position
from vizd.insight.rule import Guidance, Rule, Subjects, Wording
from vizd.verdicts.event import Event

__all__ = ["TwoLeaders"]

_MAX_TERMS = 8
"""The number of terms of a shard that are kept. Elections in older terms are only reported after a long delay."""
_MAX_REPORTERS = 64
"""The number of reporters of an election that are kept; a shard has fewer replicas."""


class _Election(msgspec.Struct, array_like=True):
    """The first election in a term that was reported.

    :ivar leader: ``data.node`` of the event.
    :ivar at_ms: when it was reported.
    :ivar position: the position after that window.
    :ivar reporters: the nodes that have reported it, each with its incarnation.
    """

    leader: int
    at_ms: int
    position: Position
    reporters: dict[int, int | None] = {}


class TwoLeaders(Rule):
    """A shard elects two different leaders in the same term.

    Leaders are compared by the number in the event. That is the number of a node, or a hash, as real nodes send it.
    """

    name = "two-leaders"
    severity = "critical"
    symbol = "noleader"
    precedence = 1  # It breaks a guarantee, which the failure of a node does not explain.
    may_lose_data = True
    wording = Wording(
        "{shard} [has|have] elected two leaders<: {leaders}|>",
        "{shard} had two leaders<: {leaders}|>",
        began="{shard} elected a second leader in the same term<: {leaders}|>",
        over="{shard} elected a leader in a later term",
    )
    advice = Guidance(
        "Stop writes to {shard}, and copy the data of [its|their] replicas before you restart a node.",
        "Check whether a replica of {shard} lost its data before {since}, or whether two clusters publish to this"
        " daemon.",
        event_types="raft",
    )
    opens_when = "Two different leaders were elected in the same term of a shard."
    closes_when = "A leader is elected in a later term, or 10 minutes have passed."
    limitations = (
        "No finding opens if the second election is only restated, or if the cluster may have been reset. A reset is"
        " possible if the nodes that reported the first election have restarted, or if they are away and a newer"
        " process reports the second."
    )
    kinds = ("Raft.LeaderElected",)
    inputs = ("Raft.LeaderElected",)

    LAPSES_AFTER_MS = 600_000

    def prepare_subjects(self) -> None:
        self._elections: Subjects[int | None, dict[int, _Election]] = self.create_subjects(
            "elections", tuple[int | None, dict[int, _Election]]
        )

    def process_event(self, event: Event) -> None:
        if event.is_from_replaced_process:
            return
        members = self.cluster.members
        elections = self._elections.get(event.shard, {})
        self._elections.set_newest(event.shard, elections)
        election = elections.get(event.data["term"])
        if election is None:
            election = self._add_election(event, elections)
        elif election.leader != event.data["node"]:
            if not members.may_be_reset(election.reporters, election.at_ms, event.node):
                if not event.restated:
                    self._report_leaders(event, election)
                return
            # A cluster that was wiped goes through the same terms again.
            election = self._add_election(event, elections)
        if len(election.reporters) < _MAX_REPORTERS:
            election.reporters[event.node] = members.incarnation(event.node)

    def _add_election(self, event: Event, elections: dict[int, _Election]) -> _Election:
        """Store an election as the first one of its term. This ends the problems of earlier terms.

        :param elections: those of its shard, by term.
        """
        term = event.data["term"]
        for other_term in elections:
            if other_term < term:
                self.cases.end_condition({"shard": event.shard, "term": other_term})
        time = self.cluster.time
        election = elections[term] = _Election(leader=event.data["node"], at_ms=time.now_ms, position=time.position)
        if len(elections) > _MAX_TERMS:
            oldest_term = next(iter(elections))
            del elections[oldest_term]
        return election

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
            lapses_after_ms=self.LAPSES_AFTER_MS,
            evidence=(first.position,),
        )

    def _leader_node(self, leader: int, reporter: int) -> int:
        # A node that sends a hash reports only its own elections.
        return leader if leader in self.cluster.members else reporter

    def _leader_text(self, leader: int, reporter: int) -> str:
        if leader in self.cluster.members:
            return self.cluster.node_text(leader)
        return f"{leader} (reported by {self.cluster.node_text(reporter)})"
