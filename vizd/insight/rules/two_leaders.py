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
    :ivar at_ms: when it was reported; ``position``: the position after that window.
    :ivar reporters: the nodes that have reported it, each with its incarnation.
    """

    leader: int
    at_ms: int
    position: Position
    reporters: dict[int, int | None] = {}


class TwoLeaders(Rule):
    """Leaders are compared by the number in the event, whether it is the number of a node or a hash."""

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
        "No finding opens if the second election is only restated, or if the cluster may have been reset: the"
        " processes that reported the first one have restarted, or are away and the second one is from a newer process."
    )
    kinds = ("Raft.LeaderElected",)
    inputs = ("Raft.LeaderElected",)

    LAPSES_AFTER_MS = 600_000

    def prepare_subjects(self) -> None:
        self._elections: Subjects[int | None, dict[int, _Election]] = self.create_subjects(
            "elections", tuple[int | None, dict[int, _Election]]
        )

    def process_event(self, event: Event) -> None:
        shard, term, leader = event.shard, event.data["term"], event.data["node"]
        if event.is_from_replaced_process:
            return
        elections = self._elections.get(shard, {})
        self._elections.set_newest(shard, elections)
        known = elections.get(term)
        is_second = known is not None and known.leader != leader
        if known and is_second and not self.cluster.members.may_be_reset(known.reporters, known.at_ms, event.node):
            if not event.restated:
                self._report_leaders(event, known)
            return
        if known is None or known.leader != leader:
            for earlier in elections:
                if earlier < term:
                    self.cases.end_condition({"shard": shard, "term": earlier})
            known = elections[term] = _Election(leader, self.cluster.time.now_ms, self.cluster.time.position)
            if len(elections) > _MAX_TERMS:
                del elections[next(iter(elections))]
        if len(known.reporters) < _MAX_REPORTERS:
            known.reporters[event.node] = self.cluster.members.incarnation(event.node)

    def _report_leaders(self, event: Event, first: _Election) -> None:
        shard, term = event.shard, event.data["term"]
        reporter = next(iter(first.reporters))
        one, other = self._leader_text(first.leader, reporter), self._leader_text(event.data["node"], event.node)
        elected = ((first.leader, reporter), (event.data["node"], event.node))
        nodes = {leader if leader in self.cluster.members else publisher for leader, publisher in elected}
        self.cases.report_condition(
            {"shard": shard, "term": term},
            f"Shard {shard} has elected two leaders in term {term}: {one} and {other}.",
            values={"leaders": self.cluster.members.labels.text(nodes)} if len(nodes) == 2 else {},
            conclusive=self.cluster.has_all_events((reporter, event.node), first.at_ms),
            since_ms=first.at_ms,
            lapses_after_ms=self.LAPSES_AFTER_MS,
            evidence=(first.position,),
        )

    def _leader_text(self, leader: int, reporter: int) -> str:
        if leader in self.cluster.members:
            return self.cluster.node_text(leader)
        return f"{leader} (reported by {self.cluster.node_text(reporter)})"
