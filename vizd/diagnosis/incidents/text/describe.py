"""Makes the description of an incident that clients receive, from its record and the current verdicts.

While its problems last, an incident is described in the present tense. From their end on, it is described in the past
tense, although it stays open for some time.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import msgspec

from vizd.diagnosis.findings.case import OVER
from vizd.diagnosis.incidents.incident import (
    Advice,
    Effect,
    Headline,
    Impact,
    Incident,
    Outline,
)
from vizd.diagnosis.incidents.response.faults import ANY_LOSS, Fault, fault_of
from vizd.diagnosis.incidents.text.advice import past_advice, present_advice
from vizd.diagnosis.incidents.text.affected import AffectedShards
from vizd.diagnosis.incidents.text.cause import Cause, main_absences, past_cause, present_cause
from vizd.diagnosis.incidents.text.changes import current_changes, describe_change
from vizd.diagnosis.incidents.text.effects import (
    MAX_NUMBERS,
    effects_of,
    side_sentences,
    total_sentences,
    unopened_clauses,
)
from vizd.diagnosis.incidents.text.failed_disks import failed_disks
from vizd.diagnosis.incidents.text.node_advice import lost_majorities, may_be_locked_out
from vizd.diagnosis.incidents.text.sentences import problem_clause
from vizd.diagnosis.incidents.text.steps import steps_of
from vizd.diagnosis.incidents.text.titles import Text, past_text, present_text, recovery_text, recurrence_clause
from vizd.diagnosis.incidents.tracking.absence import EXPIRED, SUSPECTED, Absence
from vizd.diagnosis.incidents.tracking.disputes import disputed_nodes
from vizd.diagnosis.incidents.tracking.impact import impact_clauses, impact_of
from vizd.diagnosis.incidents.tracking.problem import (
    CRITICAL,
    RULES_BY_NAME,
    Problem,
    cause_of,
    group_by_rule,
    nodes_of,
    shards_of,
    worst,
)
from vizd.diagnosis.incidents.tracking.record import Measured, Record
from vizd.diagnosis.incidents.tracking.related import NOTICED_LATE_MS, TOGETHER_MS
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.phrases import MAX_LISTED
from vizd.diagnosis.verdicts.shards.shard_recovery import MAX_RECOVERY_MS
from vizd.diagnosis.verdicts.status import LEFT, PARTITIONED

__all__ = ["MAX_FINDINGS", "describe"]

# These two limits keep a version small, however many shards fail. ``Incident.omitted`` counts what they leave out.
_MAX_EFFECTS = 10
MAX_FINDINGS = 100

_HOLD_MS = 10_000
"""The summary keeps the sentences about a minor topic for this time: enough to read them and to look at a plot."""
_PARTITION_HOLD_MS = 4_000
"""The same for a partition that stops no writes. Gossip changes its sentences several times a second."""


class _Parts(NamedTuple):
    """The parts of an incident that depend on whether its problems last."""

    cause: str
    text: Text
    headline: Headline
    impact: Impact
    advice: tuple[Advice, ...]
    measured: Sequence[Measured]
    effects: Sequence[Effect] = ()


def describe(record: Record, cluster: Cluster, *, change: int = 0, is_open: bool = True) -> Incident:
    """Return an incident as it is now.

    :param change: the number of its version.
    :param is_open: false for its last version.
    """
    labels = cluster.members.labels
    # Not the current time, so that the description does not change only because time passes.
    at_ms = record.quiet_ms or record.changed_ms or 0
    absences = main_absences(record.absences, at_ms)
    cause = present_cause(record, absences, at_ms)
    if cause is None:
        parts = _past_parts(cluster, record, past_cause(record, absences, at_ms))
    else:
        parts = _present_parts(cluster, record, cause, absences)

    steps, omitted_steps = steps_of(record, absences, labels)
    findings = [problem.finding for problem in record.problems if problem.finding]
    nodes = _involved_nodes(record, absences)
    shards = _involved_shards(record, absences)
    omitted = {
        "findings": record.dropped_findings + len(findings[MAX_FINDINGS:]),
        "steps": record.dropped_steps + omitted_steps,
        "effects": len(parts.effects) - _MAX_EFFECTS,
        "nodes": len(nodes) - MAX_NUMBERS,
        "shards": len(shards) - MAX_NUMBERS,
        "actions": record.response.dropped_actions,
    }
    node_labels = labels.in_order(nodes[:MAX_NUMBERS]) if len(nodes) > MAX_LISTED else []
    loss_problems = _loss_problems(record)
    headline = replace(
        parts.headline,
        sentences=_further_sentences(loss_problems, parts, labels),
        worst=_worst_problem(record),
        losses=_losses(record, loss_problems),
        newest_losses=_newest_losses(loss_problems),
        named_losses=_named_losses(loss_problems),
        loss_title="" if is_open else _loss_title(loss_problems, labels),
    )
    # A shard that takes no writes makes the incident critical before its rule has a finding.
    severity = CRITICAL if headline.severity == CRITICAL else worst(record.rules)
    from_ms = record.from_ms
    if steps:
        from_ms = min(from_ms, steps[0].at_ms)
    to_ms = None if is_open else headline.ended_ms
    return Incident(
        id=record.id,
        severity=severity,
        title=labels.sentence(parts.text.title + parts.text.suffix, [absence.label for absence in absences]),
        rest=" ".join(headline.sentences),
        cause=parts.cause,
        open=is_open,
        from_ms=from_ms,
        to_ms=to_ms,
        steps=tuple(steps),
        effects=tuple(parts.effects[:_MAX_EFFECTS]),
        changes=tuple(describe_change(measured, labels) for measured in parts.measured),
        findings=tuple(findings[:MAX_FINDINGS]),
        nodes=tuple(nodes[:MAX_NUMBERS]),
        shards=tuple(shards[:MAX_NUMBERS]),
        sides=parts.text.sides,
        omitted={name: count for name, count in omitted.items() if count > 0},
        change=change,
        impact=parts.impact,
        headline=headline,
        advice=parts.advice,
        node_labels=tuple(node_labels),
        acknowledgement=record.response.acknowledgement_at(severity) if is_open else None,
        worsened_ms=record.response.worsened_ms,
        actions=record.response.actions,
    )


def _further_sentences(loss_problems: Sequence[Problem], parts: _Parts, labels: Labels) -> tuple[str, ...]:
    """Return the sentences after the title."""
    clauses = [clause for clause in parts.text.rest if clause]
    # The title names only one cause, and nobody can check the data of a loss that has no name.
    for rule, problems in group_by_rule(loss_problems):
        if rule.name != parts.cause:
            clauses.append(problem_clause(rule.wording.ended, problems, labels))
    if parts.impact.may_have_lost_data:
        clauses.append("writes may be lost")
    return tuple(map(labels.sentence, clauses))


def _involved_nodes(record: Record, absences: Sequence[Absence]) -> list[int]:
    """Return the nodes that an incident is about, without those that gossip has suspected for a moment."""
    away = {absence.node for absence in absences}
    only_suspected = {absence.node for absence in record.absences} - away
    with_problems = nodes_of(record.problems) - only_suspected
    return sorted(away | with_problems)


def _involved_shards(record: Record, absences: Sequence[Absence]) -> list[int]:
    shards = shards_of(record.problems) | record.stopped_shards | record.risk_shards
    for absence in absences:
        shards.update(absence.new_leaders)
    return sorted(shards)


# While a problem lasts.


def _present_parts(cluster: Cluster, record: Record, cause: Cause, absences: Sequence[Absence]) -> _Parts:
    lasting = record.lasting
    cause = cause._replace(absences=[_as_it_seems(cluster, absence) for absence in cause.absences])
    affected = AffectedShards.of_problems(cluster, lasting, cause.absences)
    rule, text = _present_rule_and_text(cluster, record, cause, absences, affected)
    impact = impact_of(record, cluster.statuses)
    refusals = cluster.token_refusals.clause if may_be_locked_out(cluster, cause.absences) else ""
    text = text._replace(rest=[*text.rest, recurrence_clause(cause, affected, impact), refusals])

    severity = CRITICAL if affected.stopped else worst(record.lasting_rules)
    is_urgent = severity == CRITICAL or affected.is_any_in_doubt
    hold_ms = 0 if is_urgent else _hold_ms(cause.absences, text)
    long_at_risk = affected.long_at_risk(with_failing=impact.may_have_failed_writes)
    at_risk_now = max(impact.at_risk_now, len(long_at_risk))
    critical = [problem for problem in lasting if problem.rule_class.severity == CRITICAL]
    down = nodes_of(problem for problem in critical if problem.traits.is_of_missing_node)
    # A node that has left can go missing only while the cluster starts after an orderly stop.
    is_starting = cluster.members.planned_start_ends_ms(cluster.members.evidence) is not None
    harmless_kinds = (PARTITIONED,) if is_starting else (PARTITIONED, LEFT)
    without_data = {absence.node for absence in cause.absences if absence.kind not in harmless_kinds}
    looping = nodes_of(problem for problem in lasting if problem.traits.explains_absence)
    effects = effects_of(cluster, affected, lasting, text.sides)
    disputed = disputed_nodes(record.absences, cluster.members)
    headline = Headline(
        clause=text.title,
        since_ms=text.since_ms,
        severity=severity,
        stake=affected.stake,
        hold_ms=hold_ms,
        totals=total_sentences(cluster, affected) or side_sentences(cluster, effects, text.sides),
        about_writes=cluster.members.labels.sentence(text.about_writes) if affected.stake else "",
        is_recurring=bool(affected.recurring),
        failed_disks=_failed_disks(cluster, affected, lasting),
        recurring_shards=tuple(sorted(affected.recurring)[:MAX_NUMBERS]),
        disputed_nodes=tuple(sorted(disputed)[:MAX_NUMBERS]),
        stops=affected.newest_stops(lasting, MAX_NUMBERS),
        down_nodes=tuple(sorted(down)),
        away_nodes=tuple(sorted(down | without_data)),
        looping_nodes=tuple(sorted(looping)),
        cut_nodes=tuple(absence.node for absence in text.absences if text.past_title),
        past_clause=text.past_title,
        problems=_current_problems(lasting),
        overdue_flushes=_overdue_flushes(record),
    )
    return _Parts(
        cause=rule,
        text=text,
        headline=headline,
        impact=replace(impact, at_risk_now=at_risk_now),
        advice=present_advice(
            cluster, lasting, cause.absences, text.sides, lost_majorities(cluster, affected), long_at_risk, disputed
        ),
        measured=current_changes(record.measured, cluster),
        effects=effects,
    )


def _as_it_seems(cluster: Cluster, absence: Absence) -> Absence:
    """Return an absence for the sentences about the present. Those about a frozen node must not blame the network."""
    if absence.kind == PARTITIONED and cluster.members.seems_frozen(absence.node):
        return msgspec.structs.replace(absence, kind=SUSPECTED)
    return absence


def _outline(problem: Problem) -> Outline:
    return Outline(*fault_of(problem), problem.rule_class.severity, problem.current_from_ms)


def _current_problems(lasting: Sequence[Problem]) -> tuple[Outline, ...]:
    outlines = (_outline(problem) for problem in lasting if not problem.has_ceased)
    # Of those that differ only in their start, the earliest comes last, and so stays.
    newest_first = sorted(outlines, key=lambda outline: -outline.from_ms)
    return tuple({(each.kind, each.node, each.severity): each for each in newest_first}.values())


def _failed_disks(cluster: Cluster, affected: AffectedShards, lasting: Sequence[Problem]) -> tuple[Outline, ...]:
    """Return the disks that can explain why shards or engines have stopped, and those that have failed with them."""
    stalled_nodes = nodes_of(problem for problem in lasting if problem.rule_class.stops_engine)
    troubled = {*affected.stopped, *affected.at_risk}

    def is_cause(disk: Problem) -> bool:
        return disk.node in stalled_nodes or bool(troubled & cluster.shards.affected_by(nodes_of([disk])))

    disks = list(failed_disks(cluster))
    causes = list(filter(is_cause, disks))

    def is_like_cause(disk: Problem) -> bool:
        return any(disk.rule == cause.rule and abs(disk.from_ms - cause.from_ms) <= TOGETHER_MS for cause in causes)

    return tuple(map(_outline, filter(is_like_cause, disks)))


def _worst_problem(record: Record) -> Outline | None:
    worst_problems = (problem for problem in record.problems if problem.rule_class.severity == record.severity)
    newest = max(worst_problems, key=lambda problem: problem.from_ms, default=None)
    return _outline(newest) if newest else None


def _loss_problems(record: Record) -> list[Problem]:
    return [problem for problem in record.problems if problem.may_have_lost_data]


def _losses(record: Record, loss_problems: Sequence[Problem]) -> tuple[Fault, ...]:
    losses = [fault_of(problem) for problem in loss_problems]
    for rule, is_unrecovered in record.dropped_losses.items():
        if rule in record.rules and (is_unrecovered or not RULES_BY_NAME[rule].traits.recovery_keeps_data):
            losses.append(ANY_LOSS)
    return tuple(dict.fromkeys(losses))


def _newest_losses(loss_problems: Sequence[Problem]) -> tuple[Outline, ...]:
    # A flush that is overdue has lost nothing yet.
    certain = (problem for problem in loss_problems if not problem.traits.recovery_keeps_data)
    dated = (problem for problem in certain if problem.traits.loses_data_at_start)
    oldest_first = sorted(map(_outline, dated), key=lambda outline: outline.from_ms)
    return tuple({(each.kind, each.node): each for each in oldest_first}.values())


def _named_losses(loss_problems: Sequence[Problem]) -> tuple[tuple[int | None, int | None], ...]:
    named: list[Problem] = []
    for _, problems in group_by_rule(loss_problems):
        # While a problem of its rule lasts, a title leaves out those that have ended.
        named += [problem for problem in problems if problem.to_ms is None] or problems
    return tuple(dict.fromkeys((problem.node, problem.shard) for problem in named))[-MAX_NUMBERS:]


def _loss_title(loss_problems: Sequence[Problem], labels: Labels) -> str:
    clauses = (problem_clause(rule.wording.ended, problems, labels) for rule, problems in group_by_rule(loss_problems))
    return labels.sentence("; ".join(clauses))


def _overdue_flushes(record: Record) -> tuple[str, ...]:
    """Return the keys of the flushes that may still finish; none if another one can't any more."""
    loss_problems = _loss_problems(record)
    flushes = [problem for problem in loss_problems if problem.traits.recovery_keeps_data]
    if any(problem.to_ms is not None for problem in flushes) or ANY_LOSS in _losses(record, loss_problems):
        return ()
    return tuple(problem.key for problem in flushes)


