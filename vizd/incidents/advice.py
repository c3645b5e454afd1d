"""What to do about an incident. The advice about nodes follows from their verdicts, and all other from the rules."""

import shlex
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from vizd.eventlog.window import CLOSED, SILENT
from vizd.incidents.absences import Absence
from vizd.incidents.incident import Advice
from vizd.incidents.record import CAUSES, RULES_BY_NAME, Problem
from vizd.incidents.report import iso_time
from vizd.incidents.sentences import past_kind, problem_clause
from vizd.insight.rule import Guidance
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.members import GONE
from vizd.verdicts.phrases import MAX_LISTED, Labels, all_of, inflected, joined
from vizd.verdicts.reports import Sides
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["MAX_ADVICE", "Outage", "past_advice", "present_advice"]

MAX_ADVICE = 3
_MAX_TIMES = 3
"""A sentence lists this many times."""
_AROUND_MS = 30_000
"""A command shows the events of this time before and after the beginning of a problem."""
_LONG_ABSENCE_MS = 240_000
"""Before this, a node is more likely to come back than to be gone for good. A host needs minutes to restart."""
_RULES_BY_KIND = {kind: RULES_BY_NAME[name] for name in CAUSES for kind in RULES_BY_NAME[name].absence_kinds}
"""The rule whose advice fits a node that may be running, by the kind of its absence; the worst first."""

_TERMS = Guidance("", "Look at the terms of {shard} around {since}. They rise while elections fail.", "watch")


class Outage(NamedTuple):
    """The shards of an incident that have lost their majority.

    :ivar sufficient: the nodes whose processes have ended, and of which any one gives all these shards a majority.
    :ivar were_led: each is known to have had a leader. Otherwise a majority may not be all that it lacks.
    """

    shards: int
    sufficient: set[int]
    were_led: bool = True


def present_advice(
    cluster: Cluster, lasting: Sequence[Problem], absences: Sequence[Absence], sides: Sides, outage: Outage
) -> tuple[Advice, ...]:
    """Return the advice while problems last: first what to do, then where to look for the cause."""
    labels = cluster.members.labels
    absences = [each for each in absences if each.kind != LEFT or outage.shards]
    # Its supervisor starts a node that is in a restart loop.
    explained = {each.node for each in lasting if each.traits.explains_absence}
    absences = [each for each in absences if each.node not in explained]
    actions = list(_node_actions(cluster, absences, sides, outage))
    actions += _shard_actions(cluster, lasting)
    checks = list(_node_checks(cluster, absences))
    has_cause = bool(actions or explained) or any(_stops_writes(each) for each in lasting)
    by_rule: dict[str, list[Problem]] = {}
    has_stopped_shards = any(each.traits.writes_reason for each in lasting)
    for each in lasting:
        if has_stopped_shards and each.traits.shows_outage:  # Requests fail because of these shards.
            continue
        if not (has_cause and _follows_from_nodes(cluster, each)):
            by_rule.setdefault(each.rule, []).append(each)
    has_votes = not all(cluster.members[node].is_seen_from_outside for node in cluster.statuses.nodes)
    urgent: list[Advice] = []
    for name in sorted(by_rule, key=CAUSES.index)[:MAX_ADVICE]:
        rule = RULES_BY_NAME[name]
        if problems := [each for each in by_rule[name] if _is_current(cluster, each)]:
            (urgent if rule.may_lose_data else actions).append(Advice(_text(rule.advice.action, problems, labels)))
        checks.append(_check(name, by_rule[name], labels, has_votes=has_votes))
    return tuple(dict.fromkeys((*urgent, *actions, *checks)))[:MAX_ADVICE]


def past_advice(labels: Labels, cause: str, problems: Sequence[Problem], absences: Sequence[Absence]) -> Advice:
    """Return where to look for the cause after all problems have ended.

    :param absences: those that the title describes.
    """
    if not absences:
        return _check(cause, [each for each in problems if each.rule == cause], labels)
    return Advice(_logs_text(labels, absences, is_network=all(past_kind(each) == PARTITIONED for each in absences)))


# The advice of rules.


def _stops_writes(problem: Problem) -> bool:
    return problem.traits.stops_node or problem.traits.fails_writes


