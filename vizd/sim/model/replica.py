"""The replica of one shard on one node, and the disk of the node, which can become slow."""

from collections.abc import Callable

from vizd.sim.model.context import Scheduler, SimulationContext
from vizd.wire.vizd_pb2 import CompEvt, LsmEvt, VizEvent, WalEvt

__all__ = ["Replica", "Disk"]


class Replica:
    """The identity of a replica, which its events contain.

    :ivar context: the objects that all parts of the cluster share.
    """

    def __init__(self, context: SimulationContext, node: int, shard: int) -> None:
        """:param node: the node on which it runs. :param shard: the shard that it stores."""
        self.context = context
        self.node = node
        self.shard = shard
        self._life = 1

    def after(self, delay_ms: float, call: Callable[[], object]) -> None:
        """Schedule a call as ``Scheduler.after`` does. It is cancelled when the process ends."""
        life = self._life
        self.context.scheduler.after(delay_ms, lambda: call() if life == self._life else None)

    def cancel_calls(self) -> None:
        """Cancel all scheduled calls, because the process has ended."""
        self._life += 1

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


_STEPS = 12
_STEP_MS = 1_000


class Disk:
    """The disk that all engines of a node share.

    :ivar slowness: the factor by which an fsync takes longer than on a normal disk.
    """

    def __init__(self) -> None:
        self.slowness = 1.0

    def slow_down(self, scheduler: Scheduler, slowness: float, for_ms: float) -> None:
        """Become slower over 12 s, stay slow for ``for_ms``, and recover over 12 s.

        :param slowness: the highest ``slowness``.
        """
        for step in range(1, _STEPS + 1):
            # Equal factors per step, because charts show latencies on a logarithmic scale.
            self._schedule_slowness(scheduler, step * _STEP_MS, slowness ** (step / _STEPS))
            self._schedule_slowness(scheduler, (_STEPS + step) * _STEP_MS + for_ms, slowness ** (1 - step / _STEPS))

    def _schedule_slowness(self, scheduler: Scheduler, delay_ms: float, slowness: float) -> None:
        def become() -> None:
            self.slowness = slowness

        scheduler.after(delay_ms, become)
