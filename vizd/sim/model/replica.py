"""The replica of one shard on one node: it reports events under their numbers and schedules calls."""

from collections.abc import Callable

from vizd.sim.model.context import SimulationContext
from vizd.wire.vizd_pb2 import CompEvt, LsmEvt, VizEvent, WalEvt

__all__ = ["Replica"]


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
        """Schedule a call as ``Timeline.after`` does. It is cancelled when the process ends."""
        life = self._life
        self.context.timeline.after(delay_ms, lambda: call() if life == self._life else None)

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
