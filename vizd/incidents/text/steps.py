"""The steps of an incident: what has happened, one sentence after the other, in the order of time.

They are made anew for each version, from the absences and the problems in its record. Similar changes in close
succession are one step, such as "Nodes 2 and 3 disconnected."
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

from vizd.eventlog.marks import CLOSED, SILENT
from vizd.eventlog.window import Position
from vizd.incidents.incident import Step
from vizd.incidents.spans import overlap
from vizd.incidents.text.sentences import problem_clause
from vizd.incidents.tracking.absence import BACK, EXPIRED, NEW_PROCESS, REFUSING, REMOVED, SUSPECTED, Absence, Milestone
from vizd.incidents.tracking.problem import Problem, nodes_of, shards_of
from vizd.incidents.tracking.record import Record
from vizd.insight.case import LAPSED, OVER
from vizd.verdicts.labels import Labels
from vizd.verdicts.phrases import shards_text
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["MAX_STEPS", "steps_of"]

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
"""By the kind of a milestone. Steps of the same time are in this order. ``[a|b]`` is for one node and for several."""

T = TypeVar("T")


def steps_of(record: Record, absences: Sequence[Absence], labels: Labels) -> tuple[list[Step], int]:
    """Return the steps of an incident, and the number of those that are left out.

    :param absences: those of its absences that get steps.
    """
    outage_steps = _new_steps(record, _problem_steps(_outage_problems(record), labels))
    new_other_steps = [
        *_absence_steps(absences, labels),
        *_election_steps(absences, labels),
        *_problem_steps(_other_problems(record), labels),
    ]
    other_steps = _in_order([*record.earlier_steps, *_new_steps(record, new_other_steps)])
    total = len(outage_steps) + len(other_steps)

    # Outages get their room first, but leave up to half of it to the other steps, which show their causes.
    room_for_others = min(len(other_steps), MAX_STEPS // 2)
    outage_steps = _first_and_last(outage_steps, MAX_STEPS - room_for_others)
    other_steps = _first_and_last(other_steps, MAX_STEPS - len(outage_steps))
    steps = _in_order([*other_steps, *outage_steps])
    return steps, total - len(steps)


def _in_order(steps: Iterable[Step]) -> list[Step]:
    return sorted(steps, key=lambda step: step.at_ms)


def _new_steps(record: Record, steps: Iterable[Step]) -> list[Step]:
    """Return the steps in order, without those that ``record.earlier_steps`` already describe."""
    return _in_order(step for step in steps if step.at_ms > record.earlier_ms)


def _first_and_last(steps: list[Step], count: int) -> list[Step]:
    """Return at most ``count`` steps, without those in the middle. ``count`` must be at least 2."""
    if len(steps) <= count:
        return steps
    last_count = count // 2
    return steps[: count - last_count] + steps[-last_count:]


def _series(items: Iterable[T], time_ms: Callable[[T], int], together_ms: int) -> Iterator[list[T]]:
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


# The steps of absences.


class _NodeChange(NamedTuple):
    """A milestone, and the absence that it belongs to."""

    milestone: Milestone
    absence: Absence


def _change_ms(change: _NodeChange) -> int:
    return change.milestone.at_ms


def _absence_steps(absences: Sequence[Absence], labels: Labels) -> Iterator[Step]:
    repeats = _repeated_restarts(absences)
    singles = [absence for absence in absences if absence not in repeats.get(absence.node, ())]
    yield from _milestone_steps(singles, labels)
    for restarts in repeats.values():
        yield _restarts_step(restarts, labels)


def _repeated_restarts(absences: Sequence[Absence]) -> dict[int, list[Absence]]:
    """Return, by node, the restarts after its first one, if there are at least ``_MIN_REPEATS``."""
    restarts_by_node: dict[int, list[Absence]] = {}
    for absence in sorted(absences, key=lambda absence: absence.since_ms):
        if absence.has_ended_as(NEW_PROCESS):
            restarts_by_node.setdefault(absence.node, []).append(absence)
    repeats_by_node = {node: restarts[1:] for node, restarts in restarts_by_node.items()}
    return {node: repeats for node, repeats in repeats_by_node.items() if len(repeats) >= _MIN_REPEATS}


def _restarts_step(restarts: Sequence[Absence], labels: Labels) -> Step:
    first = restarts[0]
    # "At least", because the record of a long incident drops old absences.
    clause = f"{labels[first.node]} restarted at least {len(restarts):,} more times"
    position = first.milestones[0].position if first.milestones else None
    return Step(first.since_ms, labels.sentence(clause), position, {"node": first.node})


def _milestone_steps(absences: Sequence[Absence], labels: Labels) -> Iterator[Step]:
    changes_by_kind: dict[str, list[_NodeChange]] = {kind: [] for kind in _MILESTONE_TEMPLATES}
    for absence in absences:
        for milestone in (*absence.milestones, absence.end):
            # An end without a template gets no step: it is not known what has become of the node.
            if milestone is not None and milestone.kind in changes_by_kind:
                changes_by_kind[milestone.kind].append(_NodeChange(milestone, absence))

    for kind, changes in changes_by_kind.items():
        for series in _series(changes, _change_ms, _NODES_TOGETHER_MS):
            first = series[0].milestone
            nodes = {absence.node for _, absence in series}
            yield Step(
                at_ms=first.at_ms,
                text=labels.sentence(labels.clause(_MILESTONE_TEMPLATES[kind], nodes)),
                position=first.position,
                subject=_subject("node", nodes),
                is_over=all(absence.end or absence.kind == LEFT for _, absence in series),
            )


def _election_steps(absences: Sequence[Absence], labels: Labels) -> Iterator[Step]:
    elections = [_NodeChange(absence.elected, absence) for absence in absences if absence.elected]
    for series in _series(elections, _change_ms, _TOGETHER_MS):
        leader_by_shard: dict[int, int] = {}
        for _, absence in series:
            leader_by_shard |= absence.new_leaders
        leaders = set(leader_by_shard.values())
        noun = "new leaders" if len(leaders) > 1 else "a new leader"
        last = series[-1].milestone
        yield Step(
            at_ms=last.at_ms,
            text=labels.sentence(f"{shards_text(leader_by_shard)} elected {noun}: {labels.text(leaders)}"),
            position=last.position,
            subject=_subject("shard", leader_by_shard),
        )


# The steps of problems.


def _outage_problems(record: Record) -> list[Problem]:
    """Return the problems of shards without writes, except those that another problem describes better."""
    outages = [problem for problem in record.problems if problem.traits.is_outage]
    kept_by_shard: dict[int | None, list[Problem]] = {}
    for problem in sorted(outages, key=lambda problem: problem.traits.precedence):
        kept = kept_by_shard.setdefault(problem.shard, [])
        if not any(_explains(cause, problem) for cause in kept):
            kept.append(problem)
    outages = [problem for kept in kept_by_shard.values() for problem in kept]

    # The steps about failing writes say more exactly what the risk was, so only certain outages keep theirs.
    if any(problem.traits.fails_writes for problem in record.problems):
        return [problem for problem in outages if problem.traits.writes_reason]
    return outages


def _explains(cause: Problem, effect: Problem) -> bool:
    """Return whether a problem of a shard makes the step about another one of the same shard needless.

    A shard without a majority has no leader either, and is at risk until it has recovered.
    """
    is_earlier = cause.from_ms <= effect.from_ms + _TOGETHER_MS
    return cause.rule != effect.rule and is_earlier and overlap(cause.span, effect.span)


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


def _problem_steps(problems: Sequence[Problem], labels: Labels) -> Iterator[Step]:
    """Yield a step for each series of problems that start, and for each that ends if its rule has words for that."""
    starts_by_template: dict[str, list[Problem]] = {}
    ends_by_template: dict[str, list[Problem]] = {}
    for problem in problems:
        wording = problem.rule_class.wording
        starts_by_template.setdefault(wording.began or wording.ended, []).append(problem)
        end_template = {OVER: wording.over, LAPSED: wording.lapsed}.get(problem.end)
        if end_template:
            ends_by_template.setdefault(end_template, []).append(problem)

    for template, starts in starts_by_template.items():
        for series in _series(starts, lambda problem: problem.from_ms, _TOGETHER_MS):
            first = series[0]
            yield _problem_step(template, series, labels, at_ms=first.from_ms, position=first.position)
    for template, ends in ends_by_template.items():
        for series in _series(ends, _end_ms, _TOGETHER_MS):
            last = series[-1]
            yield _problem_step(template, series, labels, at_ms=_end_ms(last), position=last.end_position)


def _problem_step(
    template: str, problems: Sequence[Problem], labels: Labels, *, at_ms: int, position: Position | None
) -> Step:
    return Step(
        at_ms=at_ms,
        text=labels.sentence(problem_clause(template, problems, labels)),
        position=position,
        subject=_subject("node", nodes_of(problems)) or _subject("shard", shards_of(problems)),
        is_over=all(problem.to_ms is not None for problem in problems),
    )


def _end_ms(problem: Problem) -> int:
    return problem.to_ms or problem.from_ms
