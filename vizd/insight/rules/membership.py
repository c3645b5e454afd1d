"""Rules about the reports of Swim: nodes that are suspected, dead, or suspected again and again."""

from collections.abc import Mapping
from typing import ClassVar

from vizd.eventlog.window import Position
from vizd.insight.rule import Guidance, Rule, Subjects, Threshold, Wording
from vizd.verdicts.event import Event
from vizd.verdicts.phrases import duration_text
from vizd.verdicts.status import DEAD, NOT_REPORTING, PARTITIONED, UNREACHABLE, NodeStatus

__all__ = ["NodeDead", "NodeSuspected", "SwimFlapping"]

_KINDS = ("Swim.Alive", "Swim.Suspect", "Swim.Confirm", "Swim.Leave")
_GOSSIP_MS = 2_000
"""Within this time, other nodes may still report a suspicion that the first one has already withdrawn."""
_MAX_REPORTERS = 64
"""The number of reporters of one suspicion that are kept."""


class _NodeStateRule(Rule):
    """A node is in one state of ``NodeStatus``. ``members`` decides which reports count.

    :cvar state: the state.
    :cvar finding_texts: the text of the finding after the name of the node, by verdict.
    """

    inputs = ("Swim", "Watch.Peer")
    state: ClassVar[str]
    finding_texts: ClassVar[Mapping[str, str]]

    def process_node_status(self, status: NodeStatus) -> None:
        subject = {"node": status.node}
        if status.state == self.state:
            detail = f"{self.cluster.node_text(status.node)} {self.finding_texts[status.verdict]}."
            # Without a closed stream, the finding depends on a reporter whose withdrawal may be lost.
            members = self.cluster.members
            reporters = filter(members.is_talking, members.reports.about(status.node) if status.verdict != DEAD else ())
            self.cases.report_condition(subject, detail, witnesses=sorted(reporters)[:1])
        else:
            self.cases.end_condition(subject)


class NodeSuspected(_NodeStateRule):
    """In a partition, only the nodes of the smaller side have a finding."""

    name = "node-suspected"
    severity = "warning"
    symbol = "suspect"
    wording = Wording("{node} [does|do] not answer", "{node} did not answer")
    advice = Guidance(
        "Check the network between {node} and the other nodes, and whether [it is|they are] frozen or overloaded.",
        "Look for network errors in the [log|logs] of {node} around {since}.",
    )
    opens_when = "A node is `partitioned`; or it sends no data, and Swim suspects it."
    closes_when = "The reports about it end; or it is dead or unreachable (`node-dead`), has left, or is forgotten."
    limitations = "A report that the node is alive may be lost."
    state = "suspect"
    finding_texts: ClassVar = {PARTITIONED: "has lost contact with other nodes", NOT_REPORTING: "is suspected"}


class NodeDead(_NodeStateRule):
    """A node that sends data is never dead."""

    name = "node-dead"
    severity = "critical"
    symbol = "dead"
    wording = Wording("{node} died", "{node} died")
    advice = Guidance(
        "Check the [host|hosts] and the [process|processes] of {node}: [it|they] may be down, frozen or cut off.",
        "Look at the [log|logs] of {node} around {since}.",
    )
    opens_when = "A node is `dead` or `unreachable`: it sends no data, and Swim has confirmed that it does not answer."
    closes_when = "It sends data again, has left, or is forgotten; or the nodes that confirmed it withdraw this."
    limitations = "An unreachable node may still run, in a part of the network that reaches neither side."
    state = "dead"
    finding_texts: ClassVar = {
        DEAD: "was confirmed dead",
        UNREACHABLE: "does not answer: it is down, frozen or cut off",
    }


class SwimFlapping(Rule):
    """A suspicion counts only if the node was reported as alive before it. Several observers of one suspicion count
    once.
    """

    name = "swim-flapping"
    severity = "warning"
    symbol = "suspect"
    wording = Wording(
        "{node} [is|are] flapping",
        "{node} [was|were] flapping",
        rest="<[it was|they were] suspected {count} times in {time}|>",
        began="{node} began to flap",
    )
    advice = Guidance(
        "Check {node} for packet loss and for a lack of CPU time.",
        "Look at which nodes suspected {node} around {since}.",
        event_types="swim",
    )
    opens_when = "A node was suspected `times` times within `within_s`, and was alive in between."
    closes_when = "The node is not suspected for `within_s`; or it leaves."
    limitations = "Lost suspicions are not counted."
    kinds = _KINDS
    inputs = ("Swim", "Watch.Peer")
    thresholds = (
        Threshold("times", 4, 2, 1_000, "number of suspicions that opens a finding"),
        Threshold("within_s", 300, 1, 86_400, "seconds in which the suspicions are counted"),
    )

    def prepare_subjects(self) -> None:
        self._suspected: Subjects[int, list[tuple[int, Position]]] = self.create_subjects(
            "suspected", tuple[int, list[tuple[int, Position]]]
        )
        self._newest: Subjects[int, str] = self.create_subjects("newest", tuple[int, str])
        self._reporters: Subjects[int, list[int]] = self.create_subjects("reporters", tuple[int, list[int]])

    def process_event(self, event: Event) -> None:
        node, before = event.data["node"], self._newest.get(event.data["node"])
        self._newest.set_newest(node, event.kind)
        if event.kind == "Leave":
            self._suspected.pop(node, None)
            self.cases.close_case({"node": node})
        elif event.kind == "Suspect" and not event.restated:
            reporters, suspected = self._reporters.get(node, []), self._suspected.get(node)
            is_recent = suspected and self.cluster.time.now_ms - suspected[-1][0] < _GOSSIP_MS
            if before in (None, "Alive") and (event.node in reporters or not is_recent):
                self._count_suspicion(node)
                reporters = []
            self._reporters.set_newest(node, [*reporters[-_MAX_REPORTERS:], event.node])

    def _count_suspicion(self, node: int) -> None:
        times, within_s, now_ms = (
            self.threshold_values["times"],
            self.threshold_values["within_s"],
            self.cluster.time.now_ms,
        )
        suspected = self._suspected.get(node, [])
        self._suspected.set_newest(node, suspected)
        suspected.append((now_ms, self.cluster.time.position))
        del suspected[:-times]
        first_ms, _ = suspected[0]
        if len(suspected) == times and now_ms - first_ms <= within_s * 1_000:
            took = duration_text(now_ms - first_ms + 999)
            self.cases.report_condition(
                {"node": node},
                f"{self.cluster.node_text(node)} was suspected {times} times within {took}, and was alive in between.",
                values={"count": str(times), "time": took},
                since_ms=first_ms,
                lapses_after_ms=within_s * 1_000,
                evidence=[position for _, position in suspected],
            )
