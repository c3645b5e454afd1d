"""For how long the shards of an incident can have taken no writes: the union of the gaps in their timelines.

The timeline of a busy shard shows when it has stopped and resumed. That of an idle one is a single gap. So a gap counts
only from a failure, see ``onsets``, and only until the verdicts show the recovery. The time in which a verdict says
that a shard takes no writes, or probably none, counts too: some writes can fail while others work.
"""

from collections.abc import Iterator
from functools import reduce

from vizd.diagnosis.incidents.spans import Stopwatch
from vizd.diagnosis.incidents.tracking.downtime import Backlog
from vizd.diagnosis.incidents.tracking.onsets import CAUSE_MS, add_onsets, counted_from_ms
from vizd.diagnosis.incidents.tracking.problem import shards_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import COUNTED_MS
from vizd.diagnosis.verdicts.shards.replicas import TimeSpan
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.work_timeline import STEADY_MS, find_gaps

__all__ = ["follow_recovery", "update_bound"]

_WITHOUT_OUTAGE = ("majority", "quiet", "unreported", "left")
"""The values of ``writes_reason`` with which a shard takes writes, or is not expected to."""


def update_bound(record: Record, cluster: Cluster, backlog: Backlog) -> None:
    """Count ``record.time_in_outage`` anew, from the end of the last outage that is settled."""
    before = record.time_in_outage
    now_ms = cluster.time.now_ms
    is_running = before.running_since_ms is not None
    lasts = _has_problem(record) or (_may_last(record, cluster) if is_running else _has_missed_stall(record, cluster))
    awaits_buffers = _awaits_buffers(record, cluster, backlog)
    if not (lasts or is_running or awaits_buffers):
        return
    # When a new outage begins, the last one is final.
    if record.settled_ms is None or not (is_running or awaits_buffers):
        record.settled_ms = before.paused_ms
        # A keyframe of 3.1.0 has the start of its outage, and no timeline.
        record.onsets = [(before.paused_ms, before.paused_ms)] if is_running else []

    end_ms = now_ms if lasts or is_running else before.paused_ms
    gaps = _counted_gaps(record, cluster, backlog, end_ms)
    if awaits_buffers and not lasts:
        # The verdicts have ended only after the pause, when the buffers had arrived.
        record.end_verdicts(max([backlog.from_ms, *(to_ms for _, to_ms in gaps)]))
    counted = [before.until(record.settled_ms), Stopwatch.of_spans(gaps), record.time_stopped, record.time_at_risk]
    bound = reduce(Stopwatch.including, (each.until(end_ms) for each in counted))
    if lasts:
        running_since_ms = next((from_ms for from_ms, to_ms in bound.counted if to_ms == now_ms), now_ms)
        bound = bound.including(Stopwatch(running_since_ms=running_since_ms))
    record.time_in_outage = bound


def _counted_gaps(record: Record, cluster: Cluster, backlog: Backlog, end_ms: int) -> list[TimeSpan]:
    """Return the parts of the gaps that count, between ``record.settled_ms`` and ``end_ms``."""
    settled_ms = record.settled_ms or 0
    evidence = cluster.shards.evidence
    shards = [evidence[number] for number in (record.stopped_shards | record.risk_shards) & evidence.keys()]
    # One stall can stop a shard, also one that gets no finding of its own.
    stalled = [shard for shard in _listed_shards(record, cluster) if shard.last_stall_ms > settled_ms]
    add_onsets(record, stalled, cluster, backlog)
    parts = []
    for gap in {gap for shard in shards + stalled for gap in find_gaps(shard)}:
        from_ms = max(settled_ms, counted_from_ms(gap, record.onsets))
        to_ms = min(gap[1], end_ms)
        # The timeline of a shard that works ends with a short gap, in which its next count is awaited.
        if from_ms < to_ms and end_ms - gap[0] > COUNTED_MS + STEADY_MS:
            parts.append((from_ms, to_ms))
    return parts


def follow_recovery(record: Record, cluster: Cluster, backlog: Backlog) -> bool:
    """Update the bound of an outage whose problems are over, and return whether it has changed.

    Writes can end or shorten it without any change of a verdict, so call this each second.
    """
    before = record.time_in_outage
    is_running = before.running_since_ms is not None
    if _has_problem(record) or (is_running and _may_last(record, cluster)):
        return False
    if is_running or _awaits_buffers(record, cluster, backlog):
        update_bound(record, cluster, backlog)
    return record.time_in_outage != before


def _awaits_buffers(record: Record, cluster: Cluster, backlog: Backlog) -> bool:
    """Return whether nodes may still deliver events about the last outage, from a pause of the daemon."""
    return backlog.is_catching_up(cluster.time.now_ms) and record.time_in_outage.paused_ms >= backlog.from_ms


def _has_problem(record: Record) -> bool:
    return bool(record.outages) and record.outages[-1][1] is None


def _may_last(record: Record, cluster: Cluster) -> bool:
    """Return whether a shard is not known to take writes again. Its problem can end for lack of evidence."""
    statuses = cluster.statuses.shards
    counted = record.stopped_shards | record.risk_shards | shards_of(record.lasting)
    if any(statuses[number].writes_reason not in _WITHOUT_OUTAGE for number in counted & statuses.keys()):
        return True
    return any(_stalls_since_outage(record, cluster))


def _has_missed_stall(record: Record, cluster: Cluster) -> bool:
    """Return whether a stall has stopped a shard throughout the last recovery, and the incident lists it only now."""
    paused_ms = record.time_in_outage.paused_ms
    is_recent = cluster.time.now_ms - paused_ms <= CAUSE_MS
    return is_recent and any(at_ms < _last_problem_end_ms(record) for at_ms in _stalls_since_outage(record, cluster))


def _stalls_since_outage(record: Record, cluster: Cluster) -> Iterator[int]:
    """Yield the start of each lasting stall whose shard has not worked since the end of the last problem."""
    ended_ms = _last_problem_end_ms(record)
    for shard in _listed_shards(record, cluster):
        if shard.stalled_ms and find_gaps(shard)[-1][0] + COUNTED_MS < ended_ms:
            yield shard.stalled_ms


def _last_problem_end_ms(record: Record) -> int:
    return max((to_ms or 0 for _, to_ms in record.outages), default=0)


def _listed_shards(record: Record, cluster: Cluster) -> Iterator[Shard]:
    evidence = cluster.shards.evidence
    listed = shards_of(record.problems).union(*(absence.new_leaders for absence in record.absences))
    return (evidence[number] for number in listed & evidence.keys())
