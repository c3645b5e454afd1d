"""The sentences about the whole cluster. They lead with the worst problem that lasts, and with what users notice."""

from collections.abc import Iterable, Iterator, Sequence

from vizd.eventlog.window import INTERRUPTED
from vizd.incidents.absences import Absences
from vizd.incidents.describe import AffectedShards, describe
from vizd.incidents.incident import AGE, Incident, Summary
from vizd.incidents.record import Problem, Record
from vizd.insight.finding import SEVERITIES
from vizd.insight.rule import Rule
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.members import SEEN, VOUCHED
from vizd.verdicts.phrases import all_of, duration_text, inflected
from vizd.verdicts.status import LEFT, TALKING, UP, NodeStatus, ShardStatus, SubjectStatus

__all__ = ["early_problems", "summarize", "summarize_stored"]

_NAMED_AFTER_MS = 2_000
"""The summary names a node that has been away for this time."""
_MAX_OTHERS = 2
"""The number of other problems that are named."""
_LEFT_NAMED_MS = 3_600_000
"""The summary names a node that has left for this time."""


def early_problems(cluster: Cluster, absences: Absences, rules: Iterable[Rule]) -> Iterator[Incident]:
    """Yield problems that have no finding yet, described like incidents.

    Rules wait so that short disturbances are no findings. The summary must not say that all is well in the meantime.
    """
    now_ms = cluster.time.now_ms
    for rule in rules:
        record = Record("", now_ms, severity=rule.severity)
        if rule.name == "node-silent":
            free = [each for each in absences.newest.values() if each.end is None and each.incident is None]
            is_named = any(each.kind != LEFT and now_ms - each.since_ms >= _NAMED_AFTER_MS for each in free)
            if free and not is_named and cluster.statuses.shards_by_reason["no-majority"]:
                shards = cluster.shards.affected_by([each.node for each in free])
                is_named = bool(AffectedShards(cluster, shards).stopped)
            if is_named:
                record.absences, record.changed_ms = free, now_ms
                record.add_problem(Problem(rule.name, "", None, None, now_ms, cluster.time.position))
        elif rule.named_after_ms is not None:
            for case in rule.cases.by_key.values():
                has_lasted = case.ceased_ms is None and case.seen_ms - case.since_ms >= rule.named_after_ms
                if has_lasted and not rule.cases.is_problem(case.subject):
                    record.add_problem(Problem.of_case(rule, case))
        if record.problems:
            yield describe(record, cluster, 0)


def summarize(cluster: Cluster, lasting: Sequence[Incident], last: Incident | None) -> Summary:
    """Return the summary of the cluster now.

    :param lasting: the problems that last.
    :param last: the last incident whose problems have ended.
    """
    statuses, standings = cluster.statuses, cluster.members.standing_counts
    left = [each for each in statuses.nodes.values() if each.verdict == LEFT]
    talking = standings[SEEN] - sum(each.stream == TALKING for each in left)
    nodes = {"total": len(statuses.nodes) - len(left), "up": talking and talking + standings[VOUCHED]}
    shards = {
        "total": len(statuses.shards),
        "led": len(statuses.shards) - statuses.shards_by_leader[None],
        "with_writes": statuses.count_shards("yes"),
        "without_writes": statuses.count_shards("no"),
    }
    if unopened := statuses.shards_by_reason["not-open"] + statuses.shards_by_reason["partly-open"]:
        shards["unopened"] = unopened
    labels = cluster.members.labels
    if lasting:
        first, *others = sorted(lasting, key=lambda each: (SEVERITIES.index(each.severity), -each.headline.since_ms))
        also = f"The problem began {AGE} ago."
        if others:
            more = f"; and {len(others) - _MAX_OTHERS:,} more" if len(others) > _MAX_OTHERS else ""
            also += f" Also: {'; '.join(each.headline.clause for each in others[:_MAX_OTHERS])}{more}."
        short, since_ms = first.title.removesuffix("."), first.headline.since_ms
        return Summary(first.severity, first.title, first.rest, also, short, nodes, shards, since_ms)
    # Shards without writes have no incident if their rule is disabled, or has not waited long enough.
    is_stopped = statuses.shards_by_reason["no-majority"] or statuses.shards_by_reason["no-leader"]
    severity, rest = "critical" if is_stopped and talking else None, list(_shard_clauses(cluster, unopened))
    if left and not nodes["total"]:
        severity, rest = "warning", []
        short = f"{all_of(len(left), 'nodes')} have left" if len(left) > 1 else f"{labels[left[0].node]} has left"
    elif not statuses.nodes and not cluster.members.former:
        return Summary(None, "No node has sent data yet.", "", "", "No data", nodes, shards)
    else:
        short = _up_clause(cluster, nodes["total"], nodes["up"])
        rest += _node_clauses(cluster)
    title = short
    if nodes["up"] == nodes["total"] and shards["with_writes"] == (total := shards["total"]) > 0:
        title += f", {all_of(total, 'shards')} take writes" if total > 1 else ", the shard takes writes"
    also, since_ms = ("", 0) if last is None else (_last_text(last), last.headline.ended_ms or 0)
    sentences = " ".join(map(labels.sentence, rest))
    return Summary(
        severity, labels.sentence(title), sentences, also, labels.sentence(short)[:-1], nodes, shards, since_ms
    )


