"""Rules about the streams of nodes: nodes that are disconnected, lose events or have a wrong clock, and a late daemon.

These rules read marks, which are the log's notes on the stream of each publisher, or what the verdicts have concluded
from the marks. The only events that they read are those of a watcher that reaches no node.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Collection

from vizd.diagnosis.findings.rule import Guidance, NodeRule, Rule, Subjects, Threshold, Wording, after_s
from vizd.diagnosis.findings.rules.watching import TROUBLE_EXPIRES_MS, has_failing_unknown_address, trouble_text
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.nodes.members import PLANNED_START_MS
from vizd.diagnosis.verdicts.phrases import duration_text, exact_duration_text
from vizd.diagnosis.verdicts.status import ENDED, FORGOTTEN, LEFT, NEVER_OPENED, TALKING, NodeStatus
from vizd.eventlog.marks import CLOSED, SILENT, PublisherMark

__all__ = ["NodeSilent", "NodeMissing", "ClusterSilent", "NodeLossy", "ClockSkew", "DaemonLate"]

_NO_STREAM = (CLOSED, SILENT, ENDED)
_FIRST_ANSWER_MS = 50_000
"""Watched nodes that have never answered get this further time, because they may be starting with the daemon."""
_LOSS_TEXT = "some events of {node} were lost"
_LOSS_EFFECT_TEXT = "findings for this period may be incomplete"
_SKEW_CLOSING_PERCENT = 80
"""A finding about a clock closes below this share of its limit. A difference near the limit would otherwise open one
finding after another."""
_MIN_SKEW_CHANGE_MS = 250
"""A smaller change does not update a finding about a clock, because the delay of each message is a little different."""
_DROP_MARGIN_S = 2
"""A drop of events counts for ``after_s`` plus this time, so that a single drop opens a finding about the daemon."""


class NodeSilent(Rule):
    """A node sends no data. It may still be running: only its events are missing."""

    name = "node-silent"
    severity = "warning"
    symbol = "nodata"
    traits = Traits(precedence=17, is_absence=True, absence_kinds=(CLOSED, SILENT), explains_shards=True)
    wording = Wording(title="{node} [sends|send] no data", ended="{node} sent no data")
    advice = Guidance(
        action="Check whether {node} [runs|run], and the network between [it|them] and the daemon.",
        check="Look at the [log|logs] of {node} around {since}.",
    )
    opens_when = (
        "The stream of a node has ended, or was silent for 5 s, and the node has not reconnected for `after_s`."
    )
    closes_when = "The node is connected again, has left, or is forgotten."
    limitations = (
        "The node may be running, and only be unable to reach the daemon. If the daemon has ended the stream or was"
        " stopped, the node first has 10 s to reconnect."
    )
    inputs = ("Hello",)
    thresholds = (after_s(5),)

    def process_node_status(self, status: NodeStatus) -> None:
        subject = {"node": status.node}
        is_expected = status.verdict != LEFT and status.state != FORGOTTEN
        if is_expected and status.stream in _NO_STREAM:
            text = "has disconnected" if status.stream == CLOSED else "sends no data"
            self.cases.report_condition(subject, f"{self.cluster.node_text(status.node)} {text}.")
        elif status.stream == TALKING:
            self.cases.end_condition(subject)
        else:
            # The node has left, is forgotten, or is not to blame for its missing stream. None of these is a recovery.
            self.cases.close_case(subject)


class NodeMissing(Rule):
    """A node has stopped sending data. That always pages, and the evidence decides only how soon."""

    name = "node-missing"
    severity = "critical"
    symbol = "nodata"
    traits = Traits(precedence=16, is_absence=True, explains_shards=True)
    wording = Wording(title="{node} [sends|send] no data", ended="{node} sent no data")
    advice = Guidance(
        action=(
            "Start {node} if [it does|they do] not run, and let [it|them] send data to the daemon."
            " If [it is|they are] gone for good, use vizctl forget."
        ),
        check="Look at the [log|logs] of {node} around {since}.",
    )
    opens_when = (
        "A member sends no data for `after_s`, and has not left. If it [may still"
        " work](verdicts.md#a-node-that-sends-no-data), the wait is `always_after_s`. The rule covers members that"
        " have sent data before, or are in `--watch`. After all nodes have left, a finding also opens for a node that"
        f" is still away {duration_text(PLANNED_START_MS)} after the first node has returned."
    )
    closes_when = "It is back, is dead or unreachable (`node-dead`), leaves, or is forgotten."
    limitations = "The node may be running, and only be unable to reach the daemon."
    inputs = ("Hello",)
    thresholds = (
        after_s(15),
        Threshold(
            "always_after_s",
            default=120,
            minimum=1,
            maximum=86_400,
            meaning="seconds without data after which a finding opens in any case, but not before `after_s`",
        ),
    )

    def prepare_subjects(self) -> None:
        self._waits_ms: Subjects[int, tuple[int, int]] = self.create_subjects("waits_ms", tuple[int, tuple[int, int]])
        """For each node that sends no data: what is left of ``always_after_s``, and as of which time."""

    def process_node_status(self, status: NodeStatus) -> None:
        self._judge_nodes([status])

    def process_second(self) -> None:
        # The evidence comes from other nodes, so it changes without a new status of this one.
        self._judge_nodes(self.cluster.statuses.nodes.values())

    def _judge_nodes(self, statuses: Collection[NodeStatus]) -> None:
        # The search for an address reads all findings. Only nodes that are known just from a list depend on it.
        is_any_listed = any(status.stream == NEVER_OPENED and status.name is not None for status in statuses)
        has_unknown_address = is_any_listed and has_failing_unknown_address(self.cluster, self.findings)
        for status in statuses:
            self._count_down(status, has_unknown_address=has_unknown_address)
            self._judge_node(status)

    def _judge_node(self, status: NodeStatus) -> None:
        subject = {"node": status.node}
        # A successor that does not work yet is no return.
        if self.cluster.members.deaths.is_still_down(status.node) and self.cases.is_problem(subject):
            return
        is_overdue = self._is_overdue(status.node)
        if status.state in (FORGOTTEN, "dead") or not (is_overdue or self._is_missing(status)):
            self.cases.close_case(subject)
            return
        now_ms = self.cluster.time.now_ms
        member = self.cluster.members[status.node]
        since_ms = member.away_ms or member.stream_ms
        if is_overdue:
            # A wait that has begun later must not delay the finding.
            self.cases.backdate_pending(subject, since_ms)
        elif now_ms - since_ms >= self.threshold_values["after_s"] * 1_000:
            # The evidence that the node works may be away for only a moment. So the wait begins now.
            since_ms = now_ms
        detail = f"{self.cluster.node_text(status.node)} has sent no data for too long."
        self.cases.report_condition(subject, detail, since_ms=since_ms)

    def _is_overdue(self, node: int) -> bool:
        """Return whether the wait for a node is over, so that no evidence excuses its absence any more."""
        if node not in self._waits_ms:
            return False
        remaining_ms, _ = self._waits_ms[node]
        return remaining_ms <= 0

    def _count_down(self, status: NodeStatus, *, has_unknown_address: bool) -> None:
        """Start, continue or end the wait for a node."""
        node = status.node
        is_absent = status.stream != TALKING and status.state not in (FORGOTTEN, LEFT)
        if not is_absent or not self._is_data_expected(node, has_unknown_address=has_unknown_address):
            self._waits_ms.pop(node, None)
            return
        time = self.cluster.time
        member = self.cluster.members[node]
        whole_ms = self.threshold_values["always_after_s"] * 1_000
        # Of a node that has never connected, ``away_ms`` is the time of a report, which can be of any age.
        began_ms = member.away_ms if member.stream in _NO_STREAM else None
        remaining_ms, as_of_ms = self._waits_ms.get(node) or (whole_ms, began_ms or time.now_ms)
        remaining_ms -= time.now_ms - time.pause.observed_from_ms(as_of_ms)
        # An absence that has paged stays critical. Otherwise it would end, and page again.
        has_paged = self.cases.is_problem({"node": node})
        # A node that has never connected can recover without sending data.
        has_failed = member.stream != NEVER_OPENED and status.state == "dead"
        is_replaced = member.stream in _NO_STREAM and member.is_deposed
        if has_paged or has_failed or is_replaced:
            remaining_ms = 0
        self._waits_ms.set_newest(node, (remaining_ms, time.now_ms))

    def _is_data_expected(self, node: int, *, has_unknown_address: bool) -> bool:
        """Return whether a member has sent data, or may be in ``--watch``. An operator need not connect all nodes."""
        member = self.cluster.members[node]
        if member.stream != NEVER_OPENED or member.address is not None:
            return True
        is_listed_by_watched_node = member.name is not None
        return is_listed_by_watched_node and has_unknown_address

    def _is_missing(self, status: NodeStatus) -> bool:
        members = self.cluster.members
        if status.verdict == LEFT:
            ends_ms = members.planned_start_ends_ms(members.evidence)
            is_overdue = ends_ms is not None and self.cluster.time.now_ms >= ends_ms
            return is_overdue and self.cluster.shards.has_replicas(status.node)
        may_work = members[status.node].followed_ms > 0 or members.absent.is_probed_without_report(status.node)
        return status.stream in _NO_STREAM and not may_work


class ClusterSilent(Rule):
    """No node sends data. No node is left to confirm the others as dead, so ``node-dead`` may find nothing."""

    name = "cluster-silent"
    severity = "critical"
    symbol = "nodata"
    traits = Traits(precedence=15, is_absence=True)
    wording = Wording(
        title="no node sends data",
        ended="no node sent data",
        rest="<no watched address has answered as a node: {address} {trouble}|>",
        began="the last node stopped sending data",
    )
    advice = Guidance(
        action="Check whether the nodes run, and the network between them and the daemon.",
        check="Look at the logs of the nodes around {since}.",
    )
    opens_when = (
        "No member has sent data for `after_s`, and not all of them have left. Or there is no member, and a watcher has"
        f" reached no node for {duration_text(_FIRST_ANSWER_MS)} plus `after_s`."
    )
    closes_when = "A node sends data; or all have left or are forgotten."
    limitations = (
        "The nodes may be running, and only be unable to reach the daemon. If the daemon has ended their streams or was"
        " stopped, they first have 10 s to reconnect."
    )
    kinds = ("Watch.Trouble",)
    inputs = ("Hello", "Watch")
    thresholds = (after_s(10),)

    def prepare_subjects(self) -> None:
        self._troubles_ms: Subjects[str, tuple[int, int]] = self.create_subjects(
            "troubles_ms", tuple[str, tuple[int, int]]
        )
        """While there is no member: the first and the last report in a row about each address of a watcher."""

    def process_event(self, event: Event) -> None:
        if self.cluster.members:
            return
        now_ms = self.cluster.time.now_ms
        address = trouble_text(event, "address")
        first_ms, last_ms = self._troubles_ms.get(address) or (now_ms, now_ms)
        if now_ms - last_ms > TROUBLE_EXPIRES_MS:
            first_ms = now_ms
        self._troubles_ms.set_newest(address, (first_ms, now_ms))
        # One address is named, and keeps its place: each has a finding of its own.
        case = self.cases.get({})
        is_named = case is None or case.values.get("address") == address
        if is_named and now_ms - first_ms >= _FIRST_ANSWER_MS:
            values = {"address": address, "trouble": trouble_text(event, "reason")}
            self.cases.report_condition({}, "No watched address has answered as a node.", values=values)

    def process_node_status(self, status: NodeStatus) -> None:
        self._judge_cluster()

    def process_second(self) -> None:
        # The daemon may have started from a keyframe that lacks this rule. If all nodes were already gone by then, no
        # status changes any more.
        self._judge_cluster()

    def _judge_cluster(self) -> None:
        # Only a node ends what ``process_event`` has found. A watcher that stops is no recovery.
        if self._troubles_ms and not self.cluster.members:
            return
        for address in list(self._troubles_ms):
            del self._troubles_ms[address]
        statuses = self.cluster.statuses.nodes.values()
        if self.cluster.members.are_all_down and any(status.verdict != LEFT for status in statuses):
            self.cases.report_condition({}, "No node sends data.")
        else:
            self.cases.end_condition({})


class NodeLossy(Rule):
    """Events of a node are lost: it has skipped sequence numbers, or reports that it has dropped events."""

    name = "node-lossy"
    severity = "warning"
    symbol = "limit"
    is_momentary = True
    wording = Wording(title=_LOSS_TEXT, ended=_LOSS_TEXT, rest=_LOSS_EFFECT_TEXT, ended_rest=_LOSS_EFFECT_TEXT)
    advice = Guidance(
        action=(
            "Check the connection from {node} to the daemon, and the size of"
            " [its publisher's buffer|their publishers' buffers]."
        ),
        check="Look at the [log|logs] of {node} before {since} for what the daemon has missed.",
    )
    opens_when = "Events of a node were lost. If the daemon made the node wait, `daemon-late` reports the loss instead."
    closes_when = "No more events are lost for `quiet_s`."
    limitations = "The content of the lost events is not known."
    inputs = ("Hello",)
    thresholds = (
        Threshold(
            "quiet_s", default=60, minimum=1, maximum=3_600, meaning="seconds without a loss until the finding closes"
        ),
    )

    def prepare_subjects(self) -> None:
        self._lost: Subjects[int, int] = self.create_subjects("lost", tuple[int, int])
        """The number of events that each node has lost in its latest case."""

    def process_mark(self, mark: PublisherMark) -> None:
        # A loss while the node has to wait is the fault of the daemon, and ``DaemonLate`` reports it.
        if not mark.lost or mark.is_waiting:
            return
        node = mark.publisher.node
        subject = {"node": node}
        lost = mark.lost
        if subject in self.cases:
            lost += self._lost.get(node, 0)
        self._lost.set_newest(node, lost)
        noun = "events" if lost > 1 else "event"
        self.cases.report_condition(
            subject,
            f"{self.cluster.node_text(node)} has lost {lost:,} {noun}.",
            expires_after_ms=self.threshold_values["quiet_s"] * 1_000,
        )


class ClockSkew(NodeRule):
    """The clock of a node differs from the daemon's. The difference includes the time that a message takes."""

    name = "clock-skew"
    severity = "warning"
    symbol = "limit"
    wording = Wording(
        title="the [clock|clocks] of {node} <[is|are] {skew}|[differs|differ] from the daemon's>",
        ended="the [clock|clocks] of {node} <[was|were] {skew}|differed from the daemon's>",
        began="the [clock|clocks] of {node} began to differ from the daemon's",
        over="the [clock|clocks] of {node} [agrees|agree] with the daemon's again",
    )
    advice = Guidance(
        action="Check the time synchronization on {node} and on the host of the daemon.",
        check=(
            "Expect wrong times in the events and the [log|logs] of {node} from {since} on,"
            " if the daemon's clock was right."
        ),
    )
    opens_when = "A node's clock differs from the daemon's by more than `limit_ms` for `after_s`."
    closes_when = f"The difference is below {_SKEW_CLOSING_PERCENT}% of `limit_ms`."
    limitations = "Either of the two clocks may be wrong. A delayed message looks like a clock that is behind."
    inputs = ("sent_ms",)
    thresholds = (
        Threshold(
            "limit_ms",
            default=1_000,
            minimum=10,
            maximum=86_400_000,
            meaning="difference in ms above which a finding opens",
        ),
        after_s(5),
    )

    def prepare_subjects(self) -> None:
        self._reported_skews_ms: Subjects[int, int] = self.create_subjects("told_ms", tuple[int, int])
        """For each node, the skew in the text of its case: the node's clock minus the daemon's."""

    def process_mark(self, mark: PublisherMark) -> None:
        if mark.skew_ms is None:
            return
        node = mark.publisher.node
        subject = {"node": node}
        # A message that the daemon reads late looks like a clock that is behind.
        if mark.skew_ms < 0 and (self.cluster.time.late_ms or mark.is_waiting):
            self.cases.close_case(subject)
            return
        # A wait makes a clock seem less far ahead than it is, so such a measurement must not end a finding.
        if mark.is_waiting:
            return
        limit_ms = self.threshold_values["limit_ms"]
        if abs(mark.skew_ms) > limit_ms:
            self._report_skew(node, mark.skew_ms)
        elif abs(mark.skew_ms) < limit_ms * _SKEW_CLOSING_PERCENT // 100:
            self.cases.end_condition(subject)

    def _report_skew(self, node: int, skew_ms: int) -> None:
        """Report the condition. The text keeps the skew that it states until the measured one differs clearly."""
        subject = {"node": node}
        reported_ms = self._reported_skews_ms.get(node)
        if subject not in self.cases or reported_ms is None or abs(skew_ms - reported_ms) >= _MIN_SKEW_CHANGE_MS:
            reported_ms = skew_ms
            self._reported_skews_ms.set_newest(node, reported_ms)
        skew = exact_duration_text(round(abs(reported_ms), -2))
        short_skew = skew.replace(".0 s", " s")
        if reported_ms > 0:
            direction = "ahead"
            relation = "ahead of"
        else:
            direction = "behind"
            relation = "behind"
        self.cases.report_condition(
            subject,
            f"The clock of {self.cluster.node_text(node)} is {skew} {relation} the daemon's.",
            values={"skew": f"{short_skew} {direction}"},
        )

    def process_second(self) -> None:
        # The daemon notices that it is late only after several late messages. Close the cases that they started.
        if self.cluster.time.late_ms:
            for node, skew_ms in self._reported_skews_ms.items():
                if skew_ms < 0:
                    self.cases.close_case({"node": node})


