"""What a simulated storage engine runs on: its replica, and the disk of its node.

An engine and its compactor schedule their work and report their events through the ``Replica``.
"""

from collections.abc import Callable
from functools import partial

from vizd.sim.model.context import Scheduler, SimulationContext
from vizd.wire.vizd_pb2 import CompEvt, LsmEvt, VizEvent, WalEvt

__all__ = ["SLOWDOWN_MS", "Disk", "Replica"]

_SLOWDOWN_STEPS = 12
_SLOWDOWN_STEP_MS = 1_000
SLOWDOWN_MS = _SLOWDOWN_STEPS * _SLOWDOWN_STEP_MS
"""The time in which a disk becomes slow, and also the time in which it recovers."""


class Replica:
    """One shard on one node. It writes their numbers into events, and cancels scheduled work when the process ends.

    :ivar context: the objects that all parts of the cluster share.
    """

    def __init__(self, context: SimulationContext, node: int, shard: int) -> None:
        self.context = context
        self.node = node
        self.shard = shard
        self._incarnation = 1
        """Counts the processes of the node. A call is only made in the process that has scheduled it."""

    def after(self, delay_ms: float, call: Callable[[], object]) -> None:
        """Schedule a call as ``Scheduler.after`` does. It is cancelled when the process ends."""
        incarnation = self._incarnation

        def call_unless_cancelled() -> None:
            if incarnation == self._incarnation:
                call()

        self.context.scheduler.after(delay_ms, call_unless_cancelled)

    def cancel_calls(self) -> None:
        """Cancel all scheduled calls, because the process has ended."""
        self._incarnation += 1

    def report_wal(self, wal: WalEvt) -> None:
        """Report an event of the write-ahead log."""
        wal.node = self.node
        self._report(VizEvent(wal=wal))

    def report_lsm(self, lsm: LsmEvt) -> None:
        """Report an event of the memtable or the levels."""
        lsm.node = self.node
        self._report(VizEvent(lsm=lsm))

    def report_compaction(self, level: int, compaction: CompEvt) -> None:
        """Report an event of a compaction of ``level``."""
        compaction.node = self.node
        compaction.level = level
        self._report(VizEvent(compaction=compaction))

    def _report(self, event: VizEvent) -> None:
        event.owner_shard = self.shard
        self.context.report(self.node, event)


class Disk:
    """The disk that all engines of a node share.

    :ivar slowness: the factor by which an fsync takes longer than on a normal disk.
    """

    def __init__(self) -> None:
        self.slowness = 1.0

    def slow_down(self, scheduler: Scheduler, slowness: float, for_ms: float) -> None:
        """Become slower in steps until ``slowness`` is reached, stay so for ``for_ms``, and recover in steps."""
        recovery_ms = SLOWDOWN_MS + for_ms
        for step in range(1, _SLOWDOWN_STEPS + 1):
            delay_ms = step * _SLOWDOWN_STEP_MS
            progress = step / _SLOWDOWN_STEPS
            # Equal factors per step, because charts show latencies on a logarithmic scale.
            scheduler.after(delay_ms, partial(self._set_slowness, slowness**progress))
            scheduler.after(recovery_ms + delay_ms, partial(self._set_slowness, slowness ** (1 - progress)))

    def _set_slowness(self, slowness: float) -> None:
        self.slowness = slowness
