"""Whether the writes of clients fail on a node, by the counters of the node itself.

These counters are the best evidence of what users notice, so they outrank a node's claim to lead a shard. They do not
say to which shards the writes went.

An error is direct evidence. A write without an outcome is not: NoriKV counts none for a repeated or an invalid write
either. So these count only while no write succeeds in the whole cluster.

A watcher reads the counters and publishes them as Requests events. In this module, a *report* is the ``WriteReport``
of one such event. A node is *failing* if its reports form a lasting series of ``write_failures``.
"""

from collections.abc import Callable, Iterable

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.verdicts.event import NEVER_MS, Event, LogTime
from vizd.diagnosis.verdicts.nodes.members import GONE, Members
from vizd.diagnosis.verdicts.status import TALKING, Statuses
from vizd.diagnosis.verdicts.storage.write_failures import (
    ERROR_MEMORY_MS,
    MAX_REPORTS,
    NOT_LEADER,
    RECOVERED_MS,
    Failures,
    WriteReport,
    continue_series,
)
from vizd.eventlog.marks import INTERRUPTED

__all__ = ["ClientWrites", "NodeWrites", "has_operations"]

_MOVED_MS = 12_000
"""A series of failures ends if the node has no write for this time, while others have. Timeouts of 10 s are usual."""
_IDLE_MS = 60_000
"""A series without errors that is not lasting is forgotten after this time without a write."""
_RESUMING_MS = 10_000
"""After a time in which no write succeeded, those without an outcome count for this long. Shards recover in turn."""
_NOTICED_MS = 20_000
"""An outage shows in the verdicts within this time after the first error that it causes."""
_SETTLING_MS = 3_000
"""The answer "not leader" is judged after this time. By then the other nodes have reported the repeated request, and
the node has reported a shard that the request has opened."""
_SERVED_MS = 2 * _SETTLING_MS
"""Successes of other nodes in a period of this length may be the repeated requests. The answer is in its middle."""
_USUAL_PAUSES = 3
"""Successes have ended if there was none for so many of the usual pauses."""
_MAX_PAUSE_MS = ERROR_MEMORY_MS // _USUAL_PAUSES
_PAUSE_DECAY = 0.8
"""Each report with a success shortens the usual pause by this factor. Steady writes undo the longest in 20 s."""


class NodeWrites(msgspec.Struct, array_like=True):
    """The evidence about the writes of one node.

    :ivar recent: the reports of the last ``_SERVED_MS``.
    :ivar waiting: the reports that are not judged yet, the oldest first.
    :ivar changed_ms: when the node last opened a shard, or started or ceased to lead one.
    :ivar failures: the current series; ``None`` if there is none.
    :ivar succeeded_ms: when a write last succeeded; 0 if none has.
    :ivar pause_ms: about the longest recent pause between two successes.
    :ivar committed_ms: when a shard that the node leads last committed a write, of whichever client; 0 if none has.
    """

    recent: tuple[WriteReport, ...] = ()
    waiting: tuple[WriteReport, ...] = ()
    changed_ms: int = 0
    failures: Failures | None = None
    succeeded_ms: int = 0
    pause_ms: int = 0
    committed_ms: int = 0

    def note_success(self, now_ms: int) -> None:
        """Record that writes have succeeded."""
        # An outage is no pause of the clients.
        if self.succeeded_ms and not (self.failures and self.failures.has_own_errors):
            pause_ms = min(now_ms - self.succeeded_ms, _MAX_PAUSE_MS)
            self.pause_ms = max(pause_ms, int(self.pause_ms * _PAUSE_DECAY))
        self.succeeded_ms = now_ms

    def succeeds_as_usual(self, now_ms: int) -> bool:
        """Return whether the last success is recent, measured by how seldom the clients of this node write."""
        return now_ms - self.succeeded_ms <= max(_SERVED_MS, _USUAL_PAUSES * self.pause_ms)

    @property
    def recent_successes(self) -> int:
        """The number of successful writes in ``recent``."""
        return sum(report.succeeded for report in self.recent)


