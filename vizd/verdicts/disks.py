"""Whether each node stores writes, judged from its fsyncs.

An fsync is reported when it ends. A disk that hangs therefore reports nothing, and so does a node whose clients have
stopped. This module tells the two apart by two comparisons (``docs/reference/verdicts.md``, "Disks"):

- With the leaders: a follower has to store what its leaders store. Otherwise it has *missed* writes.
- With its own past: if a steady *run* of fsyncs ends, the node has a *pause*, and ``judge_pauses`` looks for a reason.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Sequence

import msgspec

from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading
from vizd.verdicts.event import LogTime
from vizd.verdicts.members import Members
from vizd.verdicts.status import LEFT, PARTITIONED, Statuses

__all__ = ["IDLE", "QUIET", "Disks", "NodeFsyncs"]

# The states of a node whose steady fsyncs have ended.
QUIET = "quiet"
"""The reason is not known."""
BLOCKED = "blocked"
"""A node or a shard failed at about the same time, so the clients are probably not the reason."""
IDLE = "idle"
"""The node has been quiet for so long that its clients are taken to have stopped."""

_NODE_MISSED_SECONDS = 6
"""The fsyncs of a node have stopped if it has none in this many seconds in which its leaders have some. A node that
sends nothing at all is marked as silent sooner, so its disk is not blamed."""
_MAX_INTERVAL_MS = 4_000
"""Fsyncs that follow each other within this time are one run."""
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
_MAX_FSYNC_LAG_MS = 30_000
"""A node whose messages lag has that much longer to report an fsync, up to this limit: a clock that was set back looks
like a lag, too."""
_CURRENT_AFTER_MS = 2_000
"""After a loss or a wait, the events of a node count as complete again after this time. A node reports further losses
within a second."""
_IDLE_AFTER_MS = 60_000
"""A ``QUIET`` node becomes ``IDLE`` this long after its last fsync, and its shards count as taking writes again. So a
cluster without clients does not stay in doubt. The price is the same verdict if all disks have hung at once."""
_TOGETHER_MS = 15_000
"""A failure that starts within this time of the last fsync may explain a pause. Some are noticed only after 10 s."""

_FindPeers = Callable[[int, int], set[int]]
"""Takes a node and a time in milliseconds. Returns the replicas of the shards for which it has had fsyncs since."""


class NodeFsyncs(msgspec.Struct, array_like=True):
    """The fsyncs of one node.

    :ivar fsync_ms: when the node last had an fsync.
    :ivar counted_s: the last second in which it had an fsync, or missed one.
    :ivar missed: in how many seconds since its last fsync the leader of one of its shards had one. It is set to the
        limit at once if the node has stopped together with all its peers, while other nodes continue.
    :ivar run_ms: when its last run of fsyncs started; ``None`` if the node has gone away or restarted since.
    :ivar rate: the fsyncs per second in that run; ``None`` until the run has ended.
    :ivar pause: ``QUIET``, ``BLOCKED`` or ``IDLE``; empty while its fsyncs are as usual.
    """

    fsync_ms: int
    counted_s: int
    missed: int = 0
    run_ms: int | None = None
    rate: float | None = None
    pause: str = ""


class Disks(dict[int, NodeFsyncs]):
    """The fsyncs of each node that has reported some, by the number of the node, and what they say about its disk."""

    def __init__(self, time: LogTime, statuses: Statuses, members: Members, timeline: Timeline) -> None:
        super().__init__()
        self._time = time
        self._statuses = statuses
        self._members = members
        self._timeline = timeline

    def has_stopped(self, node: int) -> bool:
        """Return whether the fsyncs of a node have stopped, and something shows that its clients are not the reason."""
        return self.has_missed_writes(node) or (node in self and self[node].pause == BLOCKED)

    def has_missed_writes(self, node: int) -> bool:
        """Return whether the writes of other nodes show that a node should have stored some, too."""
        return node in self and self[node].missed >= _NODE_MISSED_SECONDS

    def is_quiet(self, node: int, fsync_s: int) -> bool:
        """Return whether a node is ``QUIET``, and one of its replicas had writes until then.

        :param fsync_s: the second of the last fsync of that replica.
        """
        disk = self.get(node)
        if disk is None or disk.pause != QUIET:
            return False
        # A replica that had no writes in the last run of its node was idle anyway.
        run_s = (disk.run_ms or 0) // 1_000
        return fsync_s >= run_s

    def writing_nodes(self) -> set[int]:
        """Return the nodes whose run of fsyncs goes on, and started at least ``_MAX_INTERVAL_MS`` ago."""
        recent_ms = self._time.now_ms - _MAX_INTERVAL_MS
        return {
            node for node, disk in self.items() if disk.run_ms is not None and disk.run_ms <= recent_ms <= disk.fsync_ms
        }

    # Evidence.

    def count_fsync(self, node: int) -> bool:
        """Record an fsync, which ends all doubts about a disk. Return whether the node had stopped or was ``QUIET``."""
        now_ms = self._time.now_ms
        before = self.get(node)
        was_doubted = before is not None and (self.has_stopped(node) or before.pause == QUIET)
        run_ms = now_ms
        if before is not None and before.run_ms is not None and now_ms - before.fsync_ms <= _MAX_INTERVAL_MS:
            run_ms = before.run_ms
        self[node] = NodeFsyncs(fsync_ms=now_ms, counted_s=self._time.second, run_ms=run_ms)
        return was_doubted

    def expect_fsyncs(self, nodes: Iterable[int]) -> list[int]:
        """Expect an fsync of these followers, since their leader has had one.

        Return those whose fsyncs count as stopped from now on.
        """
        stopped = []
        for node in nodes:
            disk = self[node]
            # A node follows many shards, but each second counts once.
            if disk.counted_s != self._time.second:
                disk.counted_s = self._time.second
                disk.missed += 1
                if disk.missed == _NODE_MISSED_SECONDS:
                    stopped.append(node)
        return stopped

    def can_compare(self, leader: int, follower: int) -> bool:
        """Return whether the follower's fsync would have arrived by now, if it had stored what the leader just has.

        Both nodes must have reported an fsync at some time.
        """
        members = self._members
        if not (self._has_current_fsyncs(leader) and self._has_current_fsyncs(follower)):
            return False
        now_ms = self._time.now_ms
        leader_lag_ms = min(members[leader].lag_ms, _MAX_FSYNC_LAG_MS)
        follower_lag_ms = min(members[follower].lag_ms, _MAX_FSYNC_LAG_MS)
        # If the leader's messages lag, the follower may have reported the same write first. If the follower's lag, and
        # the leader has only just started to write, its fsync may be yet to come.
        may_have_stored_it = now_ms - self[follower].fsync_ms < leader_lag_ms
        may_be_on_its_way = now_ms - (self[leader].run_ms or 0) < follower_lag_ms
        return not (may_have_stored_it or may_be_on_its_way)

    def _has_current_fsyncs(self, node: int) -> bool:
        """Return whether the fsyncs of a node show what it does now, so that they can be compared with others.

        The events of a node that waits for the daemon may be old. A node that loses events drops its fsyncs first.
        """
        now_ms = self._time.now_ms
        member = self._members.evidence.get(node)
        return member is not None and now_ms - member.complete_since_ms(now_ms) >= _CURRENT_AFTER_MS

    def process_node(self, node: int) -> None:
        """Drop what no longer says anything about the disk of a node, after the evidence about the node has changed."""
        disk = self.get(node)
        member = self._members.get(node)
        if disk is None or member is None:
            self.pop(node, None)
            return
        # A node that is away or partitioned may not get the writes of its leaders, so its disk is not to blame.
        if not self._members.is_up(node):
            disk.missed = 0
        # Its run has ended with its stream or its process, which says nothing about its disk.
        has_restarted = member.process_ms > disk.fsync_ms
        if member.is_away or has_restarted:
            disk.run_ms = None
            disk.pause = ""

    # Verdicts.

    def judge_pauses(self, find_peers: _FindPeers) -> list[int]:
        """Judge the nodes without recent fsyncs. Call it once a second. Return those whose state has changed."""
        paused = {node for node, disk in self.items() if disk.pause or self._has_paused(node, disk)}
        # Usually there is nothing to judge: no node has paused, or only idle ones, which stay idle until an fsync.
        if all(self[node].pause == IDLE for node in paused):
            return []
        before = {node: self._state(node) for node in paused}

        failures_ms = self._failures_ms()
        for node in paused:
            self[node].pause = self._judge_pause(self[node], failures_ms)

        quiet = [node for node in paused if self[node].pause == QUIET]
        if quiet and self._have_stopped_alone(quiet, find_peers):
            # From now on they count as stopped, just as if they had missed the writes of their leaders.
            for node in quiet:
                self[node].missed = _NODE_MISSED_SECONDS
        return sorted(node for node in paused if self._state(node) != before[node])

    def _state(self, node: int) -> tuple[str, bool]:
        """Return the two facts about a paused node on which the verdicts of its shards depend."""
        return self[node].pause, self.has_stopped(node)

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
        failures_ms = [disk.fsync_ms for node, disk in self.items() if self.has_missed_writes(node)]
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
        writing = self.writing_nodes()
        # Fsyncs that arrive late do not show that a node is still writing.
        if not any(self._has_current_fsyncs(node) for node in writing):
            return False
        for node in quiet:
            peers = find_peers(node, self[node].run_ms or 0)
            if not writing.isdisjoint(peers):
                return False
        return True
