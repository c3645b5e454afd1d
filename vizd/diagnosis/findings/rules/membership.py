"""Rules about the members: nodes that are suspected or dead, and nodes that fail again and again.

Swim is the protocol with which the nodes detect each other's failures. They first suspect a node that does not answer,
and later confirm it as dead.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Mapping
from itertools import pairwise
from typing import ClassVar, NamedTuple

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Threshold, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.status import DEAD, FORGOTTEN, LEFT, NOT_REPORTING, PARTITIONED, UNREACHABLE, NodeStatus
from vizd.diagnosis.verdicts.timings import GOSSIP_MS, LONGEST_SUSPECTING_MS
from vizd.eventlog.marks import CLOSED
from vizd.eventlog.window import Position
from vizd.util.rounding import round_up

__all__ = ["NodeDead", "NodeSuspected", "SwimFlapping", "RestartLoop"]

_MAX_EARLIER_REPORTERS = 100
"""The most reporters of a suspicion that are kept beside the newest one, to limit the memory in a large cluster."""
_MIN_LOOP_EXPIRY_MS = 25_000
"""A restart loop lasts at least this long after its last restart. That is less than an incident waits before it ends,
so the finding about a quick loop does not prolong the incident about its crashes."""
_MAX_LOOP_EXPIRY_MS = 600_000
"""A restart loop lasts at most this long after its last restart: twice the longest restart delay of Kubernetes."""


class _NodeStateRule(Rule):
    """A rule whose condition is a state of a node. The verdicts derive that state from the reports of Swim.

    :cvar state: the value of ``NodeStatus.state`` for which the condition holds.
    :cvar finding_texts: the text of the finding after the name of the node, by verdict.
    """

    inputs = ("Swim", "Watch.Peer")
    state: ClassVar[str]
    finding_texts: ClassVar[Mapping[str, str]]

    def process_node_status(self, status: NodeStatus) -> None:
        subject = {"node": status.node}
        if status.state == self.state:
            detail = f"{self.cluster.node_text(status.node)} {self.finding_texts[status.verdict]}."
            self.cases.report_condition(subject, detail, witnesses=self._witnesses(status))
        else:
            self.cases.end_condition(subject)

    def _witnesses(self, status: NodeStatus) -> list[int]:
        """Return the nodes whose lost events would make the finding inconclusive."""
        # The daemon has itself seen the stream of a dead node close.
        if status.verdict == DEAD:
            return []
        members = self.cluster.members
        reporters = sorted(node for node in members.reports.about(status.node) if members.is_talking(node))
        # A reporter may have withdrawn its report in an event that was lost. The finding needs only one reporter.
        return reporters[:1]


class NodeSuspected(_NodeStateRule):
    """Other nodes can't reach a node. In a partition, only the nodes of the smaller side have a finding."""

    name = "node-suspected"
    severity = "warning"
    symbol = "suspect"
    traits = Traits(precedence=14, is_absence=True, absence_kinds=(PARTITIONED,), explains_shards=True)
    wording = Wording(title="{node} [does|do] not answer", ended="{node} did not answer")
    advice = Guidance(
        action=(
            "Check the network between {node} and the other nodes, and whether [it is|they are] frozen or overloaded."
        ),
        check="Look for network errors in the [log|logs] of {node} around {since}.",
    )
    opens_when = "A node is `partitioned`; or it sends no data, and Swim suspects it."
    closes_when = (
        "Swim's reports about the node end; or the node is dead or unreachable (`node-dead`), has left, or is"
        " forgotten."
    )
    limitations = "A report that the node is alive may be lost."
    dated_late_ms = LONGEST_SUSPECTING_MS
    state = "suspect"
    finding_texts: ClassVar = {PARTITIONED: "has lost contact with other nodes", NOT_REPORTING: "is suspected"}


class NodeDead(_NodeStateRule):
    """A node is dead or unreachable. A new process ends the finding only when the node is back."""

    name = "node-dead"
    severity = "critical"
    symbol = "dead"
    traits = Traits(precedence=11, is_absence=True, absence_kinds=(UNREACHABLE, "suspected"), explains_shards=True)
    wording = Wording(title="{node} died", ended="{node} died")
    advice = Guidance(
        action=(
            "Check the [host|hosts] and the [process|processes] of {node}: [it|they] may be down, frozen or cut off"
            "[|. Look for what they share]."
        ),
        check="Look at the [log|logs] of {node} around {since}.",
    )
    opens_when = (
        "A node is `dead` or `unreachable`: it sends no data, and Swim has confirmed that it does not answer;"
        " or it is watched, and its port has been closed for 5 s."
    )
    closes_when = (
        "It is [back](verdicts.md#when-a-node-is-back), has left, or is forgotten; or the nodes that confirmed it"
        " withdraw this."
    )
    limitations = "An unreachable node may still run, cut off from both the daemon and the other nodes."
    state = "dead"
    finding_texts: ClassVar = {
        DEAD: "was confirmed dead",
        UNREACHABLE: "does not answer: it is down, frozen or cut off",
    }

    def process_node_status(self, status: NodeStatus) -> None:
        if status.state == self.state or not self.cluster.members.deaths.is_still_down(status.node):
            super().process_node_status(status)

    def process_second(self) -> None:
        # A successor can turn out to work without a new status.
        members = self.cluster.members
        for node in [case.subject["node"] for case in self.cases.by_key.values()]:
            if members.is_talking(node) and not members.deaths.is_still_down(node):
                self.cases.end_condition({"node": node}, at_ms=members[node].returned_ms(self.cluster.time.now_ms))


