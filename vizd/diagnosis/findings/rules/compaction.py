"""Rules about compactions that start and do not finish.

Their findings outlast a disconnect: the process may still run, and its compactions may still fail or hang.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from typing import Any

import msgspec

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Threshold, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.storage.spans import SpanChange
from vizd.eventlog.window import Position

__all__ = ["CompactionUnfinished", "CompactionFailing"]

_MAX_POSITIONS = 4
"""At most this many starts of compactions are kept as evidence, because a finding shows only a few positions."""
_EXPIRES_AFTER_MS = 600_000
"""A finding about failures closes if no compaction starts for this time. A shorter time would split slow retries into
several findings."""

_LevelKey = tuple[int, int | None, int]
"""The node, the shard and the level of a compaction. Each shard on a node has its own storage engine, with levels."""


def _level_subject(event: Event) -> dict[str, Any]:
    """Return the subject of a finding about the level that a Compaction event names."""
    return {**event.engine_subject, "level": event.data["level"]}


def _level_text(cluster: Cluster, event: Event) -> str:
    """Return a text such as "level 0 of shard 7 on node-1"."""
    return f"level {event.data['level']} of {cluster.engine_text(event)}"


class _Attempts(msgspec.Struct, array_like=True):
    """The compactions of one level of an engine since the last one that finished.

    :ivar first_ms: when the first of them started.
    :ivar failed: how many of them have failed.
    :ivar starts: the positions in the log after the windows in which the last ones started, the oldest first.
    """

    first_ms: int
    failed: int = 0
    starts: list[Position] = []


class CompactionFailing(Rule):
    """The compactions of one level fail again and again.

    Nodes do not report that a compaction has failed. The rule infers a failure if the next compaction of the level
    starts before the previous one has finished.
    """

    name = "compaction-failing"
    severity = "warning"
    symbol = "limit"
    traits = Traits(precedence=22)
    is_momentary = True
    wording = Wording(
        title="compactions on {node} fail",
        ended="compactions on {node} failed",
        began="a compaction on {node} started that did not finish",
        over="a compaction on {node} finished",
    )
    advice = Guidance(
        action="Check the free space and the errors of the [disk|disks] of {node}.",
        check="Look for the error in the [log|logs] of {node} after {since}.",
        event_types="compaction",
    )
    opens_when = "Compactions of one level of an engine have failed `times` times in a row."
    closes_when = (
        f"A compaction finishes; or none starts for {duration_text(_EXPIRES_AFTER_MS)}; or the node restarts, leaves or"
        " dies."
    )
    limitations = "A compaction counts as failed if it starts again without a `Finish` event. That event may be lost."
    inputs = ("Compaction.Start",)
    thresholds = (
        Threshold(
            "times", default=3, minimum=1, maximum=1_000, meaning="number of failures in a row that opens a finding"
        ),
    )

    def prepare_subjects(self) -> None:
        self._attempts: Subjects[_LevelKey, _Attempts] = self.create_subjects("attempts", tuple[_LevelKey, _Attempts])

    def process_span(self, change: SpanChange) -> None:
        event = change.event
        if event is None or event.kind not in ("Start", "Finish"):
            return
        key = (event.subject_node, event.shard, event.data["level"])
        if event.kind == "Finish":
            self._attempts.pop(key, None)
            self.cases.end_condition(_level_subject(event))
            return
        attempts = self._count_start(key, change.follows_unfinished)
        if attempts.failed >= self.threshold_values["times"]:
            self._report_failures(event, attempts)

    def _count_start(self, key: _LevelKey, follows_unfinished: bool) -> _Attempts:
        """Record that a compaction has started, and return the attempts of its level."""
        attempts = self._attempts.get(key)
        if attempts is None or not follows_unfinished:
            attempts = _Attempts(first_ms=self.cluster.time.now_ms)
        else:
            attempts.failed += 1
        self._attempts.set_newest(key, attempts)
        attempts.starts.append(self.cluster.time.position)
        attempts.starts = attempts.starts[-_MAX_POSITIONS:]
        return attempts

    def _report_failures(self, event: Event, attempts: _Attempts) -> None:
        # ``report_condition`` adds the current window itself.
        earlier_starts = attempts.starts[:-1]
        self.cases.report_condition(
            _level_subject(event),
            f"Compactions of {_level_text(self.cluster, event)} fail: {attempts.failed} in a row did not finish.",
            witnesses=(event.node,),
            since_ms=attempts.first_ms,
            expires_after_ms=_EXPIRES_AFTER_MS,
            evidence=earlier_starts,
        )

    def process_node_end(self, node: int, reason: str) -> None:
        if reason == "disconnected":
            return
        self.cases.close_cases_of_node(node)
        for engine_node, shard, level in list(self._attempts):
            if engine_node == node:
                del self._attempts[node, shard, level]


class CompactionUnfinished(Rule):
    """A compaction reports no progress for a long time.

    The condition holds for every running compaction. Each report of progress restarts the wait for a finding.
    """

    name = "compaction-unfinished"
    severity = "warning"
    symbol = "limit"
    traits = Traits(precedence=23)
    wording = Wording(
        title="a compaction on {node} reports no progress",
        ended="a compaction on {node} reported no progress",
        began="a compaction on {node} reported its last progress",
        over="compactions on {node} continued",
    )
    advice = Guidance(
        action="Check whether {node} still [writes to its disk|write to their disks], and [has|have] free space.",
        check="Look at the [log|logs] of {node} after the last progress at {since}.",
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
        # If the next compaction is scheduled, the previous one has ended, even without a Finish.
        if event.kind in ("Scheduled", "Finish"):
            self.cases.end_condition(subject)
            return
        progress = f"was at {event.data['pct']}%" if event.kind == "Progress" else "started"
        detail = f"A compaction of {_level_text(self.cluster, event)} {progress}, and has reported nothing since."
        self.cases.restart_condition(subject, detail, witnesses=(event.node,))

    def process_node_end(self, node: int, reason: str) -> None:
        if reason != "disconnected":
            self.cases.close_cases_of_node(node)
