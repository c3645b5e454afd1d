"""What to do about an incident: first the actions that end it, then the checks that find its cause.

The advice about nodes that are not up comes from ``node_advice``. Most other advice is the ``Guidance`` of the rules.
"""

import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from typing import NamedTuple

from vizd.diagnosis.findings.rule import Guidance, Rule
from vizd.diagnosis.incidents.incident import Advice
from vizd.diagnosis.incidents.text.node_advice import (
    LostMajorities,
    free_space_texts,
    logs_text,
    node_actions,
    node_checks,
)
from vizd.diagnosis.incidents.text.report import iso_time
from vizd.diagnosis.incidents.text.sentences import past_kind, problem_clause, times_text
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.problem import (
    RULES_BY_NAME,
    Problem,
    courses_of,
    group_by_rule,
    nodes_of,
    shards_of,
    start_of,
)
from vizd.diagnosis.incidents.tracking.restarts import restarts_before
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.partitions import Sides
from vizd.diagnosis.verdicts.phrases import MAX_LISTED
from vizd.diagnosis.verdicts.status import LEFT, PARTITIONED, ShardStatus
from vizd.diagnosis.verdicts.stops.obstacles import OPEN_SHARDS
from vizd.diagnosis.verdicts.stops.stop_judge import is_safe_to_end
from vizd.diagnosis.verdicts.storage.disk_probes import HANGING

__all__ = ["action_against", "past_advice", "present_advice"]

_MAX_ADVICE = 3
"""An incident has at most this many items of advice. The runbook has more for each cause."""
_AROUND_MS = 30_000
"""A command shows the events of this time before and after the start of a problem."""
_SEE_TROUBLESHOOTING = 'See "Writes stop although a majority is up" in docs/howto/troubleshooting.md.'
_TERMS_GUIDANCE = Guidance(
    action="", check="Look at the terms of {shard} around {since}. They rise while elections fail.", event_types="watch"
)
"""Replaces the advice to look at Raft events if all nodes are only watched. A watcher sees terms, but no votes."""


def present_advice(
    cluster: Cluster,
    lasting: Sequence[Problem],
    absences: Sequence[Absence],
    sides: Sides,
    lost: LostMajorities,
    at_risk: Collection[int] = (),
    disputed: Set[int] = frozenset(),
) -> tuple[Advice, ...]:
    """Return the advice while problems last, the most urgent first.

    :param sides: those of a partition; empty if there is none.
    :param at_risk: the shards that its impact counts, even if they have no problem of their own yet.
    :param disputed: the nodes whose reports about each other keep changing.
    """
    # Nobody has to start a node that is in a restart loop: its supervisor does.
    looping_nodes = nodes_of(problem for problem in lasting if problem.traits.explains_absence)
    # Swim misses a displaced node. The advice for that would name the process that has its number.
    displacements = [problem for problem in lasting if problem.traits.is_displacement]
    explained_nodes = looping_nodes | nodes_of(displacements)
    unexplained = [absence for absence in absences if absence.node not in explained_nodes]
    # A node that has left in order is needed only if shards have no majority without it.
    missed = [absence for absence in unexplained if absence.kind != LEFT or lost.shard_count]
    # Reports that keep changing single out no node, unless they show the sides of a partition.
    unclear = set() if sides else disputed
    gossip = [problem for problem in lasting if problem.node in unclear and _is_report_of_swim(problem)]
    missed = [absence for absence in missed if absence.node not in unclear]
    outages = _outage_statuses(cluster, lasting, at_risk)
    restarted = _restarted_replicas(cluster, lasting) - explained_nodes
    actions = [
        *_ending_actions(cluster, outages),
        *([_dispute_advice(cluster, unclear)] if gossip else []),
        *map(Advice, free_space_texts(cluster, looping_nodes)),
        *node_actions(cluster, missed, sides, lost),
        *_shard_actions(cluster, outages, explained_nodes),
        *_progress_checks(cluster, outages, restarted),
    ]

    has_cause = bool(actions or explained_nodes) or any(problem.harms_writes_of_node for problem in lasting)
    if restarted and not has_cause:
        actions.append(_restart_advice(cluster, restarted))
    uncovered = (each for each in _uncovered_problems(cluster, lasting, has_cause=has_cause) if each not in gossip)
    of_rules = _advice_of_rules(cluster, uncovered)

    in_order = [
        *of_rules.against_data_loss,
        *actions,
        *of_rules.actions[:1],
        *(_acceptance(cluster, problem) for problem in displacements if problem.values),
        *of_rules.actions[1:],
        *node_checks(cluster, missed),
        *of_rules.checks,
    ]
    without_repeats = dict.fromkeys(in_order)
    return tuple(without_repeats)[:_MAX_ADVICE]


