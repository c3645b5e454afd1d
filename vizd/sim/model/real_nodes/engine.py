"""The storage engine of a real node.

It runs only while its shard is open. Each write goes to two logs, that of the engine and that of Raft, and both report
their fsyncs. What it reports as write pressure is the share of writes among all operations.
"""

from math import inf

from vizd.sim.model.compaction import Compactor
from vizd.sim.model.context import SimulationContext
from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.replica import Disk, Replica
from vizd.sim.model.write_pressure import L0_STALL_THRESHOLD, WritePressure
from vizd.wire.vizd_pb2 import CompEvt, LsmEvt, VizEvent, WalEvt

__all__ = ["RealNodeEngine"]

_RAFT_LOG_NODE = 0
"""The node number in WAL events of a Raft log, which does not know its node."""
_HIGH_SHARE = 0.5
"""Above this share of writes, the pressure is reported as high."""
_MOST_WRITES = 0.52
"""The share of writes at the highest pressure. It is never 1, because clients always read, too."""
_READ_EFFECT = 0.1
"""The share of writes falls slowly. Each time that clients read, it moves this part of the way to its target."""
_MAX_ENCODED_FSYNCS = 1_000
"""The cache of fsyncs of the Raft log is cleared at this size, because each new segment adds entries."""


class RealNodeCompactor(Compactor):
    """Reports a slot's count of selections without the current one. A slot that had none has an infinite score."""

    def _selection_event(self, slot: int, explored: bool) -> CompEvt.BanditSelection:
        selection = super()._selection_event(slot, explored)
        selection.selection_count -= 1
        if not selection.selection_count:
            selection.ucb_score = inf
            selection.avg_reward = 0
        return selection


class RealNodeWritePressure(WritePressure):
    """Reports the share of writes among all operations."""

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica)
        self._write_share = _MOST_WRITES * self.ratio

    def count_reads(self) -> None:
        """Let the share of writes fall, because clients have read."""
        target_share = _MOST_WRITES * self.ratio
        self._write_share += _READ_EFFECT * (target_share - self._write_share)

    def next_reading(self) -> LsmEvt:
        """Return an event with the share of writes. It rises with the pressure at once, but falls only with reads."""
        self._write_share = max(self._write_share, _MOST_WRITES * self.ratio)
        ratio = round(self._write_share, 4)
        reading = LsmEvt.WritePressureUpdate(ratio=ratio, high=ratio > _HIGH_SHARE, threshold=_HIGH_SHARE)
        return LsmEvt(node=self._replica.node, write_pressure_update=reading)

    def _l0_files_at_stall(self) -> int:
        """Return a number below the threshold, because such stalls are caused by a full memtable."""
        return self._context.rng.randrange(L0_STALL_THRESHOLD)


class RealNodeEngine(StorageEngine):
    """A storage engine that is closed until ``open`` is called, and again after the node's process has ended."""

    compactor_type = RealNodeCompactor
    pressure_type = RealNodeWritePressure
    _pressure: RealNodeWritePressure

    def __init__(self, context: SimulationContext, node: int, shard: int, disk: Disk) -> None:
        """Create a closed engine. The parameters are those of ``StorageEngine``."""
        super().__init__(context, node, shard, disk)
        self.is_open = False
        self._flusher.start_empty()
        self._has_logs = False
        """Whether it has been open before."""
        self._truncated_segments: dict[int, int] = {}
        """For both logs, by the node number in their events, the segment that was truncated last."""
        self._is_raft_log = False
        """Whether the last fsync was one of the Raft log."""
        self._raft_log_fsyncs: dict[bytes, bytes] = {}
        """The fsyncs of the Raft log, by the equal fsync of the engine's log."""

    def open(self, after_kill: bool) -> None:
        """Start the engine.

        :param after_kill: whether the previous process was killed and therefore did not close its logs.
        """
        self.is_open = True
        if after_kill and self._has_logs:
            self.report_truncated_log()
        self._has_logs = True

    def reset(self) -> None:
        """Close the engine, because the node's process has ended."""
        super().reset()
        self.is_open = False

    def report_truncated_log(self) -> None:
        """Report that the zeros after the last record of both logs were cut off; once per segment."""
        self._report_truncated_once(node=self.node, segment=self._flusher.segment)
        self._report_truncated_once(node=_RAFT_LOG_NODE, segment=0)

    def _report_truncated_once(self, node: int, segment: int) -> None:
        if self._truncated_segments.get(node) != segment:
            self._truncated_segments[node] = segment
            wal = WalEvt(node=node, seg=segment, corruption_truncated=WalEvt.CorruptionTruncated())
            self._context.report(self.node, VizEvent(owner_shard=self.shard, wal=wal))

    def encode_fsync(self, usual_ms: float) -> bytes:
        """Return a Wal.Fsync event, alternately of the engine's log and of the Raft log."""
        encoded = super().encode_fsync(usual_ms)
        self._is_raft_log = not self._is_raft_log
        if not self._is_raft_log:
            return encoded
        if encoded not in self._raft_log_fsyncs:
            if len(self._raft_log_fsyncs) >= _MAX_ENCODED_FSYNCS:
                self._raft_log_fsyncs.clear()
            event = VizEvent.FromString(encoded)
            event.wal.node = _RAFT_LOG_NODE
            event.wal.seg = 0
            self._raft_log_fsyncs[encoded] = event.SerializeToString()
        return self._raft_log_fsyncs[encoded]

    def move_hot_slot(self) -> None:
        """Let clients read: the hot slot moves, and the share of writes falls."""
        super().move_hot_slot()
        self._pressure.count_reads()