class _Suspicion(NamedTuple):
    """When a suspicion was first reported, and the position in the log after that window."""

    at_ms: int
    position: Position


class SwimFlapping(Rule):
    """A node is suspected again and again.

    After the first suspicion, another one counts only if the node was reported as alive in between. Several reporters
    of one suspicion count once.
    """

    name = "swim-flapping"
    severity = "warning"
    symbol = "suspect"
    traits = Traits(precedence=13, is_sign_of_partition=True, explains_shards=True)
    is_momentary = True
    wording = Wording(
        title="{node} [is|are] flapping",
        ended="{node} [was|were] flapping",
        rest="<[it was|they were] suspected {count} times in {time}|>",
        began="{node} began to flap",
    )
    advice = Guidance(
        action=(
            "Check {node} and the nodes that suspected [it|them] for packet loss and for a lack of CPU time."
            " A slow node also suspects healthy ones."
        ),
        check="Look at which nodes suspected {node} around {since}.",
        event_types="swim",
    )
    opens_when = "A node was suspected `times` times within `within_s`, and the same process was alive in between."
    closes_when = "That has not happened again for `within_s`; or the node leaves or restarts."
    limitations = "Lost suspicions are not counted."
    kinds = ("Swim.Alive", "Swim.Suspect", "Swim.Confirm", "Swim.Leave")
    inputs = ("Swim", "Watch.Peer")
    thresholds = (
        Threshold("times", default=4, minimum=2, maximum=1_000, meaning="number of suspicions that opens a finding"),
        Threshold(
            "within_s", default=300, minimum=1, maximum=86_400, meaning="seconds in which the suspicions are counted"
        ),
    )

    def prepare_subjects(self) -> None:
        self._suspicions: Subjects[int, list[_Suspicion]] = self.create_subjects(
            "suspected", tuple[int, list[_Suspicion]]
        )
        """The last suspicions of each node, the oldest first; only as many as open a finding."""
        self._last_kinds: Subjects[int, str] = self.create_subjects("newest", tuple[int, str])
        """The kind of the last Swim event about each node."""
        self._reporters: Subjects[int, list[int]] = self.create_subjects("reporters", tuple[int, list[int]])
        """The nodes that have reported the last suspicion of each node."""

    def process_event(self, event: Event) -> None:
        node = event.data["node"]
        # A node without any report counts as alive.
        was_alive = self._last_kinds.get(node) in (None, "Alive")
        self._last_kinds.set_newest(node, event.kind)
        if event.kind == "Leave":
            self._forget_suspicions(node)
        elif event.kind == "Suspect" and not event.restated and self._may_run(node):
            self._process_suspect(node, event.node, was_alive=was_alive)

    def _process_suspect(self, node: int, reporter: int, *, was_alive: bool) -> None:
        """Record who suspects a node, and count the suspicion if it is a new one.

        :param was_alive: the previous Swim event about the node was an Alive, or there was none.
        """
        reporters = self._reporters.get(node, [])
        suspicions = self._suspicions.get(node)
        is_last_recent = bool(suspicions) and self.cluster.time.now_ms - suspicions[-1].at_ms < GOSSIP_MS
        # A further reporter may just be late with the last suspicion. A repeated reporter means a new suspicion.
        may_be_same_suspicion = is_last_recent and reporter not in reporters
        if was_alive and not may_be_same_suspicion:
            self._count_suspicion(node)
            reporters = []
        self._reporters.set_newest(node, [*reporters[-_MAX_EARLIER_REPORTERS:], reporter])

    def process_node_end(self, node: int, reason: str) -> None:
        # A restart shows that the suspicions were right. They say nothing about the new process.
        if reason == "restarted":
            self._forget_suspicions(node)

    def _may_run(self, node: int) -> bool:
        """Return whether a node may still run. If it has closed its stream, a suspicion is right and no flapping."""
        member = self.cluster.members.get(node)
        return member is None or member.stream != CLOSED

    def _forget_suspicions(self, node: int) -> None:
        self._suspicions.pop(node, None)
        self.cases.close_case({"node": node})

    def _count_suspicion(self, node: int) -> None:
        """Record a new suspicion of a node, and report the condition if enough of them were close together."""
        times = self.threshold_values["times"]
        within_ms = self.threshold_values["within_s"] * 1_000
        now_ms = self.cluster.time.now_ms
        newest = _Suspicion(now_ms, self.cluster.time.position)
        known = [*self._suspicions.get(node, ()), newest]
        suspicions = known[-times:]
        self._suspicions.set_newest(node, suspicions)

        first_ms = suspicions[0].at_ms
        if len(suspicions) == times and now_ms - first_ms <= within_ms:
            took = duration_text(round_up(now_ms - first_ms, 1_000))
            self.cases.report_condition(
                {"node": node},
                f"{self.cluster.node_text(node)} was suspected {times} times within {took}, and was alive in between.",
                values={"count": str(times), "time": took},
                since_ms=first_ms,
                expires_after_ms=within_ms,
                evidence=[suspicion.position for suspicion in suspicions],
            )


