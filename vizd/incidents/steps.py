"""The steps of an incident: what has happened, in the order of time."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, TypeVar

from vizd.eventlog.window import CLOSED, SILENT, Position
from vizd.incidents.absences import REFUSING, Absence, Turn
from vizd.incidents.incident import Step
from vizd.incidents.record import Problem, Record, overlap
from vizd.incidents.sentences import problem_clause
from vizd.insight.cases import LAPSED, OVER
from vizd.verdicts.phrases import Labels, shards_text
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["MAX_STEPS", "steps_of"]

MAX_STEPS = 40
"""The number of steps of an incident: those of its outages, then the first and the last ones."""
_MAX_NUMBERS = 100
"""The number of nodes or shards in the subject of a step."""
_TOGETHER_MS = 5_000
"""Changes of one kind that follow each other within this time are one step."""
_NODES_TOGETHER_MS = 2_000
"""The same for the changes of nodes, whose order often shows the cause."""
_MIN_REPEATS = 2
"""From this number on, the restarts of a node after its first one are one step."""
_TURN_TEXTS: Mapping[str, str] = {
    CLOSED: "{node} disconnected",
    SILENT: "{node} stopped sending data",
    "suspected": "Swim suspected {node}",
    PARTITIONED: "{node} lost contact with other nodes",
    UNREACHABLE: "Swim confirmed that {node} did not answer",
    DEAD: "Swim confirmed {node} as dead",
    REFUSING: "the [port|ports] of {node} stayed closed",
    LEFT: "{node} left",
    "back": "{node} came back",
    "new-process": "{node} came back with [a new process|new processes]",
    "forgotten": "an operator removed {node} from the members",
    "expired": "{node} had been away for too long, and [was|were] removed from the members",
}
"""By the kind of a turn."""

T = TypeVar("T")


def steps_of(record: Record, absences: Sequence[Absence], labels: Labels) -> tuple[list[Step], int]:
    """Return the steps of an incident, and the number of those that are left out.

    :param absences: those of its absences that get steps.
    """
    described = {each.node for each in record.absences}
    # The absences have steps of their own, also if the problem is that all nodes are away.
    described_subjects = {*described, None} if described else set()
    others = [
        each
        for each in record.problems
        if not each.traits.is_outage and not (each.traits.is_absence and each.node in described_subjects)
    ]
    outages = _first_explanations(record.problems)
    if any(each.traits.fails_writes for each in record.problems):  # Its steps say more exactly what the risk was.
        outages = [each for each in outages if each.traits.writes_reason]
    of_outages = _new_steps(record, _problem_steps(outages, labels))
    repeats = _repeated_restarts(absences)
    single = [each for each in absences if each not in repeats.get(each.node, ())]
    of_others = [
        *_absence_steps(single, labels),
        *(_restarts_step(each, labels) for each in repeats.values()),
        *_election_steps(absences, labels),
        *_problem_steps(others, labels),
    ]
    of_others = sorted([*record.earlier_steps, *_new_steps(record, of_others)], key=lambda each: each.at_ms)
    count = len(of_outages) + len(of_others)
    # Many outages leave half of the room to their causes.
    of_outages = _first_and_last(of_outages, MAX_STEPS - min(len(of_others), MAX_STEPS // 2))
    of_others = _first_and_last(of_others, MAX_STEPS - len(of_outages))
    steps = sorted([*of_others, *of_outages], key=lambda each: each.at_ms)
    return steps, count - len(steps)


def _new_steps(record: Record, steps: Iterable[Step]) -> list[Step]:
    """Return, in order, the steps that an earlier version of the daemon has not stored."""
    return sorted((each for each in steps if each.at_ms > record.earlier_ms), key=lambda each: each.at_ms)


def _first_and_last(steps: list[Step], count: int) -> list[Step]:
    if len(steps) <= count:
        return steps
    last_count = count // 2
    return steps[: count - last_count] + steps[-last_count:]


def _first_explanations(problems: Iterable[Problem]) -> list[Problem]:
    """Return the problems of shards without writes, except those that another one of the same shard explains."""
    by_shard: dict[int | None, list[Problem]] = {}
    outages = (each for each in problems if each.traits.is_outage)
    for problem in sorted(outages, key=lambda each: each.traits.precedence):
        kept = by_shard.setdefault(problem.shard, [])
        if not any(_explains(each, problem) for each in kept):
            kept.append(problem)
    return [each for kept in by_shard.values() for each in kept]


def _explains(one: Problem, other: Problem) -> bool:
    """A shard without a majority has no leader either, and is at risk until it has recovered."""
    is_earlier = one.from_ms <= other.from_ms + _TOGETHER_MS
    return one.rule != other.rule and is_earlier and overlap((one.from_ms, one.to_ms), (other.from_ms, other.to_ms))


def _series(items: Iterable[T], time_ms: Callable[[T], int], together_ms: int) -> Iterator[list[T]]:
    """Yield the items whose times follow each other closely, in the order of time."""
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


def _repeated_restarts(absences: Sequence[Absence]) -> dict[int, list[Absence]]:
    """Return, by node, the restarts after its first one, if there are several."""
    restarts: dict[int, list[Absence]] = {}
    for absence in sorted(absences, key=lambda each: each.since_ms):
        if absence.end is not None and absence.end.kind == "new-process":
            restarts.setdefault(absence.node, []).append(absence)
    return {node: of_node[1:] for node, of_node in restarts.items() if len(of_node) > _MIN_REPEATS}


def _restarts_step(restarts: Sequence[Absence], labels: Labels) -> Step:
    first = restarts[0]
    # The record of a long incident drops old absences.
    text = labels.clause(f"{{node}} restarted at least {len(restarts):,} more times", [first.node])
    position = next((turn.position for turn in first.turns.values()), None)
    return Step(first.since_ms, labels.sentence(text), position, {"node": first.node})


def _absence_steps(absences: Sequence[Absence], labels: Labels) -> Iterator[Step]:
    by_kind: dict[str, list[tuple[Turn, Absence]]] = {kind: [] for kind in _TURN_TEXTS}
    for absence in absences:
        for turn in (*absence.turns.values(), absence.end):
            if turn is not None and turn.kind in by_kind:
                by_kind[turn.kind].append((turn, absence))
    for kind, turns in by_kind.items():
        for series in _series(turns, lambda each: each[0].at_ms, _NODES_TOGETHER_MS):
            first, nodes = series[0][0], {absence.node for _, absence in series}
            is_over = all(absence.end or absence.kind == LEFT for _, absence in series)
            text = labels.sentence(labels.clause(_TURN_TEXTS[kind], nodes))
            yield Step(first.at_ms, text, first.position, _subject("node", nodes), is_over)


def _election_steps(absences: Sequence[Absence], labels: Labels) -> Iterator[Step]:
    elections = [(each.elected, each.new_leaders) for each in absences if each.elected]
    for series in _series(elections, lambda each: each[0].at_ms, _TOGETHER_MS):
        last, by_shard = series[-1][0], {shard: node for _, each in series for shard, node in each.items()}
        leaders = set(by_shard.values())
        text = f"{shards_text(by_shard)} elected {'new leaders' if len(leaders) > 1 else 'a new leader'}"
        yield Step(
            last.at_ms, labels.sentence(f"{text}: {labels.text(leaders)}"), last.position, _subject("shard", by_shard)
        )


def _problem_steps(problems: Sequence[Problem], labels: Labels) -> Iterator[Step]:
    began: dict[str, list[Problem]] = {}
    ended: dict[str, list[Problem]] = {}
    for problem in problems:
        wording = problem.traits.wording
        began.setdefault(wording.began or wording.ended, []).append(problem)
        if template := {OVER: wording.over, LAPSED: wording.lapsed}.get(problem.end):
            ended.setdefault(template, []).append(problem)
    for template, same in began.items():
        for series in _series(same, lambda each: each.from_ms, _TOGETHER_MS):
            yield _problem_step(template, series, labels, series[0].from_ms, series[0].position)
    for template, same in ended.items():
        for series in _series(same, _end_ms, _TOGETHER_MS):
            yield _problem_step(template, series, labels, _end_ms(series[-1]), series[-1].end_position)


def _problem_step(
    template: str, problems: Sequence[Problem], labels: Labels, at_ms: int, position: Position | None
) -> Step:
    nodes = {each.node for each in problems if each.node is not None}
    shards = {each.shard for each in problems if each.shard is not None}
    return Step(
        at_ms=at_ms,
        text=labels.sentence(problem_clause(template, problems, labels)),
        position=position,
        subject=_subject("node", nodes) or _subject("shard", shards),
        is_over=all(each.to_ms is not None for each in problems),
    )


def _end_ms(problem: Problem) -> int:
    return problem.to_ms or problem.from_ms
