"""The summary: the whole cluster in one or two sentences, as the page and ``vizctl`` show them first.

A ``Topic`` is something that is wrong now, with its sentences. If there are topics, the summary repeats the title of
the worst one. Otherwise it is an overview, which counts nodes and shards. In both cases it says at once if shards take
no writes, even before a rule has found the reason.

The *stake* of a topic, or of the cluster, says whether shards take no writes, or probably none. In a template,
``[is|are]`` has the forms for one subject and for several.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import partial

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import AGE, Incident, Summary
from vizd.diagnosis.incidents.text.affected import AT_RISK, STOPPED, risk_clause, stake_of
from vizd.diagnosis.incidents.text.effects import unopened_clauses
from vizd.diagnosis.incidents.text.topics import Topic
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.members import SEEN, VOUCHED
from vizd.diagnosis.verdicts.phrases import all_of, inflected
from vizd.diagnosis.verdicts.status import (
    LEFT,
    TALKING,
    UNOPENED_REASONS,
    UP,
    NodeStatus,
    ShardStatus,
    Statuses,
    SubjectStatus,
)
from vizd.diagnosis.verdicts.timings import ORDINARY_ELECTION_MS
from vizd.eventlog.marks import INTERRUPTED

__all__ = ["summarize", "summarize_stored"]

_MAX_OTHERS = 2
"""After the worst topic, at most this many others are named. The rest are counted."""
_LEFT_NAMED_MS = 3_600_000
"""After a node has left, the summary says so for this time."""
_SEVERITY_BY_STAKE = {STOPPED: "critical", AT_RISK: "warning"}
"""The severity of shards without writes until their rules have waited long enough, or if these are disabled."""
_STARTING_MS = 10_000
"""After a restart of the cluster, its shards have this time to elect leaders. Later, they may only lack clients."""


def summarize(cluster: Cluster, topics: Sequence[Topic], last: Incident | None) -> Summary:
    """Return the summary of the cluster now.

    :param last: the last incident whose problems have ended.
    """
    if topics:
        topics = sorted(topics, key=_rank)
        # Writes have stopped, and no rule has found the reason yet. A minor topic is not the news.
        if _cluster_stake(cluster.statuses) and all(topic.is_minor for topic in topics):
            return replace(_overview(cluster), also=_others_text(topics))
        return _about_topics(cluster, topics)

    if not cluster.statuses.nodes and not cluster.members.former:
        return _without_data("No node has sent data yet.", _count_nodes(cluster), _count_shards(cluster))
    if last is None:
        return _overview(cluster)
    return replace(
        _overview(cluster),
        also=_last_incident_text(last),
        since_ms=last.headline.ended_ms or 0,
        last_clause=last.headline.clause,
    )


def summarize_stored(statuses: Sequence[SubjectStatus], incidents: Sequence[Incident]) -> Summary:
    """Return the summary for a time of which none is stored, such as one in which an older daemon ran.

    :param incidents: as they were then, the worst open one first.
    """
    verdicts = [status.verdict for status in statuses if isinstance(status, NodeStatus) and status.verdict != LEFT]
    leaders = [status.leader for status in statuses if isinstance(status, ShardStatus)]
    nodes = {"total": len(verdicts), "up": verdicts.count(UP)}
    shards = {"total": len(leaders), "led": len(leaders) - leaders.count(None), "with_writes": 0, "without_writes": 0}
    if incidents and incidents[0].open:
        worst = incidents[0]
        short = worst.title.removesuffix(".")
        return Summary(worst.severity, worst.title, worst.rest, also="", short=short, nodes=nodes, shards=shards)
    if not verdicts:
        return _without_data("There is no data for this time.", nodes, shards)
    short = _share_up_clause(nodes["up"], nodes["total"])
    return Summary(severity=None, title=f"{short}.", rest="", also="", short=short, nodes=nodes, shards=shards)


def _without_data(title: str, nodes: dict[str, int], shards: dict[str, int]) -> Summary:
    return Summary(severity=None, title=title, rest="", also="", short="No data", nodes=nodes, shards=shards)


# The summary of topics.


def _rank(topic: Topic) -> tuple[int, int, int]:
    """Return the sort key of a topic: the worst is first; of equal ones, that about writes, and then the newest."""
    return SEVERITIES.index(topic.severity), -topic.stake, -topic.since_ms


def _about_topics(cluster: Cluster, topics: Sequence[Topic]) -> Summary:
    """Return a summary that describes the first topic, and names the others."""
    statuses = cluster.statuses
    first, *others = topics
    severity = first.severity
    clauses: list[str] = []
    stake = _cluster_stake(statuses)
    if stake > first.stake:
        # No incident explains these shards yet, or a worse one is about something else.
        severity = min(severity, _SEVERITY_BY_STAKE[stake], key=SEVERITIES.index)
        clauses += _stake_clauses(statuses)

    sentences = [first.rest] if first.rest else []
    sentences += map(cluster.members.labels.sentence, [*clauses, *unopened_clauses(cluster, statuses.nodes)])
    return Summary(
        severity=severity,
        title=first.title,
        rest=" ".join(sentences),
        also=f"The problem began {AGE} ago. {_others_text(others)}".rstrip(),
        short=first.title.removesuffix("."),
        nodes=_count_nodes(cluster),
        shards=_count_shards(cluster),
        since_ms=first.from_ms or first.since_ms,
    )


def _others_text(topics: Sequence[Topic]) -> str:
    if not topics:
        return ""
    clauses = [topic.clause for topic in topics[:_MAX_OTHERS]]
    if len(topics) > _MAX_OTHERS:
        clauses.append(f"and {len(topics) - _MAX_OTHERS:,} more")
    return f"Also: {'; '.join(clauses)}."


# The overview.


def _overview(cluster: Cluster) -> Summary:
    """Return a summary that says how many nodes are up, and how many shards take writes."""
    statuses = cluster.statuses
    labels = cluster.members.labels
    nodes = _count_nodes(cluster)
    shards = _count_shards(cluster)
    left = [node for node, status in statuses.nodes.items() if status.verdict == LEFT]

    are_all_up = nodes["up"] == nodes["total"]
    working = shards["with_writes"] + shards.get("pausing", 0)

    severity: str | None
    if left and not nodes["total"]:
        severity = "warning"
        short = _all_left_clause(left, labels)
        rest = []
    else:
        severity = _SEVERITY_BY_STAKE.get(_cluster_stake(statuses))
        # Shards are also ``left`` while the first nodes start after a planned stop.
        if severity is None and not working and (statuses.shards_by_reason["left"] or _is_starting(cluster)):
            severity = "warning"
        clauses = [*_stake_clauses(statuses), *_doubt_clauses(statuses, working)]
        # During a problem, "all nodes are up" would be the title of a tab, or the red sentence of the page.
        is_all_clear = are_all_up and nodes["up"] > 0
        reports_problem = severity is not None and bool(clauses)
        if not (is_all_clear and reports_problem):
            clauses.insert(0, _up_clause(cluster, nodes["up"], nodes["total"]))
        clauses += _node_clauses(cluster)
        short, *rest = clauses

    title = short
    if are_all_up and 0 < working == shards["total"]:
        title += f", {_all_work_clause(cluster)}"
    return Summary(
        severity=severity,
        title=labels.sentence(title),
        rest=" ".join(map(labels.sentence, rest)),
        also="",
        short=labels.sentence(short).removesuffix("."),
        nodes=nodes,
        shards=shards,
    )


def _is_starting(cluster: Cluster) -> bool:
    """Return whether the leader of a shard has only just restarted, and no other one has been elected."""
    recent_ms = cluster.time.now_ms - _STARTING_MS
    restarted = {status.last_leader for status in cluster.statuses.shards.values() if status.reason == "restarted"}
    returns_ms = cluster.members.talking_since_ms(node for node in restarted if node is not None)
    return any(return_ms > recent_ms for return_ms in returns_ms)


def _last_incident_text(last: Incident) -> str:
    headline = last.headline
    text = f"Last incident {AGE} ago: {headline.clause}."
    # A shorter duration would read as "0 s".
    if headline.lasted_ms >= 1_000:
        text += f" It lasted {last.duration_text(headline.ended_ms or 0)}."
    if headline.is_notable or last.impact.may_have_lost_data:
        text += f" {last.rest}"
    return text


# Counts.


def _cluster_stake(statuses: Statuses) -> int:
    return stake_of(statuses.stopped_count, len(statuses.shards_at_risk))


def _count_nodes(cluster: Cluster) -> dict[str, int]:
    """Return how many nodes there are, and how many are up. Nodes that have left are not counted."""
    counts = cluster.members.liveness_counts
    left = [status for status in cluster.statuses.nodes.values() if status.verdict == LEFT]
    talking = counts[SEEN] - sum(status.stream == TALKING for status in left)
    # Swim vouches for nodes that do not publish. That counts only while some node could report their failure.
    up = 0
    if talking:
        up = talking + counts[VOUCHED]
    return {"total": len(cluster.statuses.nodes) - len(left), "up": up}


def _count_shards(cluster: Cluster) -> dict[str, int]:
    """Return the counts of shards as clients receive them. The optional ones are left out if they are 0."""
    statuses = cluster.statuses
    counts = {
        "total": len(statuses.shards),
        "led": len(statuses.shards) - statuses.shards_by_leader[None],
        "with_writes": statuses.count_shards("yes"),
        "without_writes": statuses.count_shards("no"),
    }
    if statuses.shards_at_risk:
        counts["at_risk"] = len(statuses.shards_at_risk)
    unopened = _count_unopened(statuses)
    if unopened:
        counts["unopened"] = unopened
    pausing = statuses.shards_by_reason["quiet"] + _count_ordinary_elections(cluster)
    if pausing:
        counts["pausing"] = pausing
    return counts


def _count_ordinary_elections(cluster: Cluster) -> int:
    """Return the number of shards whose leader has only just stepped down, while all nodes are up."""
    statuses = cluster.statuses
    if not statuses.shards_by_reason["electing"]:
        return 0
    nodes = _count_nodes(cluster)
    if nodes["up"] < nodes["total"]:
        return 0
    recent_ms = cluster.time.now_ms - ORDINARY_ELECTION_MS
    electing = (status for status in statuses.shards.values() if status.writes_reason == "electing")
    handed_over = (status for status in electing if status.reason == "stepped-down" and not status.at_risk)
    return sum(status.since_ms >= recent_ms for status in handed_over)


def _count_unopened(statuses: Statuses) -> int:
    """Return the number of shards that are not in use, and not at risk."""
    unopened = sum(statuses.shards_by_reason[reason] for reason in UNOPENED_REASONS)
    at_risk = sum(statuses.shards[shard].writes_reason in UNOPENED_REASONS for shard in statuses.shards_at_risk)
    return unopened - at_risk


# Clauses about nodes.


def _up_clause(cluster: Cluster, up: int, total: int) -> str:
    if not up:
        return "no node sends data"
    if up < total:
        return _share_up_clause(up, total)
    if total > 1:
        return f"{all_of(total, 'nodes')} are up"
    [node] = [status.node for status in cluster.statuses.nodes.values() if status.verdict != LEFT]
    return f"{cluster.members.labels[node]} is up"


def _all_left_clause(nodes: Sequence[int], labels: Labels) -> str:
    if len(nodes) == 1:
        return f"{labels[nodes[0]]} has left"
    return f"{all_of(len(nodes), 'nodes')} have left"


def _share_up_clause(up: int, total: int) -> str:
    return inflected(f"{up:,} of {total:,} nodes [is|are] up", up)


def _node_clauses(cluster: Cluster) -> Iterator[str]:
    """Yield what is not usual about nodes, but no problem."""
    members = cluster.members
    statuses = cluster.statuses.nodes.values()
    interrupted = [status.node for status in statuses if status.stream == INTERRUPTED and status.verdict != LEFT]
    unpublished = {node for node in members.unpublished if not members[node].has_left}
    unwatched = unpublished & members.unwatched
    recent_ms = cluster.time.now_ms - _LEFT_NAMED_MS
    recently_left = [status.node for status in statuses if status.verdict == LEFT and status.since_ms >= recent_ms]
    reported = [status.node for status in statuses if status.verdict == UP and members.reports.about(status.node)]
    nodes_by_template: dict[str, Collection[int]] = {
        "{node} [is|are] starting": [node for node in reported if members[node].is_starting(cluster.time.now_ms)],
        "the daemon waits for {node} to reconnect": interrupted,
        "{node} [is|are] known only from Swim": unpublished - unwatched,
        "{node} [is|are] not watched: check that --watch has [its address|their addresses]": unwatched,
        "{node} [has|have] left": recently_left,
    }
    for template, nodes in nodes_by_template.items():
        if nodes:
            yield members.labels.clause(template, nodes)
    yield from unopened_clauses(cluster, cluster.statuses.nodes)


# Clauses about shards.


def _all_work_clause(cluster: Cluster) -> str:
    """Return what is known of shards without a problem. An idle disk looks like one that hangs, unless it is probed."""
    shards = cluster.statuses.shards
    template = "[has|have] a leader" if cluster.shards.has_unproven_writes else "[takes|take] writes"
    predicate = inflected(template, len(shards))
    if len(shards) == 1:
        return f"the shard {predicate}"
    # Shards are numbered without gaps. The missing ones are not open yet, or on nodes that have never connected.
    has_gaps = max(shards) - min(shards) >= len(shards)
    noun = "known shards" if has_gaps else "shards"
    return f"{all_of(len(shards), noun)} {predicate}"


def _share_clause(statuses: Statuses, template: str, count: int) -> str:
    """Fill in a template with a text such as "2 of 12 shards"."""
    total = len(statuses.shards)
    shards = f"{count:,} of {total:,} shards" if total > 1 else "the shard"
    return inflected(template, count).format(shards=shards)


def _stake_clauses(statuses: Statuses) -> Iterator[str]:
    """Yield how many shards take no writes, and how many probably none."""
    without_writes = statuses.count_shards("no")
    if without_writes:
        yield _share_clause(statuses, "{shards} [takes|take] no writes", without_writes)
    if statuses.shards_at_risk:
        yield risk_clause(statuses, statuses.shards_at_risk, fill_in=partial(_share_clause, statuses))


def _doubt_clauses(statuses: Statuses, working: int) -> Iterator[str]:
    """Yield what is not known about the shards that are not at risk.

    :param working: the number of shards that take writes, are idle, or have an ordinary election.
    """
    count = len(statuses.shards) - working - statuses.count_shards("no") - len(statuses.shards_at_risk)
    if not count:
        return
    if count == _count_unopened(statuses) and working:
        yield _share_clause(statuses, "{shards} [is|are] not open yet", count)
    else:
        yield _share_clause(statuses, "it is not known whether {shards} [takes|take] writes", count)
