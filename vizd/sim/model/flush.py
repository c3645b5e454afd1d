"""The flushes of a simulated storage engine.

A flush writes the memtable to a file, and starts a new segment of the write-ahead log (WAL). When L0 has admitted the
file, the old segment can be removed.
"""

from collections.abc import Callable

from vizd.sim.model.compaction import SLOTS
from vizd.sim.model.replica import Replica
from vizd.wire.vizd_pb2 import FLUSH_REASON_MANUAL, FLUSH_REASON_MEMTABLE_SIZE, FLUSH_REASON_WAL_AGE, LsmEvt, WalEvt

__all__ = ["Flusher"]

_MEMTABLE_BYTES = 64 * 1024 * 1024
_FLUSH_REASONS = (FLUSH_REASON_MEMTABLE_SIZE,) * 6 + (FLUSH_REASON_WAL_AGE,) * 2 + (FLUSH_REASON_MANUAL,)
"""Each flush draws one of these."""

# The ranges of the time before each step of a flush, in the order of the steps.
_FLUSH_START_MS = (2, 10)
_FLUSH_COMPLETE_MS = (80, 500)
_ADMISSION_MS = (5, 40)
_SEGMENT_REMOVAL_MS = (50, 200)


class Flusher:
    """Runs flushes and reports their events.

    :ivar segment: the number of the current segment of the WAL.
    """

    def __init__(self, replica: Replica, on_new_segment: Callable[[], object]) -> None:
        """
        :param replica: the replica whose memtable is flushed.
        :param on_new_segment: is called when ``segment`` has increased.
        """
        self._replica = replica
        self._rng = replica.context.rng
        self._on_new_segment = on_new_segment
        # The engine has been running for some time, so its counters do not start at 0.
        self.segment = self._rng.randint(1, 40)
        self._file = self._rng.randint(100, 400)
        self._seqno = self._rng.randint(10_000, 90_000)

    def start_empty(self) -> None:
        """Set the counters to those of an engine that has stored nothing yet. Call it before the first flush."""
        self.segment = 0
        self._file = 0
        self._seqno = 1

    def flush(self, then: Callable[[int], object] | None, delay_ms: float = 0) -> None:
        """Flush the memtable in steps, then call ``then`` with the number of the new file.

        :param then: ``None``: the flush fails after its start, which nodes do not report.
        :param delay_ms: it takes so much longer than usual.
        """
        rng = self._rng
        memtable_bytes = round(_MEMTABLE_BYTES * rng.uniform(0.6, 1.0))
        first_seqno = self._seqno
        self._seqno += rng.randint(2_000, 20_000)
        reason = rng.choice(_FLUSH_REASONS)
        triggered = LsmEvt.FlushTriggered(reason=reason, memtable_bytes=memtable_bytes)
        self._replica.report_lsm(LsmEvt(flush_triggered=triggered))

        def start() -> None:
            started = LsmEvt.FlushStart(seqno_min=first_seqno, seqno_max=self._seqno - 1)
            self._replica.report_lsm(LsmEvt(flush_start=started))
            # The new memtable has a new segment of the WAL.
            self.segment += 1
            self._on_new_segment()
            self._replica.report_wal(WalEvt(seg=self.segment, segment_roll=WalEvt.SegmentRoll(bytes=memtable_bytes)))
            if then is not None:
                self._replica.after(delay_ms + rng.uniform(*_FLUSH_COMPLETE_MS), lambda: complete(then))

        def complete(then: Callable[[int], object]) -> None:
            self._file += 1
            file = self._file
            entries = self._seqno - first_seqno
            written = LsmEvt.FlushComplete(file_number=file, bytes=memtable_bytes // 2, entries=entries)
            self._replica.report_lsm(LsmEvt(flush_complete=written))
            self._replica.report_lsm(LsmEvt(l0_admission_start=LsmEvt.L0AdmissionStart(file_number=file)))
            then(file)

        self._replica.after(rng.uniform(*_FLUSH_START_MS), start)

    def admit(self, file: int, then: Callable[[], object]) -> None:
        """Admit a flushed file to L0, remove the WAL segment that it replaces, and call ``then``."""

        def complete_admission() -> None:
            self.report_admitted(file)
            self._replica.after(self._rng.uniform(*_SEGMENT_REMOVAL_MS), remove_segment)

        def remove_segment() -> None:
            self._replica.report_wal(WalEvt(seg=self.segment - 1, segment_gc=WalEvt.SegmentGc()))
            then()

        self._replica.after(self._rng.uniform(*_ADMISSION_MS), complete_admission)

    def report_admitted(self, file: int) -> None:
        """Report that L0 has admitted a file."""
        slot = self._rng.randrange(SLOTS)
        admitted = LsmEvt.L0AdmissionComplete(file_number=file, target_slot=slot)
        self._replica.report_lsm(LsmEvt(l0_admission_complete=admitted))
