"""Derives from the truth of a story whether a part of it may pass as a test run."""

from collections.abc import Iterator
from typing import NamedTuple

from tests.support.stories.cuts import RULES_OF_FAULTS, CutRun, CutStory
from tests.support.stories.story import OF_LOSS, OF_PROCESS, Fault, Kind, Span

_ABSENCE_RULES = {
    *("node-dead", "node-suspected", "node-silent", "node-missing"),
    *("restart-loop", "start-failing", "node-displaced", "cluster-silent"),
}
"""Each of these allows that a node crashes or is away."""
_WAITS_S = {
    Kind.FREEZE: 5 + 5,
    Kind.WOKEN_PROCESS: 5 + 5,
    Kind.PARTITION: 10,
    Kind.HANGING_DISK: 10,
    Kind.FULL_DISK: 3,
    Kind.SLOW_DISK: 12 + 10,
    Kind.STALL: 5,
    Kind.SLOW_FLUSHES: 94,
    Kind.FAILED_FLUSH: 94,
    Kind.LOST_WRITE: 5 + 15,
}
"""The wait of each fault's rule, with the time that its condition needs: 5 s until a node is silent or a write is
overdue, 10 s for Swim, and 12 s in which a disk becomes slow. A flush of 64 MiB may take 94 s."""
_OUTAGE_WAIT_S = 10
_REPORTED_S = 2
"""Nodes report once a second, and some rules look once a second."""


class Reason(NamedTuple):
    """Why a run must not pass.

    :ivar age_s: how long before the end of the run this has begun.
    """

    what: str
    age_s: float


def reasons_to_fail(cut: CutStory, run: CutRun, *, is_file: bool) -> list[Reason]:
    """Return the crashes that are not allowed, and the other such faults that outlast the wait of their rule.

    :param is_file: only the time before the end counts for that.
    """
    faults = [(fault, node) for fault in cut.story.faults for node in fault.nodes]
    reasons = [
        Reason(f"{fault.kind} of {node}: a crash", run.end_s - span.from_s)
        for fault, node in faults
        for span in _crashes(fault, node)
        if span.from_s < run.end_s and not _is_allowed(run, _ABSENCE_RULES, node)
    ]
    for what, span, wait_s in (*_lasting_faults(cut, run), *_outages(cut)):
        to_s = min(span.to_s, run.end_s) if is_file else span.to_s
        if span.from_s < run.end_s and to_s - span.from_s > wait_s + _REPORTED_S:
            reasons.append(Reason(what, run.end_s - span.from_s))
    return reasons


def has_only_allowed_faults(cut: CutStory, run: CutRun) -> bool:
    """Return whether the run has faults, all of them allowed, and the daemon has run throughout."""
    begun = [fault for fault in cut.story.faults if fault.at_s < run.end_s]
    rules = {rule for fault in begun for rule in RULES_OF_FAULTS[fault.kind]}
    are_allowed = bool(begun) and {(rule, None) for rule in rules} == run.allowed
    return are_allowed and cut.story.has_daemon(0, run.end_s) and not reasons_to_fail(cut, run, is_file=False)


def _is_allowed(run: CutRun, rules: set[str], node: int) -> bool:
    return any(each.rule in rules and each.node in (None, node) for each in run.allowed)


def _crashes(fault: Fault, node: int) -> list[Span]:
    if fault.kind in (Kind.FREEZE, Kind.LEAVE):
        return []
    absences = fault.spans_without_process(node)
    return absences[1:] if fault.kind is Kind.WOKEN_PROCESS else absences


def _lasting_faults(cut: CutStory, run: CutRun) -> Iterator[tuple[str, Span, float]]:
    story = cut.story
    for loss in cut.outcome.losses:
        # Nothing allows a loss. Its evidence ends with its process.
        ends_s = [span.from_s for span in story.absences_of(loss.node) if span.to_s > loss.at_s]
        wait_s = _WAITS_S[loss.kind]
        # An engine loses its next write, and only the writes after that show it.
        if loss.kind is not Kind.LOST_WRITE or story.has_clients(loss.at_s, loss.at_s + wait_s):
            yield f"{loss.kind} of {loss.node}", Span(loss.at_s, min([*ends_s, loss.moved_s])), wait_s
    for fault in story.faults:
        is_absence = fault.kind in (Kind.FREEZE, Kind.WOKEN_PROCESS, Kind.PARTITION)
        rules = _ABSENCE_RULES if is_absence else set(RULES_OF_FAULTS[fault.kind])
        is_invisible = fault.kind is Kind.PARTITION and not story.has_swim
        if fault.kind not in _WAITS_S or fault.kind in OF_LOSS or is_invisible:
            continue
        for node in (node for node in fault.nodes if not _is_allowed(run, rules, node)):
            span = Span(fault.at_s, fault.repairs_s[node])
            if fault.kind in OF_PROCESS:
                span = fault.spans_without_process(node)[0]
            else:
                # A node that does not run shows no other fault.
                absences_s = (each.from_s for each in story.absences_of(node) if each.overlaps(*span))
                span = Span(span.from_s, min(absences_s, default=span.to_s))
            if fault.kind is not Kind.STALL or story.has_clients(*span):
                yield f"{fault.kind} of {node}", span, _WAITS_S[fault.kind]


def _outages(cut: CutStory) -> Iterator[tuple[str, Span, float]]:
    for stop in cut.outcome.stops:
        if not stop.is_planned and cut.story.has_clients(*stop.span):
            yield f"outage of shard {stop.shard}", stop.span, _OUTAGE_WAIT_S
