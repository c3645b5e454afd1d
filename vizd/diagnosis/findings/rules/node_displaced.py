"""A rule about a node whose number a refused process has taken. The number sends data, so no other rule would page.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Container

from vizd.diagnosis.findings.rule import Guidance, Rule, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.labels import contrasting_names
from vizd.eventlog.marks import PublisherMark

__all__ = ["NodeDisplaced"]


class NodeDisplaced(Rule):
    """A node has ended, and a process that the daemon had refused publishes with its number."""

    name = "node-displaced"
    severity = "critical"
    symbol = "dead"
    traits = Traits(precedence=9, is_displacement=True, explains_shards=True)
    wording = Wording(
        title=(
            "<the process of {former} is gone, and {rival} has taken its number"
            "|{node} [has|have] taken the [number of a node that is|numbers of nodes that are] gone>"
        ),
        ended="<another process had taken the number of {former}|other processes had taken the numbers of nodes>",
        rest_of_each="<the process of {former} is gone|>",
        began="<another process took the number of {former}|other processes took the numbers of nodes>",
    )
    advice = Guidance(
        action=(
            "Check the <host and the process of {former}|nodes that are gone>. If <{rival} belongs|{node}"
            " [belongs|belong]> to another cluster, send [its|their] events to the daemon of that cluster."
        ),
        check="Look at the <log of {former}|logs of the nodes that were gone> around {since}.",
    )
    opens_when = (
        "A process with another name was refused while a node still sent data. The node then ended without a leave,"
        " and that process has had its number for `after_s`."
    )
    closes_when = (
        "The node connects again, a further name replaces it, or an operator forgets it by its name. Or the process has"
        " taken the number in a silence for the node, and another member has seen that number `Alive` again. The"
        " finding returns if the node's name is refused after that."
    )
    limitations = "A name that first connects after the end of a node is taken for its replacement."
    kinds = ("Swim.Leave", "Swim.Alive")
    inputs = ("Hello",)
    thresholds = (after_s(10),)
    named_after_ms = 4_000

    def is_idle(self, kinds: Container[str]) -> bool:
        return not self.cases

    def process_mark(self, mark: PublisherMark) -> None:
        # This runs for each message, whose mark is neither a connect nor a disconnect.
        if mark.refused or mark.connected is not None:
            self._judge_node(mark.publisher.node)

    def process_event(self, event: Event) -> None:
        self._judge_node(event.data["node"])

    def process_second(self) -> None:
        for node in self.cluster.members.contests.by_node:
            self._judge_node(node)

    def _judge_node(self, node: int) -> None:
        members = self.cluster.members
        contest = members.contests.by_node.get(node)
        if contest is None or not contest.is_owner_missing:
            self.cases.end_condition({"node": node})
            return
        name = contest.owner.name
        former, rival = contrasting_names(node, name, members[node].name)
        detail = f"{name} has ended without a leave, and {rival}, which was refused before, has taken its number."
        self.cases.report_condition({"node": node}, detail, values={"former": former, "rival": rival})