def _hold_ms(absences: Sequence[Absence], text: Text) -> int:
    """Return how long the summary keeps the sentences about a warning that does not affect writes."""
    kinds = {absence.kind for absence in absences} - {LEFT}
    if not kinds:
        return _HOLD_MS
    # A sentence about an absence is false as soon as the node is back, so it is held only if it has a past tense.
    stays_true = bool(text.past_title) or not text.absences
    return _PARTITION_HOLD_MS if kinds == {PARTITIONED} and stays_true else 0


def _present_rule_and_text(
    cluster: Cluster, record: Record, cause: Cause, absences: Sequence[Absence], affected: AffectedShards
) -> tuple[str, Text]:
    """Return the rule after which the incident is named now, and its sentences."""
    if not RULES_BY_NAME[cause.rule].traits.is_outage:
        return cause.rule, present_text(cluster, cause, affected)

    rule = _current_outage_rule(cluster, cause, affected)
    text = present_text(cluster, cause._replace(rule=rule), affected)
    # The shards recover some seconds after their nodes. The incident must not get another name for that time.
    # The same holds between two returns of a fault.
    may_be_recovering = not affected.stopped and affected.is_any_in_doubt
    if not text.absences and (may_be_recovering or affected.recurring):
        now_ms = cluster.time.now_ms
        original = past_cause(record, absences, now_ms)
        if _explains_outage(cluster, original, cause):
            original_text = past_text(cluster, record, original, impact=(), ended_ms=now_ms)
            return original.rule, recovery_text(cluster, original_text, affected)
    return rule, text