def past_advice(cluster: Cluster, cause: str, problems: Sequence[Problem], absences: Sequence[Absence]) -> Advice:
    """Return where to look for the cause after all problems have ended.

    :param cause: the name of a rule.
    :param absences: those that the title describes.
    """
    if absences:
        is_network = all(past_kind(absence) == PARTITIONED for absence in absences)
        return Advice(logs_text(cluster.members.labels, absences, is_network=is_network))
    causes = [each for each in problems if each.rule == cause or each.traits.course in courses_of([cause])]
    return _rule_check(cluster, RULES_BY_NAME[cause], causes)


# The advice of rules.


class _RuleAdvice(NamedTuple):
    """The advice of some rules, by its urgency."""

    against_data_loss: list[Advice]
    actions: list[Advice]
    checks: list[Advice]


def _advice_of_rules(cluster: Cluster, problems: Iterable[Problem]) -> _RuleAdvice:
    """Return a check for each of the first rules of some problems, and its action if its condition still holds."""
    advice = _RuleAdvice(against_data_loss=[], actions=[], checks=[])
    for rule, of_rule in group_by_rule(problems)[:_MAX_ADVICE]:
        current = [problem for problem in of_rule if _is_current(cluster, problem)]
        if current:
            actions = advice.against_data_loss if rule.traits.may_lose_data else advice.actions
            actions.append(Advice(_fill_in(cluster, rule.advice.action, current)))
        advice.checks.append(_rule_check(cluster, rule, of_rule))
    return advice


def action_against(cluster: Cluster, problems: Sequence[Problem]) -> list[str]:
    """Return what to do about some problems that last, with a text for each of their rules."""
    return [_fill_in(cluster, rule.advice.action, of_rule) for rule, of_rule in group_by_rule(problems)]


def _acceptance(cluster: Cluster, displacement: Problem) -> Advice:
    """Return how to accept the process that has taken the number of a node."""
    text = _fill_in(cluster, "Only if {rival} replaces {former} for good, accept that.", [displacement])
    return Advice(text, shlex.join(["vizctl", "forget", displacement.values["former"]]))


def _uncovered_problems(cluster: Cluster, lasting: Sequence[Problem], *, has_cause: bool) -> Iterator[Problem]:
    """Yield the problems that need the advice of their own rule, because they do not follow from others.

    :param has_cause: a failure of nodes, or a known fault of NoriKV, explains the outages.
    """
    has_stopped_shards = any(problem.traits.writes_reason for problem in lasting)
    for problem in lasting:
        # Requests fail because of the shards that have stopped.
        follows_from_shards = has_stopped_shards and problem.traits.shows_outage
        follows_from_nodes = has_cause and _ends_with_its_cause(cluster, problem)
        if not follows_from_shards and not follows_from_nodes:
            yield problem


def _ends_with_its_cause(cluster: Cluster, problem: Problem) -> bool:
    """Return whether a problem is over when the failed nodes work again."""
    # A shard that has enough replicas and still no leader needs more than the return of a node.
    is_stuck = problem.traits.writes_reason == "no-leader" and _is_current(cluster, problem)
    return problem.traits.is_absence or (problem.traits.is_outage and not is_stuck)


