"""A rule about the requests of the database's clients."""

from vizd.insight.rule import Guidance, NodeRule, Threshold, Wording, after_s
from vizd.verdicts.event import Event

__all__ = ["RequestsFailing"]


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
        "At least `percent` of the requests of a node fail, in each report with a request, for `after_s`. The answer"
        ' "not leader" is a failure only while a shard of the node takes no writes.'
    )
    closes_when = (
        "Fewer fail for 10 s; or there is no request for 60 s; or the node disconnects, restarts, leaves or dies."
    )
    limitations = (
        "Only watched nodes report requests. NoriKV counts those over gRPC, when it has answered them; not those over"
        " HTTP, and not those that hang."
    )
    kinds = ("Requests",)
    inputs = ("Requests",)
    thresholds = (Threshold("percent", 10, 1, 100, "share of failed requests that opens a finding"), after_s(5))
    closes_after_ms = 10_000

    REPORT_LASTS_MS = 60_000
    PAUSE_MS = 4_000
    """Until a finding opens, a report lasts only this long, so that one failed request opens none."""

    def process_event(self, event: Event) -> None:
        node, data = event.subject_node, event.data
        failed = data["failed"] + (data["not_leader"] if data["not_leader"] and self._lacks_writes(node) else 0)
        answered = data["succeeded"] + data["failed"] + data["not_leader"]
        if not answered or not self.cluster.members.is_talking(node):
            return
        subject, percent = {"node": node}, 100 * failed // answered
        if percent < self.threshold_values["percent"]:
            self.cases.end_condition(subject)
            return
        share = "all" if percent == 100 else f"at least {percent // 10 * 10 or percent} %"
        # A slow node reports rarely. Its report lasts until the next one if a request has failed in each second.
        next_ms = data["interval_ms"] + self.PAUSE_MS // 2 if failed * 1_000 >= data["interval_ms"] else 0
        self.cases.report_condition(
            subject,
            f"Requests fail on {self.cluster.node_text(node)}: {share} of them.",
            values={"percent": share},
            lapses_after_ms=self.REPORT_LASTS_MS if self.cases.is_problem(subject) else max(self.PAUSE_MS, next_ms),
        )

    def _lacks_writes(self, node: int) -> bool:
        statuses = self.cluster.statuses
        return bool(statuses.count_shards("no")) and any(
            statuses.shards[each].writes == "no" for each in self.cluster.shards.of_node(node)
        )
