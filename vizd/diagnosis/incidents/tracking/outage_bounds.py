"""Since when, and until when, the shards of an incident can have taken no writes. "For up to" rests on these bounds.

Verdicts and findings begin after the real outage, and can end before it. So the bounds follow the evidence that a shard
has worked, which is ``Progress.worked_ms``. A shard without clients has none, and is dated by its failed replicas.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from vizd.diagnosis.incidents.spans import overlap
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.downtime import Downtime
from vizd.diagnosis.incidents.tracking.problem import Problem, shards_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import COUNTED_MS, NEVER_MS
from vizd.diagnosis.verdicts.nodes.members import APPLYING_MS
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import LEFT, ShardStatus
from vizd.diagnosis.verdicts.timings import LONGEST_SUSPECTING_MS
from vizd.eventlog.marks import CLOSED, SILENT

__all__ = ["earliest_start_ms", "has_ended_too_early", "has_recovered"]

_WITHOUT_OUTAGE = ("majority", "quiet", "unreported", "left")
"""The values of ``writes_reason`` with which a shard takes writes, or is not expected to."""
_CAUSE_MS = 30_000
"""An outage is noticed within this time of the failure that has caused it."""
_UNFOUND_MS = 15_000
"""A failure that ends the writes of a shard has a finding within this time. A longer pause is due to the clients."""
_NEXT_COUNT_MS = COUNTED_MS + 100
"""The next count of a busy engine is overdue after this time."""
_PROBED_MS = 1_000
"""A disk is probed at this interval, so its failure can be this much older than the first probe that shows it."""


class _Failure(NamedTuple):
    """A time in which a node was away, or stored no writes.

    :ivar from_ms: when it had begun for certain, and ``earliest_ms`` when it can have.
    """

    from_ms: int
    earliest_ms: int
    to_ms: int = NEVER_MS


def earliest_start_ms(
    record: Record, current: Sequence[tuple[Problem, ShardStatus]], cluster: Cluster, downtime: Downtime
) -> int:
    """Return since when a shard can have taken no writes, given the problems of those that take none now."""
    evidence = cluster.shards.evidence
    failures = _failures(record, cluster)
    starts_ms = []
    for problem, status in current:
        shard = evidence[status.shard]
        # The shard may have been at risk before, for too short a time for a finding.
        noticed_ms = min(problem.current_from_ms, shard.trouble_ms or NEVER_MS)
        failed = _failed_replicas(shard, failures, noticed_ms)
        starts_ms.append(_worked_until_ms(shard, _fatal_failure(failed.values(), len(status.replicas), noticed_ms)))
        # Its leader may have failed just before that, and have had no successor yet.
        of_leader = None if status.latest_leader is None else failed.get(status.latest_leader)
        if of_leader and max(shard.progress.worked_ms - APPLYING_MS, noticed_ms - _CAUSE_MS) <= of_leader.from_ms:
            starts_ms.append(_worked_until_ms(shard, of_leader))
        starts_ms.append(downtime.earliest_stop_ms(status.shard, problem.current_from_ms, record))
    from_ms = min(starts_ms)

    # One stall can stop a shard, also one that gets no finding of its own.
    stalled = (each for each in _stalled_shards(record, cluster) if each.last_stall_ms >= from_ms - _CAUSE_MS)
    starts_ms += [_worked_until_ms(each, _Failure(each.stopped_by_stall_ms, each.stalled_ms)) for each in stalled]
    # It can be over already, as when its node has died and another one leads.
    stops = (each.progress.stall_stop for each in _listed_shards(record, cluster))
    starts_ms += [start for start, end in stops if from_ms - start <= _CAUSE_MS and from_ms - end <= _UNFOUND_MS]
    # Writes can also hang in an engine that reports no stall. Then the few that end have seemed to show work.
    hanging = (each for each in record.problems if each.rule_class.stops_engine and not _follows_stall(each, evidence))
    hanging_ms = [each.current_from_ms for each in hanging if overlap(each.span, (from_ms, None))]
    return min(starts_ms + [at_ms for at_ms in hanging_ms if from_ms - at_ms <= _CAUSE_MS])


def _follows_stall(problem: Problem, shards: Mapping[int, Shard]) -> bool:
    """Return whether the problem of an engine has begun within a stall of its shard that still counts."""
    shard = None if problem.shard is None else shards.get(problem.shard)
    return shard is not None and 0 < shard.stalled_ms <= problem.current_from_ms + COUNTED_MS


def _failed_replicas(shard: Shard, failures: Mapping[int, list[_Failure]], at_ms: int) -> dict[int, _Failure]:
    """Return the first failure of each replica that lasted at an instant, by its node."""
    by_node = {}
    for node, replica in shard.group.replicas.items():
        stalls = [_Failure(replica.stall_from_ms, replica.stall_from_ms)] if replica.is_stalled else []
        lasting = [each for each in (*failures.get(node, ()), *stalls) if each.from_ms <= at_ms <= each.to_ms]
        if lasting:
            by_node[node] = min(lasting)
    return by_node


def _fatal_failure(failures: Collection[_Failure], replica_count: int, noticed_ms: int) -> _Failure:
    """Return which of the failures of its replicas has stopped a shard."""
    recent = sorted(each for each in failures if noticed_ms - each.from_ms <= _CAUSE_MS)
    # The shard has worked without the replicas that failed earlier, but only while it had a majority.
    fatal_count = (replica_count + 1) // 2
    older_count = len(failures) - len(recent)
    return max(recent[: max(1, fatal_count - older_count)], default=_Failure(noticed_ms, noticed_ms - COUNTED_MS))


def _worked_until_ms(shard: Shard, cause: _Failure) -> int:
    """Return until when a shard has worked for certain: until its cause, unless its writes have ended before that."""
    progress = shard.progress
    counted_from_ms = progress.worked_ms - COUNTED_MS
    # An earlier failure can lack a finding, as when a disk hangs and its node then dies.
    if progress.is_used and _NEXT_COUNT_MS < cause.from_ms - progress.worked_ms <= _UNFOUND_MS:
        return counted_from_ms
    # Writes after the cause can be a backlog.
    return min(cause.from_ms, max(cause.earliest_ms, counted_from_ms))


def _failures(record: Record, cluster: Cluster) -> dict[int, list[_Failure]]:
    """Return the failures of each node of an incident, and those of the disks that have no finding yet."""
    failures: dict[int, list[_Failure]] = {}
    for absence in record.absences:
        failures.setdefault(absence.node, []).append(_failure_of(absence))
    for problem in record.problems:
        if problem.stops_replicas and problem.node is not None:
            from_ms = problem.current_from_ms
            earliest_ms = from_ms if problem.rule_class.stops_engine else from_ms - _PROBED_MS
            failure = _Failure(from_ms, earliest_ms, problem.to_ms or NEVER_MS)
            failures.setdefault(problem.node, []).append(failure)
    probes = cluster.shards.disks.probes
    for node in probes.evidence:
        if from_ms := probes.failed_since_ms(node):
            failures.setdefault(node, []).append(_Failure(from_ms, from_ms - _PROBED_MS))
    return failures


def _failure_of(absence: Absence) -> _Failure:
    since_ms = absence.since_ms
    to_ms = absence.end_ms(NEVER_MS)
    # The end of a node hides the failure of its disk.
    if absence.disk_failed_ms:
        from_ms = min(since_ms, absence.disk_failed_ms)
        return _Failure(from_ms, from_ms - _PROBED_MS, to_ms)
    first = next(iter(absence.milestone_by_kind), None)
    # The node's own stream dates its failure. Swim reports one late.
    earliest_ms = since_ms if first in (CLOSED, SILENT, LEFT) else since_ms - LONGEST_SUSPECTING_MS
    return _Failure(since_ms, earliest_ms, to_ms)


def has_recovered(record: Record, cluster: Cluster) -> bool:
    """Return whether all shards are known to take writes again. Their problems can end for lack of evidence."""
    statuses = cluster.statuses.shards
    counted = record.stopped_shards | record.risk_shards | shards_of(record.lasting)
    if any(statuses[number].writes_reason not in _WITHOUT_OUTAGE for number in counted & statuses.keys()):
        return False
    ended_ms = _last_problem_end_ms(record)
    return all(shard.progress.worked_ms >= ended_ms for shard in _stalled_shards(record, cluster))


def has_ended_too_early(record: Record, cluster: Cluster) -> bool:
    """Return whether a stall has stopped a shard throughout the last recovery, and the incident lists it only now."""
    ended_ms = record.time_in_outage.paused_ms
    if cluster.time.now_ms - ended_ms > _CAUSE_MS:
        return False
    since_ms = (shard.stopped_by_stall_ms for shard in _stalled_shards(record, cluster))
    return min(since_ms, default=NEVER_MS) < _last_problem_end_ms(record)


def _last_problem_end_ms(record: Record) -> int:
    return max((to_ms or 0 for _, to_ms in record.outages), default=0)


def _stalled_shards(record: Record, cluster: Cluster) -> Iterator[Shard]:
    """Yield the shards that an incident lists, and that have an engine whose stall is not known to be over."""
    return (shard for shard in _listed_shards(record, cluster) if shard.stalled_ms)


def _listed_shards(record: Record, cluster: Cluster) -> Iterator[Shard]:
    evidence = cluster.shards.evidence
    listed = shards_of(record.problems).union(*(absence.new_leaders for absence in record.absences))
    return (evidence[number] for number in listed & evidence.keys())