def _current_outage_rule(cluster: Cluster, cause: Cause, affected: AffectedShards) -> str:
    """Return the name of the rule about outages that fits the verdicts now.

    It can differ from the cause, because the problem of a shard lasts until the shard is known to take writes.
    """
    outages = [problem for problem in cause.problems if problem.traits.is_outage]
    if affected.stopped:
        reasons = {cluster.statuses.shards[shard].writes_reason for shard in affected.stopped}
        fitting = [problem for problem in outages if problem.traits.writes_reason in reasons]
    else:
        # The rule about shards at risk has no reason of its own.
        fitting = [problem for problem in outages if problem.traits.writes_reason is None]
    return cause_of(fitting) if fitting else cause.rule


def _explains_outage(cluster: Cluster, original: Cause, outage: Cause) -> bool:
    """Return whether a cause that has ended still explains an outage: its shards are recovering, and not hit anew."""
    # A node that is away again belongs to another incident. Its first absence must not be called ended meanwhile.
    if any(cluster.members.is_away(absence.node) for absence in original.absences if absence.end):
        return False
    ends_ms = [absence.end.at_ms for absence in original.absences if absence.end]
    failures = [problem for problem in original.problems if not problem.traits.is_outage]
    ends_ms += [problem.to_ms for problem in failures if problem.to_ms is not None]
    if not ends_ms or cluster.time.now_ms - max(ends_ms) > MAX_RECOVERY_MS:
        return False
    evidence = cluster.shards.evidence
    troubles_ms = [evidence[shard].trouble_ms for shard in shards_of(outage.problems) if shard in evidence]
    # Between two returns of a fault, no shard is in trouble.
    starts_ms = list(filter(None, troubles_ms)) or [problem.current_from_ms for problem in outage.problems]
    return min(starts_ms) <= max(ends_ms) + NOTICED_LATE_MS