def _is_current(cluster: Cluster, problem: Problem) -> bool:
    """Return whether the condition of a problem holds now. A problem can last for longer, until its end is certain."""
    status = None if problem.shard is None else cluster.statuses.shards.get(problem.shard)
    if status is not None and problem.traits.writes_reason:
        return status.writes_reason == problem.traits.writes_reason
    if status is not None and problem.traits.is_outage:
        return status.at_risk
    return not problem.has_ceased


def _usable_guidance(cluster: Cluster, rule: type[Rule]) -> Guidance:
    """Return the guidance of a rule, or a substitute if it refers to events that no node of this cluster sends."""
    # The substitute is about failed elections. It must not replace the check for a loss of data.
    if rule.advice.event_types != "raft" or rule.traits.may_lose_data:
        return rule.advice
    are_all_watched = all(cluster.members[node].is_seen_from_outside for node in cluster.statuses.nodes)
    return _TERMS_GUIDANCE if are_all_watched else rule.advice


def _fill_in(cluster: Cluster, template: str, problems: Sequence[Problem]) -> str:
    """Fill in a template of ``Guidance`` for some problems of one rule."""
    ends_ms = [problem.to_ms for problem in problems if problem.to_ms is not None]
    have_ended = len(ends_ms) == len(problems)
    since_ms = start_of(problems)
    # The end is rounded up, so that the time includes all of the problem.
    until_ms = max(ends_ms) + 999 if have_ended else cluster.time.now_ms
    since = times_text([since_ms], others_ms=[until_ms] if "{until}" in template else [])
    until = times_text([until_ms], others_ms=[since_ms]) if have_ended else "now"
    template = template.replace("{since}", since).replace("{until}", until)
    return problem_clause(template, problems, cluster.members.labels)


def _rule_check(cluster: Cluster, rule: type[Rule], problems: Sequence[Problem]) -> Advice:
    """Return where to look for the cause of some problems of one rule."""
    labels = cluster.members.labels
    guidance = _usable_guidance(cluster, rule)
    have_kept_data = guidance.check_without_loss and all(problem.has_kept_data for problem in problems)
    text = _fill_in(cluster, guidance.check_without_loss if have_kept_data else guidance.check, problems)
    if not guidance.event_types:
        return Advice(text)
    return Advice(text, _history_command(guidance.event_types, problems, labels))


def _history_command(event_types: str, problems: Sequence[Problem], labels: Labels) -> str:
    """Return the command that lists the events around the start of some problems."""
    words = ["vizctl", "history", "--types", event_types]
    nodes = sorted(nodes_of(problems))
    if 0 < len(nodes) <= MAX_LISTED:
        words += ["--nodes", ",".join(_node_argument(node, labels) for node in nodes)]
    shards = sorted(shards_of(problems))
    if 0 < len(shards) <= MAX_LISTED:
        words += ["--shards", ",".join(map(str, shards))]
    since_ms = start_of(problems)
    words += ["--from", iso_time(max(0, since_ms - _AROUND_MS))]
    words += ["--to", iso_time(since_ms + _AROUND_MS)]
    return shlex.join(words)


def _node_argument(node: int, labels: Labels) -> str:
    """Return the label of a node, or only its number if the label says no more."""
    label = labels[node]
    return str(node) if label == f"node {node}" else label


# The advice about known faults of NoriKV.


def _outage_statuses(cluster: Cluster, lasting: Sequence[Problem], at_risk: Collection[int]) -> list[ShardStatus]:
    """Return the statuses of the shards that have a problem with their writes."""
    shards = shards_of(problem for problem in lasting if problem.traits.is_outage).union(at_risk)
    return [cluster.statuses.shards[shard] for shard in shards if shard in cluster.statuses.shards]


