"""The events of a busy NoriKV cluster, in the proportions of recordings of real ones.

Nine events of ten are fsyncs, nine of a hundred write pressures, and the rest flushes and compactions. They are spread
evenly over all replicas, which is the most expensive case: few events of a window have the same facet.
"""

import random

from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["SHARDS", "BusyCluster"]

SHARDS = 1_024
_REPLICAS = 3
_FSYNC_LOG_MS = 0.6, 1.6
"""Mean and deviation of the logarithm of a duration. As recorded, a third is below 1 ms, and 93% below 20 ms."""


class BusyCluster:
    """Has the interface of ``SimulatedCluster``.

    :ivar names: of the nodes, by id.
    """

    def __init__(self, nodes: int, rate: int, seed: int, start_ms: int) -> None:
        """:param rate: events per second."""
        self.names = {node: f"node-{node}" for node in range(1, nodes + 1)}
        self._replicas = [((shard + at) % nodes + 1, shard) for shard in range(SHARDS) for at in range(_REPLICAS)]
        self._random = random.Random(seed)
        self._rate = rate
        self._now_ms = start_ms

    def advance(self, now_ms: int) -> list[tuple[int, VizEvent]]:
        """Return the events since the previous call, each with its node."""
        before_ms, self._now_ms = self._now_ms, now_ms
        count = (now_ms - before_ms) * self._rate // 1_000
        return [
            (node, self._event(node, shard, before_ms + at * 1_000 // self._rate))
            for at, (node, shard) in enumerate(self._random.choices(self._replicas, k=count))
        ]

    def _event(self, node: int, shard: int, ts_ms: int) -> VizEvent:
        event, draw = VizEvent(ts_ms=ts_ms, owner_shard=shard), self._random.random()
        if draw < 0.9:
            event.wal.node, event.wal.seg = node, shard % 7
            event.wal.fsync.ms = int(self._random.lognormvariate(*_FSYNC_LOG_MS))
        elif draw < 0.99:
            event.lsm.node = node
            event.lsm.write_pressure_update.ratio = self._random.random() / 100
            event.lsm.write_pressure_update.threshold = 0.5
        elif draw < 0.997:
            event.lsm.node = node
            event.lsm.flush_complete.bytes = self._random.randrange(1 << 26)
        else:
            event.compaction.node = node
            event.compaction.finish.in_bytes = event.compaction.finish.out_bytes = self._random.randrange(1 << 28)
        return event
