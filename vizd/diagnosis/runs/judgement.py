"""The result of a run: its problems, and the doubts whether it had further ones. It has passed if it has neither."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from vizd.diagnosis.engines.fold import Storage
from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rules.publisher_streams import DaemonLate, NodeLossy
from vizd.diagnosis.findings.rules.shard_writes import ShardAtRisk
from vizd.diagnosis.findings.rules.watching import WatchFailing
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.tracking.problem import RULES_BY_NAME
from vizd.diagnosis.runs.criteria import Criteria
from vizd.diagnosis.runs.last_nodes import absent_nodes, unheard_nodes
from vizd.diagnosis.runs.missing_data import Recording, missing_data
from vizd.diagnosis.runs.pending import MAX_WAIT_MS, Awaited, doubts_at_end
from vizd.diagnosis.runs.problems import problems_of
from vizd.diagnosis.runs.run import Run
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.phrases import MAX_LISTED, duration_text, inflected, joined, shards_text

__all__ = ["Judgement", "judge_run"]

_OF_OBSERVER = (DaemonLate.name, NodeLossy.name, WatchFailing.name)
"""These rules are about the observation of the cluster, so their findings are doubts."""
_FIRST_ANSWER_MS = 5_000
"""A watcher's stream for a node opens within this time of the first answer of its address."""


@dataclass(slots=True)
class Judgement:
    """
    :ivar problems: the findings and crashes that fail the run, the oldest first.
    :ivar tolerated: those that ``Criteria`` excepts.
    :ivar doubts: a sentence for each reason why a problem may have gone unnoticed.
    :ivar pending: a sentence for each condition that can still change the result. It is final if there is none.
    """

    problems: list[Finding] = field(default_factory=list)
    tolerated: list[Finding] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)
    pending: list[str] = field(default_factory=list)


def judge_run(
    run: Run,
    recording: Recording,
    criteria: Criteria,
    *,
    insight: Insight,
    storage: Storage,
    incidents: Incidents,
    awaited: Awaited | None = None,
    has_timed_out: bool = False,
) -> Judgement:
    """Judge a run by what the folds know now.

    :param awaited: what was pending at the end; ``None`` for a file, and for an end in the past.
    :param has_timed_out: that has been awaited for ``MAX_WAIT_MS``, so what is left is a doubt.
    """
    judgement = Judgement(doubts=[*missing_data(run, recording, insight, incidents), *_too_few_nodes(run, criteria)])
    for problem in problems_of(run, insight, awaited.finding_ids if awaited else ()):
        is_excepted = criteria.excepts(problem.rule, problem.severity, problem.subject.get("node"))
        if is_excepted and not _has_done_harm(problem, incidents):
            judgement.tolerated.append(problem)
        elif problem.rule not in _OF_OBSERVER:
            judgement.problems.append(problem)
        elif not _has_awaited_start(problem, insight.cluster):
            judgement.doubts.append(f"{problem.detail} [{problem.rule}]")
    if at_risk := {each.subject["shard"] for each in judgement.tolerated if each.rule == ShardAtRisk.name}:
        judgement.doubts.append(f"For some time, {shards_text(at_risk)} may have taken no writes.")
    # A problem decides the result already, and may explain the state at the end.
    if judgement.problems:
        return judgement

    absent = list(absent_nodes(run, criteria, may_return=awaited is not None))
    if silent := [*absent, *unheard_nodes(run, is_awaited=awaited is not None)]:
        judgement.doubts.append(f"At the end, no data comes from {_some_labels([each.label for each in silent])}.")
    if awaited is None:
        judgement.doubts += _first_of(list(doubts_at_end(run, insight, storage, criteria)))
        return judgement

    judgement.doubts += _first_of(awaited.doubts)
    # An absence that has become a finding keeps the run from passing. Its later stages are not awaited.
    with_findings = {each.subject.get("node") for each in judgement.tolerated if _is_open_absence(each)}
    if has_timed_out:
        judgement.doubts += [f"After {duration_text(MAX_WAIT_MS)}: {each}" for each in _first_of(awaited.pending)]
    elif not any(status.node in with_findings for status in absent):
        judgement.pending = _first_of(awaited.pending)
    return judgement


def _too_few_nodes(run: Run, criteria: Criteria) -> Iterator[str]:
    count = len(run.processes.senders)
    expected = criteria.expected_nodes
    if count == 0:
        yield "No node has sent events in this time."
    elif count < expected:
        yield f"Only {count:,} of {expected:,} nodes sent events."


def _has_done_harm(problem: Finding, incidents: Incidents) -> bool:
    """Return whether shards took no writes, or writes may be lost. Nothing excepts that."""
    rule = RULES_BY_NAME.get(problem.rule)
    if rule is None or not rule.traits.may_lose_data:
        return rule is not None and rule.traits.writes_reason is not None
    # Only the incident knows whether the end of a finding has disproved the loss.
    impacts = [incident.impact for incident in incidents.between(problem.first_ms, problem.last_ms + 1)]
    return problem.open or not impacts or any(impact is None or impact.may_have_lost_data for impact in impacts)


def _has_awaited_start(problem: Finding, cluster: Cluster) -> bool:
    """Return whether an address could not be watched only until its node had started."""
    has_expired = problem.changed_ms > problem.last_ms
    if problem.rule != WatchFailing.name or problem.open or has_expired:
        return False
    first_seen_ms = (cluster.coverage.first_seen_ms(node) or 0 for node in cluster.coverage)
    return any(abs(problem.last_ms - seen_ms) <= _FIRST_ANSWER_MS for seen_ms in first_seen_ms)


def _is_open_absence(problem: Finding) -> bool:
    rule = RULES_BY_NAME.get(problem.rule)
    return problem.open and rule is not None and rule.traits.is_absence


def _some_labels(labels: list[str]) -> str:
    return joined(labels) if len(labels) <= MAX_LISTED else f"{len(labels):,} nodes"


def _first_of(sentences: list[str]) -> list[str]:
    """Return at most ``MAX_LISTED`` different sentences, and one that counts the others."""
    distinct = list(dict.fromkeys(sentences))
    other_count = len(distinct) - MAX_LISTED
    if other_count <= 0:
        return distinct
    others = inflected(f"{other_count:,} further [condition is|conditions are] pending.", other_count)
    return [*distinct[:MAX_LISTED], others]
