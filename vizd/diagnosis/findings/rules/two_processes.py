"""A rule about two processes with the same node number. The daemon takes the events of only one of them.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from vizd.diagnosis.findings.rule import Guidance, Rule, Threshold, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.eventlog.marks import PublisherMark

__all__ = ["TwoProcesses"]


class TwoProcesses(Rule):
    """Two processes publish with the same node number.

    The daemon refuses one of the two, and records this as a mark: a note in the log on the stream of a publisher. While
    the process retries, the mark is repeated only every ``RefusedPublishers.MARK_INTERVAL_MS``. The minimum of
    ``quiet_s`` is just above that interval, so that the finding does not close between two marks.
    """

    name = "two-processes"
    severity = "warning"
    symbol = "suspect"
    traits = Traits(precedence=12, explains_shards=True)
    is_momentary = True
    wording = Wording(
        title="two processes publish as {node}",
        ended="two processes published as {node}",
        began="two processes claimed the number of {node}",
    )
    advice = Guidance(
        action=(
            "Find the second [process that publishes|processes that publish] as {node}."
            " [It may need its own number|They may need their own numbers], or belong to another cluster."
        ),
        check="Look for the refused process in the daemon's log output around {since}.",
    )
    opens_when = (
        "The daemon has refused a process, because another one has its number. If that one is older and has the same"
        " name, only a refusal after 10 s counts, since it may be a restart."
    )
    closes_when = "No process is refused for `quiet_s`."
    limitations = "The rule does not know which of the two processes is the right one."
    inputs = ("Hello",)
    thresholds = (
        Threshold(
            "quiet_s",
            default=90,
            minimum=31,
            maximum=3_600,
            meaning="seconds without a refusal until the finding closes",
        ),
    )

    def process_mark(self, mark: PublisherMark) -> None:
        if not mark.refused:
            return
        node = mark.publisher.node
        name = mark.publisher.name
        owner_name = self.cluster.node_name(node)
        if owner_name is None or owner_name == name:
            detail = f"Two processes publish as {name}; one of them was refused."
        else:
            detail = (
                f"{name} was refused: node number {node} belongs to {owner_name}, and each node needs its own number."
            )
        self.cases.report_condition({"node": node}, detail, expires_after_ms=self.threshold_values["quiet_s"] * 1_000)