def _follows_from_nodes(cluster: Cluster, problem: Problem) -> bool:
    """Return whether the advice about the failed nodes covers a problem."""
    # A shard that has enough replicas and still no leader needs more than the return of a node.
    is_stuck = problem.traits.writes_reason == "no-leader" and _is_current(cluster, problem)
    return problem.traits.is_absence or (problem.traits.is_outage and not is_stuck)


def _is_current(cluster: Cluster, problem: Problem) -> bool:
    """Return whether the condition of a problem holds now. That of a shard lasts until it is known to take writes."""
    status = cluster.statuses.shards.get(problem.shard) if problem.shard is not None else None
    if status is not None and problem.traits.writes_reason:
        return status.writes_reason == problem.traits.writes_reason
    if status is not None and problem.traits.is_outage:
        return status.at_risk
    return not problem.has_ceased


def _text(template: str, problems: Sequence[Problem], labels: Labels) -> str:
    since = _times_text([min(each.from_ms for each in problems)])
    return problem_clause(template.replace("{since}", since), problems, labels)


def _check(rule: str, problems: Sequence[Problem], labels: Labels, *, has_votes: bool = True) -> Advice:
    """
    :param has_votes: some nodes publish their Raft events. A watcher sees only the terms.
    """
    advice = RULES_BY_NAME[rule].advice
    if advice.event_types == "raft" and not has_votes:
        advice = _TERMS
    if not advice.event_types:
        return Advice(_text(advice.check, problems, labels))
    words = ["vizctl", "history", "--types", advice.event_types]
    nodes = sorted({each.node for each in problems if each.node is not None})
    for option, items in (
        ("--nodes", [str(node) if labels[node] == f"node {node}" else labels[node] for node in nodes]),
        ("--shards", [*map(str, sorted({each.shard for each in problems if each.shard is not None}))]),
    ):
        if 0 < len(items) <= MAX_LISTED:
            words += option, ",".join(items)
    since_ms = min(each.from_ms for each in problems)
    for option, at_ms in (("--from", max(0, since_ms - _AROUND_MS)), ("--to", since_ms + _AROUND_MS)):
        words += option, iso_time(at_ms)
    return Advice(_text(advice.check, problems, labels), shlex.join(words))


