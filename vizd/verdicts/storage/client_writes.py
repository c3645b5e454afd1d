"""Whether the writes of clients fail on a node, by the counters of the node itself.

These counters are the best evidence of what users notice, so they outrank a node's claim to lead a shard. They do not
say to which shards the writes went.

A watcher reads the counters and publishes them as Requests events. In this module, a *report* is the ``WriteReport``
of one such event. A node is *failing* if its reports form a lasting series of ``write_failures``.
"""

from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from vizd.eventlog.marks import INTERRUPTED
from vizd.verdicts.event import Event, LogTime
from vizd.verdicts.nodes.members import GONE, Members
from vizd.verdicts.status import TALKING
from vizd.verdicts.storage.write_failures import (
    MAX_REPORTS,
    NOT_LEADER,
    RECOVERED_MS,
    Failures,
    WriteReport,
    continue_series,
)

__all__ = ["ClientWrites", "NodeWrites", "has_operations"]

_MOVED_MS = 12_000
"""A series of failures ends if the node has no write for this time, while others have. Timeouts of 10 s are usual."""
_IDLE_MS = 60_000
"""Replaces ``_MOVED_MS`` if no other node has successful writes, because then the clients may not have moved on."""
_SETTLING_MS = 3_000
"""The answer "not leader" is judged after this time. By then the other nodes have reported the repeated request, and
the node has reported a shard that the request has opened."""
_SERVED_MS = 2 * _SETTLING_MS
"""Successes of other nodes in a period of this length may be the repeated requests. The answer is in its middle."""


class NodeWrites(msgspec.Struct, array_like=True):
    """The evidence about the writes of one node.

    :ivar recent: the reports of the last ``_SERVED_MS``.
    :ivar waiting: the reports that are not judged yet, the oldest first.
    :ivar changed_ms: when the node last opened a shard, or started or ceased to lead one.
    :ivar failures: the current series; ``None`` if there is none.
    """

    recent: tuple[WriteReport, ...] = ()
    waiting: tuple[WriteReport, ...] = ()
    changed_ms: int = 0
    failures: Failures | None = None

    @property
    def recent_successes(self) -> int:
        """The number of successful writes in ``recent``."""
        return sum(report.succeeded for report in self.recent)