class RestartLoop(Rule):
    """A node restarts again and again.

    A node that is back within seconds is never dead for long, so no other rule shows that it crashes.
    """

    name = "restart-loop"
    severity = "warning"
    symbol = "dead"
    traits = Traits(precedence=10, explains_absence=True, explains_shards=True)
    is_momentary = True
    wording = Wording(
        title="{node} [is|are] in a restart loop",
        ended="{node} [was|were] in a restart loop",
        rest="<[it has|they have] restarted at least {count} times|>",
        ended_rest="<[it|they] restarted at least {count} times|>",
        began="{node} began to restart repeatedly",
    )
    advice = Guidance(
        action=(
            "Find out why {node} [ends|end] after each start: read [its log|their logs], and check the memory limit"
            " and the liveness probe."
        ),
        check="Look at the last lines that each process of {node} logged, from {since} on.",
    )
    opens_when = "A node has restarted `times` times within `within_s`, without leaving first."
    closes_when = (
        "The node stops restarting, leaves or is forgotten. The daemon waits for another restart for twice the longest"
        f" interval between the last ones: at least {duration_text(_MIN_LOOP_EXPIRY_MS)}, and at most"
        f" {duration_text(_MAX_LOOP_EXPIRY_MS)}."
    )
    limitations = "A process that ends before it connects to the daemon is not counted."
    inputs = ("Hello",)
    thresholds = (
        Threshold("times", default=3, minimum=2, maximum=1_000, meaning="number of restarts that opens a finding"),
        Threshold(
            "within_s", default=300, minimum=1, maximum=86_400, meaning="seconds in which the restarts are counted"
        ),
    )

    def prepare_subjects(self) -> None:
        self._restarts_ms: Subjects[int, list[int]] = self.create_subjects("restarts_ms", tuple[int, list[int]])
        """The times of the last restarts of each node, the oldest first; only as many as open a finding."""
        self._counts: Subjects[int, int] = self.create_subjects("counts", tuple[int, int])
        """The number of restarts in the loop of each node."""
        self._left: Subjects[int, bool] = self.create_subjects("left", tuple[int, bool])
        """The nodes that have left, so that their next start is no crash."""

    def process_node_end(self, node: int, reason: str) -> None:
        if reason in (LEFT, FORGOTTEN):
            self._left.set_newest(node, True)
            self._restarts_ms.pop(node, None)
            self.cases.close_case({"node": node})
        elif reason == "restarted" and not self.cluster.members[node].is_new:
            # An earlier process has its number again, so the one in between was no restart either.
            self._restarts_ms.set_newest(node, self._restarts_ms.get(node, [])[:-1])
        elif reason == "restarted":
            had_left = self._left.pop(node, False)
            if not had_left:
                self._count_restart(node)

    def _count_restart(self, node: int) -> None:
        """Record a restart of a node, and report the condition if it starts or continues a loop."""
        times = self.threshold_values["times"]
        within_ms = self.threshold_values["within_s"] * 1_000
        now_ms = self.cluster.time.now_ms
        known_ms = [*self._restarts_ms.get(node, ()), now_ms]
        restarts_ms = known_ms[-times:]
        self._restarts_ms.set_newest(node, restarts_ms)

        subject = {"node": node}
        # Slower restarts start no loop, but they continue one.
        if subject in self.cases:
            count = self._counts.get(node, times) + 1
        elif len(restarts_ms) == times and now_ms - restarts_ms[0] <= within_ms:
            count = times
        else:
            return
        self._counts.set_newest(node, count)
        self.cases.report_condition(
            subject,
            f"{self.cluster.node_text(node)} has restarted {count} times in a row.",
            values={"count": str(count)},
            since_ms=restarts_ms[0],
            expires_after_ms=_loop_expiry_ms(restarts_ms),
        )


def _loop_expiry_ms(restarts_ms: list[int]) -> int:
    """Return how long after the last of these restarts the loop ends, unless another restart follows."""
    longest_ms = max(later_ms - earlier_ms for earlier_ms, later_ms in pairwise(restarts_ms))
    # Supervisors double their delay after each crash.
    return min(max(2 * longest_ms, _MIN_LOOP_EXPIRY_MS), _MAX_LOOP_EXPIRY_MS)
