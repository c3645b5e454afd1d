"""What to do about nodes that are not up: which to start, where the network is broken, and which logs to read.

This follows from their verdicts, and from the shards that miss them. In a template, ``[it|them]`` has the forms for one
subject and for several.
"""

import shlex
from collections.abc import Iterator, Sequence, Set
from typing import NamedTuple

from vizd.diagnosis.incidents.incident import Advice
from vizd.diagnosis.incidents.text.affected import AffectedShards
from vizd.diagnosis.incidents.text.sentences import times_text
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.problem import CAUSES, RULES_BY_NAME
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.members import GONE
from vizd.diagnosis.verdicts.nodes.partitions import Sides
from vizd.diagnosis.verdicts.nodes.voting import added_nodes
from vizd.diagnosis.verdicts.phrases import MAX_LISTED, all_of, inflected, joined, shard_count
from vizd.diagnosis.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE
from vizd.eventlog.marks import CLOSED, SILENT

__all__ = [
    "LostMajorities",
    "free_space_texts",
    "logs_text",
    "lost_majorities",
    "may_be_locked_out",
    "node_actions",
    "node_checks",
]

_LONG_ABSENCE_MS = 240_000
"""Before this, a node is more likely to come back than to be gone for good. A host needs minutes to restart."""
_RULES_BY_KIND = {kind: RULES_BY_NAME[name] for name in CAUSES for kind in RULES_BY_NAME[name].traits.absence_kinds}
"""The rule whose advice fits a node that may be running, by the kind of its absence; the worst first."""


# The shards that wait for nodes.


class LostMajorities(NamedTuple):
    """The shards of an incident that have lost their majority.

    :ivar shard_count: their number; 0 if there are none.
    :ivar sufficient: each node whose process has ended, and whose start alone would give all of them a majority.
    :ivar were_led: each is known to have had a leader. Otherwise a majority may not be all that it lacks.
    """

    shard_count: int
    sufficient: set[int]
    were_led: bool = True


def lost_majorities(cluster: Cluster, affected: AffectedShards) -> LostMajorities:
    """Return what the advice needs to know about the shards without a majority."""
    stopped = affected.with_reason("no-majority")
    alike = [shards for (reason, _), shards in affected.alike.items() if reason == "no-majority"]
    choices = [_sufficient_nodes(cluster, shards) for shards in alike]
    sufficient = set.intersection(*choices) if choices else set()
    were_led = all(cluster.statuses.shards[shard].term is not None for shard in stopped)
    return LostMajorities(len(stopped), sufficient, were_led)


def _sufficient_nodes(cluster: Cluster, shards: Sequence[int]) -> set[int]:
    """Return each node whose process has ended, and whose start alone would give these shards a majority.

    The shards must have the same replicas. A replica counts for the majority only if it is up and stores writes.
    """
    evidence = cluster.shards.evidence
    quorum = cluster.shards.quorums.of(evidence[shards[0]])
    # Fsyncs also end when the majority is lost. A node counts as stalled only with direct evidence.
    stalled = {node for node in quorum.stalled if cluster.shards.disks.has_stopped(node)}
    for shard in shards:
        stalled.update(evidence[shard].stalled)
    stalled.update(filter(cluster.shards.disks.has_missed_writes, quorum.voters))
    working = {node for node in quorum.voters if cluster.members.is_up(node)} - stalled
    return {node for node in quorum.gone if quorum.is_majority(working | {node})}


# Actions.


def may_be_locked_out(cluster: Cluster, absences: Sequence[Absence]) -> bool:
    """Return whether refused tokens can explain all of these absences.

    Anyone can cause refusals, so they must not distract from a node that the other nodes report as failed.
    """
    kinds = {absence.kind for absence in absences} - {LEFT}
    return bool(cluster.token_refusals.clause and kinds) and kinds <= {CLOSED, SILENT}


def _token_text(cluster: Cluster, absences: Sequence[Absence]) -> str:
    """Return the advice for refused tokens. It names the other cause too, because a notification has only one."""
    nodes = {absence.node for absence in absences if absence.kind != LEFT}
    are_all_watched = all(map(cluster.members.is_watched, nodes))
    sender = "vizctl watch, if you use it," if are_all_watched else "{node}"
    template = (
        f"Compare the token of {sender} with the daemon's --publish-token-file."
        " If the token is listed, check whether {node} [runs|run] and can reach the daemon."
    )
    return cluster.members.labels.clause(template, nodes)