def _times_text(times_ms: Collection[int]) -> str:
    """Return "14:31:58 and 14:32:23 UTC"; of many times, the first and the last."""
    seconds = sorted({each // 1_000 for each in times_ms})
    times = [f"{each // 3_600 % 24:02}:{each // 60 % 60:02}:{each % 60:02}" for each in seconds]
    return f"{joined(times) if len(times) <= _MAX_TIMES else f'{times[0]} to {times[-1]}'} UTC"


# The advice about known faults of NoriKV.


def _shard_actions(cluster: Cluster, lasting: Sequence[Problem]) -> Iterator[Advice]:
    """Yield what to do about shards whose nodes are up, if their verdicts show the cause."""
    shards = cluster.shards
    numbers = {each.shard for each in lasting if each.traits.is_outage}
    statuses = [cluster.statuses.shards[each] for each in numbers if each in cluster.statuses.shards]
    is_leaderless = any(each.writes_reason == "no-leader" and len(each.replicas) > 1 for each in statuses)
    if is_leaderless and all(each.leadership.election is None for each in shards.evidence.values()):
        yield Advice(
            "Check the version of NoriKV. In commit 390efce, several nodes never elect a leader: Raft registers a peer"
            " as node0, and addresses it as node0-shard0. Run a single node, or a version that corrects this."
        )
    unseen = [each.shard for each in statuses if each.at_risk and each.writes_reason == "majority-unseen"]
    unopened = {node for each in unseen for node in shards.quorums.of(shards.evidence[each]).unopened}
    if unopened:
        text = "Send {node} a request for a key of each shard. After a restart, only a client opens a shard."
        yield Advice(cluster.members.labels.clause(text, unopened))


# The advice about nodes that are not up.


def _node_actions(cluster: Cluster, absences: Sequence[Absence], sides: Sides, outage: Outage) -> Iterator[Advice]:
    """Yield what brings the nodes back. Only a node whose process is known to have ended has to be started."""
    labels, shards = cluster.members.labels, cluster.shards
    ended = {each.node for each in absences if cluster.members.liveness(each.node) == GONE}
    knows_replicas = bool(shards.evidence) and not shards.incomplete and not outage.shards
    replaced = {node for node in ended if knows_replicas and not shards.of_node(node)}
    not_watched = cluster.members.unwatched & {each.node for each in absences if each.kind == SILENT}
    if ended - replaced:
        yield Advice(_start_text(cluster, ended - replaced, outage))
    for rule in dict.fromkeys(_RULES_BY_KIND.values()):
        nodes = {each.node for each in absences if each.kind in rule.absence_kinds} - ended - not_watched
        if nodes and PARTITIONED in rule.absence_kinds and sides:
            first, *others = (labels.text(side) for side in sorted(sides, key=len))
            yield Advice(
                f"Check the network from {first} to {joined(others)}, in both directions."
                " The nodes on each side still send data to the daemon."
            )
        elif nodes:
            yield Advice(labels.clause(rule.advice.action, nodes))
    if not_watched:
        yield Advice(labels.clause("Add {node} to --watch, if [it is|they are] missing there.", not_watched))
    if replaced:
        text = "No shard has a replica on {node}. Start [it|them] only if you still need [it|them]."
        yield Advice(labels.clause(text, replaced))


def _start_text(cluster: Cluster, nodes: set[int], outage: Outage) -> str:
    labels, count, sufficient = cluster.members.labels, outage.shards, outage.sufficient & nodes
    if not count:
        return f"Start {labels.text(nodes)}."
    shards = f"{count:,} shard{'s' if count > 1 else ''}"
    if not sufficient:
        needs = inflected("[takes|take] no writes until a majority of [its|their] replicas is back", count)
        return f"Start {labels.text(nodes)}. {shards} {needs}."
    shards = all_of(count, "shards") if count == len(cluster.statuses.shards) > 1 else f"the {shards}"
    goal = f"{shards} to {'take writes' if outage.were_led else 'have a majority'} again"
    if len(sufficient) == 1:
        first = " first" if len(nodes) > 1 else ""
        return f"Start {labels.text(sufficient)}{first}. This is enough for {goal}."
    choice = " or ".join(sorted((labels[node] for node in sufficient), key=lambda each: (len(each), each))[:MAX_LISTED])
    return f"Start {choice}. One of them is enough for {goal}."


def _logs_text(labels: Labels, absences: Sequence[Absence], *, is_network: bool) -> str:
    template = _RULES_BY_KIND[PARTITIONED if is_network else UNREACHABLE].advice.check
    template = template.replace("{since}", _times_text([each.began_ms for each in absences]))
    return labels.clause(template, {each.node for each in absences})


def _node_checks(cluster: Cluster, absences: Sequence[Absence]) -> Iterator[Advice]:
    labels, failed = cluster.members.labels, [each for each in absences if each.kind != LEFT]
    if failed:
        text = _logs_text(labels, failed, is_network=all(each.kind == PARTITIONED for each in failed))
        # A watcher that has started later knows only that a port is closed, not when it was closed.
        was_seen = all(cluster.members.incarnation(each.node) is not None for each in failed)
        if was_seen and all(each.kind == DEAD and CLOSED in each.turns for each in failed):
            closed = " [It closed its connection, so its host was|They closed their connections, so their hosts were]"
            text += inflected(f"{closed} still running then.", len(failed))
        yield Advice(text)
    long_gone = [each for each in absences if cluster.time.now_ms - each.since_ms >= _LONG_ABSENCE_MS]
    if confirmed := [(each.since_ms, labels[each.node]) for each in long_gone if each.kind in (DEAD, UNREACHABLE)]:
        _, label = min(confirmed)
        text = f"If {label} is gone for good, tell the daemon. This does not change the cluster."
        yield Advice(text, shlex.join(("vizctl", "forget", label)))
    elif silent := [each.node for each in absences if each.kind == SILENT and cluster.members.is_watched(each.node)]:
        label = labels[min(silent)]
        text = f"Check that --watch still has an address or a name of {label}. If it is gone for good, tell the daemon."
        yield Advice(text, shlex.join(("vizctl", "forget", label)))
