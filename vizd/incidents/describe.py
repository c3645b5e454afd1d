"""Makes the version of an incident that clients receive, from its record and the current verdicts."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

from vizd.eventlog.window import CLOSED, SILENT
from vizd.incidents.absences import Absence, Turn
from vizd.incidents.advice import Outage, past_advice, present_advice
from vizd.incidents.incident import Effect, Headline, Impact, Incident, Step
from vizd.incidents.measurements import current_changes, describe_change
from vizd.incidents.record import ABSENCE_RULES, RULES_BY_NAME, WRITES_RULES, Problem, Record, cause_of, worst
from vizd.incidents.sentences import absence_clause, main_absences, past_kind, problem_clause, sides_of
from vizd.insight.cases import LAPSED, OVER
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.phrases import MAX_LISTED, Labels, duration_text, inflected, shard_count, shards_text
from vizd.verdicts.reports import Link, Sides
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["describe", "MAX_STEPS", "steps_of", "AffectedShards"]

MAX_NUMBERS = 1_000
"""The number of nodes or shards in a list. Sentences count all."""
_IN_DOUBT = ("leader-unseen", "majority-unseen", "stalled")
_SIDE_NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"


def _effect(text: str, shards: Iterable[int], nodes: Iterable[int] = ()) -> Effect:
    return Effect(text, tuple(sorted(shards)[:MAX_NUMBERS]), tuple(sorted(nodes)[:MAX_NUMBERS]))


class AffectedShards:
    """Some shards by their verdicts.

    :ivar stopped: those that take no writes, unless their nodes have all left in order.
    :ivar electing: those that wait for an election.
    :ivar in_doubt: those of which a failure makes it unknown whether they take writes.
    """

    def __init__(self, cluster: Cluster, shards: Iterable[int]) -> None:
        self._cluster = cluster
        self._alike: dict[tuple[str, tuple[int, ...]], list[int]] = {}
        for number in sorted(shards):
            if status := cluster.statuses.shards.get(number):
                self._alike.setdefault((status.writes_reason, status.replicas), []).append(number)
        self.stopped = self._with_reason("no-majority", "no-leader")
        self.electing = self._with_reason("electing")
        self.in_doubt = self._with_reason(*_IN_DOUBT)

    def _with_reason(self, *reasons: str) -> list[int]:
        return [each for (reason, _), shards in self._alike.items() if reason in reasons for each in shards]

    def clause(self) -> str:
        """Return the worst that can be said about their writes; an empty string if all take writes."""
        if self.stopped:
            return shard_count("{shards} [takes|take] no writes", len(self.stopped))
        if self.in_doubt:
            count = len(self.in_doubt) + len(self.electing)
            return shard_count("it is not known whether {shards} [takes|take] writes", count)
        return shard_count("{shards} [has|have] no leader yet", len(self.electing)) if self.electing else ""

    def effects(self) -> Iterator[Effect]:
        """Yield the effects on their writes and replicas, the worst first."""
        by_count = self._by_replicas()
        for (reason, left, size), (shards, down) in by_count:
            if reason == "no-majority":
                text = f"{{shards}} [has|have] {left} of {size} replicas and [takes|take] no writes."
                yield _effect(shard_count(text, len(shards)), shards, down)
        for text, shards in (
            ("{shards} [has|have] no leader and [takes|take] no writes.", self._with_reason("no-leader")),
            ("It is not known whether {shards} [takes|take] writes.", self.in_doubt + self.electing),
        ):
            if shards:
                yield _effect(shard_count(text, len(shards)), shards)
        for (reason, left, size), (shards, down) in by_count:
            if reason == "majority" and size // 2 < left < size:
                text = f"{{shards}} [has|have] {left} of {size} replicas."
                text += " If one more fails, [it stops|they stop] taking writes." if left == size // 2 + 1 else ""
                yield _effect(shard_count(text, len(shards)), shards, down)

    def outage(self) -> Outage:
        """Return those without a majority. Only replicas that are up and store writes count for a new one."""
        cluster, stopped, choices = self._cluster, self._with_reason("no-majority"), list[set[int]]()
        for (reason, _), shards in self._alike.items():
            if reason == "no-majority":
                evidence = cluster.shards.evidence
                quorum = cluster.shards.judge.quorum_of(evidence[shards[0]])
                stalled = set(quorum.stalled).union(*(evidence[each].stalled for each in shards))
                working = set(filter(cluster.members.is_up, quorum.voters)) - stalled
                choices.append({node for node in quorum.gone if quorum.is_majority(working | {node})})
        were_led = all(cluster.statuses.shards[each].term is not None for each in stopped)
        return Outage(len(stopped), set.intersection(*choices) if choices else set(), were_led)

    def _by_replicas(self) -> list[tuple[tuple[str, int, int], tuple[list[int], set[int]]]]:
        """Return the shards and the nodes that they miss, by the reason, the replicas that are left, and all."""
        cluster, found = self._cluster, dict[tuple[str, int, int], tuple[list[int], set[int]]]()
        for (reason, _), shards in self._alike.items():
            shard = cluster.shards.evidence[shards[0]]
            quorum, nodes = cluster.shards.judge.quorum_of(shard), cluster.statuses.nodes
            down = [
                *quorum.gone,
                *(each for each in quorum.unseen if each in nodes and nodes[each].verdict == UNREACHABLE),
            ]
            left = quorum.possible if reason == "no-majority" else quorum.size - shard.group.forgotten - len(down)
            all_shards, all_down = found.setdefault((reason, left, quorum.size), ([], set()))
            all_shards += shards
            all_down.update(down)
        return sorted(found.items(), key=lambda each: each[0])


def other_effects(cluster: Cluster, lasting: Sequence[Problem], sides: Sides) -> Iterator[Effect]:
    """Yield the engines whose writes wait, what the sides of a partition lead, and the shards of slow leaders."""
    labels, by_node = cluster.members.labels, dict[int, set[int]]()
    lasting = [each for each in lasting if not each.has_ceased]
    for each in lasting:
        if each.rule in ("stall-without-compaction", "write-pressure") and None not in (each.node, each.shard):
            by_node.setdefault(each.node or 0, set()).add(each.shard or 0)
    for node, waiting in sorted(by_node.items()):
        yield _effect(f"Writes to {shards_text(waiting)} on {labels[node]} wait.", waiting, (node,))
    for name, side in zip(_SIDE_NAMES, sides, strict=False):
        led = [shard for node in side for shard in cluster.shards.led_by(node)]
        yield _effect(shard_count(f"Side {name} ({labels.text(side)}) leads {{shards}}.", len(led)), led, side)
    slow = sorted(each.node for each in lasting if each.rule == "fsync-slow" and each.node is not None)
    for node in slow[:MAX_LISTED]:
        if led := cluster.shards.led_by(node):
            yield _effect(f"Writes to {shards_text(led)} may be slow: {labels[node]} is the leader.", led, (node,))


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
        if cause in WRITES_RULES and affected.stopped and not cluster.statuses.shards_by_reason["no-majority"]:
            cause = WRITES_RULES[1] if WRITES_RULES[1] in record.lasting_rules else cause
        text = _present_text(cluster, cause, lasting, absences, affected)
        effects = [*affected.effects(), *other_effects(cluster, lasting, text.sides)]
        severity = "critical" if affected.stopped else severity
        advice = present_advice(cluster, lasting, absences, text.sides, affected.outage())
    else:
        text = _past_text(cluster, cause, record, main)
        described = main if _is_about_absences(cause, main, text.sides) else ()
        advice = (past_advice(labels, cause, record.problems, described),)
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
    measured = current_changes(record.measured, cluster) if lasting else record.peaks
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
        changes=tuple(describe_change(each, labels) for each in measured),
        findings=tuple(findings[:_MAX_FINDINGS]),
        nodes=tuple(nodes[:MAX_NUMBERS]),
        shards=tuple(sorted(shards)[:MAX_NUMBERS]),
        sides=text.sides,
        omitted={name: count for name, count in omitted.items() if count > 0},
        change=change,
        impact=Impact(
            len(record.stopped_shards),
            record.no_writes_ms,
            may_have_lost_data,
            record.stopped_ms,
            stopped_now=len(affected.stopped) if lasting else 0,
        ),
        headline=text.headline,
        advice=advice,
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
            if cause == "shard-without-leader" and _is_no_shard_led(cluster):
                template = "no shard has a leader"
            elif len(still) == len(stopped):
                writes = inflected("[it takes|they take] no writes", len(still))
        else:
            template = wording.ended
    elif not affected.stopped and RULES_BY_NAME[cause].stops_engine:
        writes = ""  # The title says more.
    headline = Headline(problem_clause(template, problems, labels), min(each.from_ms for each in problems))
    return _Text(headline, [writes] if affected.stopped else [rest, writes])


def _is_no_shard_led(cluster: Cluster) -> bool:
    """Return whether there are several shards, and each has no leader or is open on too few nodes to have one."""
    statuses = cluster.statuses
    leaderless = sum(statuses.shards_by_reason[each] for each in ("no-leader", "partly-open", "not-open"))
    return leaderless == len(statuses.shards) > 1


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
