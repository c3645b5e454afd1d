"""Decides which problems give an incident its name.

An incident is about its worst problem, and is named after the cause of that. A lesser problem that only accompanies or
follows it must not rename it. Problems are what the rules have found, and absences are the times in which nodes were
not up.
"""

from collections.abc import Sequence
from typing import NamedTuple

from vizd.incidents.absences import Absence
from vizd.incidents.record import CRITICAL, Problem, Record, cause_of
from vizd.incidents.spans import Span, join_spans, overlap

__all__ = ["Cause", "past_cause", "present_cause"]

_NOTICED_LATE_MS = 5_000
"""A failure that ended this long before an outage was found can still have caused it."""
_RECOVERY_MS = 10_000
"""What starts in the last seconds of an outage belongs to the recovery, like suspicions that gossip spreads then."""


class Cause(NamedTuple):
    """The name of the rule that explains an incident, and the problems and absences that its title may describe."""

    rule: str
    problems: Sequence[Problem]
    absences: Sequence[Absence]


def past_cause(record: Record, absences: Sequence[Absence], now_ms: int) -> Cause:
    """Return the cause of an incident in retrospect.

    :param absences: its absences without the short suspicions, from ``main_absences``.
    """
    if record.severity != CRITICAL:
        return Cause(cause_of(record.problems), record.problems, absences)

    outages = _Outages(record, now_ms)
    problems = [problem for problem in record.problems if outages.may_follow_from_problem(problem)]
    if not problems:
        # The critical ones may be too old to be kept.
        problems = record.problems
    if record.outages:
        absences = [absence for absence in absences if outages.may_follow_from_absence(absence)]
    return Cause(cause_of(problems), problems, absences)


class _Outages:
    """The times that make an incident critical: its outages, or else the times of its critical problems.

    A severe failure may be their cause if it overlaps one of them. A lesser one must overlap the time before the
    recovery. That is the last ``_RECOVERY_MS`` of an outage, or the second half of a short one.
    """

    def __init__(self, record: Record, now_ms: int) -> None:
        spans = record.outages
        if not spans:
            spans = join_spans(problem.span for problem in record.problems if problem.traits.severity == CRITICAL)
        self._whole: list[Span] = []
        self._before_recovery: list[Span] = []
        for from_ms, to_ms in spans:
            end_ms = to_ms or now_ms
            recovery_ms = min(_RECOVERY_MS, (end_ms - from_ms) // 2)
            self._whole.append((from_ms - _NOTICED_LATE_MS, to_ms))
            self._before_recovery.append((from_ms - _NOTICED_LATE_MS, end_ms - recovery_ms))

    def may_follow_from_problem(self, problem: Problem) -> bool:
        rule = problem.traits
        # These two count whatever their times. A loss of data is worse than any outage, and a restart loop is found
        # only after its first crashes.
        if rule.may_lose_data or rule.explains_absence:
            return True
        return self._overlaps(problem.span, is_severe=rule.severity == CRITICAL)

    def may_follow_from_absence(self, absence: Absence) -> bool:
        return self._overlaps(absence.span, is_severe=not absence.was_only_partitioned)

    def _overlaps(self, span: Span, *, is_severe: bool) -> bool:
        outages = self._whole if is_severe else self._before_recovery
        return any(overlap(span, outage) for outage in outages)


def present_cause(record: Record, absences: Sequence[Absence], now_ms: int) -> Cause | None:
    """Return the cause of what lasts of an incident; ``None`` if all that it is about has ended.

    :param absences: its absences without the short suspicions, from ``main_absences``.
    """
    problems = record.lasting
    has_lesser_problem = record.severity == CRITICAL and any(
        problem.traits.severity != CRITICAL for problem in problems
    )
    if has_lesser_problem:
        # A lesser problem may name a critical incident only if it is a failure of a node, or has caused the incident.
        original = past_cause(record, absences, now_ms)
        problems = [problem for problem in problems if _is_failure(problem) or problem.rule == original.rule]
        # After the critical problems, what is left counts only if it has been a cause.
        if not record.has_worst_problem:
            causes = set(original.problems)
            problems = [problem for problem in problems if problem in causes]
    if not problems:
        return None
    lasting_absences = [absence for absence in absences if absence.end is None]
    return Cause(cause_of(problems), problems, lasting_absences)


def _is_failure(problem: Problem) -> bool:
    """Return whether a problem is critical, or a failure of a node, which can stop writes."""
    rule = problem.traits
    return rule.severity == CRITICAL or rule.is_absence or rule.explains_absence or rule.stops_node
