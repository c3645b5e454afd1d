"""Finds the nodes whose steady fsyncs have ended, and looks for the reason: a failure, or clients that have stopped.

The result is stored in ``NodeFsyncs.pause``. ``docs/reference/verdicts.md``, "Disks", explains the rules.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.storage.disk_probes import UNUSABLE
from vizd.diagnosis.verdicts.storage.disks import BLOCKED, IDLE, QUIET, Disks, NodeFsyncs
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading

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
cluster without clients does not stay in doubt. The summary does not repeat that: only a probe could show it."""
_BEFORE_MS = 20_000
"""An outage that started up to this long before the last fsync may explain a pause."""
_AFTER_MS = 8_000
"""So may one that started up to this long after it, because the daemon notices it late."""


class PauseJudge:
    """Decides whether a node without recent fsyncs is ``QUIET``, ``BLOCKED`` or ``IDLE``."""

    def __init__(self, time: LogTime, members: Members, disks: Disks, timeline: Timeline) -> None:
        self._time = time
        self._members = members
        self._disks = disks
        self._timeline = timeline

    def judge_pauses(self, find_outages_ms: Callable[[], Iterable[int]]) -> list[int]:
        """Judge the nodes without recent fsyncs. Call it once a second. Return those whose state has changed.

        :param find_outages_ms: returns when shards have lost their leader or their majority.
        """
        disks = self._disks.evidence
        paused = [node for node, disk in disks.items() if disk.pause or self._has_paused(node, disk)]
        # Usually no node has paused, or only idle ones, which stay idle whatever fails.
        failures_ms = []
        if any(disks[node].pause != IDLE for node in paused):
            stopped_ms = [self._disks.stopped_ms(node) for node in disks if self._disks.has_stopped(node)]
            failures_ms = sorted({*stopped_ms, *find_outages_ms()})
        changed = []
        for node in paused:
            pause = "" if self._has_probe(node) else self._judge_pause(disks[node], failures_ms)
            if pause != disks[node].pause:
                disks[node].pause = pause
                changed.append(node)
        return changed

    def _has_probe(self, node: int) -> bool:
        """Return whether a node reports the state of its disk, so that missing fsyncs add nothing."""
        return self._disks.probes.state(node) not in (None, UNUSABLE)

    def _has_paused(self, node: int, disk: NodeFsyncs) -> bool:
        """Return whether a node had steady fsyncs, and has had none for much longer than chance explains.

        The rate of the run is cached in ``disk.rate``, because computing it reads the timeline.
        """
        if disk.run_ms is None or disk.fsync_ms - disk.run_ms < _STEADY_MS:
            return False
        if not self._members.is_talking(node) or self._has_probe(node):
            return False
        pause_ms = self._members[node].observed_ms(self._time, disk.fsync_ms)
        if pause_ms < _QUIET_AFTER_MS:
            return False
        if disk.rate is None:
            disk.rate = self._rate(node, disk.run_ms, disk.fsync_ms)
        expected_fsyncs = disk.rate * pause_ms / 1_000
        return expected_fsyncs >= _MISSING_FSYNCS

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

    def _judge_pause(self, disk: NodeFsyncs, failures_ms: Sequence[int]) -> str:
        """Return the state of a node whose steady fsyncs have ended.

        :param failures_ms: when each ongoing failure started, in order.
        """
        if disk.pause == IDLE:
            return IDLE
        # Skip the failures that started long before the last fsync: the node went on writing after them.
        first_index = bisect_left(failures_ms, disk.fsync_ms - _BEFORE_MS)
        if first_index < len(failures_ms):
            has_started_together = failures_ms[first_index] <= disk.fsync_ms + _AFTER_MS
            # One failure often turns into another, as when a partitioned node is killed. That is no recovery.
            if has_started_together or disk.pause == BLOCKED:
                return BLOCKED
        if self._time.now_ms - disk.fsync_ms >= _IDLE_AFTER_MS:
            return IDLE
        return QUIET
