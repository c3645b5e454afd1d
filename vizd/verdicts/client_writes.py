"""Whether the writes of clients fail on a node, by the counters of the node itself.

These are the best evidence of what users notice, so they outrank the claim of a leader. They do not name the shards.
"""

from collections.abc import Iterable
from itertools import pairwise

import msgspec
from msgspec.structs import replace

from vizd.eventlog.window import INTERRUPTED
from vizd.verdicts.event import Event, LogTime
from vizd.verdicts.members import GONE, Members
from vizd.verdicts.status import TALKING

__all__ = ["FAILED", "NOT_LEADER", "UNANSWERED", "ClientWrites", "Failures", "NodeWrites", "has_operations"]

FAILED = "failed"
UNANSWERED = "unanswered"
NOT_LEADER = "not-leader"

_PERCENT = 10
"""Writes fail if this share of them does. A client that waits for a timeout sends few of those that hang: in a
recording they were 20 % while half of the shards took no writes."""
_MIN_REPORTS = 3
"""Fewer reports with failures are single events, however far they are apart."""
_MIN_MS = 5_000
"""Failures for a shorter time belong to an election."""
_RECOVERED_MS = 7_000
"""Failures have ended after successes for this time. A client with a timeout of 5 s fails again before."""
_MIN_RECOVERED_MS = 3_000
"""The same if they have followed each other closely."""
_MOVED_MS = 12_000
"""They have also ended if the node has no write for this time, while others have. Timeouts of 10 s are usual."""
_IDLE_MS = 60_000
"""The same if no node has one."""
_KEPT_MS = 20_000
"""The share is that of this time."""
_MAX_REPORTS = 40
"""Of one node. A watcher sends one a second."""
_SETTLING_MS = 3_000
"""The answer "not leader" is judged after this time. By then the other nodes have reported the repeated request, and
the node has reported a shard that the request has opened."""
_SERVED_MS = 2 * _SETTLING_MS
"""The successes of other nodes count from as long before that answer as after it."""


class _Report(msgspec.Struct, array_like=True, frozen=True):
    """The writes in one Requests event."""

    at_ms: int
    succeeded: int
    failed: int
    unanswered: int
    not_leader: int

    @property
    def lost(self) -> int:
        return self.failed + self.unanswered + self.not_leader


class Failures(msgspec.Struct, array_like=True, frozen=True):
    """A series of reports with failed writes.

    :ivar since_ms: the time of the first one; ``last_ms``: that of the last one.
    :ivar count: their number.
    :ivar succeeding_ms: since when writes have only succeeded; ``None`` if none has since the last failure.
    :ivar reports: the recent ones, also those without failures. ``not_leader`` counts what no other node has served.
    """

    since_ms: int
    last_ms: int
    count: int = 0
    succeeding_ms: int | None = None
    reports: tuple[_Report, ...] = ()

    @property
    def duration_ms(self) -> int:
        """The time from the first failure to the last one."""
        return self.last_ms - self.since_ms

    @property
    def percent(self) -> int:
        """The share of the recent writes that have not succeeded."""
        lost = sum(each.lost for each in self.reports)
        succeeded = sum(each.succeeded for each in self.reports)
        return 100 * lost // max(1, lost + succeeded)

    @property
    def outcome(self) -> str:
        """What has happened to most of these: ``FAILED``, ``UNANSWERED`` or ``NOT_LEADER``."""
        counts = self._count_outcomes()
        return max(counts, key=counts.__getitem__)

    @property
    def outcome_percent(self) -> int:
        """The share of the recent writes with that outcome."""
        total = sum(each.lost + each.succeeded for each in self.reports)
        return 100 * max(self._count_outcomes().values()) // max(1, total)

    def _count_outcomes(self) -> dict[str, int]:
        return {
            FAILED: sum(each.failed for each in self.reports),
            UNANSWERED: sum(each.unanswered for each in self.reports),
            NOT_LEADER: sum(each.not_leader for each in self.reports),
        }

    @property
    def recovery_ms(self) -> int:
        """The time of successes that ends it: twice the longest pause between its recent failures."""
        times_ms = [each.at_ms for each in self.reports if each.lost]
        if not self.is_lasting or len(times_ms) < _MIN_REPORTS:
            return _RECOVERED_MS
        longest_ms = max(later_ms - earlier_ms for earlier_ms, later_ms in pairwise(times_ms))
        return min(max(_MIN_RECOVERED_MS, 2 * longest_ms), _RECOVERED_MS)

    @property
    def is_lasting(self) -> bool:
        """Whether it is more than an election or a few single failures."""
        return self.count >= _MIN_REPORTS and self.duration_ms >= _MIN_MS


