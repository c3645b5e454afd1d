"""What to do about an incident: first the actions that end it, then the checks that find its cause.

The advice about a node that is not up follows from its verdict. Most other advice is the ``Guidance`` of the rules. In
a template, ``[it|them]`` has the forms for one subject and for several.
"""

import shlex
from collections.abc import Collection, Iterator, Sequence

from vizd.eventlog.window import CLOSED, SILENT
from vizd.incidents.absence import Absence
from vizd.incidents.effects import LostMajorities
from vizd.incidents.incident import Advice
from vizd.incidents.problem import CAUSES, RULES_BY_NAME, Problem, group_by_rule, nodes_of, shards_of, start_of
from vizd.incidents.report import iso_time
from vizd.incidents.sentences import past_kind, problem_clause
from vizd.insight.rule import Guidance
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.members import GONE
from vizd.verdicts.phrases import MAX_LISTED, Labels, all_of, inflected, joined, shard_count
from vizd.verdicts.reports import Sides
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["past_advice", "present_advice"]

_MAX_ADVICE = 3
"""An incident has at most this many items of advice. The runbook has more for each cause."""
_MAX_TIMES = 3
"""A sentence lists at most this many times of day."""
_AROUND_MS = 30_000
"""A command shows the events of this time before and after the start of a problem."""
_LONG_ABSENCE_MS = 240_000
"""Before this, a node is more likely to come back than to be gone for good. A host needs minutes to restart."""
_RULES_BY_KIND = {kind: RULES_BY_NAME[name] for name in CAUSES for kind in RULES_BY_NAME[name].absence_kinds}
"""The rule whose advice fits a node that may be running, by the kind of its absence; the worst first."""
_TERMS_GUIDANCE = Guidance(
    action="", check="Look at the terms of {shard} around {since}. They rise while elections fail.", event_types="watch"
)
"""Replaces the advice to look at Raft events if all nodes are only watched. A watcher sees nothing but the terms."""


def present_advice(
    cluster: Cluster, lasting: Sequence[Problem], absences: Sequence[Absence], sides: Sides, lost: LostMajorities
) -> tuple[Advice, ...]:
    """Return the advice while problems last, the most urgent first.

    :param sides: those of a partition; empty if there is none.
    """
    labels = cluster.members.labels
    # A node that has left in order is needed only if shards have no majority without it.
    absences = [absence for absence in absences if absence.kind != LEFT or lost.shard_count]
    # Nobody has to start a node that is in a restart loop: its supervisor does.
    looping_nodes = {problem.node for problem in lasting if problem.traits.explains_absence}
    absences = [absence for absence in absences if absence.node not in looping_nodes]

    actions = [*_node_actions(cluster, absences, sides, lost), *_shard_actions(cluster, lasting)]
    checks = list(_node_checks(cluster, absences))

    has_cause = bool(actions or looping_nodes) or any(problem.harms_writes_of_node for problem in lasting)
    uncovered = _uncovered_problems(cluster, lasting, has_cause=has_cause)
    against_data_loss: list[Advice] = []
    for rule, problems in group_by_rule(uncovered)[:_MAX_ADVICE]:
        current = [problem for problem in problems if _is_current(cluster, problem)]
        if current:
            action = Advice(_fill_in(rule.advice.action, current, labels))
            if rule.may_lose_data:
                against_data_loss.append(action)
            else:
                actions.append(action)
        checks.append(_rule_check(_usable_guidance(cluster, rule.advice), problems, labels))

    without_repeats = dict.fromkeys([*against_data_loss, *actions, *checks])
    return tuple(without_repeats)[:_MAX_ADVICE]


def past_advice(labels: Labels, cause: str, problems: Sequence[Problem], absences: Sequence[Absence]) -> Advice:
    """Return where to look for the cause after all problems have ended.

    :param cause: the name of a rule.
    :param absences: those that the title describes.
    """
    if absences:
        is_network = all(past_kind(absence) == PARTITIONED for absence in absences)
        return Advice(_logs_text(labels, absences, is_network=is_network))
    causes = [problem for problem in problems if problem.rule == cause]
    return _rule_check(RULES_BY_NAME[cause].advice, causes, labels)