class DaemonLate(Rule):
    """The daemon is overloaded, or reads the messages of the nodes late.

    The marks say when the daemon makes a node wait. Other delays show in the times that the messages carry: if most
    nodes seem to fall behind together, the cause is the daemon, and not their clocks.
    """

    name = "daemon-late"
    severity = "warning"
    symbol = "nodata"
    wording = Wording(
        title="the daemon <reads the events of the nodes {late} late|is overloaded>",
        ended="the daemon read the events of the nodes late",
        rest="what it says about the cluster may be outdated",
        began="the daemon began to read events late",
        over="the daemon reads events in time again",
    )
    advice = Guidance(
        action="Give the daemon more CPU time or let the nodes publish fewer events, and check its network.",
        check="Look at the load and the clock of the daemon's host around {since}.",
    )
    opens_when = (
        "The overloaded daemon makes nodes wait for `after_s`, or a waiting node drops events. The finding also opens"
        " if the messages of most nodes are more than `limit_ms` late for `after_s`. The delay of a node is measured"
        " against its fastest message."
    )
    closes_when = "No node has to wait, and the messages are at most `limit_ms` late."
    limitations = (
        "A slow network to the daemon also makes messages late, and so does a clock of the daemon that is set forward."
        " With only one node, `clock-skew` reports these."
    )
    inputs = ("sent_ms",)
    thresholds = (
        Threshold(
            "limit_ms",
            default=2_500,
            minimum=1_000,
            maximum=3_600_000,
            meaning="delay in ms above which a finding opens",
        ),
        after_s(3),
    )

    def prepare_subjects(self) -> None:
        self._dropped_ms: Subjects[int, int] = self.create_subjects("dropped_ms", tuple[int, int])
        """When each node last lost events while it had to wait."""

    def process_mark(self, mark: PublisherMark) -> None:
        if mark.lost and mark.is_waiting:
            self._dropped_ms.set_newest(mark.publisher.node, self.cluster.time.now_ms)

    def _have_nodes_dropped(self) -> bool:
        """Return whether a waiting node has just dropped events."""
        recent_s = self.threshold_values["after_s"] + _DROP_MARGIN_S
        since_ms = self.cluster.time.now_ms - recent_s * 1_000
        return any(dropped_ms >= since_ms for dropped_ms in self._dropped_ms.values())

    def process_second(self) -> None:
        late_ms = self.cluster.time.late_ms
        have_dropped = self._have_nodes_dropped()
        if self.cluster.time.overload or have_dropped:
            detail = "The daemon is overloaded: nodes send more events than it can take, and have to wait."
            if have_dropped:
                detail += " They have dropped some, the least important first, so findings may be incomplete."
            self.cases.report_condition({}, detail)
        elif late_ms > self.threshold_values["limit_ms"]:
            late = duration_text(late_ms)
            detail = f"The daemon reads the messages of most nodes {late} late. It may have too little CPU time."
            self.cases.report_condition({}, detail, values={"late": late})
        else:
            self.cases.end_condition({})