class NodeWrites(msgspec.Struct, array_like=True):
    """The evidence about the writes of one node.

    :ivar recent: its reports of the last ``_SERVED_MS``.
    :ivar waiting: those that are not judged yet.
    :ivar changed_ms: when it last opened a shard, or began or ceased to lead one.
    """

    recent: tuple[_Report, ...] = ()
    waiting: tuple[_Report, ...] = ()
    changed_ms: int = 0
    failures: Failures | None = None


class ClientWrites:
    """The writes of the nodes that report requests.

    :ivar failing: the nodes on which many writes have failed for some seconds; as of the last ``settle``.
    :ivar recovered: the nodes that the last ``settle`` has removed from these, because their writes succeed.
    """

    def __init__(self, time: LogTime, members: Members) -> None:
        self.failing: dict[int, Failures] = {}
        self.recovered: set[int] = set()
        self._time = time
        self._members = members
        self._nodes: dict[int, NodeWrites] = {}

    # Evidence.

    def process_requests(self, event: Event) -> None:
        """Process a Requests event."""
        if not self._members.is_talking(event.subject_node) or not has_operations(event):
            return
        report = _Report(
            at_ms=self._time.now_ms,
            succeeded=event.data["writes_succeeded"],
            failed=event.data["writes_failed"],
            unanswered=event.data["writes_unanswered"],
            not_leader=event.data["writes_not_leader"],
        )
        writes = self._nodes.setdefault(event.subject_node, NodeWrites())
        writes.recent = (*writes.recent[-_MAX_REPORTS:], report)
        writes.waiting = (*writes.waiting[-_MAX_REPORTS:], report)

    def process_role_change(self, node: int) -> None:
        """Process that a node has opened a shard, or has begun or ceased to lead one."""
        if node in self._nodes:
            self._nodes[node].changed_ms = self._time.now_ms

    def forget_node(self, node: int) -> None:
        """Forget the writes of a process that has ended."""
        self._nodes.pop(node, None)

    # Verdicts.

    def settle(self) -> set[int]:
        """Judge the reports, once a second. Return the nodes whose writes have begun or ceased to fail, or fail in
        another way.
        """
        self.recovered.clear()
        if not self._time.is_new_second or not (self._nodes or self.failing):
            return set()
        self._remove_old()
        successes = sum(report.succeeded for each in self._nodes.values() for report in each.recent)
        is_complete = self._have_all_reported()
        for node, writes in self._nodes.items():
            of_others = successes - sum(each.succeeded for each in writes.recent)
            self._judge_reports(node, writes, of_others if is_complete else None)
            self._end_idle_failures(writes, have_others_writes=of_others > 0)
        outcomes_before = {(node, each.outcome) for node, each in self.failing.items()}
        self._find_failing()
        outcomes = {(node, each.outcome) for node, each in self.failing.items()}
        return {node for node, _ in outcomes ^ outcomes_before}

    def _remove_old(self) -> None:
        oldest_ms = self._time.now_ms - _SERVED_MS
        for node, writes in list(self._nodes.items()):
            writes.recent = tuple(each for each in writes.recent if each.at_ms >= oldest_ms)
            # What fails because a node is away belongs to the verdict about the node.
            if node not in self._members or self._members[node].stream not in (TALKING, INTERRUPTED):
                del self._nodes[node]

    def _find_failing(self) -> None:
        self.failing = {
            node: each.failures for node, each in self._nodes.items() if each.failures and each.failures.is_lasting
        }

    def _have_all_reported(self) -> bool:
        """Return whether each node that may run has just reported its writes."""
        reporting_count = sum(bool(each.recent) for each in self._nodes.values())
        return reporting_count >= len(self._members) - self._members.liveness_counts[GONE]

    def _judge_reports(self, node: int, writes: NodeWrites, of_others: int | None) -> None:
        """
        :param of_others: the recent successful writes of the other nodes; ``None`` if these are not known.
        """
        now_ms = self._time.now_ms
        while writes.waiting:
            report = writes.waiting[0]
            if report.not_leader and now_ms - report.at_ms < _SETTLING_MS:
                break
            writes.waiting = writes.waiting[1:]
            report = replace(report, not_leader=_count_unserved(writes, report, of_others))
            writes.failures = _continued(writes.failures, report)
            if writes.failures is None and node in self.failing:
                self.recovered.add(node)

    def _end_idle_failures(self, writes: NodeWrites, *, have_others_writes: bool) -> None:
        failures = writes.failures
        if failures is None:
            return
        if not have_others_writes:
            limit_ms = _IDLE_MS
        elif failures.outcome == NOT_LEADER:  # That answer comes at once, so no client still waits for it.
            limit_ms = _RECOVERED_MS
        else:
            limit_ms = _MOVED_MS
        idle_since_ms = max(failures.reports[-1].at_ms, self._time.listening_ms)
        if self._time.now_ms - idle_since_ms >= limit_ms:
            writes.failures = None

    # Keyframes.

    def rows(self) -> list[tuple[int, NodeWrites]]:
        """Return a copy of the evidence."""
        return [(node, replace(each)) for node, each in self._nodes.items()]

    def restore(self, rows: Iterable[tuple[int, NodeWrites]]) -> None:
        """Restore the evidence from a keyframe."""
        self._nodes.update(rows)
        self._find_failing()


