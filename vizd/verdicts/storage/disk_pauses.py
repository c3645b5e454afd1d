"""Finds the nodes whose steady fsyncs have ended, and looks for the reason: a failure, or clients that have stopped.

The result is stored in ``NodeFsyncs.pause``. ``docs/reference/verdicts.md``, "Disks", explains the rules.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Sequence

from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading
from vizd.verdicts.event import LogTime
from vizd.verdicts.nodes.members import Members
from vizd.verdicts.status import LEFT, PARTITIONED, Statuses
from vizd.verdicts.storage.disks import BLOCKED, IDLE, QUIET, Disks, NodeFsyncs

__all__ = ["PauseJudge"]

_STEADY_MS = 8_000
"""The end of a shorter run means nothing. Clients that write in bursts have many of them."""
_QUIET_AFTER_MS = 5_500
"""The shortest time without fsyncs that counts as a pause. It is above ``members.SILENCE_MS``, so that a node that
sends nothing at all is marked as silent first."""
_MISSING_FSYNCS = 20
"""A pause also has to be so long that the earlier rate would have brought this many fsyncs. Writes that arrive at
random leave such a pause only once in 500 million fsyncs."""
_RATE_S = 30
"""The earlier rate is measured over this time at the end of the run, or over the whole run if that is shorter."""
_IDLE_AFTER_MS = 60_000
"""A ``QUIET`` node becomes ``IDLE`` this long after its last fsync, and its shards count as taking writes again. So a
cluster without clients does not stay in doubt. The price is the same verdict if all disks have hung at once."""
_TOGETHER_MS = 15_000
"""A failure that starts within this time of the last fsync may explain a pause. Some are noticed only after 10 s."""

_FindPeers = Callable[[int, int], set[int]]
"""Takes a node and a time in milliseconds. Returns the replicas of the shards for which it has had fsyncs since."""


class PauseJudge:
    """Decides whether a node without recent fsyncs is ``QUIET``, ``BLOCKED`` or ``IDLE``."""

    def __init__(self, time: LogTime, statuses: Statuses, members: Members, disks: Disks, timeline: Timeline) -> None:
        self._time = time
        self._statuses = statuses
        self._members = members
        self._disks = disks
        self._timeline = timeline

    def judge_pauses(self, find_peers: _FindPeers) -> list[int]:
        """Judge the nodes without recent fsyncs. Call it once a second. Return those whose state has changed."""
        disks = self._disks.evidence
        paused = {node for node, disk in disks.items() if disk.pause or self._has_paused(node, disk)}
        # Usually there is nothing to judge: no node has paused, or only idle ones, which stay idle until an fsync.
        if all(disks[node].pause == IDLE for node in paused):
            return []
        before = {node: self._state(node) for node in paused}

        failures_ms = self._failures_ms()
        for node in paused:
            disks[node].pause = self._judge_pause(disks[node], failures_ms)

        quiet = [node for node in paused if disks[node].pause == QUIET]
        if quiet and self._have_stopped_alone(quiet, find_peers):
            for node in quiet:
                self._disks.mark_stopped(node)
        return sorted(node for node in paused if self._state(node) != before[node])

    def _state(self, node: int) -> tuple[str, bool]:
        """Return the two facts about a paused node on which the verdicts of its shards depend."""
        return self._disks.evidence[node].pause, self._disks.has_stopped(node)

    def _has_paused(self, node: int, disk: NodeFsyncs) -> bool:
        """Return whether a node had steady fsyncs, and has had none for much longer than chance explains.

        The rate of the run is cached in ``disk.rate``, because computing it reads the timeline.
        """
        if disk.run_ms is None or disk.fsync_ms - disk.run_ms < _STEADY_MS:
            return False
        if not self._members.is_talking(node):
            return False
        pause_ms = self._observed_pause_ms(node, disk)
        if pause_ms < _QUIET_AFTER_MS:
            return False
        if disk.rate is None:
            disk.rate = self._rate(node, disk.run_ms, disk.fsync_ms)
        expected_fsyncs = disk.rate * pause_ms / 1_000
        return expected_fsyncs >= _MISSING_FSYNCS

    def _observed_pause_ms(self, node: int, disk: NodeFsyncs) -> int:
        """Return the time without fsyncs in which the daemon would have received them."""
        member = self._members[node]
        complete_ms = member.complete_since_ms(self._time.now_ms)
        observed_from_ms = max(disk.fsync_ms, member.stream_ms, complete_ms, self._time.listening_ms)
        return self._time.now_ms - observed_from_ms

    def _rate(self, node: int, from_ms: int, to_ms: int) -> float:
        """Return the fsyncs per second at the end of a run. The run must have lasted for at least a second."""
        to_s = to_ms // 1_000
        from_s = max(from_ms // 1_000, to_s - _RATE_S)
        reading = StorageReading()
        if node in self._timeline.nodes:
            for _, record in self._timeline.nodes[node].readings.read(from_s, to_s, step_s=1):
                reading.add_packed(record)
        # The bins count the fsyncs by their duration.
        fsync_count = sum(reading.bins.values())
        return fsync_count / (to_s - from_s)

    def _failures_ms(self) -> list[int]:
        """Return when each ongoing failure of a node, a disk or a shard started, in order."""
        failures_ms = [
            disk.fsync_ms for node, disk in self._disks.evidence.items() if self._disks.has_missed_writes(node)
        ]
        for node, node_status in self._statuses.nodes.items():
            # This counts even a node that Swim does not suspect. If writes ended with its stream, it has failed.
            if self._members.is_away(node) and node_status.verdict != LEFT:
                failures_ms.append(self._members.last_away_ms([node]))
            if node_status.verdict == PARTITIONED:
                failures_ms.append(node_status.since_ms)
        if self._statuses.shards_by_reason["no-leader"]:
            statuses = self._statuses.shards.values()
            # A set, because many shards lose their leader at the same time.
            failures_ms += {status.since_ms for status in statuses if status.writes_reason == "no-leader"}
        return sorted(failures_ms)

    def _judge_pause(self, disk: NodeFsyncs, failures_ms: Sequence[int]) -> str:
        """Return the state of a node whose steady fsyncs have ended.

        :param failures_ms: when each ongoing failure started, in order.
        """
        if disk.pause == IDLE:
            return IDLE
        # Skip the failures that started long before the last fsync: the node went on writing after them.
        first_index = bisect_left(failures_ms, disk.fsync_ms - _TOGETHER_MS)
        if first_index < len(failures_ms):
            has_started_together = failures_ms[first_index] <= disk.fsync_ms + _TOGETHER_MS
            # One failure often turns into another, as when a partitioned node is killed. That is no recovery.
            if has_started_together or disk.pause == BLOCKED:
                return BLOCKED
        if self._time.now_ms - disk.fsync_ms >= _IDLE_AFTER_MS:
            return IDLE
        return QUIET

    def _have_stopped_alone(self, quiet: Collection[int], find_peers: _FindPeers) -> bool:
        """Return whether the quiet nodes are a part of the cluster that has stopped while another part continues.

        The two parts must share no shard. Then no leader can show that the disks of the quiet nodes hang. If a node
        that continues did share a shard, its writes to that shard would have ended too, which points to the clients.
        """
        writing = self._disks.writing_nodes()
        # Fsyncs that arrive late do not show that a node is still writing.
        if not any(self._disks.has_current_fsyncs(node) for node in writing):
            return False
        for node in quiet:
            peers = find_peers(node, self._disks.evidence[node].run_ms or 0)
            if not writing.isdisjoint(peers):
                return False
        return True
