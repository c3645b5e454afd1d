"""Whether each node stores writes, judged from its fsyncs.

An fsync is reported when it ends. A disk that hangs therefore reports nothing, and so does a node whose clients have
stopped. Without ``disk_probes``, two comparisons tell these cases apart:

- With the leaders: a follower has to store what its leaders store. Otherwise it has *missed* writes.
- With its own past: if a steady *run* of fsyncs ends, the node has a *pause*, and ``disk_pauses`` looks for a reason.
"""

from collections.abc import Iterable

import msgspec

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import UNSEEN, Members
from vizd.diagnosis.verdicts.storage.disk_probes import FAILING, FULL, HANGING, DiskProbes

__all__ = ["BLOCKED", "IDLE", "QUIET", "Disks", "NodeFsyncs"]

# The states of a node whose steady fsyncs have ended.
QUIET = "quiet"
"""The reason is not known."""
BLOCKED = "blocked"
"""Another disk stopped, or a shard lost its majority, at the same time. The clients are probably not the reason."""
IDLE = "idle"
"""The node has been quiet for so long that its clients are taken to have stopped."""

_NODE_MISSED_SECONDS = 6
"""The fsyncs of a node have stopped if it has none in this many seconds in which its leaders have some. A node that
sends nothing at all is marked as silent sooner, so its disk is not blamed."""
_FIRST_MISSED_SECONDS = 2 * _NODE_MISSED_SECONDS
"""The same for a node that has never reported an fsync. Nothing shows that it reports them, so the wait is longer."""
_MAX_INTERVAL_MS = 4_000
"""Fsyncs that follow each other within this time are one run."""
_IN_USE_MS = 20_000
"""A replica without an fsync in this time before the last one of its node had no clients any more."""
_MAX_FSYNC_LAG_MS = 30_000
"""A node whose messages lag has that much longer to report an fsync, up to this limit: a clock that was set back looks
like a lag, too."""
_CURRENT_AFTER_MS = 2_000
"""After a loss or a wait, the events of a node count as complete again after this time. A node reports further losses
within a second."""


