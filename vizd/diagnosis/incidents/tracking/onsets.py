"""The coarse rule for the start of an outage. An *onset* is a span in which one of its failures may have begun.

A shard that shows no writes may only be idle. So a gap in its timeline counts from the first onset in that gap.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from vizd.diagnosis.incidents.spans import ProblemSpan, join_spans, overlap
from vizd.diagnosis.incidents.tracking.downtime import Backlog
from vizd.diagnosis.incidents.tracking.problem import shards_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import COUNTED_MS, NEVER_MS
from vizd.diagnosis.verdicts.pause import RECONNECT_MS
from vizd.diagnosis.verdicts.shards.replicas import DEFAULT_SIZE, TimeSpan
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import LEFT
from vizd.diagnosis.verdicts.timings import LONGEST_SUSPECTING_MS
from vizd.eventlog.marks import CLOSED, SILENT

__all__ = ["CAUSE_MS", "add_onsets", "counted_from_ms"]

CAUSE_MS = 30_000
"""A daemon that runs notices an outage within this time of the failure that has caused it."""
_NEXT_COUNT_MS = 2 * COUNTED_MS + 100
"""This long after the start of a gap, the next count of a busy engine is overdue."""
_UNFOUND_MS = 16_000
"""A failure that starts a gap is followed by an onset within this time. A longer gap is due to the clients."""
_PROBED_MS = 1_000
"""A disk is probed at this interval, so its failure can be this much older than the first probe that shows it."""


class _Failure(NamedTuple):
    """A node has gone away or has ceased to store writes, between two instants."""

    latest_ms: int
    earliest_ms: int
    node: int


def counted_from_ms(gap: TimeSpan, onsets: Iterable[ProblemSpan]) -> int:
    """Return from when a gap counts; a time after its end if it does not. The onsets must be in order."""
    from_ms, to_ms = gap
    for earliest_ms, latest_ms in onsets:
        # The writes just after a failure can be a backlog.
        if latest_ms is not None and latest_ms >= from_ms - COUNTED_MS:
            # An earlier failure can have left no other trace, as when a disk hangs and its node then dies.
            is_unexplained = earliest_ms < to_ms and _NEXT_COUNT_MS < earliest_ms - from_ms <= _UNFOUND_MS
            return from_ms if is_unexplained else min(latest_ms, max(earliest_ms, from_ms))
    return from_ms


def add_onsets(record: Record, stalled: Iterable[Shard], cluster: Cluster, backlog: Backlog) -> None:
    """Add to ``record.onsets`` those of the failures that can have caused an outage after ``record.settled_ms``."""
    settled_ms = record.settled_ms or 0
    noticed_ms = [from_ms for from_ms, to_ms in record.outages if (to_ms or NEVER_MS) > settled_ms]
    since_ms = min(noticed_ms, default=NEVER_MS) - CAUSE_MS
    # An outage that is noticed just after a pause of the daemon can have its cause just before that.
    if backlog.from_ms - CAUSE_MS < since_ms < backlog.to_ms:
        since_ms = backlog.from_ms - CAUSE_MS

    failures = sorted([*_absences(record, backlog), *_failures_of_storage(record, cluster, backlog)])
    if len(failures) > 1 and _can_do_without(failures[0].node, record, cluster):
        del failures[0]
    onsets = [(each.earliest_ms, each.latest_ms) for each in failures]
    # A stall can begin to stop its shard at any time at which it is reported.
    for replica in (each for shard in stalled for each in shard.group.replicas.values()):
        onsets += [(from_ms, min(to_ms, replica.last_stall_ms)) for from_ms, to_ms in replica.stalls]
    # An outage that has no failure at its start is dated by a count of writes.
    for at_ms in noticed_ms:
        if not any(overlap(onset, (at_ms - COUNTED_MS, at_ms + COUNTED_MS)) for onset in onsets):
            onsets.append((at_ms - COUNTED_MS, at_ms))
    recent = [(earliest_ms, latest_ms) for earliest_ms, latest_ms in onsets if latest_ms >= max(since_ms, settled_ms)]
    record.onsets = join_spans([*record.onsets, *recent])


def _absences(record: Record, backlog: Backlog) -> Iterator[_Failure]:
    for absence in record.absences:
        # The node's own stream dates its failure. Swim reports one late.
        is_exact = next(iter(absence.milestone_by_kind), None) in (CLOSED, SILENT, LEFT)
        earliest_ms = absence.since_ms - (0 if is_exact else LONGEST_SUSPECTING_MS)
        # In a pause of the daemon, the node can also have failed in another way before, and taken the evidence with it.
        if backlog.covers(absence.since_ms) or (absence.is_start_unknown and backlog.to_ms):
            earliest_ms = min(earliest_ms, backlog.from_ms)
        yield _Failure(absence.since_ms, earliest_ms, absence.node)


def _failures_of_storage(record: Record, cluster: Cluster, backlog: Backlog) -> Iterator[_Failure]:
    """Yield the failures of disks and engines, also those of disks that have no finding."""
    probes = cluster.shards.disks.probes
    probed = [(node, probes.failed_since_ms(node)) for node in probes.evidence]
    probed += [(absence.node, absence.disk_failed_ms) for absence in record.absences]
    failures = [_Failure(at_ms, at_ms - _PROBED_MS, node) for node, at_ms in probed if at_ms]
    for problem in record.problems:
        if problem.stops_replicas and problem.node is not None:
            delay_ms = 0 if problem.rule_class.stops_engine else _PROBED_MS
            failures.append(_Failure(problem.current_from_ms, problem.current_from_ms - delay_ms, problem.node))
    for failure in failures:
        # Rules date these by the arrival of their events, so an older one seems to begin at the reconnect.
        is_buffered = backlog.from_ms <= failure.latest_ms <= backlog.to_ms + RECONNECT_MS
        yield failure._replace(earliest_ms=min(failure.earliest_ms, backlog.from_ms)) if is_buffered else failure


def _can_do_without(node: int, record: Record, cluster: Cluster) -> bool:
    """Return whether the shards with a problem would have worked if only this node had failed."""
    statuses = cluster.statuses.shards
    troubled = (statuses[number] for number in shards_of(record.lasting) & statuses.keys())
    return all(each.latest_leader != node and len(each.replicas) >= DEFAULT_SIZE for each in troubled)