def _ending_actions(cluster: Cluster, statuses: Sequence[ShardStatus]) -> Iterator[Advice]:
    """Yield which one process keeps shards from committing, if it is safe to end it. No other advice ends a process."""
    members = cluster.members
    disks = cluster.shards.disks
    reasons: dict[int, str] = {}
    for status in statuses:
        leader = status.last_leader
        if status.writes_reason == "stalled" and cluster.shards.evidence[status.shard].progress.is_blocked:
            for node in filter(disks.hanging_since_ms, status.replicas):
                # A node that Swim suspects while it talks may be healthy.
                if disks.probes.state(node) == HANGING or not members.is_talking(node):
                    reasons[node] = "NoriKV waits for a replica that hangs"
        elif status.is_stopped and status.reason == "left" and leader is not None and members.is_talking(leader):
            reasons[leader] = "a leader that leaves delays the election"
    for node in sorted(reasons):
        if is_safe_to_end(cluster, node):
            yield Advice(f"End the process of {members.labels[node]}: {reasons[node]}. {_SEE_TROUBLESHOOTING}")
            return


def _is_report_of_swim(problem: Problem) -> bool:
    return problem.traits.is_absence or problem.traits.is_sign_of_partition


def _dispute_advice(cluster: Cluster, nodes: Set[int]) -> Advice:
    template = "Check the network between {node}. Swim's reports keep changing, so they do not show which link is bad."
    return Advice(cluster.members.labels.clause(template, nodes))


def _restarted_replicas(cluster: Cluster, lasting: Sequence[Problem]) -> set[int]:
    """Return the nodes whose restart can explain the problems of whole shards."""
    shards = shards_of(problem for problem in lasting if problem.node is None)
    return set(restarts_before(cluster, shards, start_of(lasting))) if shards else set()


def _restart_advice(cluster: Cluster, nodes: Set[int]) -> Advice:
    template = "Check whether {node} [has|have] caught up since [its restart|their restarts]."
    return Advice(f"{cluster.members.labels.clause(template, nodes)} {_SEE_TROUBLESHOOTING}")


def _progress_checks(cluster: Cluster, statuses: Sequence[ShardStatus], restarted: Set[int]) -> Iterator[Advice]:
    """Yield what to check if the writes of shards do not get through, although these have a majority.

    :param restarted: the replicas that have restarted shortly before their trouble, or since.
    """
    now_ms = cluster.time.now_ms
    probes = cluster.shards.disks.probes
    shards = [cluster.shards.evidence[status.shard] for status in statuses]
    electing = [shard for shard in shards if shard.progress.is_in_storm(now_ms) or shard.progress.is_churning(now_ms)]
    blocked = [shard for shard in shards if shard.progress.is_blocked]
    slow = {node for shard in electing + blocked for node in shard.nodes if probes.slow_since_ms(node)}
    # A disk that hangs has the advice of its own rule.
    if slow and HANGING not in map(probes.state, slow):
        template = "Check the [disk|disks] of {node}[|, and what they share]: NoriKV waits for a slow replica."
        yield Advice(cluster.members.labels.clause(template, slow))
    elif electing and not slow and restarted:
        yield _restart_advice(cluster, restarted)
    elif electing and not slow:
        yield Advice(f"Check the CPU load of the replicas, and the network between them. {_SEE_TROUBLESHOOTING}")


def _shard_actions(cluster: Cluster, statuses: Sequence[ShardStatus], failed: Set[int]) -> Iterator[Advice]:
    """Yield what to do about shards whose nodes are up, if their verdicts show the cause.

    :param failed: the nodes that have other advice.
    """
    evidence = cluster.shards.evidence
    is_leaderless = any(status.writes_reason == "no-leader" and len(status.replicas) > 1 for status in statuses)
    if is_leaderless and all(shard.leadership.election is None for shard in evidence.values()):
        yield Advice(
            "Check the version of NoriKV. In commit 390efce, several nodes never elect a leader: Raft registers a peer"
            " as node0, and addresses it as node0-shard0. Run a single node, or a version that corrects this."
        )

    unopened_nodes: set[int] = set()
    for status in statuses:
        if status.at_risk and status.writes_reason == "majority-unseen":
            unopened_nodes.update(cluster.shards.quorums.of(evidence[status.shard]).unopened)
    unopened_nodes -= failed
    if unopened_nodes:
        yield Advice(cluster.members.labels.clause(OPEN_SHARDS, unopened_nodes))
