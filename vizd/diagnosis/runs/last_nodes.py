"""Which nodes may not work at the end of a run.

A frozen node counts as up for 5 s, so a verdict is no evidence that it runs. Only what it sends after the end is.
"""

from collections.abc import Iterator

from vizd.diagnosis.findings.rules.publisher_streams import NodeSilent
from vizd.diagnosis.runs.criteria import Criteria
from vizd.diagnosis.runs.run import Run
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_MS
from vizd.diagnosis.verdicts.status import ALIVE, LEFT, NEVER_OPENED, TALKING, NodeStatus
from vizd.eventlog.marks import SILENT

__all__ = ["absent_nodes", "unheard_nodes"]

_IN_FLIGHT_MS = 250
"""A message that arrives within this time of the end may have been sent before it."""
_MARK_DELAY_MS = 1_000
"""The mark that a node is silent can be stored this much later than it is due."""


def absent_nodes(run: Run, criteria: Criteria, *, may_return: bool) -> Iterator[NodeStatus]:
    """Yield the nodes that send no data at the end, and are not allowed to.

    :param may_return: the end is awaited, so a node counts only if it is still away.
    """
    nodes = list(run.nodes)
    absent = []
    for status in nodes:
        later = _later_statuses(run, status) if may_return else []
        if all(map(_is_absent, (status, *later))):
            absent.append(status)
    # Without any node, nothing shows that the cluster has survived the allowed faults.
    is_any_left = len(absent) < len(nodes)
    for status in absent:
        if not (is_any_left and criteria.allows(NodeSilent.name, status.node)):
            yield status


def unheard_nodes(run: Run, *, is_awaited: bool) -> Iterator[NodeStatus]:
    """Yield the nodes that count as up at the end, and may have been frozen or have ended then.

    :param is_awaited: the run ends now. After an end in the past, its nodes may have been stopped on purpose.
    """
    if run.is_shut_down:
        return
    for status in run.nodes:
        has_sent = run.processes.message_ms.get(status.node, 0) > run.to_ms + _IN_FLIGHT_MS
        has_answered = run.heard is not None and status.node in run.heard
        later = _later_statuses(run, status)
        has_left = any(each.verdict == LEFT for each in (status, *later))
        if status.stream != TALKING or has_left or has_answered:
            continue
        stream_end = next((each for each in later if each.stream != TALKING), None)
        if is_awaited or stream_end is None:
            is_unheard = run.heard is not None and not has_sent
        else:
            due_ms = run.to_ms + SILENCE_MS + _MARK_DELAY_MS
            is_unheard = stream_end.stream == SILENT and stream_end.changed_ms <= due_ms
        if is_unheard:
            yield status


def _later_statuses(run: Run, status: NodeStatus) -> list[NodeStatus]:
    return [each for each in run.processes.statuses[status.node] if each.changed_ms > run.to_ms]


def _is_absent(status: NodeStatus) -> bool:
    # Swim vouches for a node that does not publish.
    is_vouched = status.stream == NEVER_OPENED and status.state == ALIVE
    return status.stream != TALKING and status.verdict != LEFT and not is_vouched
