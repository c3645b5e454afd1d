"""The steps of an incident: what has happened, one sentence after the other, in the order of time.

They are made anew for each version, from the absences and the problems in its record. Similar changes in close
succession are one ``Series``, which makes one step, such as "Nodes 2 and 3 disconnected." A long incident stores the
series of what has ended, and these are joined with the new ones.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence, Set
from typing import Any, NamedTuple

from msgspec.structs import replace

from vizd.diagnosis.findings.case import OVER, REPORT_EXPIRED
from vizd.diagnosis.incidents.incident import Step
from vizd.diagnosis.incidents.spans import overlap
from vizd.diagnosis.incidents.text.sentences import have_same_values, subjects_clause
from vizd.diagnosis.incidents.tracking.absence import (
    BACK,
    ELECTED,
    EXPIRED,
    NEW_PROCESS,
    REFUSING,
    REMOVED,
    SUSPECTED,
    Absence,
    Milestone,
)
from vizd.diagnosis.incidents.tracking.problem import RULES_BY_NAME, Problem, group_by_rule, nodes_of, shards_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.incidents.tracking.series import BEGAN, REPEATED, Series
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE
from vizd.eventlog.marks import CLOSED, SILENT

__all__ = ["MAX_STEPS", "steps_of", "store_steps"]

MAX_STEPS = 40
"""An incident shows at most this many steps. Of more, it keeps the first and the last ones, and prefers outages."""
_MAX_NUMBERS = 100
"""The subject of a step lists at most this many nodes or shards. Its sentence counts all."""
_TOGETHER_MS = 5_000
"""Changes of one kind that follow each other within this time are one step."""
_NODES_TOGETHER_MS = 2_000
"""The same for the changes of nodes. It is shorter, because their order often shows the cause."""
_MIN_REPEATS = 2
"""If a node restarts at least this many more times after its first restart, these repeats are one step."""
_MILESTONE_TEMPLATES: Mapping[str, str] = {
    CLOSED: "{node} disconnected",
    SILENT: "{node} stopped sending data",
    SUSPECTED: "Swim suspected {node}",
    PARTITIONED: "{node} lost contact with other nodes",
    UNREACHABLE: "Swim confirmed that {node} did not answer",
    DEAD: "Swim confirmed {node} as dead",
    REFUSING: "the [port|ports] of {node} stayed closed",
    LEFT: "{node} left",
    BACK: "{node} came back",
    NEW_PROCESS: "{node} came back with [a new process|new processes]",
    REMOVED: "an operator removed {node} from the members",
    EXPIRED: "{node} had been away for too long, and [was|were] removed from the members",
}
"""By the kind of a milestone. ``[a|b]`` is for one node and for several."""
_ABSENCE_TEMPLATES: Mapping[str, str] = {
    **_MILESTONE_TEMPLATES,
    # "At least", because a long incident drops the absences of a node that has been well for an hour.
    REPEATED: "{node} restarted at least {count} more times",
    ELECTED: "{shard} elected [a new leader|new leaders]: {node}",
}
_KINDS = (*_ABSENCE_TEMPLATES, BEGAN, OVER, REPORT_EXPIRED)
"""Steps of the same time are in this order."""


def steps_of(record: Record, absences: Sequence[Absence], labels: Labels) -> tuple[list[Step], int]:
    """Return the steps of an incident, and the number of those that are left out.

    :param absences: those of its absences that get steps.
    """
    problems = [*_outage_problems(record), *_other_problems(record)]
    repeats = _repeated_restarts(absences)
    all_series = _join([*record.series, *_new_series(problems, absences, repeats)])
    all_series += map(_restarts_series, repeats.values())
    displacements = [problem for problem in record.problems if problem.traits.is_displacement and problem.values]
    all_series = list(_without_takeovers(all_series, displacements))
    # ``earlier_steps`` already describe the others.
    new_series = [series for series in sorted(all_series, key=_order) if series.at_ms > record.earlier_ms]
    outage_steps = [series for series in new_series if series.is_outage]
    other_series = [series for series in new_series if not series.is_outage]
    other_steps = _in_order([*record.earlier_steps, *_restart_steps(record, labels), *other_series])
    total = len(outage_steps) + len(other_steps)

    # Outages get their room first, but leave up to half of it to the other steps, which show their causes.
    room_for_others = min(len(other_steps), MAX_STEPS // 2)
    outage_steps = _first_and_last(outage_steps, MAX_STEPS - room_for_others)
    other_steps = _first_and_last(other_steps, MAX_STEPS - len(outage_steps))
    shown = _in_order([*other_steps, *outage_steps])
    steps = [step if isinstance(step, Step) else _step_of(step, labels, displacements) for step in shown]
    return steps, total - len(steps)


def store_steps(record: Record, absences: Sequence[Absence], ended: Set[Problem | Absence]) -> None:
    """Store the steps of some ended problems and absences in their record, so that these can be dropped.

    :param absences: as for ``steps_of``.
    """
    problems = [*_outage_problems(record), *_other_problems(record)]
    repeats = _repeated_restarts(absences)
    ended_problems = [problem for problem in problems if problem in ended]
    ended_absences = [absence for absence in absences if absence in ended]
    record.series = _join([*record.series, *_new_series(ended_problems, ended_absences, repeats)])

    # A problem without steps must not get some when the one that describes it better is dropped.
    described = set(record.problems).difference(problems)
    for item in ended | described:
        item.needs_steps = False
    _drop_middle(record, pending=_new_series(problems, absences, repeats))


def _drop_middle(record: Record, pending: Sequence[Series]) -> None:
    """Drop and count the stored series that are never shown, unless one of ``pending`` is a part of the same step."""
    in_order = sorted(record.series, key=_order)
    outages = [series for series in in_order if series.is_outage]
    others = [series for series in in_order if not series.is_outage]
    record.series = []
    for group in (outages, others):
        middle = range(MAX_STEPS // 2, len(group) - MAX_STEPS // 2)
        for index, series in enumerate(group):
            if index in middle and not any(_are_one_step(series, other) for other in pending):
                record.dropped_steps += 1
            else:
                record.series.append(series)


def _new_series(
    problems: Iterable[Problem], absences: Iterable[Absence], repeats: Mapping[int, list[Absence]]
) -> list[Series]:
    """Return the series of the problems and absences whose steps are not stored. ``repeats`` get only elections."""
    absences = [absence for absence in absences if absence.needs_steps]
    singles = [absence for absence in absences if absence not in repeats.get(absence.node, ())]
    problems = [problem for problem in problems if problem.needs_steps]
    return [*_milestone_series(singles), *_election_series(absences), *_problem_series(problems)]


def _join(all_series: Iterable[Series]) -> list[Series]:
    """Return the series, with those joined that are one step."""
    by_template: dict[str, list[Series]] = {}
    for series in all_series:
        by_template.setdefault(_template(series.rule, series.kind), []).append(series)
    joined: list[Series] = []
    for alike in by_template.values():
        for series in sorted(alike, key=lambda series: series.first_ms):
            if joined and _are_one_step(joined[-1], series):
                joined[-1] = joined[-1].including(series)
            else:
                joined.append(series)
    return joined


def _are_one_step(one: Series, other: Series) -> bool:
    pause_ms = max(one.first_ms - other.last_ms, other.first_ms - one.last_ms)
    together_ms = _NODES_TOGETHER_MS if one.kind in _MILESTONE_TEMPLATES else _TOGETHER_MS
    return pause_ms <= together_ms and _template(one.rule, one.kind) == _template(other.rule, other.kind)


def _template(rule: str, kind: str) -> str:
    """Return the template for a series; an empty string if its rule has no words for this kind."""
    if not rule:
        return _ABSENCE_TEMPLATES[kind]
    wording = RULES_BY_NAME[rule].wording
    if kind == BEGAN:
        return wording.began or wording.ended
    return wording.over if kind == OVER else wording.expired


def _without_takeovers(all_series: Iterable[Series], displacements: Sequence[Problem]) -> Iterator[Series]:
    """Yield the series, without the claim that a node came back when another process took its number."""
    for series in all_series:
        if series.kind != NEW_PROCESS:
            yield series
            continue
        taken = nodes_of(each for each in displacements if series.first_ms <= each.from_ms <= series.last_ms)
        returned = tuple(node for node in series.nodes if node not in taken)
        if returned:
            yield replace(series, nodes=returned)


def _labels_then(series: Series, labels: Labels, displacements: Sequence[Problem]) -> Labels:
    """Return the labels for a series. A number that has changed hands is named by the process that had it then."""
    unended = [each for each in displacements if each.to_ms is None or series.at_ms < each.to_ms]
    if not unended:
        return labels
    labels_then = Labels()
    for node in series.nodes:
        displacement = next((each for each in unended if each.node == node), None)
        if displacement is None:
            labels_then.set_label(node, labels[node])
        else:
            holder = "former" if series.at_ms <= displacement.from_ms else "rival"
            labels_then.set_label(node, displacement.values[holder])
    return labels_then


def _step_of(series: Series, present_labels: Labels, displacements: Sequence[Problem]) -> Step:
    labels = _labels_then(series, present_labels, displacements)
    clause = subjects_clause(
        _template(series.rule, series.kind),
        labels,
        nodes=series.nodes,
        shards=series.shards,
        values=series.values,
        are_values_shared=series.have_same_values,
    )
    is_about_nodes = bool(series.nodes) and series.kind != ELECTED
    subject = _subject("node", series.nodes) if is_about_nodes else _subject("shard", series.shards)
    return Step(series.at_ms, labels.sentence(clause), series.position, subject, series.is_over)


def _order(series: Series) -> tuple[int, int]:
    return series.at_ms, _KINDS.index(series.kind)


def _in_order(steps: Iterable[Step | Series]) -> list[Step | Series]:
    return sorted(steps, key=lambda step: step.at_ms)


def _first_and_last[T](steps: list[T], count: int) -> list[T]:
    """Return at most ``count`` steps, without those in the middle. ``count`` must be at least 2."""
    if len(steps) <= count:
        return steps
    last_count = count // 2
    return steps[: count - last_count] + steps[-last_count:]


def _divide[T](items: Iterable[T], time_ms: Callable[[T], int], together_ms: int) -> Iterator[list[T]]:
    """Sort the items by time, and divide them at each pause of more than ``together_ms``."""
    series: list[T] = []
    for item in sorted(items, key=time_ms):
        if series and time_ms(item) - time_ms(series[-1]) > together_ms:
            yield series
            series = []
        series.append(item)
    if series:
        yield series


def _subject(kind: str, numbers: Collection[int]) -> dict[str, Any]:
    """Return ``{"node": 2}`` for one node, and ``{"nodes": [2, 5]}`` for several; the same for shards."""
    listed = sorted(numbers)[:_MAX_NUMBERS]
    if not listed:
        return {}
    if len(listed) == 1:
        return {kind: listed[0]}
    return {f"{kind}s": listed}


def _restart_steps(record: Record, labels: Labels) -> Iterator[Step]:
    """Yield the steps of ``Record.restarts_ms``. No step precedes its incident, so an earlier one gives its age."""
    for nodes in _divide(record.restarts_ms, record.restarts_ms.__getitem__, _NODES_TOGETHER_MS):
        at_ms = record.restarts_ms[nodes[0]]
        age_ms = record.from_ms - at_ms
        template = "{node} restarted" if age_ms < 1_000 else f"{{node}} had restarted {duration_text(age_ms)} earlier"
        text = labels.sentence(labels.clause(template, nodes))
        yield Step(max(at_ms, record.from_ms), text, subject=_subject("node", nodes))


# The steps of absences.


class _NodeChange(NamedTuple):
    """A milestone, and the absence that it belongs to."""

    milestone: Milestone
    absence: Absence


def _change_ms(change: _NodeChange) -> int:
    return change.milestone.at_ms


def _repeated_restarts(absences: Sequence[Absence]) -> dict[int, list[Absence]]:
    """Return, by node, the restarts after its first one, if there are at least ``_MIN_REPEATS``."""
    restarts_by_node: dict[int, list[Absence]] = {}
    for absence in sorted(absences, key=lambda absence: absence.since_ms):
        if absence.has_ended_as(NEW_PROCESS):
            restarts_by_node.setdefault(absence.node, []).append(absence)
    repeats_by_node = {node: restarts[1:] for node, restarts in restarts_by_node.items()}
    return {node: repeats for node, repeats in repeats_by_node.items() if len(repeats) >= _MIN_REPEATS}


def _restarts_series(restarts: Sequence[Absence]) -> Series:
    first = restarts[0]
    count = sum(restart.count for restart in restarts)
    position = first.milestones[0].position if first.milestones else None
    last_ms = restarts[-1].since_ms
    return Series(REPEATED, first.since_ms, last_ms, position, nodes=(first.node,), values={"count": f"{count:,}"})


def _milestone_series(absences: Sequence[Absence]) -> Iterator[Series]:
    changes_by_kind: dict[str, list[_NodeChange]] = {kind: [] for kind in _MILESTONE_TEMPLATES}
    for absence in absences:
        for milestone in (*absence.milestones, absence.end):
            # An end without a template gets no step: it is not known what has become of the node.
            if milestone is not None and milestone.kind in changes_by_kind:
                changes_by_kind[milestone.kind].append(_NodeChange(milestone, absence))

    for kind, changes in changes_by_kind.items():
        for series in _divide(changes, _change_ms, _NODES_TOGETHER_MS):
            first = series[0].milestone
            nodes = {absence.node for _, absence in series}
            yield Series(
                kind=kind,
                first_ms=first.at_ms,
                last_ms=_change_ms(series[-1]),
                position=first.position,
                nodes=tuple(sorted(nodes)),
                is_over=all(absence.end or absence.kind == LEFT for _, absence in series),
            )


def _election_series(absences: Sequence[Absence]) -> Iterator[Series]:
    elections = [_NodeChange(absence.elected, absence) for absence in absences if absence.elected]
    for series in _divide(elections, _change_ms, _TOGETHER_MS):
        shards = {shard for _, absence in series for shard in absence.new_leaders}
        leaders = {leader for _, absence in series for leader in absence.new_leaders.values()}
        last = series[-1].milestone
        yield Series(
            kind=ELECTED,
            first_ms=_change_ms(series[0]),
            last_ms=last.at_ms,
            position=last.position,
            nodes=tuple(sorted(leaders)),
            shards=tuple(sorted(shards)),
        )


# The steps of problems.


def _outage_problems(record: Record) -> list[Problem]:
    """Return the problems of shards without writes, except those that another problem describes better."""
    problems_by_rule = group_by_rule(record.problems)
    kept_by_shard: dict[int | None, list[Problem]] = {}
    for rule, problems in problems_by_rule:
        if not rule.traits.is_outage:
            continue
        unexplained = [problem for problem in problems if not _is_explained(problem, kept_by_shard.get(problem.shard))]
        for problem in unexplained:
            kept_by_shard.setdefault(problem.shard, []).append(problem)
    outages = [problem for kept in kept_by_shard.values() for problem in kept]

    # The steps about failing writes say more exactly what the risk was, so only certain outages keep theirs.
    if any(rule.traits.fails_writes for rule, _ in problems_by_rule):
        return [problem for problem in outages if problem.traits.writes_reason]
    return outages


def _is_explained(effect: Problem, causes: Sequence[Problem] | None) -> bool:
    """Return whether the step about a problem is needless, given the problems of its shard with earlier rules.

    A shard without a majority has no leader either, and is at risk until it has recovered.
    """
    if not causes:
        return False
    latest_ms = effect.from_ms + _TOGETHER_MS
    return any(cause.from_ms <= latest_ms and overlap(cause.span, effect.span) for cause in causes)


def _other_problems(record: Record) -> list[Problem]:
    """Return the problems that are no outages, except those that the steps of an absence describe."""
    absent_nodes = {absence.node for absence in record.absences}
    others = []
    for problem in record.problems:
        # The problem that all nodes are away has no node, and any absence describes it.
        has_absence = bool(absent_nodes) if problem.node is None else problem.node in absent_nodes
        is_described = problem.traits.is_absence and has_absence
        if not problem.traits.is_outage and not is_described:
            others.append(problem)
    return others


def _problem_series(problems: Sequence[Problem]) -> Iterator[Series]:
    """Yield each series of problems that start, and each of problems that end if their rule has words for that."""
    by_change: dict[tuple[str, str], list[Problem]] = {}
    for problem in problems:
        by_change.setdefault((problem.rule, BEGAN), []).append(problem)
        if problem.end in (OVER, REPORT_EXPIRED):
            by_change.setdefault((problem.rule, problem.end), []).append(problem)

    for (rule, kind), alike in by_change.items():
        if not _template(rule, kind):
            continue
        time_ms = _start_ms if kind == BEGAN else _end_ms
        for series in _divide(alike, time_ms, _TOGETHER_MS):
            first, last = series[0], series[-1]
            yield Series(
                kind=kind,
                first_ms=time_ms(first),
                last_ms=time_ms(last),
                position=first.position if kind == BEGAN else last.end_position,
                nodes=tuple(sorted(nodes_of(series))),
                shards=tuple(sorted(shards_of(series))),
                is_over=all(problem.to_ms is not None for problem in series),
                rule=rule,
                values=last.values,
                have_same_values=have_same_values(series),
            )


def _start_ms(problem: Problem) -> int:
    return problem.from_ms


def _end_ms(problem: Problem) -> int:
    return problem.to_ms or problem.from_ms