def node_actions(cluster: Cluster, absences: Sequence[Absence], sides: Sides, lost: LostMajorities) -> Iterator[Advice]:
    """Yield what brings the nodes back. Only a node whose process is known to have ended has to be started."""
    members = cluster.members
    labels = members.labels
    ended = {absence.node for absence in absences if members.liveness(absence.node) == GONE}
    to_start = {node for node in ended if not members.is_talking(node)}
    added = to_start & added_nodes(members.evidence) if to_start else set()
    to_start -= added
    needed = to_start if lost.shard_count else {node for node in to_start if _may_have_replicas(cluster, node)}
    unneeded = to_start - needed
    unwatched = members.unwatched & {absence.node for absence in absences if absence.kind == SILENT}

    if may_be_locked_out(cluster, absences):
        yield Advice(_token_text(cluster, absences))
    if needed:
        # A notification has only the first item, so both steps are in one.
        yield Advice(" ".join([*free_space_texts(cluster, needed), _start_text(cluster, needed, lost)]))
    # The other nodes may be running. Several kinds of absence share a rule, which gives its advice once.
    for rule in dict.fromkeys(_RULES_BY_KIND.values()):
        nodes = {absence.node for absence in absences if absence.kind in rule.traits.absence_kinds} - ended - unwatched
        if not nodes:
            continue
        if PARTITIONED in rule.traits.absence_kinds and sides:
            yield Advice(_network_text(sides, labels))
        elif members.are_all_down and not ended and all(map(members.is_watched, nodes)):
            # A watcher that starts without DNS can ask no node.
            yield Advice(f"{labels.clause(rule.advice.action, nodes)} If --watch has host names, also check DNS.")
        else:
            yield Advice(labels.clause(rule.advice.action, nodes))
    if unwatched:
        yield Advice(labels.clause("Add {node} to --watch, if [it is|they are] missing there.", unwatched))
    if added:
        template = "Do not start {node}: the others do not count [it|them] as [a voter|voters]. Run vizctl forget."
        yield Advice(labels.clause(template, added))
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


def free_space_texts(cluster: Cluster, nodes: Set[int]) -> Iterator[str]:
    """Yield what has to precede the start of some nodes, if the disk of one was full."""
    full = {node for node in nodes if node in cluster.members and cluster.members[node].had_full_disk}
    if full:
        template = "Free disk space on {node} first: with a full disk, NoriKV does not start again."
        yield cluster.members.labels.clause(template, full)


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
        choices = labels.in_order(sufficient)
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


# Checks.


def node_checks(cluster: Cluster, absences: Sequence[Absence]) -> Iterator[Advice]:
    """Yield where to look for the reason why nodes have failed, and what to do if one does not come back."""
    failed = [absence for absence in absences if absence.kind != LEFT]
    if failed:
        yield _failure_check(cluster, failed)
    forget_advice = _forget_advice(cluster, absences)
    if forget_advice is not None:
        yield forget_advice


def _failure_check(cluster: Cluster, absences: Sequence[Absence]) -> Advice:
    is_network = all(absence.kind == PARTITIONED for absence in absences)
    text = logs_text(cluster.members.labels, absences, is_network=is_network)
    # A watcher that has started later knows only that a port is closed, not when it was closed.
    were_seen = all(cluster.members.incarnation(absence.node) is not None for absence in absences)
    if were_seen and all(absence.kind == DEAD and absence.has_been(CLOSED) for absence in absences):
        hosts = "[It closed its connection, so its host was|They closed their connections, so their hosts were]"
        text += inflected(f" {hosts} still running then.", len(absences))
    return Advice(text)


def logs_text(labels: Labels, absences: Sequence[Absence], *, is_network: bool) -> str:
    """Return which logs to read, and around which times."""
    kind = PARTITIONED if is_network else UNREACHABLE
    since = times_text([absence.failed_ms for absence in absences])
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
