"""Which problems give an incident its name.

An incident is about its worst problem, and is named after the cause of that. A lesser problem that only accompanies or
follows it must not rename it.
"""

from collections.abc import Sequence
from typing import NamedTuple

from vizd.incidents.absences import Absence
from vizd.incidents.record import CRITICAL, Problem, Record, Span, cause_of, join_spans, overlap
from vizd.verdicts.status import PARTITIONED

__all__ = ["Cause", "past_cause", "present_cause"]

_NOTICED_LATE_MS = 5_000
"""A failure that ended this long before an outage was found can still have caused it."""
_RECOVERY_MS = 10_000
"""What begins in the last seconds of an outage belongs to the recovery, like suspicions that gossip spreads then."""


class Cause(NamedTuple):
    """The rule that explains an incident, and the problems and absences that its title may describe."""

    rule: str
    problems: Sequence[Problem]
    absences: Sequence[Absence]


def past_cause(record: Record, absences: Sequence[Absence], now_ms: int) -> Cause:
    """Return the cause of an incident in retrospect.

    :param absences: those of its absences that matter.
    """
    if record.severity != CRITICAL:
        return Cause(cause_of(each.rule for each in record.problems), record.problems, absences)
    critical = [each for each in record.problems if each.traits.severity == CRITICAL]
    spans = record.outages or join_spans((each.from_ms, each.to_ms) for each in critical)
    during = [(from_ms - _NOTICED_LATE_MS, to_ms) for from_ms, to_ms in spans]
    before_recovery = [_before_recovery(each, now_ms) for each in spans]

    def is_cause(span: Span, *, is_severe: bool) -> bool:
        return any(overlap(span, each) for each in (during if is_severe else before_recovery))

    def counts(problem: Problem) -> bool:
        rule = problem.traits
        # A loss of data is worse than any outage, whenever it has happened. A loop shows only after its first crashes.
        if rule.may_lose_data or rule.explains_absence:
            return True
        return is_cause((problem.from_ms, problem.to_ms), is_severe=rule.severity == CRITICAL)

    problems = list(filter(counts, record.problems))
    problems = problems or record.problems  # The critical ones may be too old to be kept.
    if record.outages:
        absences = [each for each in absences if is_cause(each.span, is_severe=each.turns.keys() != {PARTITIONED})]
    return Cause(cause_of(each.rule for each in problems), problems, absences)


def _before_recovery(span: Span, now_ms: int) -> Span:
    """Return the time in which a lesser problem must have lasted to be a cause of an outage."""
    from_ms = span[0]
    to_ms = span[1] or now_ms
    return from_ms - _NOTICED_LATE_MS, to_ms - min(_RECOVERY_MS, (to_ms - from_ms) // 2)


def present_cause(record: Record, absences: Sequence[Absence], now_ms: int) -> Cause | None:
    """Return the cause of what lasts of an incident; ``None`` if all that it is about has ended.

    :param absences: those of its absences that matter.
    """
    problems = record.lasting
    if record.severity == CRITICAL and any(each.traits.severity != CRITICAL for each in problems):
        original = past_cause(record, absences, now_ms)
        problems = [each for each in problems if _is_failure(each) or each.rule == original.rule]
        if not record.has_worst_problem:  # What is left counts only if it has been a cause.
            causes = set(original.problems)
            problems = [each for each in problems if each in causes]
    if not problems:
        return None
    return Cause(cause_of(each.rule for each in problems), problems, [each for each in absences if each.end is None])


def _is_failure(problem: Problem) -> bool:
    """Return whether a problem is critical, or a failure of a node, which can stop writes."""
    rule = problem.traits
    return rule.severity == CRITICAL or rule.is_absence or rule.explains_absence or rule.stops_node
