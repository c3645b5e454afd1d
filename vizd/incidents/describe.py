"""Makes the version of an incident that clients receive, from its record and the current verdicts."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from vizd.incidents.absences import Absence
from vizd.incidents.advice import past_advice, present_advice
from vizd.incidents.cause import Cause, past_cause, present_cause
from vizd.incidents.effects import MAX_NUMBERS, AffectedShards, other_effects
from vizd.incidents.impact import impact_clauses, impact_of
from vizd.incidents.incident import Advice, Effect, Headline, Impact, Incident
from vizd.incidents.measurements import current_changes, describe_change
from vizd.incidents.record import CRITICAL, RULES_BY_NAME, Measured, Record, worst
from vizd.incidents.sentences import main_absences
from vizd.incidents.steps import steps_of
from vizd.incidents.titles import Text, past_text, present_text, recovery_text
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.shard_writes import MAX_RECOVERY_MS
from vizd.verdicts.status import LEFT, PARTITIONED

__all__ = ["describe"]

MAX_EFFECTS = 10
_MAX_FINDINGS = 100
_HOLD_MS = 10_000
"""The summary keeps the sentences about a lesser problem for this time: enough to read them and to look at a plot."""
_PARTITION_HOLD_MS = 4_000
"""The same for a partition that stops no writes. It is shorter, because the end of a partition is known at once."""


class _Tense(NamedTuple):
    """The parts of an incident that differ between the time in which its problems last, and the time after."""

    cause: str
    text: Text
    headline: Headline
    advice: tuple[Advice, ...]
    measured: Sequence[Measured]
    effects: Sequence[Effect] = ()


def describe(record: Record, cluster: Cluster, change: int, *, is_open: bool = True) -> Incident:
    """Return an incident as it is now.

    :param change: see ``Incident``.
    """
    labels = cluster.members.labels
    at_ms = record.quiet_ms or record.changed_ms or 0
    absences = main_absences(record.absences, at_ms)
    impact = impact_of(record, cluster.statuses)
    if cause := present_cause(record, absences, at_ms):
        affected = AffectedShards.by(cluster, record.lasting, cause.absences)
        impact = replace(impact, at_risk_now=max(impact.at_risk_now, affected.count_long_at_risk()))
        tense = _present(cluster, record, cause, absences, affected)
    else:
        tense = _past(cluster, record, past_cause(record, absences, at_ms), impact)
    rest = [*tense.text.rest, "writes may be lost" if impact.may_have_lost_data else ""]
    steps, omitted_steps = steps_of(record, absences, labels)
    findings = [each.finding for each in record.problems if each.finding]
    nodes = _nodes_of(record, absences)
    shards = _shards_of(record, absences)
    omitted = {
        "findings": len(findings) - _MAX_FINDINGS,
        "steps": record.dropped + omitted_steps,
        "effects": len(tense.effects) - MAX_EFFECTS,
        "nodes": len(nodes) - MAX_NUMBERS,
        "shards": len(shards) - MAX_NUMBERS,
    }
    return Incident(
        id=record.id,
        severity=CRITICAL if tense.headline.severity == CRITICAL else worst(record.rules),
        title=labels.sentence(tense.text.title + tense.text.suffix),
        rest=" ".join(labels.sentence(each) for each in rest if each),
        cause=tense.cause,
        open=is_open,
        from_ms=min((record.from_ms, *(each.at_ms for each in steps[:1]))),
        to_ms=None if is_open else tense.headline.ended_ms,
        steps=tuple(steps),
        effects=tuple(tense.effects[:MAX_EFFECTS]),
        changes=tuple(describe_change(each, labels) for each in tense.measured),
        findings=tuple(findings[:_MAX_FINDINGS]),
        nodes=tuple(nodes[:MAX_NUMBERS]),
        shards=tuple(shards[:MAX_NUMBERS]),
        sides=tense.text.sides,
        omitted={name: count for name, count in omitted.items() if count > 0},
        change=change,
        impact=impact,
        headline=tense.headline,
        advice=tense.advice,
    )


def _nodes_of(record: Record, absences: Sequence[Absence]) -> list[int]:
    """Return the nodes that an incident is about, without those that gossip has suspected for a moment."""
    away = {each.node for each in absences}
    only_suspected = {each.node for each in record.absences} - away
    with_problems = {each.node for each in record.problems if each.node is not None}
    return sorted(away | with_problems - only_suspected)


def _shards_of(record: Record, absences: Sequence[Absence]) -> list[int]:
    shards = {each.shard for each in record.problems if each.shard is not None}
    return sorted(shards.union(record.stopped_shards, record.risk_shards, *(each.new_leaders for each in absences)))


def _present(
    cluster: Cluster, record: Record, cause: Cause, absences: Sequence[Absence], affected: AffectedShards
) -> _Tense:
    lasting = record.lasting
    if RULES_BY_NAME[cause.rule].is_outage:
        cause = cause._replace(rule=_current_outage_rule(cluster, cause, affected))
    text = present_text(cluster, cause, affected)
    if RULES_BY_NAME[cause.rule].is_outage and not text.absences and affected.clause() and not affected.stopped:
        # The shards take some seconds longer than their nodes. The incident must not get another name for that time.
        original = past_cause(record, absences, cluster.time.now_ms)
        if _has_just_ended(original, cluster.time.now_ms):
            text = recovery_text(past_text(cluster, record, original, (), cluster.time.now_ms), affected)
            cause = cause._replace(rule=original.rule)
    severity = CRITICAL if affected.stopped else worst(record.lasting_rules)
    headline = Headline(
        clause=text.title,
        since_ms=text.since_ms,
        severity=severity,
        stake=affected.stake,
        hold_ms=0 if severity == CRITICAL or affected.clause() else _hold_ms(cause.absences),
    )
    return _Tense(
        cause=cause.rule,
        text=text,
        headline=headline,
        advice=present_advice(cluster, lasting, cause.absences, text.sides, affected.outage()),
        measured=current_changes(record.measured, cluster),
        effects=[*affected.effects(), *other_effects(cluster, lasting, text.sides)],
    )


def _has_just_ended(cause: Cause, now_ms: int) -> bool:
    """Return whether an outage had a cause that ended so recently that the shards may still be recovering."""
    ends_ms = [each.end.at_ms for each in cause.absences if each.end]
    ends_ms += [each.to_ms for each in cause.problems if each.to_ms is not None and not each.traits.is_outage]
    return bool(ends_ms) and now_ms - max(ends_ms) <= MAX_RECOVERY_MS


def _current_outage_rule(cluster: Cluster, cause: Cause, affected: AffectedShards) -> str:
    """Return the rule that fits the verdicts now. The problem of a shard lasts until it is known to take writes."""
    reasons = {cluster.statuses.shards[each].writes_reason for each in affected.stopped}
    rules = sorted({each.traits for each in cause.problems if each.traits.is_outage}, key=lambda each: each.precedence)
    if reasons:
        fitting = [each for each in rules if each.writes_reason in reasons]
    else:
        fitting = [each for each in rules if each.writes_reason is None]
    return fitting[0].name if fitting else cause.rule


def _hold_ms(absences: Sequence[Absence]) -> int:
    """Return how long the summary keeps the sentences about a warning that does not affect writes."""
    kinds = {each.kind for each in absences} - {LEFT}
    if not kinds:
        return _HOLD_MS
    return _PARTITION_HOLD_MS if kinds == {PARTITIONED} else 0


def _past(cluster: Cluster, record: Record, cause: Cause, impact: Impact) -> _Tense:
    # A lesser problem that has ended later does not make the incident longer.
    counted = [*cause.problems, *(each for each in record.problems if each.traits.severity == record.severity)]
    ended_ms = max(each.to_ms or 0 for each in counted)
    text = past_text(cluster, record, cause, list(impact_clauses(impact)), ended_ms)
    headline = Headline(
        clause=text.title,
        since_ms=text.since_ms,
        ended_ms=ended_ms,
        lasted_ms=text.lasted_ms,
        is_notable=text.is_notable,
        has_timed_out=any(each.end and each.end.kind == "expired" for each in record.absences),
    )
    advice = past_advice(cluster.members.labels, cause.rule, cause.problems, text.absences)
    return _Tense(cause.rule, text, headline, (advice,), record.peaks)