class ClientWrites:
    """Collects the reports of all nodes, and decides which nodes are failing.

    :ivar failing: the nodes on which many writes have failed for some seconds; as of the last ``settle``.
    :ivar recovered: the nodes that the last ``settle`` has removed from ``failing`` because their writes succeed.
    """

    def __init__(self, time: LogTime, members: Members) -> None:
        self.failing: dict[int, Failures] = {}
        self.recovered: set[int] = set()
        self._time = time
        self._members = members
        self._nodes: dict[int, NodeWrites] = {}

    # Evidence.

    def process_requests(self, event: Event) -> None:
        """Store the report in a Requests event, if its node is talking and the event counts writes separately."""
        if not self._members.is_talking(event.subject_node) or not has_operations(event):
            return
        report = WriteReport(
            at_ms=self._time.now_ms,
            succeeded=event.data["writes_succeeded"],
            failed=event.data["writes_failed"],
            unanswered=event.data["writes_unanswered"],
            not_leader=event.data["writes_not_leader"],
        )
        writes = self._nodes.setdefault(event.subject_node, NodeWrites())
        writes.recent = (*writes.recent[-MAX_REPORTS:], report)
        writes.waiting = (*writes.waiting[-MAX_REPORTS:], report)

    def process_role_change(self, node: int) -> None:
        """Process that a node has opened a shard, or has started or ceased to lead one."""
        if node in self._nodes:
            self._nodes[node].changed_ms = self._time.now_ms

    def forget_node(self, node: int) -> None:
        """Forget the writes of a process that has ended."""
        self._nodes.pop(node, None)

    # Verdicts.

    def settle(self) -> set[int]:
        """Judge the reports at the end of a window, if it starts a new second.

        Return the nodes whose writes have started or ceased to fail, or now fail with another outcome.
        """
        self.recovered.clear()
        if not self._time.is_new_second or not (self._nodes or self.failing):
            return set()
        self._remove_old()
        all_successes = sum(writes.recent_successes for writes in self._nodes.values())
        have_all_reported = self._have_all_reported()
        for node, writes in self._nodes.items():
            other_successes = all_successes - writes.recent_successes
            served_by_others = other_successes if have_all_reported else None
            self._judge_reports(node, writes, served_by_others)
            self._end_idle_failures(writes, do_others_write=other_successes > 0)
        outcomes_before = self._outcomes()
        self._find_failing()
        outcomes = self._outcomes()
        nodes = outcomes.keys() | outcomes_before.keys()
        return {node for node in nodes if outcomes.get(node) != outcomes_before.get(node)}

    def _outcomes(self) -> dict[int, str]:
        return {node: failures.outcome for node, failures in self.failing.items()}

    def _remove_old(self) -> None:
        """Remove the reports that are no longer recent, and all evidence about nodes that are away."""
        oldest_ms = self._time.now_ms - _SERVED_MS
        for node, writes in list(self._nodes.items()):
            writes.recent = tuple(report for report in writes.recent if report.at_ms >= oldest_ms)
            # What fails because a node is away belongs to the verdict about the node.
            if node not in self._members or self._members[node].stream not in (TALKING, INTERRUPTED):
                del self._nodes[node]

    def _find_failing(self) -> None:
        self.failing = {}
        for node, writes in self._nodes.items():
            if writes.failures is not None and writes.failures.is_lasting:
                self.failing[node] = writes.failures

    def _have_all_reported(self) -> bool:
        """Return whether as many nodes have recently reported their writes as may be running."""
        reporting_count = sum(1 for writes in self._nodes.values() if writes.recent)
        running_count = len(self._members) - self._members.liveness_counts[GONE]
        return reporting_count >= running_count

    def _judge_reports(self, node: int, writes: NodeWrites, served_by_others: int | None) -> None:
        """Add the waiting reports of a node to its series of failures, in order and as far as they can be judged.

        If they end the series of a failing node, add the node to ``recovered``.

        :param served_by_others: the number of recent successful writes on other nodes; ``None`` if it is not known.
        """
        now_ms = self._time.now_ms
        while writes.waiting:
            report = writes.waiting[0]
            # Another node may still serve these writes.
            if report.not_leader and now_ms - report.at_ms < _SETTLING_MS:
                break
            writes.waiting = writes.waiting[1:]
            unserved = _count_unserved(writes, report, served_by_others)
            writes.failures = continue_series(writes.failures, replace(report, not_leader=unserved))
            if writes.failures is None and node in self.failing:
                self.recovered.add(node)

    def _end_idle_failures(self, writes: NodeWrites, *, do_others_write: bool) -> None:
        """End a series of failures if the node has long had no writes. Its clients have given up or moved on."""
        failures = writes.failures
        if failures is None:
            return
        if not do_others_write:
            limit_ms = _IDLE_MS
        elif failures.outcome == NOT_LEADER:
            # The answer "not leader" comes at once, so no client is still waiting for a timeout.
            limit_ms = RECOVERED_MS
        else:
            limit_ms = _MOVED_MS
        idle_since_ms = max(failures.reports[-1].at_ms, self._time.listening_ms)
        if self._time.now_ms - idle_since_ms >= limit_ms:
            writes.failures = None

    # Keyframes.

    def rows(self) -> list[tuple[int, NodeWrites]]:
        """Return a copy of the evidence, for a keyframe."""
        return [(node, replace(writes)) for node, writes in self._nodes.items()]

    def restore(self, rows: Iterable[tuple[int, NodeWrites]]) -> None:
        """Restore the evidence from a keyframe."""
        self._nodes.update(rows)
        self._find_failing()


def has_operations(event: Event) -> bool:
    """Return whether a Requests event counts writes and reads apart. Those of older versions of the watcher do not."""
    data = event.data
    if "writes_succeeded" not in data:
        return False
    # The daemon may also have stored the missing fields as 0. Then writes and reads do not add up to the totals.
    outcomes = ("succeeded", "not_leader", "failed")
    return all(data[outcome] == data[f"writes_{outcome}"] + data[f"reads_{outcome}"] for outcome in outcomes)


def _count_unserved(writes: NodeWrites, report: WriteReport, served_by_others: int | None) -> int:
    """Return how many of the answers "not leader" in a report count as failures.

    A client that gets this answer asks the leader instead. So a write has failed only if no other node can have served
    it.

    :param writes: the evidence about the node of the report.
    :param served_by_others: the number of recent successful writes on other nodes; ``None`` if it is not known.
    """
    # A node that has not reported may have served them all.
    if served_by_others is None:
        return 0
    # The answer is to be expected around a change of role. For example, the request that opens a shard gets it.
    if writes.changed_ms >= report.at_ms - _SETTLING_MS:
        return 0
    return max(0, report.not_leader - served_by_others)