# After the problems have ended.


def _has_expired(record: Record) -> bool:
    """Return whether a problem has ended only because there is no further evidence of it."""
    if any(absence.has_ended_as(EXPIRED) for absence in record.absences):
        return True
    # Writes that have failed because shards had stopped end with that outage.
    critical = [problem for problem in record.problems if problem.rule_class.severity == CRITICAL]
    last_ends = {each.key: each.end for each in critical if each.harms_writes_of_node or each.traits.course}
    return not record.stopped_shards and any(end != OVER for end in last_ends.values())


def _past_parts(cluster: Cluster, record: Record, cause: Cause) -> _Parts:
    # A lesser problem that has ended later does not make the incident longer.
    worst_problems = [problem for problem in record.problems if problem.rule_class.severity == record.severity]
    last_problem = max((*cause.problems, *worst_problems), key=lambda each: (each.to_ms or 0, each.is_end_unknown))
    ended_ms = last_problem.to_ms or 0
    impact = impact_of(record, cluster.statuses)
    text = past_text(cluster, record, cause, impact=list(impact_clauses(impact)), ended_ms=ended_ms)
    if last_problem.is_end_unknown:
        text = text._replace(rest=[*text.rest, "the exact end is not known, because the daemon did not run for a time"])
    returned = {absence.node for absence in record.absences}
    unopened = " ".join(map(cluster.members.labels.sentence, unopened_clauses(cluster, returned)))
    headline = Headline(
        clause=text.title,
        since_ms=text.since_ms,
        ended_ms=ended_ms,
        lasted_ms=text.lasted_ms,
        is_notable=text.is_notable,
        has_timed_out=bool(unopened) or impact.is_recovery_unknown or _has_expired(record),
        away_nodes=(),
        problems=(),
        is_end_unknown=last_problem.is_end_unknown,
    )
    check = past_advice(cluster, cause.rule, cause.problems, text.absences)
    advice = (Advice(unopened), check) if unopened else (check,)
    return _Parts(cause=cause.rule, text=text, headline=headline, impact=impact, advice=advice, measured=record.peaks)