class ClientWrites:
    """Collects the reports of all nodes, and decides which nodes are failing.

    :ivar failing: the nodes on which many writes have failed for some seconds; as of the last ``settle``.
    :ivar recovered: the nodes that the last ``settle`` has removed from ``failing`` because their writes succeed.
    """

    def __init__(self, time: LogTime, statuses: Statuses, members: Members) -> None:
        self.failing: dict[int, Failures] = {}
        self.recovered: set[int] = set()
        self._time = time
        self._statuses = statuses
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
        if report.succeeded:
            writes.note_success(report.at_ms)
        writes.recent = (*writes.recent[-MAX_REPORTS:], report)
        writes.waiting = (*writes.waiting[-MAX_REPORTS:], report)

    def process_commit(self, leader: int) -> None:
        """Process that a shard has committed a write. The request counters miss those that come by HTTP."""
        if self._nodes:
            self._nodes.setdefault(leader, NodeWrites()).committed_ms = self._time.now_ms

    def process_role_change(self, node: int) -> None:
        """Process that a node has opened a shard, or has started or ceased to lead one."""
        if node in self._nodes:
            self._nodes[node].changed_ms = self._time.now_ms

    def forget_node(self, node: int) -> None:
        """Forget the writes of a process that has ended."""
        self._nodes.pop(node, None)

    def forget_all(self) -> None:
        """Forget the writes of all nodes, and their failures."""
        self._nodes.clear()
        self._find_failing()

    # Verdicts.

    def settle(self, is_explained: Callable[[int], bool]) -> set[int]:
        """Judge the reports at the end of a window, if it starts a new second.

        Return the nodes whose writes have started or ceased to fail, or now fail with another outcome.

        :param is_explained: returns whether a shard of a node lacks a leader or a majority.
        """
        self.recovered.clear()
        if not self._time.is_new_second or not (self._nodes or self.failing):
            return set()
        self._remove_old()
        all_successes = sum(writes.recent_successes for writes in self._nodes.values())
        committed_ms = max((writes.committed_ms for writes in self._nodes.values()), default=0)
        do_any_commit = self._time.now_ms - committed_ms <= _SERVED_MS
        do_any_succeed = do_any_commit or any(
            writes.succeeds_as_usual(self._time.now_ms) for writes in self._nodes.values()
        )
        have_all_reported = self._have_all_reported()
        for node, writes in self._nodes.items():
            other_successes = all_successes - writes.recent_successes
            served_by_others = other_successes if have_all_reported else None
            self._judge_reports(node, writes, served_by_others, is_explained, do_any_succeed=do_any_succeed)
            self._end_past_failures(node, writes, do_others_write=other_successes > 0)
            self._end_refuted_failures(node, writes, committed_ms)
        outcomes_before = self._outcomes()
        self._find_failing()
        outcomes = self._outcomes()
        nodes = outcomes.keys() | outcomes_before.keys()
        return {node for node in nodes if outcomes.get(node) != outcomes_before.get(node)}

    def _outcomes(self) -> dict[int, str]:
        return {node: failures.outcome for node, failures in self.failing.items()}

    def _remove_old(self) -> None:
        """Remove the reports that are no longer recent, and the evidence about nodes that are away."""
        oldest_ms = self._time.now_ms - _SERVED_MS
        for node, writes in list(self._nodes.items()):
            writes.recent = tuple(report for report in writes.recent if report.at_ms >= oldest_ms)
            is_present = node in self._members and self._members[node].stream in (TALKING, INTERRUPTED)
            # What fails because a node is away belongs to the verdict about the node. Its earlier errors do not.
            had_errors = node in self.failing and self.failing[node].has_own_errors
            may_run = node in self._members and self._members.liveness(node) != GONE
            if not is_present and not (had_errors and may_run):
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

    def _judge_reports(
        self,
        node: int,
        writes: NodeWrites,
        served_by_others: int | None,
        is_explained: Callable[[int], bool],
        *,
        do_any_succeed: bool,
    ) -> None:
        """Add the waiting reports of a node to its series of failures, in order and as far as they can be judged.

        If they end the series of a failing node, add the node to ``recovered``.

        :param served_by_others: the number of recent successful writes on other nodes; ``None`` if it is not known.
        :param do_any_succeed: a write has recently succeeded, on any node.
        """
        now_ms = self._time.now_ms
        if do_any_succeed and writes.failures and writes.failures.is_only_unanswered and node not in self.failing:
            writes.failures = None
        while writes.waiting:
            report = writes.waiting[0]
            # Another node may still serve these writes.
            if report.not_leader and now_ms - report.at_ms < _SETTLING_MS:
                break
            writes.waiting = writes.waiting[1:]
            unserved = _count_unserved(writes, report, served_by_others)
            is_resuming = node in self.failing and now_ms - self.failing[node].blocked_ms < _RESUMING_MS
            unanswered = report.unanswered if is_resuming or not do_any_succeed else 0
            report = replace(report, not_leader=unserved, unanswered=unanswered)
            failures = continue_series(writes.failures, report)
            if failures is not None and report.unsuccessful:
                blocked_ms = now_ms if unanswered and not do_any_succeed else failures.blocked_ms
                came_first = node in self.failing and _has_old_errors(self.failing[node])
                failures = replace(failures, is_explained=not came_first and is_explained(node), blocked_ms=blocked_ms)
            writes.failures = failures
            if failures is None and node in self.failing:
                self.recovered.add(node)

    def _end_past_failures(self, node: int, writes: NodeWrites, *, do_others_write: bool) -> None:
        """End the series of a node whose last writes have succeeded, or that has had none for long enough."""
        failures = writes.failures
        if failures is None:
            return
        now_ms = self._time.now_ms
        idle_ms = now_ms - self._time.pause.observed_from_ms(failures.reports[-1].at_ms)
        if failures.has_recovered(now_ms) and not writes.waiting:
            writes.failures = None
            self.recovered.add(node)
        elif idle_ms >= self._idle_limit_ms(node, failures, do_others_write=do_others_write):
            writes.failures = None

    def _end_refuted_failures(self, node: int, writes: NodeWrites, committed_ms: int) -> None:
        """End a series of writes without an outcome if a shard has committed since, because not all writes hang."""
        failures = writes.failures
        if failures is None or not failures.is_only_unanswered or committed_ms <= failures.last_ms:
            return
        writes.failures = None
        if writes.committed_ms > failures.last_ms:
            self.recovered.add(node)

    def _idle_limit_ms(self, node: int, failures: Failures, *, do_others_write: bool) -> int:
        """Return after how long without a write a series ends. Clients that give up are no recovery."""
        # The verdicts about the shards show when that outage ends.
        if failures.is_explained:
            return RECOVERED_MS
        # Writes to other shards do not show that those of this node work again.
        if failures.has_own_errors and self._statuses.shards_by_leader[node]:
            return NEVER_MS if failures.is_lasting else ERROR_MEMORY_MS
        # A client whose write hangs tries again within this time. One that has repeated a write does not.
        if failures.is_only_unanswered and not failures.is_lasting:
            return _MOVED_MS
        if not do_others_write:
            return NEVER_MS if failures.is_lasting else _IDLE_MS
        # The answer "not leader" comes at once, so no client is still waiting for a timeout.
        return RECOVERED_MS if failures.outcome == NOT_LEADER else _MOVED_MS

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


def _has_old_errors(failures: Failures) -> bool:
    """Return whether errors have lasted for so long that an election or an outage from now on is not their cause."""
    return failures.has_own_errors and failures.duration_ms >= _NOTICED_MS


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
