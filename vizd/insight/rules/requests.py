"""Rules about the requests of the database's clients."""

from vizd.insight.rule import Guidance, NodeRule, Rule, Subjects, Threshold, Wording, after_s
from vizd.verdicts.client_writes import FAILED, NOT_LEADER, UNANSWERED, Failures, has_operations
from vizd.verdicts.event import Event

__all__ = ["WritesFailing", "RequestsFailing"]

_OUTCOME_TEXTS = {
    FAILED: "end with an error",
    UNANSWERED: "get no answer",
    NOT_LEADER: 'are answered with "not leader", and no other node serves them',
}
_CHECK_TEXTS = {
    FAILED: "the free disk space, and the log for errors",
    UNANSWERED: "whether the disks hang, and whether the other replicas have the shards open",
    NOT_LEADER: "the free disk space (a shard needs 256 MiB to open), and that clients know all nodes",
}
_STEADY_MS = 30_000
"""A share in a sentence rises only after this time, so that the sentence can be read."""


class _Shares:
    """The shares of failed requests that the sentences state. One falls at once, so that "at least" stays true."""

    def __init__(self, rule: Rule) -> None:
        self._time = rule.cluster.time
        self._stated: Subjects[int, tuple[int, int]] = rule.create_subjects("shares", tuple[int, tuple[int, int]])
        """The percentage by node, and when the share last was that low."""

    def text(self, node: int, percent: int) -> str:
        """Return "all", or a text such as "at least 50 %"."""
        now_ms = self._time.now_ms
        rounded = percent // 10 * 10 or percent
        stated, stated_ms = self._stated.get(node, (rounded, now_ms))
        if rounded <= stated or now_ms - stated_ms >= _STEADY_MS:
            stated = rounded
            self._stated.set_newest(node, (stated, now_ms))
        return "all" if stated == 100 else f"at least {stated} %"

    def forget(self, node: int) -> None:
        """Let the next problem of a node begin with its own share."""
        self._stated.pop(node, None)


class WritesFailing(Rule):
    """The verdicts decide on which nodes writes fail. This rule waits until that has lasted."""

    name = "writes-failing"
    severity = "critical"
    symbol = "limit"
    precedence = 42
    explains_shards = True
    shows_outage = True
    fails_writes = True
    wording = Wording(
        "writes fail on {node}",
        "writes failed on {node}",
        rest="<{percent} of them {outcome}|>",
        began="writes began to fail on {node}",
        over="writes succeed again on {node}",
    )
    advice = Guidance(
        "On {node}, check <{check}|the free disk space, and the logs for errors>.",
        "Look at how the writes to {node} were answered around {since}.",
        event_types="requests",
    )
    opens_when = (
        'For `for_s`, at least 10 % of the writes to a node fail, get no answer, or are answered with "not leader"'
        " while no other node serves them."
    )
    closes_when = (
        "All succeed for 3 to 7 s, or fewer than 5 % fail; or the node has no write for 60 s, or for 12 s while"
        " others have; or it sends no data, or restarts."
    )
    limitations = (
        "Only watched nodes report requests, and only those over gRPC. NoriKV counts no outcome for an invalid write"
        " either, so it looks like one without an answer."
    )
    inputs = ("Requests",)
    thresholds = (Threshold("for_s", 10, 5, 3_600, "seconds from the first to the last failure that open a finding"),)

    def prepare_subjects(self) -> None:
        self._shares = _Shares(self)

    def process_second(self) -> None:
        writes = self.cluster.client_writes
        for node in [case.subject["node"] for case in self.cases.problems()]:
            if node in writes.failing:
                continue
            self._shares.forget(node)
            if node in writes.recovered:
                self.cases.end_condition({"node": node})
            else:  # The clients have given up, or the process has ended. That is no recovery.
                self.cases.close_case({"node": node})
        for node, failures in writes.failing.items():
            if failures.duration_ms >= self.threshold_values["for_s"] * 1_000 or {"node": node} in self.cases:
                self._report(node, failures)

    def _report(self, node: int, failures: Failures) -> None:
        share = self._shares.text(node, failures.outcome_percent)
        outcome = _OUTCOME_TEXTS[failures.outcome]
        self.cases.report_condition(
            {"node": node},
            f"Writes fail on {self.cluster.node_text(node)}: {share} of them {outcome}.",
            values={"percent": share, "outcome": outcome, "check": _CHECK_TEXTS[failures.outcome]},
            since_ms=failures.since_ms,
        )


