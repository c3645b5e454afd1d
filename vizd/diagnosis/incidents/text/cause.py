"""Decides which problems give an incident its name.

Problems are what the rules have found, and absences are the times in which nodes were not up. Of the problems of an
incident, those of the rule with the first precedence are its cause: a dead node explains a shard without a leader.

In a critical incident, not every problem may be the cause. A *lesser* one, which is not critical itself, may only
accompany or follow the outage, and must not rename the incident then. So this module also compares their times.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from vizd.diagnosis.incidents.spans import ProblemSpan, join_spans, overlap
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, Problem, cause_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.timings import GOSSIP_MS

__all__ = ["Cause", "main_absences", "past_cause", "present_cause"]

_SHORT_FACTOR = 3
"""A mere suspicion is left out if the longest absence has lasted more than this many times as long."""
_NOTICED_LATE_MS = 5_000
"""A failure that ended this long before an outage was found can still have caused it."""
_RECOVERY_MS = 10_000
"""What starts in the last seconds of an outage belongs to the recovery, like suspicions that gossip spreads then."""


class Cause(NamedTuple):
    """The name of the rule that explains an incident, and the problems and absences that its title may describe."""

    rule: str
    problems: Sequence[Problem]
    absences: Sequence[Absence]


def main_absences(absences: Sequence[Absence], now_ms: int) -> list[Absence]:
    """Return the absences without reconnects, and without suspicions that ended soon compared with the longest one.

    In a partition, gossip makes nodes suspect others that are well.
    """
    lengths_ms = [absence.end_ms(now_ms) - absence.since_ms for absence in absences]
    least_ms = max(lengths_ms, default=0) // _SHORT_FACTOR
    # The times of a node that is cut off again and again add up.
    cut_off_ms = Counter[int]()
    for absence, length_ms in zip(absences, lengths_ms, strict=True):
        if absence.was_only_partitioned and length_ms >= GOSSIP_MS:
            cut_off_ms[absence.node] += length_ms
    main = []
    for absence, length_ms in zip(absences, lengths_ms, strict=True):
        counted_ms = cut_off_ms[absence.node] if length_ms >= GOSSIP_MS else length_ms
        is_short_suspicion = absence.end is not None and counted_ms < least_ms and absence.was_only_partitioned
        if not is_short_suspicion and not absence.is_reconnect:
            main.append(absence)
    return main


def past_cause(record: Record, absences: Sequence[Absence], now_ms: int) -> Cause:
    """Return the cause of an incident in retrospect.

    :param absences: its absences without the short suspicions, from ``main_absences``.
    """
    if record.severity != CRITICAL:
        return Cause(cause_of(record.problems), record.problems, absences)

    outages = _Outages(record, now_ms)
    problems = [problem for problem in record.problems if outages.may_follow_from_problem(problem)]
    # A false alarm must not give its name to a real loss.
    if any(problem.may_have_lost_data for problem in problems):
        problems = [problem for problem in problems if not problem.has_kept_data]
    if not problems:
        # A long incident may have dropped its critical problems.
        problems = record.problems
    if record.outages:
        absences = [absence for absence in absences if outages.may_follow_from_absence(absence)]
    return Cause(cause_of(problems), problems, absences)


class _Outages:
    """The times that make an incident critical: its outages, or else the times of its critical problems.

    A severe failure may be their cause if it overlaps one of them. A lesser one must overlap the time before the
    recovery. The recovery is the last ``_RECOVERY_MS`` of an outage, or the second half of a short outage.
    """

    def __init__(self, record: Record, now_ms: int) -> None:
        spans = record.outages
        if not spans:
            spans = join_spans(problem.span for problem in record.problems if problem.rule_class.severity == CRITICAL)
        self._whole: list[ProblemSpan] = []
        self._before_recovery: list[ProblemSpan] = []
        for from_ms, to_ms in spans:
            end_ms = to_ms or now_ms
            recovery_ms = min(_RECOVERY_MS, (end_ms - from_ms) // 2)
            self._whole.append((from_ms - _NOTICED_LATE_MS, to_ms))
            self._before_recovery.append((from_ms - _NOTICED_LATE_MS, end_ms - recovery_ms))
        self._starts_ms = [from_ms for from_ms, _ in self._whole]

    def may_follow_from_problem(self, problem: Problem) -> bool:
        """Return whether a problem can have caused one of the outages."""
        # The time of these problems does not matter. A loss of data is worse than any outage. And a problem that
        # explains absences, such as a restart loop, is found only after the first of them.
        if problem.traits.may_lose_data or problem.traits.explains_absence:
            return True
        # A measurement such as a slow disk is common on a busy host, and does not say what is critical.
        if not _is_failure(problem):
            return False
        return self._overlaps(problem.span, is_severe=problem.rule_class.severity == CRITICAL)

    def may_follow_from_absence(self, absence: Absence) -> bool:
        """Return whether an absence can have caused one of the outages."""
        return self._overlaps(absence.span, is_severe=not absence.was_only_partitioned)

    def _overlaps(self, span: ProblemSpan, *, is_severe: bool) -> bool:
        outages = self._whole if is_severe else self._before_recovery
        # Of the outages that have started by the end of the span, the last one also ends last.
        _, to_ms = span
        started_count = len(outages) if to_ms is None else bisect_right(self._starts_ms, to_ms)
        return started_count > 0 and overlap(span, outages[started_count - 1])


def present_cause(record: Record, absences: Sequence[Absence], now_ms: int) -> Cause | None:
    """Return the cause among the problems that last; ``None`` if none of them may name the incident.

    :param absences: its absences without the short suspicions, from ``main_absences``.
    """
    problems = record.lasting
    has_lesser_problem = record.severity == CRITICAL and any(
        problem.rule_class.severity != CRITICAL for problem in problems
    )
    if has_lesser_problem:
        problems = _possible_causes(record, original=past_cause(record, absences, now_ms))
    if not problems:
        return None
    lasting_absences = [absence for absence in absences if absence.end is None]
    return Cause(cause_of(problems), problems, lasting_absences)


def _possible_causes(record: Record, original: Cause) -> list[Problem]:
    """Return the lasting problems that may name a critical incident whose cause in retrospect is ``original``."""
    problems = [problem for problem in record.lasting if _is_failure(problem)]
    if record.has_worst_problem:
        # If there is none, the earlier stage of a critical problem keeps the incident open.
        return problems or [problem for problem in record.lasting if problem.traits.course]
    # The critical problems have ended. What is left counts only if it can have caused them.
    original_problems = set(original.problems)
    return [problem for problem in problems if problem in original_problems]


def _is_failure(problem: Problem) -> bool:
    """Return whether a problem is critical, or a failure of a node or an engine, which can stop writes."""
    rule = problem.rule_class
    is_of_node = rule.traits.is_absence or rule.traits.explains_absence or rule.traits.stops_node
    return rule.severity == CRITICAL or is_of_node or rule.stops_engine