class NodeFsyncs(msgspec.Struct, array_like=True):
    """The fsyncs of one node.

    :ivar fsync_ms: when the node last had an fsync; 0 if it has reported none, and one is expected.
    :ivar counted_s: the last second in which it had an fsync, or missed one.
    :ivar missed: in how many seconds since its last fsync the leader of one of its shards had one.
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


class Disks:
    """The fsyncs of the nodes, and what they say about their disks.

    :ivar evidence: the fsyncs of each node that has reported some or should have, by the number of the node.
    :ivar probes: what the nodes report about their disks themselves.
    """

    def __init__(self, time: LogTime, members: Members) -> None:
        self.evidence: dict[int, NodeFsyncs] = {}
        self.probes = DiskProbes(time, members)
        self._time = time
        self._members = members

    def has_stopped(self, node: int) -> bool:
        """Return whether direct evidence shows that a node stores nothing."""
        # If a node has never reported an fsync, its publisher may leave them out. That is only worth a warning.
        has_lost_fsyncs = self.has_missed_writes(node) and self.has_reported_fsync(node)
        return has_lost_fsyncs or self.probes.state(node) == HANGING

    def has_reported_fsync(self, node: int) -> bool:
        """Return whether any process of a node has reported an fsync."""
        return node in self.evidence and self.evidence[node].fsync_ms > 0

    def expects_fsyncs(self, node: int) -> bool:
        """Return whether a member has reported an fsync, or else has no reason for having reported none."""
        if self.has_reported_fsync(node):
            return True
        member = self._members[node]
        return not (member.is_watched or member.written_ms or member.may_be_starting(self._time.now_ms))

    def stopped_ms(self, node: int) -> int:
        """Return when the disk of a node was last seen to work; 0 if it never was."""
        if self.probes.state(node) == HANGING:
            return self.probes.evidence[node].since_ms
        return self.evidence[node].fsync_ms if node in self.evidence else 0

    def hanging_since_ms(self, node: int) -> int | None:
        """Return since when the disk of a node hangs by its probe, or the node is frozen by Swim; else ``None``."""
        members = self._members
        is_talking = members.is_talking(node)
        if is_talking and self.probes.state(node) == HANGING:
            return self.stopped_ms(node)
        reports = members.reports.about(node).values()
        if not reports or node not in members:
            return None
        member = members[node]
        if not is_talking:
            return member.away_ms if member.is_away and members.liveness(node) == UNSEEN else None
        # A frozen node counts as talking for some seconds.
        return member.heard_ms if member.is_mute(reports) else None

    def has_errors(self, node: int) -> bool:
        """Return whether the probe of a node can't write. Writes to files that have their space may still succeed."""
        return self.probes.state(node) in (FULL, FAILING)

    def has_bad_probe(self, node: int) -> bool:
        """Return whether the probe of a node hangs or can't write. That explains why the node reports no writes."""
        return self.probes.state(node) == HANGING or self.has_errors(node)

    def has_stopped_with_disk(self, node: int) -> bool:
        """Return whether the probe of a node is bad, and the node stored writes until it failed.

        A disk that fails again and again explains only its first time without fsyncs.
        """
        if node not in self.evidence or not self.has_bad_probe(node):
            return False
        return self.evidence[node].fsync_ms >= self.probes.evidence[node].since_ms - _CURRENT_AFTER_MS

    def is_blocked(self, node: int, fsync_s: int) -> bool:
        """Return whether a node is ``BLOCKED``, and one of its replicas had writes until then.

        :param fsync_s: the second of the last fsync of that replica.
        """
        disk = self.evidence.get(node)
        return disk is not None and disk.pause == BLOCKED and disk.fsync_ms - fsync_s * 1_000 <= _IN_USE_MS

    def has_missed_writes(self, node: int) -> bool:
        """Return whether the writes of other nodes show that a node should have stored some, too."""
        disk = self.evidence.get(node)
        if disk is None:
            return False
        if disk.fsync_ms:
            return disk.missed >= _NODE_MISSED_SECONDS
        return disk.missed >= _FIRST_MISSED_SECONDS and node in self._members and self.expects_fsyncs(node)

    def is_quiet(self, node: int, fsync_s: int) -> bool:
        """Return whether a node is ``QUIET`` or ``BLOCKED``, and one of its replicas had writes until then.

        :param fsync_s: the second of the last fsync of that replica.
        """
        disk = self.evidence.get(node)
        if disk is None or disk.pause not in (QUIET, BLOCKED):
            return False
        # A replica that had no writes in the last run of its node was idle anyway.
        run_s = (disk.run_ms or 0) // 1_000
        return fsync_s >= run_s

    def writing_nodes(self) -> set[int]:
        """Return the nodes whose run of fsyncs goes on, and started at least ``_MAX_INTERVAL_MS`` ago."""
        recent_ms = self._time.now_ms - _MAX_INTERVAL_MS
        return {
            node
            for node, disk in self.evidence.items()
            if disk.run_ms is not None and disk.run_ms <= recent_ms <= disk.fsync_ms
        }

    def can_compare(self, leader: int, follower: int) -> bool:
        """Return whether the follower's fsync would have arrived by now, if it had stored what the leader just has.

        The leader must have reported an fsync at some time.
        """
        members = self._members
        if not (self.has_current_fsyncs(leader) and self.has_current_fsyncs(follower)):
            return False
        now_ms = self._time.now_ms
        leader_lag_ms = min(members[leader].lag_ms, _MAX_FSYNC_LAG_MS)
        follower_lag_ms = min(members[follower].lag_ms, _MAX_FSYNC_LAG_MS)
        # If the leader's messages lag, the follower may have reported the same write first. If the follower's lag, and
        # the leader has only just started to write, its fsync may be yet to come.
        follower_fsync_ms = self.evidence[follower].fsync_ms if follower in self.evidence else 0
        may_have_stored_it = now_ms - follower_fsync_ms < leader_lag_ms
        may_be_on_its_way = now_ms - (self.evidence[leader].run_ms or 0) < follower_lag_ms
        return not (may_have_stored_it or may_be_on_its_way)

    def has_current_fsyncs(self, node: int) -> bool:
        """Return whether the fsyncs of a node show what it does now, so that they can be compared with others.

        The events of a node that waits for the daemon may be old. A node that loses events drops its fsyncs first.
        """
        now_ms = self._time.now_ms
        member = self._members.evidence.get(node)
        return member is not None and now_ms - member.complete_since_ms(now_ms) >= _CURRENT_AFTER_MS

    # Evidence.

    def count_fsync(self, node: int) -> bool:
        """Record an fsync, which ends all doubts about a disk. Return whether the node was doubted."""
        now_ms = self._time.now_ms
        self.probes.process_write(node)
        before = self.evidence.get(node)
        was_doubted = before is not None and (self.has_missed_writes(node) or before.pause in (QUIET, BLOCKED))
        run_ms = now_ms
        if before is not None and before.run_ms is not None and now_ms - before.fsync_ms <= _MAX_INTERVAL_MS:
            run_ms = before.run_ms
        self.evidence[node] = NodeFsyncs(fsync_ms=now_ms, counted_s=self._time.second, run_ms=run_ms)
        return was_doubted

    def expect_fsyncs(self, nodes: Iterable[int]) -> list[int]:
        """Expect an fsync of these followers, since their leader has had one.

        Return those whose fsyncs count as stopped from now on.
        """
        stopped = []
        for node in nodes:
            if node not in self.evidence:
                self.evidence[node] = NodeFsyncs(fsync_ms=0, counted_s=0)
            disk = self.evidence[node]
            # A node follows many shards, but each second counts once.
            if disk.counted_s != self._time.second:
                disk.counted_s = self._time.second
                disk.missed += 1
                if disk.missed == _NODE_MISSED_SECONDS:
                    stopped.append(node)
        return stopped

    def excuse_missed_writes(self, node: int) -> None:
        """Reset the count of the fsyncs that a node has missed."""
        if node in self.evidence:
            self.evidence[node].missed = 0

    def process_node(self, node: int) -> None:
        """Drop what no longer says anything about the disk of a node, after the evidence about the node has changed."""
        disk = self.evidence.get(node)
        member = self._members.get(node)
        if disk is None or member is None:
            self.evidence.pop(node, None)
            return
        # A node that is away or partitioned may not get the writes of its leaders, so its disk is not to blame.
        if not self._members.is_up(node):
            self.excuse_missed_writes(node)
        # Its run has ended with its stream or its process, which says nothing about its disk.
        has_restarted = member.process_ms > disk.fsync_ms
        if member.is_away or has_restarted:
            disk.run_ms = None
            disk.pause = ""
