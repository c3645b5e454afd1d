"""Makes the version of an incident that clients receive, from its record and the current verdicts."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from vizd.eventlog.window import CLOSED, SILENT
from vizd.incidents.absences import Absence
from vizd.incidents.effects import MAX_NUMBERS, AffectedShards, other_effects, shard_count
from vizd.incidents.incident import Effect, Headline, Impact, Incident
from vizd.incidents.measurements import describe_change
from vizd.incidents.record import ABSENCE_RULES, RULES_BY_NAME, WRITES_RULES, Problem, Record, cause_of, worst
from vizd.incidents.sentences import absence_clause, main_absences, past_kind, problem_clause, sides_of
from vizd.incidents.steps import steps_of
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.phrases import duration_text, inflected
from vizd.verdicts.reports import Link, Sides
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["MAX_EFFECTS", "describe"]

MAX_EFFECTS = 10
_MAX_FINDINGS = 100
_DOUBTS = {
    UNREACHABLE: "[it is|they are] down, frozen or cut off",
    CLOSED: "[it has|they have] not come back",
    SILENT: "[it|they] may still work",
}
"""What is known about nodes that send no data, by the kind of their absence."""


class _Text(NamedTuple):
    """The sentences about an incident, as clauses.

    :ivar suffix: the end of the title, which the summary does not repeat.
    """

    headline: Headline
    rest: list[str]
    sides: Sides = ()
    suffix: str = ""


def describe(record: Record, cluster: Cluster, change: int, *, is_open: bool = True) -> Incident:
    """Return an incident as it is now.

    :param change: see ``Incident``.
    """
    labels, lasting = cluster.members.labels, [each for each in record.problems if each.to_ms is None]
    cause = cause_of(record.lasting_rules or {each.rule for each in record.problems})
    effects: list[Effect] = []
    severity = record.severity if is_open else worst(record.rules)
    main = main_absences(record.absences, record.quiet_ms or record.changed_ms or 0)
    if lasting:
        absences = [each for each in main if each.end is None]
        affected = AffectedShards(cluster, _shards_of(cluster, lasting, absences))
        text = _present_text(cluster, cause, lasting, absences, affected)
        effects = [*affected.effects(), *other_effects(cluster, lasting, text.sides)]
        severity = "critical" if affected.stopped else severity
    else:
        text = _past_text(cluster, cause, record, main)
    may_have_lost_data = any(RULES_BY_NAME[each].may_lose_data for each in record.rules)
    rest = [*text.rest, "writes may be lost" if may_have_lost_data else ""]
    steps, omitted_steps = steps_of(record, main, labels)
    findings = [each.finding for each in record.problems if each.finding]
    minor = {each.node for each in record.absences} - {each.node for each in main}
    nodes = sorted(
        {each.node for each in record.problems if each.node is not None}.union(each.node for each in main) - minor
    )
    shards = {each.shard for each in record.problems if each.shard is not None}
    shards.update(record.stopped_shards, *(each.new_leaders for each in main))
    omitted = {
        "findings": len(findings) - _MAX_FINDINGS,
        "steps": record.dropped + omitted_steps,
        "effects": len(effects) - MAX_EFFECTS,
        "nodes": len(nodes) - MAX_NUMBERS,
        "shards": len(shards) - MAX_NUMBERS,
    }
    return Incident(
        id=record.id,
        severity=severity,
        title=labels.sentence(text.headline.clause + text.suffix),
        rest=" ".join(labels.sentence(each) for each in rest if each),
        cause=cause,
        open=is_open,
        from_ms=min((record.from_ms, *(each.at_ms for each in steps[:1]))),
        to_ms=None if is_open else text.headline.ended_ms,
        steps=tuple(steps),
        effects=tuple(effects[:MAX_EFFECTS]),
        changes=tuple(describe_change(each, labels) for each in (record.measured if lasting else record.peaks)),
        findings=tuple(findings[:_MAX_FINDINGS]),
        nodes=tuple(nodes[:MAX_NUMBERS]),
        shards=tuple(sorted(shards)[:MAX_NUMBERS]),
        sides=text.sides,
        omitted={name: count for name, count in omitted.items() if count > 0},
        change=change,
        impact=Impact(len(record.stopped_shards), record.no_writes_ms, may_have_lost_data, record.stopped_ms),
        headline=text.headline,
    )


def _shards_of(cluster: Cluster, lasting: Sequence[Problem], absences: Sequence[Absence]) -> set[int]:
    """Return the shards whose writes the problems can stop."""
    nodes = {each.node for each in lasting if each.rule == "fsync-stopped" and each.node is not None}
    shards = {each.shard for each in lasting if each.shard is not None}
    return shards | cluster.shards.affected_by(nodes.union(each.node for each in absences))


def _is_about_absences(cause: str, absences: Sequence[Absence], sides: Sides) -> bool:
    """Return whether the title describes the absences. Repeated partitions explain why nodes are flapping."""
    return bool(absences) and (cause in (*ABSENCE_RULES, *WRITES_RULES) or (cause == "swim-flapping" and bool(sides)))


# While a problem lasts.


def _present_text(
    cluster: Cluster, cause: str, lasting: Sequence[Problem], absences: Sequence[Absence], affected: AffectedShards
) -> _Text:
    labels, writes = cluster.members.labels, affected.clause()
    absences = [each for each in absences if each.kind != LEFT or writes]
    links = set(_current_links(cluster, absences))
    sides = sides_of(links)
    if _is_about_absences(cause, absences, sides):
        headline = Headline(absence_clause(absences, links, labels, is_past=False), _newest_begin_ms(absences))
        if affected.stopped:
            return _Text(headline, [writes], sides)
        shards = writes or _new_leaders(cluster, absences)
        # Nodes that only seem partitioned may be frozen, and their shards about to notice it.
        if not shards and not links and cluster.statuses.count_shards("yes") == len(cluster.statuses.shards) > 0:
            shards = "all shards take writes"
        return _Text(headline, [_doubt(absences), shards], sides)
    problems, wording = [each for each in lasting if each.rule == cause], RULES_BY_NAME[cause].wording
    template, rest = wording.title, problem_clause(wording.rest, problems, labels)
    if all(each.has_ceased for each in problems):
        template, rest = wording.ended, ""
    if cause in WRITES_RULES:
        stopped = set(affected.stopped)
        if still := [each for each in problems if each.shard in stopped]:
            problems = still
            writes = inflected("[it takes|they take] no writes", len(still)) if len(still) == len(stopped) else writes
        else:
            template = wording.ended
    elif not affected.stopped and RULES_BY_NAME[cause].stops_engine:
        writes = ""  # The title says more.
    headline = Headline(problem_clause(template, problems, labels), min(each.from_ms for each in problems))
    return _Text(headline, [writes] if affected.stopped else [rest, writes])


def _newest_begin_ms(absences: Sequence[Absence]) -> int:
    """Return since when all the worst absences last."""
    dead = [each for each in absences if each.kind in (DEAD, UNREACHABLE)]
    return max(each.began_ms for each in dead or absences)


def _current_links(cluster: Cluster, absences: Sequence[Absence]) -> Iterator[Link]:
    """Yield the broken links between partitioned nodes and talking ones."""
    members = cluster.members
    for absence in absences:
        if absence.kind == PARTITIONED:
            yield from (
                (each, absence.node) for each in members.reports.about(absence.node) if members.is_talking(each)
            )
            yield from ((absence.node, each) for each in members.reports.by(absence.node) if members.is_talking(each))


def _doubt(absences: Sequence[Absence]) -> str:
    """Return what is not known about nodes that send no data."""
    first, *others = {each.kind for each in absences}
    return "" if others else inflected(_DOUBTS.get(first, ""), len(absences))


def _new_leaders(cluster: Cluster, absences: Sequence[Absence], *, is_past: bool = False) -> str:
    """Return how many shards have elected other leaders in place of these nodes; an empty string if none has."""
    count = len(set().union(*(each.new_leaders for each in absences)))
    if not count:
        return ""
    nodes = {each.node for each in absences}
    owner = inflected("[its|their]", len(nodes))
    if is_past or any(cluster.statuses.shards_by_leader[node] for node in nodes):
        shards = f"{count:,} of {owner} shards"
    else:
        shards = f"{owner} {count:,} shards" if count > 1 else f"{owner} shard"
    return inflected(f"{shards} {'got' if is_past else '[has|have]'} [a new leader|new leaders]", count)


# After all problems have ended.


def _past_text(cluster: Cluster, cause: str, record: Record, absences: Sequence[Absence]) -> _Text:
    labels, ended_ms = cluster.members.labels, max(each.to_ms or 0 for each in record.problems)
    links = set[Link]().union(*(each.links for each in absences if past_kind(each) == PARTITIONED))
    if sides_of(links) and not any(reporter == each.node for each in absences for reporter, _ in each.links):
        links = set()  # These nodes were missed one after another. No node missed others while it was missed itself.
    sides, impact = sides_of(links), ""
    if count := len(record.stopped_shards):
        impact = shard_count(f"{{shards}} took no writes for [|up to ]{duration_text(record.no_writes_ms)}", count)
    if _is_about_absences(cause, absences, sides):
        kinds = {past_kind(each) for each in absences}
        clause = absence_clause(absences, links, labels, is_past=True)
        of_cause = [each for each in absences if past_kind(each) == DEAD] or absences
        longest = max(of_cause, key=lambda each: (each.end.at_ms if each.end else ended_ms) - each.began_ms)
        lasted_ms = (longest.end.at_ms if longest.end else ended_ms) - longest.began_ms
        removed = list(_removals(cluster, absences))
        if removed or (len(absences) > 1 and all(each.is_restart for each in absences)):
            lasted_ms = 0
        has_length = lasted_ms >= 1_000 and len(absences) == 1 and kinds <= {UNREACHABLE, SILENT}
        return _Text(
            Headline(clause, longest.since_ms, ended_ms, lasted_ms, is_notable=bool(removed or impact)),
            [impact or _new_leaders(cluster, absences, is_past=True), *removed],
            sides,
            f" for {duration_text(lasted_ms)}" if has_length else "",
        )
    problems, wording = [each for each in record.problems if each.rule == cause], RULES_BY_NAME[cause].wording
    longest_problem = max(problems, key=lambda each: (each.to_ms or 0) - each.from_ms)
    from_ms, to_ms = longest_problem.from_ms, longest_problem.to_ms or 0
    headline = Headline(
        problem_clause(wording.ended, problems, labels), from_ms, ended_ms, to_ms - from_ms, bool(impact)
    )
    return _Text(headline, [impact or problem_clause(wording.ended_rest, problems, labels)])


def _removals(cluster: Cluster, absences: Sequence[Absence]) -> Iterator[str]:
    """Yield which nodes have not come back, and are no members any more."""
    labels, away = cluster.members.labels, duration_text(cluster.members.forget_after_ms)
    for kind, template in (
        ("forgotten", "an operator has removed {node} from the members"),
        ("expired", f"{{node}} [has|have] sent no data for {away}, and [is|are] no longer counted"),
    ):
        if nodes := {each.node for each in absences if each.end and each.end.kind == kind}:
            yield labels.clause(template, nodes)
