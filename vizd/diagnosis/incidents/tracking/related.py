"""Finds the open incidents that a new problem belongs to.

This takes two steps. ``IncidentIndex`` finds the incidents that are related to the problem: they are about the same
subject, about the same kind of problem at the same time, or about a cause or an effect of the problem. Then those are
left out that must not absorb it, such as an old warning in which a new outage would go unnoticed.

``docs/reference/incidents.md``, "Which findings belong together", lists the rules.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence, Set
from operator import attrgetter
from typing import Literal, NamedTuple

from vizd.diagnosis.incidents.tracking.absence import REMOVED, Absence
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, Problem, courses_of, nodes_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.event import NEVER_MS
from vizd.diagnosis.verdicts.status import PARTITIONED, UNREACHABLE

__all__ = ["NOTICED_LATE_MS", "TOGETHER_MS", "IncidentIndex", "nodes_to_find"]

TOGETHER_MS = 30_000
"""Problems of one kind that start within this time are one incident."""
NOTICED_LATE_MS = 5_000
"""A node can explain the problem of a shard that started this long before, because its failure is noticed later."""
_LONG_WARNING_MS = 120_000
"""A critical problem that starts this long after a warning is news, and gets an incident of its own."""

_Key = tuple[Literal["kind", "node", "shard", "explains", "suspect"], int | str]
"""What an incident is about:

- ``("kind", name)``: a kind of problem.
- ``("node", number)``, ``("shard", number)``: the subject of a problem or an absence.
- ``("explains", node)``: a failure of this node that can cause problems of its shards.
- ``("suspect", node)``: a problem of a shard that a failure of this node could explain.
"""
_ABSENCE: _Key = ("kind", "absence")
_PARTITION: _Key = ("kind", "partition")
_OUTAGE: _Key = ("kind", "outage")
_PARTITION_KINDS = frozenset((PARTITIONED, UNREACHABLE))
"""An absence that has had one of these kinds has the key ``_PARTITION``."""


class _Query(NamedTuple):
    """Asks for the incidents that have a key within a range of times."""

    key: _Key
    from_ms: int = 0
    to_ms: int = NEVER_MS


class IncidentIndex:
    """The open incidents by what they are about."""

    def __init__(self, records: Iterable[Record], recent_ms: int, nodes: Set[int]) -> None:
        """
        :param recent_ms: problems and absences that have ended before this time are left out.
        :param nodes: the ``nodes_to_find`` of all problems for which ``incidents_for`` will be called. An incident can
            have thousands of other nodes, and the index is made for each window with a new problem.
        """
        self._spans: dict[_Key, dict[Record, tuple[int, int]]] = {}
        """For each key and incident, the first and the last time at which something with this key started."""
        for record in records:
            problems = [each for each in record.problems if each.to_ms is None or each.to_ms >= recent_ms]
            for problem in _findable_problems(problems, nodes):
                self.add_problem(record, problem)
            absences = [each for each in record.absences if each.end is None or each.end.at_ms >= recent_ms]
            for absence in _findable_absences(absences, nodes):
                self.add_absence(record, absence)

    def incidents_for(self, problem: Problem, absences: Sequence[Absence]) -> list[Record]:
        """Return the incidents that a new problem with these absences belongs to, the oldest first."""
        related = self._find(_queries(problem, absences))
        return _fitting(related, problem, absences)

    def add_problem(self, record: Record, problem: Problem) -> None:
        """Note that an incident has a problem."""
        keys = [_kind_key(problem)]
        keys += [("suspect", node) for node in problem.suspects]
        if problem.node is not None:
            keys.append(("node", problem.node))
            if problem.traits.explains_shards:
                keys.append(("explains", problem.node))
        elif problem.shard is not None:
            keys.append(("shard", problem.shard))
        self._add(record, keys, problem.from_ms)

    def add_absence(self, record: Record, absence: Absence) -> None:
        """Note that an incident has an absence."""
        self._add(record, [("node", absence.node), ("explains", absence.node)], absence.since_ms)
        # The next node of a rolling restart waits for this one, so it goes away soon after the end.
        if absence.end and absence.is_restart:
            self._add(record, [_ABSENCE], absence.end.at_ms)
        if not _PARTITION_KINDS.isdisjoint(absence.milestone_by_kind):
            self._add(record, [_PARTITION], absence.since_ms)

    def _add(self, record: Record, keys: Iterable[_Key], at_ms: int) -> None:
        for key in keys:
            spans = self._spans.setdefault(key, {})
            first_ms, last_ms = spans.get(record, (at_ms, at_ms))
            spans[record] = (min(first_ms, at_ms), max(last_ms, at_ms))

    def _find(self, queries: Iterable[_Query]) -> list[Record]:
        """Return the incidents that match one of the queries, the oldest first."""
        found = set()
        for key, from_ms, to_ms in queries:
            for record, (first_ms, last_ms) in self._spans.get(key, {}).items():
                if last_ms >= from_ms and first_ms <= to_ms:
                    found.add(record)
        return sorted(found, key=lambda record: (record.from_ms, record.id))


def nodes_to_find(problem: Problem, absences: Iterable[Absence]) -> set[int]:
    """Return the nodes by which a new problem with these absences can be related to an incident."""
    return {*nodes_of([problem]), *problem.suspects, *(absence.node for absence in absences)}


def _findable_problems(problems: Iterable[Problem], nodes: Set[int]) -> list[Problem]:
    """Return those problems of an incident that decide whether a query about these nodes finds it."""
    findable = []
    of_other_nodes: dict[str, list[Problem]] = defaultdict(list)
    for problem in problems:
        if problem.node is None or problem.node in nodes or problem.suspects:
            findable.append(problem)
        else:
            of_other_nodes[problem.rule].append(problem)
    # These are found only by their kind, of which the index keeps the first and the last start.
    for alike in of_other_nodes.values():
        alike.sort(key=attrgetter("from_ms"))
        findable += (alike[0], alike[-1])
    return findable


def _findable_absences(absences: Iterable[Absence], nodes: Set[int]) -> list[Absence]:
    """Leave out the absences of other nodes that last and show no partition. Only their node could find them."""
    return [
        absence
        for absence in absences
        if absence.node in nodes or absence.end or not _PARTITION_KINDS.isdisjoint(absence.milestone_by_kind)
    ]


def _kind_key(problem: Problem) -> _Key:
    if problem.traits.is_absence:
        return _ABSENCE
    if problem.traits.is_outage:
        return _OUTAGE
    # No sentence could list several other subjects, such as addresses. So each is a kind of its own.
    if problem.node is None and problem.shard is None:
        return "kind", f"{problem.rule}/{problem.key}"
    return "kind", problem.rule


def _queries(problem: Problem, absences: Iterable[Absence]) -> Iterator[_Query]:
    """Yield the queries for the incidents that are related to a problem and its absences."""
    at_ms = problem.from_ms
    yield _Query(_kind_key(problem), from_ms=at_ms - TOGETHER_MS, to_ms=at_ms + TOGETHER_MS)
    for absence in absences:
        yield _Query(("node", absence.node))
        # Gossip spreads the suspicions of a partition to nodes that are well.
        if absence.kind == PARTITIONED:
            yield _Query(_PARTITION)
    if problem.node is not None:
        yield _Query(("node", problem.node))
        if problem.traits.shows_outage:
            yield _Query(("suspect", problem.node))
        elif problem.traits.explains_shards:
            yield _Query(("suspect", problem.node), from_ms=at_ms - NOTICED_LATE_MS)
    elif problem.shard is not None:
        yield _Query(("shard", problem.shard))
        for node in problem.suspects:
            yield _Query(("explains", node), to_ms=at_ms + NOTICED_LATE_MS)


# Choosing among the related incidents.


def _fitting(related: Sequence[Record], problem: Problem, absences: Sequence[Absence]) -> list[Record]:
    """Return those of the related incidents that a problem continues. For the others it is news.

    An incident keeps its start, and may keep its name, so news would go unnoticed in it. A current incident takes every
    related problem. Three kinds are not current, and each has a function that lists what still continues it: a critical
    restart loop, a critical incident that has recovered, and an old warning.
    """

    def continues(record: Record, *, becomes_critical: bool = False) -> bool:
        if record.severity == CRITICAL and record.has_loop and problem.node is not None:
            return _continues_loop(record, problem)
        if record.severity == CRITICAL and record.quiet_ms is not None and not record.has_worst_problem:
            return _continues_recovered(record, problem, absences, recovered_ms=record.quiet_ms)
        if record.severity != CRITICAL and _is_old(record, problem):
            return _continues_old_warning(record, problem, absences, becomes_critical=becomes_critical)
        return True

    # The incidents that a problem continues are merged. So one critical incident among them makes it all critical.
    joins_critical = any(continues(record) for record in related if record.severity == CRITICAL)
    becomes_critical = _is_critical(problem) or joins_critical
    return [record for record in related if continues(record, becomes_critical=becomes_critical)]


def _continues_loop(record: Record, problem: Problem) -> bool:
    """A loop can last for hours. It takes signs of its outage, and what is no new alarm about one of its nodes."""
    is_new_alarm = _is_critical(problem) and not problem.traits.is_of_missing_node and problem.rule not in record.rules
    return problem.traits.shows_outage or (_was_away(record, problem.node) and not is_new_alarm)


def _continues_recovered(record: Record, problem: Problem, absences: Sequence[Absence], recovered_ms: int) -> bool:
    """It takes critical problems of its recovery or of the same kind, and of the warnings only a restart loop."""
    if not _is_critical(problem):
        return _is_part_of_loop(record, problem)
    is_part_of_recovery = problem.from_ms <= recovered_ms + NOTICED_LATE_MS
    # Either both are about nodes that are away, or neither is. A node that was removed can't fail again.
    can_fail_again = any(not absence.has_ended_as(REMOVED) for absence in record.absences)
    is_same_kind = can_fail_again if absences else not record.absences
    return is_part_of_recovery or is_same_kind


def _continues_old_warning(
    record: Record, problem: Problem, absences: Sequence[Absence], becomes_critical: bool
) -> bool:
    """It takes further warnings, but an outage only if that is its own node getting worse."""
    if becomes_critical:
        has_same_absence = any(absence.incident == record.id for absence in absences)
        return has_same_absence or _is_part_of_loop(record, problem)
    # A node that is away may be the first sign of an outage, which a warning about something else must not name.
    return not problem.traits.is_absence or bool(record.absences)


def _is_old(warning: Record, problem: Problem) -> bool:
    """Return whether a warning started long before a problem or was over by then, and is no earlier stage of it."""
    is_earlier_stage = problem.traits.course in courses_of(warning.lasting_rules)
    is_long = warning.from_ms < problem.from_ms - _LONG_WARNING_MS
    # A rolling restart is not over between two nodes, and an outage can be its next step.
    was_over = warning.quiet_ms is not None and warning.quiet_ms < problem.from_ms and not warning.absences
    return (is_long or was_over) and not is_earlier_stage


def _is_critical(problem: Problem) -> bool:
    return problem.rule_class.severity == CRITICAL


def _was_away(record: Record, node: int | None) -> bool:
    # A node whose start fails or hangs can be down without an absence, because it is connected.
    not_started = nodes_of(each for each in record.lasting if each.traits.explains_absence and _is_critical(each))
    return node in not_started or any(absence.node == node for absence in record.absences)


def _is_part_of_loop(record: Record, problem: Problem) -> bool:
    """Return whether a problem is the restart loop of a node that was away in an incident, or one more crash in it."""
    if problem.traits.explains_absence:
        return _was_away(record, problem.node)
    is_explained = any(other.traits.explains_absence and other.node == problem.node for other in record.lasting)
    return problem.traits.is_absence and is_explained
