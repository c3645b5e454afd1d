"""What happened in an incident, step by step in the order of time. Each step has an event or a verdict behind it."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, TypeVar

from vizd.eventlog.window import CLOSED, SILENT
from vizd.incidents.absences import Absence, Turn
from vizd.incidents.incident import Step
from vizd.incidents.record import ABSENCE_RULES, RULES_BY_NAME, Problem, Record
from vizd.incidents.sentences import problem_clause
from vizd.insight.cases import LAPSED, OVER
from vizd.verdicts.phrases import Labels, shards_text
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["MAX_STEPS", "steps_of"]

MAX_STEPS, _MAX_FIRST_STEPS = 40, 20
"""The number of steps of an incident: the first ones, and the last ones."""
_MAX_NUMBERS = 100
"""The number of nodes or shards in the subject of a step."""
_NODES_TOGETHER_MS, _TOGETHER_MS = 2_000, 5_000
"""Changes of one kind that follow each other within this time are one step: those of nodes, and all others."""
_TURN_TEXTS: Mapping[str, str] = {
    CLOSED: "{node} disconnected",
    SILENT: "{node} stopped sending data",
    "suspected": "Swim suspected {node}",
    PARTITIONED: "{node} lost contact with other nodes",
    UNREACHABLE: "Swim confirmed that {node} did not answer",
    DEAD: "Swim confirmed {node} as dead",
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
    steps = [*_absence_steps(absences, labels), *_election_steps(absences, labels)]
    described = {each.node for each in record.absences}
    problems = [each for each in record.problems if each.rule not in ABSENCE_RULES or each.node not in described]
    explained = {each.shard for each in problems if each.rule == "shard-without-majority"}
    problems = [each for each in problems if each.rule != "shard-without-leader" or each.shard not in explained]
    steps += _problem_steps(problems, labels)
    steps = [*record.earlier_steps, *(each for each in steps if each.at_ms > record.earlier_ms)]
    steps.sort(key=lambda each: each.at_ms)
    omitted = max(0, len(steps) - MAX_STEPS)
    del steps[_MAX_FIRST_STEPS : _MAX_FIRST_STEPS + omitted]
    return steps, omitted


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
    return {kind: listed[0]} if len(listed) == 1 else {f"{kind}s": listed} if listed else {}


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
        wording = RULES_BY_NAME[problem.rule].wording
        began.setdefault(wording.began or wording.ended, []).append(problem)
        if template := {OVER: wording.over, LAPSED: wording.lapsed}.get(problem.end):
            ended.setdefault(template, []).append(problem)
    for by_template in (began, ended):
        time_ms: Callable[[Problem], int] = (lambda each: each.from_ms) if by_template is began else _end_ms
        for template, same in by_template.items():
            for series in _series(same, time_ms, _TOGETHER_MS):
                nodes = {each.node for each in series if each.node is not None}
                shards = {each.shard for each in series if each.shard is not None}
                shown = series[0 if by_template is began else -1]
                yield Step(
                    time_ms(shown),
                    labels.sentence(problem_clause(template, series, labels)),
                    shown.position if by_template is began else shown.end_position,
                    _subject("node", nodes) or _subject("shard", shards),
                    all(each.to_ms is not None for each in series),
                )


def _end_ms(problem: Problem) -> int:
    return problem.to_ms or problem.from_ms
