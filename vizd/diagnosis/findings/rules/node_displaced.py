"""A rule about a node whose number a refused process has taken. The number sends data, so no other rule would page.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Container, Iterable

from vizd.diagnosis.findings.rule import Guidance, Rule, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.labels import contrasting_names
from vizd.diagnosis.verdicts.status import ShardStatus
from vizd.eventlog.marks import PublisherMark

__all__ = ["NodeDisplaced"]

_STARTING_MS = 15_000
"""If Swim no longer probes a node, its duplicate gets this time to work. With ``after_s``, a page is still in time."""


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
        "A process was refused while a node still sent data. The node then ended without a leave, and that process has"
        " had its number for `after_s`, or a shard of the node has stopped while a further replica has failed. If"
        " both have the same name, it must have been refused for 10 s. Unless such a shard certainly takes no writes,"
        " the other members must then also have confirmed the death."
    )
    closes_when = (
        "The node is [back](verdicts.md#when-a-node-is-back), a further name replaces it, or an operator forgets it by"
        " its name. The finding returns if the node's name is refused after that."
    )
    limitations = "A process that first connects after the end of a node is taken for its restart or its replacement."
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
        members = self.cluster.members
        with_cases = [case.subject["node"] for case in self.cases.by_key.values()]
        for node in sorted({*members.contests.by_node, *members.deaths.by_node, *with_cases}):
            self._judge_node(node)

    def process_shard_status(self, status: ShardStatus) -> None:
        if not (status.is_stopped or status.at_risk):
            return
        # ``status.replicas`` lacks a process that has not opened the shard.
        for node in sorted(self.cluster.shards.evidence[status.shard].nodes):
            is_waiting = self._may_be_displaced(node) and not self._is_urgent(node)
            if is_waiting and self._shares_outage(node, [status.shard]):
                self._judge_node(node)

    def _judge_node(self, node: int) -> None:
        subject = {"node": node}
        if not self._may_be_displaced(node):
            self.cases.end_condition(subject)
            return
        # The page about an outage has to name its cause. Otherwise this finding would ring a second time.
        is_urgent = self._is_urgent(node) or self._shares_outage(node, self.cluster.shards.find_troubled([node]))
        if former := self._missing_owner(node):
            self._report_rival(node, former)
        elif is_urgent or self._is_displaced(node):
            self._report_duplicate(node)
        else:
            self.cases.end_condition(subject)
        if is_urgent:
            self.cases.skip_wait(subject)

    def _missing_owner(self, node: int) -> str | None:
        """Return the name of a node whose number a process with another name has taken; else ``None``."""
        contest = self.cluster.members.contests.by_node.get(node)
        return contest.owner.name if contest is not None and contest.is_owner_missing else None

    def _may_be_displaced(self, node: int) -> bool:
        return self._is_displaced(node) or self.cluster.members.deaths.has_unseen_duplicate(node)

    def _is_displaced(self, node: int) -> bool:
        has_duplicate = self.cluster.members.deaths.is_displaced(node) and not self._may_be_starting(node)
        return has_duplicate or self._missing_owner(node) is not None

    def _is_urgent(self, node: int) -> bool:
        case = self.cases.get({"node": node})
        return case is not None and (case.is_urgent or self.cases.is_problem(case.subject))

    def _shares_outage(self, node: int, troubled: Iterable[int]) -> bool:
        """Return whether one of some shards in trouble lacks a node and a further replica. A deploy stops only one."""
        # An outage pages before Swim confirms a death. A mere risk does not.
        if not self._is_displaced(node):
            troubled = (shard for shard in troubled if self.cluster.statuses.shards[shard].is_stopped)
        return self.cluster.shards.has_further_failure(troubled, node)

    def _may_be_starting(self, node: int) -> bool:
        """Return whether a duplicate may be a new process that still starts, while nothing speaks against the node."""
        death = self.cluster.members.deaths.by_node[node]
        has_evidence = death.confirmed_ms or death.has_duplicate_worked
        return not has_evidence and self.cluster.time.now_ms - death.since_ms < _STARTING_MS

    def _report_rival(self, node: int, name: str) -> None:
        former, rival = contrasting_names(node, name, self.cluster.members[node].name)
        detail = f"{name} has ended without a leave, and {rival}, which was refused before, has taken its number."
        self.cases.report_condition({"node": node}, detail, values={"former": former, "rival": rival})

    def _report_duplicate(self, node: int) -> None:
        member = self.cluster.members[node]
        label = self.cluster.members.labels[node]
        detail = f"{member.name} has ended without a leave, and a process with the same name has taken its number."
        values = {"former": label, "rival": f"a second {label}"}
        self.cases.report_condition({"node": node}, detail, values=values, since_ms=member.process_ms)