def has_operations(event: Event) -> bool:
    """Return whether a Requests event counts writes and reads apart. Those of earlier watchers do not."""
    data = event.data
    if "writes_succeeded" not in data:
        return False
    outcomes = ("succeeded", "not_leader", "failed")
    return all(data[each] == data[f"writes_{each}"] + data[f"reads_{each}"] for each in outcomes)


def _count_unserved(writes: NodeWrites, report: _Report, of_others: int | None) -> int:
    """Return how many of the writes that a node has answered with "not leader" no other node can have served."""
    if of_others is None:
        return 0
    if writes.changed_ms >= report.at_ms - _SETTLING_MS:  # The first request to a shard opens it, and is refused.
        return 0
    return max(0, report.not_leader - of_others)


def _continued(failures: Failures | None, report: _Report) -> Failures | None:
    """Return a series of failures after the next report; ``None`` if there is none, or it has ended."""
    if not report.lost and (failures is None or not report.succeeded):
        return failures
    was_lasting = failures is not None and failures.is_lasting
    failures = failures or Failures(since_ms=report.at_ms, last_ms=report.at_ms)
    kept = [each for each in failures.reports[-_MAX_REPORTS:] if report.at_ms - each.at_ms < _KEPT_MS]
    failures = replace(failures, reports=(*kept, report))
    if report.lost:
        failures = replace(failures, last_ms=report.at_ms, count=failures.count + 1, succeeding_ms=None)
    elif failures.succeeding_ms is None:
        failures = replace(failures, succeeding_ms=report.at_ms)
    elif report.at_ms - failures.succeeding_ms >= failures.recovery_ms:
        return None
    # A series ends only at a lower share, so that it does not end and begin again and again at the limit.
    limit = _PERCENT // 2 if was_lasting or not report.lost else _PERCENT
    # Single failures must not prolong a series that a burst has begun.
    is_single = report.lost and 100 * report.lost < report.succeeded
    return None if failures.percent < limit or (is_single and not was_lasting) else failures
