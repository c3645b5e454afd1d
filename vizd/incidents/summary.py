"""The sentences about the whole cluster. They lead with the worst problem that lasts, and with what users notice."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from vizd.eventlog.window import INTERRUPTED
from vizd.incidents.effects import AT_RISK, STOPPED, risk_clause
from vizd.incidents.headlines import Lead
from vizd.incidents.incident import AGE, Incident, Summary
from vizd.insight.finding import SEVERITIES
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.disks import IDLE, QUIET
from vizd.verdicts.members import SEEN, VOUCHED
from vizd.verdicts.phrases import all_of, duration_text, inflected
from vizd.verdicts.status import LEFT, TALKING, UNOPENED_REASONS, UP, NodeStatus, ShardStatus, Statuses, SubjectStatus

__all__ = ["summarize", "summarize_stored"]

_MAX_OTHERS = 2
"""The number of other problems that are named."""
_LEFT_NAMED_MS = 3_600_000
"""The summary names a node that has left for this time."""
_SEVERITY_BY_STAKE = {STOPPED: "critical", AT_RISK: "warning"}
"""Until their rules have waited long enough, or if these are disabled."""


def summarize(cluster: Cluster, leads: Sequence[Lead], last: Incident | None) -> Summary:
    """Return the summary of the cluster now.

    :param leads: the problems that last.
    :param last: the last incident whose problems have ended.
    """
    leads = sorted(leads, key=lambda each: (SEVERITIES.index(each.severity), -each.stake, -each.since_ms))
    if leads and _stake(cluster.statuses) and all(each.hold_ms for each in leads):
        # Writes have stopped, and no rule has found the reason yet. A lesser problem is not the news.
        return replace(_without_problems(cluster, None), also=_others_text(leads))
    if leads:
        return _with_problems(cluster, leads)
    if not cluster.statuses.nodes and not cluster.members.former:
        nodes = _count_nodes(cluster)
        return Summary(None, "No node has sent data yet.", "", "", "No data", nodes, _count_shards(cluster.statuses))
    return _without_problems(cluster, last)


def _with_problems(cluster: Cluster, leads: Sequence[Lead]) -> Summary:
    first, *others = leads
    severity = first.severity
    clauses = list(_quiet_clauses(cluster)) if cluster.statuses.shards_by_reason["quiet"] else []
    stake = _stake(cluster.statuses)
    if stake > first.stake:  # No incident explains these shards yet, or a worse one is about something else.
        severity = min(severity, _SEVERITY_BY_STAKE[stake], key=SEVERITIES.index)
        clauses = list(_stake_clauses(cluster.statuses))
    return Summary(
        severity=severity,
        title=first.title,
        rest=" ".join(filter(None, (first.rest, *map(cluster.members.labels.sentence, clauses)))),
        also=f"The problem began {AGE} ago. {_others_text(others)}".rstrip(),
        short=first.title.removesuffix("."),
        nodes=_count_nodes(cluster),
        shards=_count_shards(cluster.statuses),
        since_ms=first.since_ms,
    )


def _others_text(leads: Sequence[Lead]) -> str:
    clauses = [each.clause for each in leads[:_MAX_OTHERS]]
    if len(leads) > _MAX_OTHERS:
        clauses.append(f"and {len(leads) - _MAX_OTHERS:,} more")
    return f"Also: {'; '.join(clauses)}." if clauses else ""


def _without_problems(cluster: Cluster, last: Incident | None) -> Summary:
    statuses = cluster.statuses
    labels = cluster.members.labels
    nodes = _count_nodes(cluster)
    shards = _count_shards(statuses)
    left = [node for node, each in statuses.nodes.items() if each.verdict == LEFT]
    severity: str | None
    if left and not nodes["total"]:
        severity = "warning"
        short = f"{all_of(len(left), 'nodes')} have left" if len(left) > 1 else f"{labels[left[0]]} has left"
        rest = []
    else:
        severity = _SEVERITY_BY_STAKE.get(_stake(statuses))
        short = _up_clause(cluster, nodes["total"], nodes["up"])
        rest = [*_stake_clauses(statuses), *_doubt_clauses(statuses), *_quiet_clauses(cluster), *_node_clauses(cluster)]
    title = short
    if nodes["up"] == nodes["total"] and shards["with_writes"] == shards["total"] > 0:
        title += f", {_all_take_writes(statuses)}"
    return Summary(
        severity=severity,
        title=labels.sentence(title),
        rest=" ".join(map(labels.sentence, rest)),
        also=_last_text(last) if last else "",
        short=labels.sentence(short).removesuffix("."),
        nodes=nodes,
        shards=shards,
        since_ms=(last.headline.ended_ms or 0) if last else 0,
    )


def _count_nodes(cluster: Cluster) -> dict[str, int]:
    counts = cluster.members.liveness_counts
    left = [each for each in cluster.statuses.nodes.values() if each.verdict == LEFT]
    talking = counts[SEEN] - sum(each.stream == TALKING for each in left)
    # What Swim has reported about the others counts only while a node is there to withdraw it.
    up = talking + counts[VOUCHED] if talking else 0
    return {"total": len(cluster.statuses.nodes) - len(left), "up": up}


def _count_shards(statuses: Statuses) -> dict[str, int]:
    counts = {
        "total": len(statuses.shards),
        "led": len(statuses.shards) - statuses.shards_by_leader[None],
        "with_writes": statuses.count_shards("yes"),
        "without_writes": statuses.count_shards("no"),
    }
    if statuses.shards_at_risk:
        counts["at_risk"] = len(statuses.shards_at_risk)
    if unopened := _count_unopened(statuses):
        counts["unopened"] = unopened
    return counts


def _count_unopened(statuses: Statuses) -> int:
    """Return the number of shards that are not in use, and not at risk."""
    at_risk = sum(statuses.shards[shard].writes_reason in UNOPENED_REASONS for shard in statuses.shards_at_risk)
    return sum(statuses.shards_by_reason[reason] for reason in UNOPENED_REASONS) - at_risk


def _stake(statuses: Statuses) -> int:
    if statuses.stopped_count:
        return STOPPED
    return AT_RISK if statuses.shards_at_risk else 0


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


def _all_take_writes(statuses: Statuses) -> str:
    numbers = statuses.shards
    if len(numbers) == 1:
        return "the shard takes writes"
    # Shards are numbered without gaps. The missing ones are not open yet, or on nodes that have never connected.
    has_gaps = max(numbers) - min(numbers) >= len(numbers)
    return f"{all_of(len(numbers), 'known shards' if has_gaps else 'shards')} take writes"


def _share_clause(statuses: Statuses, template: str, count: int) -> str:
    shards = f"{count:,} of {len(statuses.shards):,} shards" if len(statuses.shards) > 1 else "the shard"
    return inflected(template, count).format(shards=shards)


def _stake_clauses(statuses: Statuses) -> Iterator[str]:
    if count := statuses.count_shards("no"):
        yield _share_clause(statuses, "{shards} [takes|take] no writes", count)
    if statuses.shards_at_risk:
        yield risk_clause(statuses, statuses.shards_at_risk, partial(_share_clause, statuses))


def _doubt_clauses(statuses: Statuses) -> Iterator[str]:
    """Yield what is not known about the shards that are not at risk. ``_quiet_clauses`` has the quiet ones."""
    count = statuses.count_shards("unknown") - len(statuses.shards_at_risk) - statuses.shards_by_reason["quiet"]
    if not count:
        return
    if count == _count_unopened(statuses) and statuses.count_shards("yes"):
        yield _share_clause(statuses, "{shards} [is|are] not open yet", count)
    else:
        yield _share_clause(statuses, "it is not known whether {shards} [takes|take] writes", count)


def _quiet_clauses(cluster: Cluster) -> Iterator[str]:
    """Yield what is seen of steady writes that have ended, for a reason that nothing shows."""
    disks = cluster.shards.disks
    paused = {node: disk for node, disk in disks.items() if disk.pause in (QUIET, IDLE)}
    if not paused:
        return
    last_ms = max(each.fsync_ms for each in paused.values())
    duration = _rough_duration_text(cluster.time.now_ms - last_ms)
    rate = f"before, there were {sum(each.rate or 0 for each in paused.values()):,.0f} fsyncs a second"
    is_whole_cluster = all(each.fsync_ms <= last_ms for each in disks.values())
    is_in_doubt = bool(cluster.statuses.shards_by_reason["quiet"])
    if is_whole_cluster:
        yield f"no write was stored for {duration}; {rate}"
        if is_in_doubt:
            yield "the clients may have stopped, or all disks hang"
    elif is_in_doubt:
        yield cluster.members.labels.clause(f"{{node}} stored no write for {duration}; {rate}", paused)
        yield "the clients may have stopped, or disks hang"


def _rough_duration_text(duration_ms: int) -> str:
    """Return a duration that is rounded down, so that the summary does not change each second."""
    for step_ms in (3_600_000, 600_000, 60_000, 10_000, 5_000):
        if duration_ms >= step_ms:
            return duration_text(duration_ms // step_ms * step_ms)
    return duration_text(duration_ms)


def _node_clauses(cluster: Cluster) -> Iterator[str]:
    """Yield what is not usual about nodes, but no problem."""
    members, statuses = cluster.members, cluster.statuses.nodes.values()
    recent_ms = cluster.time.now_ms - _LEFT_NAMED_MS
    only_listed = {each for each in members.unpublished if not members[each].has_left}
    unwatched = members.unwatched
    for template, nodes in (
        (
            "the daemon waits for {node} to reconnect",
            [each.node for each in statuses if each.stream == INTERRUPTED and each.verdict != LEFT],
        ),
        ("{node} [is|are] known only from Swim", only_listed - unwatched),
        ("{node} [is|are] not watched: check that --watch has [its address|their addresses]", only_listed & unwatched),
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