# The advice of rules.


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


def _usable_guidance(cluster: Cluster, guidance: Guidance) -> Guidance:
    """Return the guidance of a rule, or a substitute if it refers to events that no node of this cluster sends."""
    if guidance.event_types != "raft":
        return guidance
    are_all_watched = all(cluster.members[node].is_seen_from_outside for node in cluster.statuses.nodes)
    return _TERMS_GUIDANCE if are_all_watched else guidance


def _fill_in(template: str, problems: Sequence[Problem], labels: Labels) -> str:
    """Fill in a template of ``Guidance`` for some problems of one rule."""
    since = _times_text([start_of(problems)])
    return problem_clause(template.replace("{since}", since), problems, labels)


def _rule_check(guidance: Guidance, problems: Sequence[Problem], labels: Labels) -> Advice:
    """Return where to look for the cause of some problems of one rule."""
    text = _fill_in(guidance.check, problems, labels)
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


def _times_text(times_ms: Collection[int]) -> str:
    """Return "14:31:58 and 14:32:23 UTC"; of many times, the first and the last."""
    seconds = sorted({time_ms // 1_000 for time_ms in times_ms})
    times = [f"{second // 3_600 % 24:02}:{second // 60 % 60:02}:{second % 60:02}" for second in seconds]
    if len(times) > _MAX_TIMES:
        return f"{times[0]} to {times[-1]} UTC"
    return f"{joined(times)} UTC"


# The advice about known faults of NoriKV.


def _shard_actions(cluster: Cluster, lasting: Sequence[Problem]) -> Iterator[Advice]:
    """Yield what to do about shards whose nodes are up, if their verdicts show the cause."""
    evidence = cluster.shards.evidence
    shards = shards_of(problem for problem in lasting if problem.traits.is_outage)
    statuses = [cluster.statuses.shards[shard] for shard in shards if shard in cluster.statuses.shards]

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
    if unopened_nodes:
        template = "Send {node} a request for a key of each shard. After a restart, only a client opens a shard."
        yield Advice(cluster.members.labels.clause(template, unopened_nodes))


# The advice about nodes that are not up.


def _node_actions(
    cluster: Cluster, absences: Sequence[Absence], sides: Sides, lost: LostMajorities
) -> Iterator[Advice]:
    """Yield what brings the nodes back. Only a node whose process is known to have ended has to be started."""
    members = cluster.members
    labels = members.labels
    ended = {absence.node for absence in absences if members.liveness(absence.node) == GONE}
    needed = ended if lost.shard_count else {node for node in ended if _may_have_replicas(cluster, node)}
    unneeded = ended - needed
    unwatched = members.unwatched & {absence.node for absence in absences if absence.kind == SILENT}

    if needed:
        yield Advice(_start_text(cluster, needed, lost))
    # The other nodes may be running. Several kinds of absence share a rule, which gives its advice once.
    for rule in dict.fromkeys(_RULES_BY_KIND.values()):
        nodes = {absence.node for absence in absences if absence.kind in rule.absence_kinds} - ended - unwatched
        if not nodes:
            continue
        if PARTITIONED in rule.absence_kinds and sides:
            yield Advice(_network_text(sides, labels))
        else:
            yield Advice(labels.clause(rule.advice.action, nodes))
    if unwatched:
        yield Advice(labels.clause("Add {node} to --watch, if [it is|they are] missing there.", unwatched))
    if unneeded:
        template = "No shard has a replica on {node}. Start [it|them] only if you still need [it|them]."
        yield Advice(labels.clause(template, unneeded))


def _may_have_replicas(cluster: Cluster, node: int) -> bool:
    shards = cluster.shards
    are_all_replicas_known = bool(shards.evidence) and not shards.incomplete
    return bool(shards.of_node(node)) or not are_all_replicas_known


def _network_text(sides: Sides, labels: Labels) -> str:
    smallest, *others = [labels.text(side) for side in sorted(sides, key=len)]
    return (
        f"Check the network from {smallest} to {joined(others)}, in both directions."
        " The nodes on each side still send data to the daemon."
    )


def _start_text(cluster: Cluster, nodes: set[int], lost: LostMajorities) -> str:
    """Return which of the ended nodes to start, and what this achieves."""
    labels = cluster.members.labels
    if not lost.shard_count:
        return f"Start {labels.text(nodes)}."
    sufficient = lost.sufficient & nodes
    if not sufficient:
        template = "{shards} [takes|take] no writes until a majority of [its|their] replicas is back"
        return f"Start {labels.text(nodes)}. {shard_count(template, lost.shard_count)}."

    goal = _goal_text(cluster, lost)
    if len(sufficient) > 1:
        # Shorter labels are first, so that node 9 is before node 10.
        choices = sorted((labels[node] for node in sufficient), key=lambda label: (len(label), label))
        return f"Start {' or '.join(choices[:MAX_LISTED])}. One of them is enough for {goal}."
    if len(nodes) > 1:
        return f"Start {labels.text(sufficient)} first. This is enough for {goal}."
    return f"Start {labels.text(sufficient)}. This is enough for {goal}."


def _goal_text(cluster: Cluster, lost: LostMajorities) -> str:
    """Return a phrase such as "the 4 shards to take writes again"."""
    if lost.shard_count > 1 and lost.shard_count == len(cluster.statuses.shards):
        shards = all_of(lost.shard_count, "shards")
    else:
        shards = shard_count("the {shards}", lost.shard_count)
    result = "take writes" if lost.were_led else "have a majority"
    return f"{shards} to {result} again"


def _node_checks(cluster: Cluster, absences: Sequence[Absence]) -> Iterator[Advice]:
    """Yield where to look for the reason why nodes have failed, and what to do if one does not come back."""
    failed = [absence for absence in absences if absence.kind != LEFT]
    if failed:
        yield _failure_check(cluster, failed)
    forget_advice = _forget_advice(cluster, absences)
    if forget_advice is not None:
        yield forget_advice


def _failure_check(cluster: Cluster, absences: Sequence[Absence]) -> Advice:
    is_network = all(absence.kind == PARTITIONED for absence in absences)
    text = _logs_text(cluster.members.labels, absences, is_network=is_network)
    # A watcher that has started later knows only that a port is closed, not when it was closed.
    were_seen = all(cluster.members.incarnation(absence.node) is not None for absence in absences)
    if were_seen and all(absence.kind == DEAD and absence.has_been(CLOSED) for absence in absences):
        hosts = "[It closed its connection, so its host was|They closed their connections, so their hosts were]"
        text += inflected(f" {hosts} still running then.", len(absences))
    return Advice(text)


def _logs_text(labels: Labels, absences: Sequence[Absence], *, is_network: bool) -> str:
    """Return which logs to read, and around which times."""
    kind = PARTITIONED if is_network else UNREACHABLE
    since = _times_text([absence.failed_ms for absence in absences])
    template = _RULES_BY_KIND[kind].advice.check.replace("{since}", since)
    return labels.clause(template, {absence.node for absence in absences})


def _forget_advice(cluster: Cluster, absences: Sequence[Absence]) -> Advice | None:
    """Return how to remove one node from the members, if one may be gone for good."""
    labels = cluster.members.labels
    long_gone = [
        absence
        for absence in absences
        if absence.kind in (DEAD, UNREACHABLE) and cluster.time.now_ms - absence.since_ms >= _LONG_ABSENCE_MS
    ]
    silent_watched = [
        absence.node for absence in absences if absence.kind == SILENT and cluster.members.is_watched(absence.node)
    ]
    if long_gone:
        longest = min(long_gone, key=lambda absence: (absence.since_ms, labels[absence.node]))
        label = labels[longest.node]
        text = f"If {label} is gone for good, tell the daemon. This does not change the cluster."
    elif silent_watched:
        label = labels[min(silent_watched)]
        text = f"Check that --watch still has an address or a name of {label}. If it is gone for good, tell the daemon."
    else:
        return None
    return Advice(text, shlex.join(["vizctl", "forget", label]))
