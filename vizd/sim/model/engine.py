"""The storage engine of one shard on one node, with a write-ahead log (WAL), a memtable and LSM levels.

An engine stores no data, and starts nothing by itself. A scenario starts a flush, a rise of the write pressure, or a
fault of the compactions. The engine then lets its ``Flusher``, ``Compactor`` and ``WritePressure`` take the steps of
this work, and is *busy* until the last one. Independently, ``readings`` asks it for the frequent events: fsyncs, slot
heat and pressure.
"""

from collections.abc import Callable

from vizd.sim.model.compaction import LEVELS, SLOTS, Compactor, Heat
from vizd.sim.model.context import SimulationContext
from vizd.sim.model.flush import Flusher
from vizd.sim.model.replica import Disk, Replica
from vizd.sim.model.write_counter import WriteCounter
from vizd.sim.model.write_pressure import HIGH_PRESSURE, L0_STALL_THRESHOLD, WritePressure
from vizd.wire.vizd_pb2 import SlotHeatEvt, VizEvent, WalEvt

__all__ = ["FAILED_RETRY_MS", "StorageEngine"]

HEAT_LEVELS = 2
"""The number of levels, from L1 on, whose slots report their heat."""

_HIGH_PRESSURE_SLOWNESS = 6
"""The factor by which fsyncs take longer under high pressure."""

_BACKLOG_PRESSURE_STEP = 0.2
"""With a backlog, the pressure rises by this much for each new file, and falls by as much for each compaction."""
_MAX_BACKLOG_PRESSURE = 0.95

_USUAL_L0_FILES = 8
_MAX_L0_FILES = 36

_COMPACTED_LEVELS = (*range(LEVELS), 1)
"""The compaction after a flush draws one of these, so L1 is twice as likely as each other level."""

_USUAL_QUARTER_MS = (300, 1_500)
"""The range of the duration of each quarter of the compaction after a flush."""
_CATCH_UP_QUARTER_MS = (150, 300)
"""The same for the compactions that work off a backlog."""

_BUSY_RETRY_MS = 500
"""A fault that waits for a busy or closed engine tries again after this time."""
_QUICK_QUARTER_MS = 500
"""The duration of each quarter of the compaction that ends a fault."""
FAILED_RETRY_MS = 10_000
"""The time from a failed compaction to the next attempt."""
_ATTEMPTS_PER_FLUSH = 3
"""While compactions fail, the engine flushes once in so many attempts."""
_PILE_UP_MS = 2_000
"""While compactions are delayed, L0 grows by one file in this time."""
_PILE_UP_EVENTS = 6
"""The approximate number of events for such a file. At a low rate, L0 grows slower to leave room for them."""
_STALLED_SHARE = 0.6
"""With a backlog, writes stall in bursts: for this part of the time between two files."""


