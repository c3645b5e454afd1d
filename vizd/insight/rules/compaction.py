"""Rules about compactions that start and do not finish."""

from typing import Any

import msgspec

from vizd.eventlog.window import Position
from vizd.insight.rule import Guidance, NodeRule, Subjects, Threshold, Wording, after_s
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.event import Event

__all__ = ["CompactionUnfinished", "CompactionFailing"]


_MAX_POSITIONS = 4
"""The number of starts that are kept as evidence."""

_Level = tuple[int, int | None, int]
"""The node and the shard of an engine, and one of its levels."""


def _level_subject(event: Event) -> dict[str, Any]:
    return {**event.engine_subject, "level": event.data["level"]}


def _level_text(cluster: Cluster, event: Event) -> str:
    return f"level {event.data['level']} of {cluster.engine_text(event)}"


class _Attempts(msgspec.Struct, array_like=True):
    """The compactions of one level of an engine since the last one that finished.

    :ivar first_ms: when the first of them started.
    :ivar failed: how many of them have failed.
    :ivar begun: the positions after the windows in which the last ones started.
    """

    first_ms: int
    failed: int = 0
    begun: list[Position] = []


class CompactionFailing(NodeRule):
    """The compactions of one level fail again and again.

    Nodes do not report that a compaction has failed. The rule infers it from the next start.
    """

    name = "compaction-failing"
    severity = "warning"
    symbol = "limit"
    precedence = 22
    wording = Wording(
        "compactions on {node} fail",
        "compactions on {node} failed",
        began="a compaction on {node} started that did not finish",
        over="a compaction on {node} finished",
    )
    advice = Guidance(
        "Check the free space and the errors of the [disk|disks] of {node}.",
        "Look for the error in the [log|logs] of {node} after {since}.",
        event_types="compaction",
    )
    opens_when = "Compactions of one level of an engine have failed `times` times in a row."
    closes_when = "A compaction finishes; or none starts for 10 minutes; or the node restarts, leaves or dies."
    limitations = "A compaction counts as failed if it starts again without a `Finish` event. That event may be lost."
    kinds = ("Compaction.Start", "Compaction.Finish")
    inputs = ("Compaction.Start",)
    thresholds = (
        Threshold(
            "times", default=3, minimum=1, maximum=1_000, meaning="number of failures in a row that opens a finding"
        ),
    )

    LAPSES_AFTER_MS = 600_000

    def prepare_subjects(self) -> None:
        self._attempts: Subjects[_Level, _Attempts] = self.create_subjects("attempts", tuple[_Level, _Attempts])

    def process_event(self, event: Event) -> None:
        level = (event.subject_node, event.shard, event.data["level"])
        attempts = self._attempts.pop(level, None)
        if event.kind == "Finish":
            self.cases.end_condition(_level_subject(event))
            return
        if attempts is None:
            attempts = _Attempts(first_ms=self.cluster.time.now_ms)
        else:
            # The previous one has started, and has not finished.
            attempts.failed += 1
        self._attempts.set_newest(level, attempts)
        attempts.begun.append(self.cluster.time.position)
        del attempts.begun[:-_MAX_POSITIONS]
        if attempts.failed >= self.threshold_values["times"]:
            self.cases.report_condition(
                _level_subject(event),
                f"Compactions of {_level_text(self.cluster, event)} fail: {attempts.failed} in a row did not finish.",
                witnesses=(event.node,),
                since_ms=attempts.first_ms,
                lapses_after_ms=self.LAPSES_AFTER_MS,
                evidence=attempts.begun[:-1],
            )

    def process_node_end(self, node: int, why: str) -> None:
        # The process may still run, and its compactions may still fail.
        if why == "disconnected":
            return
        super().process_node_end(node, why)
        for level in list(self._attempts):
            level_node, _, _ = level
            if level_node == node:
                del self._attempts[level]


class CompactionUnfinished(NodeRule):
    """A compaction reports no progress for a long time.

    Each running compaction is a case, whose time starts again with each report of its progress.
    """

    name = "compaction-unfinished"
    severity = "warning"
    symbol = "limit"
    precedence = 23
    wording = Wording(
        "a compaction on {node} reports no progress",
        "a compaction on {node} reported no progress",
        began="a compaction on {node} reported its last progress",
        over="compactions on {node} continued",
    )
    advice = Guidance(
        "Check whether {node} still [writes to its disk|write to their disks], and [has|have] free space.",
        "Look at the [log|logs] of {node} after the last progress at {since}.",
        event_types="compaction",
    )
    opens_when = "A compaction has started, and neither its progress nor its end was reported for `after_s`."
    closes_when = "Its progress or end is reported; or another one is scheduled; or the node restarts, leaves or dies."
    limitations = "The compaction may still run: it may be slow, or its node may be disconnected."
    kinds = ("Compaction.Scheduled", "Compaction.Start", "Compaction.Progress", "Compaction.Finish")
    inputs = ("Compaction.Start", "Compaction.Progress")
    thresholds = (after_s(600),)

    def process_event(self, event: Event) -> None:
        subject = _level_subject(event)
        if event.kind in ("Scheduled", "Finish"):
            self.cases.end_condition(subject)
            return
        progress = f"was at {event.data['pct']}%" if event.kind == "Progress" else "started"
        detail = f"A compaction of {_level_text(self.cluster, event)} {progress}, and has reported nothing since."
        self.cases.restart_condition(subject, detail, witnesses=(event.node,))

    def process_node_end(self, node: int, why: str) -> None:
        # After a disconnect the compaction may continue, and the node may report it later.
        if why != "disconnected":
            super().process_node_end(node, why)