def summarize_stored(statuses: Sequence[SubjectStatus], incidents: Sequence[Incident]) -> Summary:
    """Return the summary for a time of which none is stored, because an earlier version of the daemon ran then.

    :param incidents: as they were then, the worst open one first.
    """
    verdicts = [each.verdict for each in statuses if isinstance(each, NodeStatus) and each.verdict != LEFT]
    leaders = [each.leader for each in statuses if isinstance(each, ShardStatus)]
    nodes = {"total": len(verdicts), "up": verdicts.count(UP)}
    shards = {"total": len(leaders), "led": len(leaders) - leaders.count(None), "with_writes": 0, "without_writes": 0}
    if incidents and incidents[0].open:
        first = incidents[0]
        return Summary(first.severity, first.title, first.rest, "", first.title.removesuffix("."), nodes, shards)
    if not verdicts:
        return Summary(None, "There is no data for this time.", "", "", "No data", nodes, shards)
    short = inflected(f"{nodes['up']:,} of {nodes['total']:,} nodes [is|are] up", nodes["up"])
    return Summary(None, f"{short}.", "", "", short, nodes, shards)


def _up_clause(cluster: Cluster, total: int, up: int) -> str:
    if not up:
        return "no node sends data"
    if up < total:
        return inflected(f"{up:,} of {total:,} nodes [is|are] up", up)
    if total > 1:
        return f"{all_of(total, 'nodes')} are up"
    [node] = (each.node for each in cluster.statuses.nodes.values() if each.verdict != LEFT)
    return f"{cluster.members.labels[node]} is up"


def _shard_clauses(cluster: Cluster, unopened: int) -> Iterator[str]:
    statuses = cluster.statuses
    is_in_doubt = statuses.count_shards("unknown") > unopened or not statuses.count_shards("yes")
    for writes, template in (
        ("no", "{} [takes|take] no writes"),
        ("unknown", "it is not known whether {} [takes|take] writes" if is_in_doubt else "{} [is|are] not open yet"),
    ):
        if count := statuses.count_shards(writes):
            shards = f"{count:,} of {len(statuses.shards):,} shards" if len(statuses.shards) > 1 else "the shard"
            yield inflected(template, count).format(shards)


def _node_clauses(cluster: Cluster) -> Iterator[str]:
    """Yield what is not usual about nodes, but no problem."""
    members, statuses = cluster.members, cluster.statuses.nodes.values()
    recent_ms = cluster.time.now_ms - _LEFT_NAMED_MS
    for template, nodes in (
        (
            "the daemon waits for {node} to reconnect",
            [each.node for each in statuses if each.stream == INTERRUPTED and each.verdict != LEFT],
        ),
        ("{node} [is|are] known only from Swim", [each for each in members.unpublished if not members[each].has_left]),
        (
            "{node} [has|have] left",
            [each.node for each in statuses if each.verdict == LEFT and each.since_ms >= recent_ms],
        ),
    ):
        if nodes:
            yield members.labels.clause(template, nodes)


def _last_text(last: Incident) -> str:
    headline = last.headline
    lasted = f" It lasted {duration_text(headline.lasted_ms)}." if headline.lasted_ms >= 1_000 else ""
    rest = f" {last.rest}" if headline.is_notable or last.impact.may_have_lost_data else ""
    return f"Last incident {AGE} ago: {headline.clause}.{lasted}{rest}"
