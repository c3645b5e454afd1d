"""Keeps the record of a long incident small, so that describing it does not get slower.

Each cycle of a restart loop adds a problem for each shard, and an absence for each node. Once these have ended, their
steps are stored in the record. After that, the other sentences need only a few of those that repeat each other.
"""

from collections.abc import Sequence

from vizd.diagnosis.incidents.spans import ProblemSpan, overlap
from vizd.diagnosis.incidents.text.cause import Cause, main_absences, past_cause
from vizd.diagnosis.incidents.text.describe import MAX_FINDINGS
from vizd.diagnosis.incidents.text.sentences import past_kind
from vizd.diagnosis.incidents.text.steps import store_steps
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.incidents.tracking.record import Record

__all__ = ["condense"]

_PAUSE_MS = 5_000
"""A record is examined at this interval, because that visits all of its problems."""
_SETTLED_MS = 15_000
"""This long after its end, a problem or an absence has its final steps. Elections and findings follow within 12 s."""
_MIN_SETTLED = 200
"""Fewer settled problems and absences cost little. They stay as they are, so later events can improve their steps."""
_KEPT_MS = 3_600_000
"""A problem or an absence can name its incident for this time after its end, or longer if it overlaps an outage."""
_MAX_ENDED = 100_000
"""At most this many ended problems are kept: three for each of 10,240 shards, and two for each of their engines."""


def condense(record: Record, now_ms: int) -> bool:
    """Drop the problems and absences that repeat others, or ended long ago. Return whether the record has changed."""
    # While a problem lasts, the record can't become empty.
    if record.quiet_ms is not None or now_ms < record.condense_ms:
        return False
    record.condense_ms = now_ms + _PAUSE_MS

    items: list[Problem | Absence] = [*record.problems, *record.absences]
    settled = {item for item in items if item.needs_steps and _has_ended_before(item.span, now_ms - _SETTLED_MS)}
    if len(settled) < _MIN_SETTLED:
        settled.clear()
    old: set[Problem | Absence] = {*_old_problems(record, now_ms), *_old_absences(record, now_ms)}
    if not settled and not old:
        return False

    main = main_absences(record.absences, now_ms)
    store_steps(record, main, ended=settled | old)
    record.drop(old)
    cause = past_cause(record, main, now_ms)
    record.drop({*_repeated_problems(record, cause), *_merge_repeated_absences(record, cause)})
    return True


def _has_ended_before(span: ProblemSpan, at_ms: int) -> bool:
    _, to_ms = span
    return to_ms is not None and to_ms < at_ms


# What has ended long ago.


def _is_old(record: Record, span: ProblemSpan, now_ms: int) -> bool:
    return _has_ended_before(span, now_ms - _KEPT_MS) and not any(overlap(span, outage) for outage in record.outages)


def _old_problems(record: Record, now_ms: int) -> list[Problem]:
    ended = [problem for problem in record.problems if problem.to_ms is not None]
    excess = ended[:-_MAX_ENDED]
    return excess + [problem for problem in ended if _is_old(record, problem.span, now_ms)]


def _old_absences(record: Record, now_ms: int) -> list[Absence]:
    """Return the absences of the nodes that have only old ones. Those of other nodes have the counts of restarts."""
    kept_nodes = {absence.node for absence in record.absences if not _is_old(record, absence.span, now_ms)}
    return [absence for absence in record.absences if absence.node not in kept_nodes]


# What repeats. An item that can be the cause is never dropped for one that can't.


def _repeated_problems(record: Record, cause: Cause) -> list[Problem]:
    """Return the ended problems that no sentence needs.

    Sentences name all subjects, and the first start and the longest duration of a rule. The first findings are listed.
    """
    causes = set(cause.problems)
    newest: dict[tuple[str, str, bool], Problem] = {}
    by_rule: dict[tuple[str, bool], list[Problem]] = {}
    for problem in sorted(record.problems, key=lambda problem: problem.from_ms):
        is_cause = problem in causes
        newest[problem.rule, problem.key, is_cause] = problem
        if problem.to_ms is not None:
            by_rule.setdefault((problem.rule, is_cause), []).append(problem)

    with_findings = [problem for problem in record.problems if problem.finding]
    needed = {*record.lasting, *newest.values(), *with_findings[:MAX_FINDINGS]}
    for problems in by_rule.values():
        longest = max(problems, key=lambda problem: (problem.to_ms or 0) - problem.from_ms)
        needed.update((problems[0], longest))
    return [problem for problem in record.problems if not problem.needs_steps and problem not in needed]


def _merge_repeated_absences(record: Record, cause: Cause) -> list[Absence]:
    """Merge the absences of one node that are alike. Return those that have become a part of another one."""
    causes = set(cause.absences)
    alike: dict[tuple[object, ...], list[Absence]] = {}
    for absence in sorted(record.absences, key=lambda absence: absence.since_ms):
        if absence.end is not None and not absence.needs_steps:
            key = (absence.node, past_kind(absence), absence.end.kind, absence.is_restart, absence in causes)
            alike.setdefault(key, []).append(absence)
    # Sentences have the times of the first absence, of its first repeat, and of the last one.
    return [part for absences in alike.values() for part in _merge_into_longest(absences[2:-1])]


def _merge_into_longest(absences: Sequence[Absence]) -> list[Absence]:
    """Make the longest of some ended absences stand for all. Return the others."""
    if not absences:
        return []
    longest, *others = sorted(absences, key=lambda absence: absence.end_ms(0) - absence.failed_ms, reverse=True)
    for other in others:
        longest.count += other.count
        longest.new_leaders |= other.new_leaders
        longest.links |= other.links
    return others