class StorageEngine:
    """The storage engine of one replica.

    :ivar node: the node on which it runs.
    :ivar shard: the shard that it stores.
    :ivar is_busy: whether it is flushing, compacting, or under too many writes.
    :ivar is_behind: whether its compactions are far behind its writes.
    :ivar is_open: whether it is running, provided that its node is up.
    :ivar max_writes: while it is stalled, the number of writes that it ends in a second; otherwise ``None``.
    :ivar has_missed_writes: its shard has had writes while it was not in the majority, and it has not stored them yet.
    :ivar owed_writes: the number of writes that the others have applied while it was not in the majority.
    :ivar held_writes: the number of writes that the stall of another replica holds back.
    :ivar write_counter: counts its writes, if its node reports these.
    :cvar compactor_type: the class of its compactor. A subclass may name another one.
    :cvar pressure_type: the same for its write pressure.
    """

    compactor_type: type[Compactor] = Compactor
    pressure_type: type[WritePressure] = WritePressure

    def __init__(self, context: SimulationContext, node: int, shard: int, disk: Disk) -> None:
        """
        :param context: the objects that all parts of the cluster share.
        :param disk: the disk of the node.
        """
        rng = context.rng
        self.node = node
        self.shard = shard
        self.is_busy = False
        self.is_behind = False
        self.is_open = True
        self.max_writes: int | None = None
        self.has_missed_writes = False
        self.owed_writes = 0
        self.held_writes = 0
        self.write_counter = WriteCounter()
        self._context = context
        self._disk = disk
        self._replica = Replica(context, node, shard)
        self._heat = Heat(rng)
        self._compactor = self.compactor_type(self._replica, self._heat)
        self._encoded_fsyncs: dict[int, bytes] = {}
        """The fsyncs of the current segment, by duration."""
        self._encoded_heat: dict[int, bytes] = {}
        """The heat readings since the hot slot has moved, by ``_heat_index``."""
        # The encoded fsyncs name their segment, so a new one makes them useless.
        self._flusher = Flusher(self._replica, on_new_segment=self._encoded_fsyncs.clear)
        self._pressure = self.pressure_type(self._replica)
        self._heat_index = rng.randrange(SLOTS * HEAT_LEVELS)
        self._waiting_files: list[int] = []
        """The flushed files that L0 has not admitted yet."""

    # Readings. Nearly all events come from these methods, so they are optimised for speed. Each returns a serialized
    # VizEvent without a timestamp.

    def encode_fsync(self, usual_ms: float) -> bytes:
        """Return a Wal.Fsync event.

        :param usual_ms: the duration on a normal disk without write pressure.
        """
        slowness = self._disk.slowness
        if self._pressure.ratio > HIGH_PRESSURE:
            slowness *= _HIGH_PRESSURE_SLOWNESS
        duration_ms = round(usual_ms * slowness)
        encoded = self._encoded_fsyncs.get(duration_ms)
        if encoded is None:
            wal = WalEvt(node=self.node, seg=self._flusher.segment, fsync=WalEvt.Fsync(ms=duration_ms))
            encoded = VizEvent(owner_shard=self.shard, wal=wal).SerializeToString()
            self._encoded_fsyncs[duration_ms] = encoded
        return encoded

    def encode_slot_heat(self) -> bytes:
        """Return a SlotHeat event of the next slot, in rotation."""
        self._heat_index = (self._heat_index + 1) % (SLOTS * HEAT_LEVELS)
        encoded = self._encoded_heat.get(self._heat_index)
        if encoded is None:
            level = 1 + self._heat_index // SLOTS
            slot = self._heat_index % SLOTS
            heat = self._heat.heat_of_slot(slot) / level
            is_hot = heat > 0.5
            k = 1 if is_hot else 4
            reading = SlotHeatEvt(node=self.node, level=level, slot=slot, heat=heat, k=k)
            encoded = VizEvent(owner_shard=self.shard, slot_heat=reading).SerializeToString()
            self._encoded_heat[self._heat_index] = encoded
        return encoded

    def encode_write_pressure(self) -> bytes:
        """Return an Lsm.WritePressureUpdate event."""
        return VizEvent(owner_shard=self.shard, lsm=self._pressure.next_reading()).SerializeToString()

    # State changes.

    def move_hot_slot(self) -> None:
        """Make a neighbour of the hot slot the new hot slot."""
        self._heat.move_hot_slot()
        self._encoded_heat.clear()

    def reset(self) -> None:
        """Reset the engine because the node's process has ended. Scheduled work is cancelled."""
        self._replica.cancel_calls()
        self._become_idle()
        self._pressure.reset()
        self._waiting_files.clear()
        self.max_writes = None
        self.write_counter = WriteCounter()

    def report_truncated_log(self) -> None:
        """Report that the end of the log was damaged by a crash and has been cut off."""
        self._replica.report_wal(WalEvt(seg=self._flusher.segment, corruption_truncated=WalEvt.CorruptionTruncated()))

    def flush(self) -> None:
        """Start a flush, followed by a compaction. Do nothing if the engine is busy or closed."""
        if self._can_start_work:
            self.is_busy = True
            self._flusher.flush(then=self._admit_and_compact)

    def raise_write_pressure(self, max_pressure: float, stalled_ms: float) -> None:
        """Raise the write pressure in steps, stall, and relieve it with a flush. Do nothing if busy or closed.

        :param max_pressure: the highest pressure, 0 to 1.
        :param stalled_ms: the duration of the L0 stall.
        """
        if self._can_start_work:
            self.is_busy = True
            self._pressure.rise_and_stall(max_pressure, stalled_ms, then=self._relieve_pressure)

    # Faults of flushes and compactions. Each starts as soon as the engine is open and not busy.

    def fail_flush(self, for_ms: float) -> None:
        """Start a flush that never completes. After ``for_ms``, the next one succeeds."""

        def start() -> None:
            self._flusher.flush(then=None)
            self._replica.after(for_ms, lambda: self._flusher.flush(then=self._admit_and_compact))

        self._fall_behind(start)

    def flush_slowly(self, for_ms: float) -> None:
        """Run a flush that takes ``for_ms``, and then completes."""
        self._fall_behind(lambda: self._flusher.flush(then=self._admit_and_compact, delay_ms=for_ms))

    def stall(self, for_ms: float, max_writes: int = 0) -> None:
        """Block the writes for ``for_ms``, except for ``max_writes`` in each second. A flush then ends the stall."""
        until_ms = self._context.scheduler.now_ms + for_ms

        def start() -> None:
            self.max_writes = max_writes
            self._pressure.report_stalls_until(_MAX_L0_FILES, until_ms, then=end)

        def end() -> None:
            self.max_writes = None
            self._flusher.flush(then=self._admit_and_compact)

        self._fall_behind(start)

    def compact_slowly(self, for_ms: float) -> None:
        """Run a compaction that takes ``for_ms``. Meanwhile files accumulate in L0, and writes stall in bursts."""

        def start() -> None:
            self._compactor.compact(level=0, quarter_ms=for_ms / 4, then=self._compact_waiting_files)
            self._accumulate_l0_files(_USUAL_L0_FILES)

        self._fall_behind(start)

    def stop_compacting(self, for_ms: float) -> None:
        """Start no compaction for ``for_ms``. Meanwhile files accumulate in L0, and writes stall in bursts."""

        def start() -> None:
            self._replica.after(for_ms, self._compact_waiting_files)
            self._accumulate_l0_files(_USUAL_L0_FILES)

        self._fall_behind(start)

    def hang_compaction(self, for_ms: float) -> None:
        """Run a compaction that makes no progress for ``for_ms``, and then finishes."""

        def start() -> None:
            self._compactor.compact(level=1, quarter_ms=_QUICK_QUARTER_MS, then=self._become_idle, hangs_ms=for_ms)

        self._fall_behind(start)

    def fail_compactions(self, for_ms: float) -> None:
        """Let compactions fail for ``for_ms``, with an attempt every ``FAILED_RETRY_MS``. Then let one finish."""

        def compact(attempt: int) -> None:
            if attempt * FAILED_RETRY_MS > for_ms:
                self._compactor.compact(level=0, quarter_ms=_QUICK_QUARTER_MS, then=self._compact_waiting_files)
                return
            self._compactor.start_failing_compaction(level=0)
            if attempt % _ATTEMPTS_PER_FLUSH == 0:
                self._flusher.flush(then=self._waiting_files.append)
            self._replica.after(FAILED_RETRY_MS, lambda: compact(attempt + 1))

        self._fall_behind(lambda: compact(attempt=1))

    def _fall_behind(self, start_fault: Callable[[], object]) -> None:
        """Wait until the engine can start work. Then mark it as busy and behind, and call ``start_fault``."""
        if self._can_start_work:
            self.is_busy = True
            self.is_behind = True
            start_fault()
        else:
            self._replica.after(_BUSY_RETRY_MS, lambda: self._fall_behind(start_fault))

    @property
    def _can_start_work(self) -> bool:
        return self.is_open and not self.is_busy

    def _become_idle(self) -> None:
        self.is_busy = False
        self.is_behind = False

    # The steps after a flush, after a stall, and of a backlog.

    def _admit_and_compact(self, file: int) -> None:
        """Admit a flushed file to L0, and then compact a level."""
        rng = self._context.rng

        def compact() -> None:
            level = rng.choice(_COMPACTED_LEVELS)
            self._compactor.compact(level, quarter_ms=rng.uniform(*_USUAL_QUARTER_MS), then=self._become_idle)

        self._flusher.admit(file, then=compact)

    def _relieve_pressure(self) -> None:
        self._pressure.change_to(self._pressure.usual)
        self._flusher.flush(then=self._admit_and_compact)

    def _accumulate_l0_files(self, files: int) -> None:
        """Add a file to the ``files`` in L0, raise the pressure, and repeat this while the engine is behind."""
        if not self.is_behind:
            return
        # The events about a file may be as frequent as those about stalls, which keep to their share of the rate.
        step_ms = max(_PILE_UP_MS, _PILE_UP_EVENTS * self._context.pace.stall_ms)
        self._pressure.change_to(min(_MAX_BACKLOG_PRESSURE, self._pressure.ratio + _BACKLOG_PRESSURE_STEP))
        if files < _MAX_L0_FILES:
            files += 1
            self._flusher.flush(then=self._waiting_files.append)
        if files > L0_STALL_THRESHOLD:
            until_ms = self._context.scheduler.now_ms + _STALLED_SHARE * step_ms
            # NoriKV stalls for level 0 only from 1.1 times the threshold.
            self._pressure.report_stalls_until(files + 1, until_ms, then=lambda: None)
        self._replica.after(step_ms, lambda: self._accumulate_l0_files(files))

    def _compact_waiting_files(self) -> None:
        """Run short compactions until L0 has admitted all waiting files and the pressure is back to normal."""
        self.is_behind = False
        # Each compaction makes room for as many files as L0 holds without a stall.
        for file in self._waiting_files[:L0_STALL_THRESHOLD]:
            self._flusher.report_admitted(file)
        del self._waiting_files[:L0_STALL_THRESHOLD]
        self._pressure.change_to(max(self._pressure.usual, self._pressure.ratio - _BACKLOG_PRESSURE_STEP))
        if self._waiting_files or self._pressure.ratio > self._pressure.usual:
            quarter_ms = self._context.rng.uniform(*_CATCH_UP_QUARTER_MS)
            self._compactor.compact(level=0, quarter_ms=quarter_ms, then=self._compact_waiting_files)
        else:
            self._become_idle()