class RequestsFailing(NodeRule):
    """A client that is told "not leader" asks the leader instead. That is a failure only if there may be none."""

    name = "requests-failing"
    severity = "warning"
    symbol = "limit"
    explains_shards = True
    shows_outage = True
    wording = Wording(
        "requests fail on {node}",
        "requests failed on {node}",
        rest="<{percent} of them fail|>",
        began="requests began to fail on {node}",
        over="requests succeed again on {node}",
    )
    advice = Guidance(
        "Check the [log|logs] of {node} for errors, and whether [its|their] shards have leaders.",
        "Look at how the requests of {node} were answered around {since}.",
        event_types="requests",
    )
    opens_when = (
        "At least `percent` of the requests of a node fail, or of its writes, or of its reads, in each report with a"
        ' request, for `after_s`. The answer "not leader" is a failure only while a shard of the node takes no writes.'
    )
    closes_when = (
        "Fewer fail for 10 s; or there is no request for 60 s; or the node disconnects, restarts, leaves or dies."
    )
    limitations = (
        "Only watched nodes report requests. NoriKV counts those over gRPC, when it has answered them; not those over"
        " HTTP. `writes-failing` also finds writes that hang."
    )
    kinds = ("Requests",)
    inputs = ("Requests",)
    thresholds = (Threshold("percent", 10, 1, 100, "share of failed requests that opens a finding"), after_s(5))
    closes_after_ms = 10_000

    REPORT_LASTS_MS = 60_000
    PAUSE_MS = 4_000
    """Until a finding opens, a report lasts only this long, so that one failed request opens none."""

    def prepare_subjects(self) -> None:
        self._shares = _Shares(self)

    def process_event(self, event: Event) -> None:
        node = event.subject_node
        if not self.cluster.members.is_talking(node):
            return
        subject = {"node": node}
        limit = self.threshold_values["percent"]
        failed, answered = self._count(event, "")
        if not answered:
            return
        which = "them"
        if 100 * failed < limit * answered and has_operations(event):  # Many reads must not hide failing writes.
            which = max(("writes", "reads"), key=lambda each: _share(*self._count(event, f"{each}_")))
            failed, answered = self._count(event, f"{which}_")
            which = f"the {which}"
        percent = _share(failed, answered)
        if percent < limit:
            # A second without an error must not say that requests succeed again.
            failures = self.cluster.client_writes.failing.get(node)
            if failures is None or failures.outcome != FAILED:
                self.cases.end_condition(subject)
            return
        if subject not in self.cases:
            self._shares.forget(node)
        share = self._shares.text(node, percent)
        # A slow node reports rarely. Its report lasts until the next one if a request has failed in each second.
        interval_ms = event.data["interval_ms"]
        next_ms = interval_ms + self.PAUSE_MS // 2 if failed * 1_000 >= interval_ms else 0
        self.cases.report_condition(
            subject,
            f"Requests fail on {self.cluster.node_text(node)}: {share} of {which}.",
            values={"percent": share} if which == "them" else {},
            lapses_after_ms=self.REPORT_LASTS_MS if self.cases.is_problem(subject) else max(self.PAUSE_MS, next_ms),
        )

    def _count(self, event: Event, prefix: str) -> tuple[int, int]:
        """Return the failed and the answered requests in the fields with this prefix."""
        failed = event.data[f"{prefix}failed"]
        not_leader = event.data[f"{prefix}not_leader"]
        answered = event.data[f"{prefix}succeeded"] + failed + not_leader
        if not_leader and self._lacks_writes(event.subject_node):
            failed += not_leader
        return failed, answered

    def _lacks_writes(self, node: int) -> bool:
        statuses = self.cluster.statuses
        return bool(statuses.count_shards("no")) and any(
            statuses.shards[each].writes == "no" for each in self.cluster.shards.of_node(node)
        )


def _share(failed: int, answered: int) -> int:
    """Return a share in percent; 0 without requests."""
    return 100 * failed // answered if answered else 0
