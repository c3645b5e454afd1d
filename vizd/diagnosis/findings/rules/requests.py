"""Rules about the requests of the database's clients, which a watcher reads from the counters of a node.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Mapping
from typing import Literal, NamedTuple

from vizd.diagnosis.findings.rule import Guidance, NodeRule, Rule, Subjects, Threshold, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.storage.client_writes import has_operations
from vizd.diagnosis.verdicts.storage.write_failures import FAILED, NOT_LEADER, UNANSWERED, Failures
from vizd.util.rounding import round_down

__all__ = ["WritesFailing", "RequestsFailing"]

_OUTCOME_TEXTS = {
    FAILED: "end with an error",
    NOT_LEADER: 'are answered with "not leader", and no other node serves them',
}
"""What happens to failing writes, by their outcome."""
_CHECK_TEXTS = {
    FAILED: "the free disk space, and the log for errors",
    NOT_LEADER: "the free disk space (a shard needs 256 MiB to open), and that clients know all nodes",
}
"""What the operator should check, by the outcome of the failing writes."""
_UNANSWERED_VALUES = {
    "lack": "have no outcome",
    "lacked": "had no outcome",
    "readings": "either they hang, or clients send only invalid or repeated writes",
    "check": "whether a new write succeeds. If it hangs, check the disks, and that the replicas have the shards open",
}
"""NoriKV counts no outcome for some writes that it has answered. So the sentences do not say that such writes fail."""
_STEADY_MS = 30_000
"""A share in a sentence rises only when it has been higher for this time, so that the sentence does not flicker."""
_PERCENT_STEP = 10
"""For the same reason, a share is rounded down to a multiple of this, unless the result would be 0."""
_MAX_PAUSE_MS = 4_000
"""A case without a finding expires after this time without failures, or later if its node is slow. The default of
``after_s`` is longer, so that a single failed request opens no finding by default."""
_REPORT_MARGIN_MS = 2_000
"""The next report of a slow node may be this much later than its last interval suggests."""
_EXPIRES_AFTER_MS = 60_000
"""A finding closes if the node reports no request for this time, and so outlasts a short pause of the clients."""


_Operations = Literal["writes", "reads"]


class _Counts(NamedTuple):
    """How many requests a node has answered according to one Requests event, and how many of them have failed.

    :ivar operations: only these requests are counted; ``None``: all.
    """

    operations: _Operations | None
    answered: int
    failed: int

    @property
    def percent(self) -> int:
        """The share of the failed ones; 0 without requests."""
        if not self.answered:
            return 0
        return 100 * self.failed // self.answered


def _waiting_time_ms(failed: int, interval_ms: int) -> int:
    """Return how long a case without a finding waits for further failures, after ``failed`` in ``interval_ms``."""
    interval_s = interval_ms / 1_000
    are_failures_rare = failed < interval_s
    if are_failures_rare:
        return _MAX_PAUSE_MS
    # At least one request per second fails. The case has to last until the next report, even if the node is slow.
    next_report_ms = interval_ms + _REPORT_MARGIN_MS
    return max(_MAX_PAUSE_MS, next_report_ms)


class _StatedShare(NamedTuple):
    """The percentage in the sentences about a node, and when it was last taken from a measurement."""

    percent: int
    measured_ms: int


class _Shares:
    """The share of failed requests that the sentences state for each node.

    A higher share is stated only after ``_STEADY_MS``, and a lower one at once. The rules call ``update`` only when
    they report their condition. So while the share is below their limit, an open finding keeps the last one above it.
    """

    def __init__(self, rule: Rule) -> None:
        self._time = rule.cluster.time
        self._by_node: Subjects[int, _StatedShare] = rule.create_subjects("shares", tuple[int, _StatedShare])

    def update(self, node: int, percent: int) -> str:
        """Record a measured share, and return the one to state: "all", or a text such as "at least 50 %"."""
        now_ms = self._time.now_ms
        if percent >= _PERCENT_STEP:
            percent = round_down(percent, _PERCENT_STEP)
        stated = self._by_node.get(node)
        if stated is None or percent <= stated.percent or now_ms - stated.measured_ms >= _STEADY_MS:
            stated = _StatedShare(percent, now_ms)
            self._by_node.set_newest(node, stated)
        if stated.percent == 100:
            return "all"
        return f"at least {stated.percent} %"

    def forget(self, node: int) -> None:
        """Let the next problem of a node start with its own share."""
        self._by_node.pop(node, None)


class WritesFailing(Rule):
    """Many writes to a node fail.

    ``verdicts.client_writes`` finds these nodes. It and ``verdicts.write_failures`` define the figures that
    ``opens_when`` and ``closes_when`` quote.
    The rule itself only waits until the failures have lasted for ``for_s``.
    """

    name = "writes-failing"
    severity = "critical"
    symbol = "limit"
    traits = Traits(precedence=42, explains_shards=True, shows_outage=True, fails_writes=True)
    wording = Wording(
        title="writes <{lack}|fail> on {node}",
        ended="writes <{lacked}|failed> on {node}",
        rest="<{percent} of them {outcome}|><{readings}|>",
        began="writes began to <{lack}|fail> on {node}",
        over="writes succeed again on {node}",
    )
    advice = Guidance(
        action="On {node}, check <{check}|the free disk space, and the logs for errors>.",
        check="Look at how the writes to {node} were answered around {since}.",
        event_types="requests",
    )
    opens_when = "For `for_s`, at least 10 % of the writes to a node [fail](watching.md#failing-writes)."
    closes_when = (
        "Writes to the node succeed again, or fewer than 5 % fail; or its clients have moved to other nodes; or it"
        " restarts or dies. If the writes had no outcome, rather than an error, the finding also closes when any shard"
        " commits a write. It stays open if the clients only stop trying."
    )
    limitations = "Only watched nodes report requests, and only those over gRPC."
    inputs = ("Requests",)
    thresholds = (
        Threshold(
            "for_s",
            default=10,
            minimum=5,
            maximum=3_600,
            meaning="seconds for which writes must keep failing",
        ),
    )
    adds_up = True

    @staticmethod
    def shows_failed_writes(values: Mapping[str, str]) -> bool:
        # Only writes without an outcome have this placeholder. Its text may be that of an earlier release.
        return "lack" not in values

    def prepare_subjects(self) -> None:
        self._shares = _Shares(self)

    def process_second(self) -> None:
        self._end_past_problems()
        for node, failures in self.cluster.client_writes.failing.items():
            has_lasted = failures.duration_ms >= self.threshold_values["for_s"] * 1_000
            if has_lasted or {"node": node} in self.cases:
                self._report(node, failures)

    def _end_past_problems(self) -> None:
        """End the problems of the nodes that are no longer failing."""
        writes = self.cluster.client_writes
        for case in self.cases.problems():
            node = case.subject["node"]
            if node in writes.failing:
                continue
            self._shares.forget(node)
            if node in writes.recovered:
                self.cases.end_condition(case.subject)
            else:
                # The clients have moved, or the process has ended. That is no recovery.
                self.cases.close_case(case.subject)

    def _report(self, node: int, failures: Failures) -> None:
        name = self.cluster.node_text(node)
        if failures.outcome == UNANSWERED:
            values = _UNANSWERED_VALUES
            detail = f"Writes have no outcome on {name}: {values['readings']}."
        else:
            share = self._shares.update(node, failures.outcome_percent)
            outcome = _OUTCOME_TEXTS[failures.outcome]
            values = {"percent": share, "outcome": outcome, "check": _CHECK_TEXTS[failures.outcome]}
            detail = f"Writes fail on {name}: {share} of them {outcome}."
        self.cases.report_condition({"node": node}, detail, values=values, since_ms=failures.since_ms)


class RequestsFailing(NodeRule):
    """A node answers many requests with an error.

    Each ``Requests`` event is a *report*: it counts the answers of a node since the node's previous report.
    """

    name = "requests-failing"
    severity = "warning"
    symbol = "limit"
    traits = Traits(explains_shards=True, shows_outage=True)
    wording = Wording(
        title="requests fail on {node}",
        ended="requests failed on {node}",
        rest="<{percent} of them fail|>",
        began="requests began to fail on {node}",
        over="requests succeed again on {node}",
    )
    advice = Guidance(
        action="Check the [log|logs] of {node} for errors, and whether [its|their] shards have leaders.",
        check="Look at how the requests of {node} were answered around {since}.",
        event_types="requests",
    )
    closes_after_ms = 10_000
    opens_when = (
        "For `after_s`, at least `percent` of the requests to a node fail, in each report that has a request. It is"
        ' enough if the writes alone, or the reads alone, reach this share. The answer "not leader" is a failure only'
        " while a shard of the node takes no writes."
    )
    closes_when = (
        f"Less than `percent` fail for {duration_text(closes_after_ms)}; or there is no request for"
        f" {duration_text(_EXPIRES_AFTER_MS)}."
    )
    limitations = (
        "Only watched nodes report requests, and only those over gRPC. This rule counts a request when the node has"
        " answered it. `writes-failing` also finds writes that hang."
    )
    kinds = ("Requests",)
    inputs = ("Requests",)
    thresholds = (
        Threshold(
            "percent", default=10, minimum=1, maximum=100, meaning="share of failed requests that opens a finding"
        ),
        after_s(5),
    )

    def prepare_subjects(self) -> None:
        self._shares = _Shares(self)

    def process_event(self, event: Event) -> None:
        node = event.subject_node
        # The finding has closed when the node disconnected, and a late report must not open another one.
        if not self.cluster.members.is_talking(node):
            return
        limit_percent = self.threshold_values["percent"]
        counts = self._count(event)
        if not counts.answered:
            return
        if counts.percent < limit_percent and has_operations(event):
            # Many reads must not hide failing writes, nor the other way round.
            writes = self._count(event, "writes")
            reads = self._count(event, "reads")
            counts = writes if writes.percent >= reads.percent else reads
        if counts.percent >= limit_percent:
            self._report(event, counts)
        elif not self._has_write_errors(node):
            self.cases.end_condition({"node": node})

    def _has_write_errors(self, node: int) -> bool:
        """Return whether the verdicts still find that writes end with errors. One good report is then no recovery."""
        failures = self.cluster.client_writes.failing.get(node)
        return failures is not None and failures.outcome == FAILED

    def _report(self, event: Event, counts: _Counts) -> None:
        node = event.subject_node
        subject = {"node": node}
        if subject not in self.cases:
            self._shares.forget(node)
        share = self._shares.update(node, counts.percent)
        name = self.cluster.node_text(node)
        if counts.operations is None:
            detail = f"Requests fail on {name}: {share} of them."
            values = {"percent": share}
        else:
            detail = f"Requests fail on {name}: {share} of the {counts.operations}."
            # No values, because ``wording`` would present the percentage as a share of all requests.
            values = {}
        if self.cases.is_problem(subject):
            expires_after_ms = _EXPIRES_AFTER_MS
        else:
            expires_after_ms = _waiting_time_ms(counts.failed, event.data["interval_ms"])
        self.cases.report_condition(subject, detail, values=values, expires_after_ms=expires_after_ms)

    def _count(self, event: Event, operations: _Operations | None = None) -> _Counts:
        """Count the requests of a report: all of them, or only its writes or its reads."""
        prefix = f"{operations}_" if operations else ""
        failed = event.data[f"{prefix}failed"]
        not_leader = event.data[f"{prefix}not_leader"]
        answered = event.data[f"{prefix}succeeded"] + failed + not_leader
        # A client that is told "not leader" asks the leader instead. That fails only if a shard takes no writes.
        if not_leader and self._has_shard_without_writes(event.subject_node):
            failed += not_leader
        return _Counts(operations, answered=answered, failed=failed)

    def _has_shard_without_writes(self, node: int) -> bool:
        statuses = self.cluster.statuses
        # Usually the whole cluster has no such shard, and the shards of the node need not be visited.
        if not statuses.count_shards("no"):
            return False
        return any(statuses.shards[shard].writes == "no" for shard in self.cluster.shards.of_node(node))
