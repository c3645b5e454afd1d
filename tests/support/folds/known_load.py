"""A run whose figures are known, for the tests of ``vizctl sql``, ``summary`` and ``export``."""

from typing import Any

from msgspec.structs import replace

from tests.support.events.decoded import window_event
from tests.support.folds.logged_cluster import LoggedCluster
from tests.support.folds.windows import mark
from tests.support.web.served_log import exported

__all__ = ["HOSTILE_NAME", "LoadedCluster", "known_load"]

HOSTILE_NAME = '=1+1,"kind":"\'); --\x1b[31m数'


class LoadedCluster(LoggedCluster):
    """Node 1 is named ``db-1``, and node 2 has a hostile name."""

    def send(self, publisher: int, kind: str, /, *values: dict[str, Any], shard: int | None = 7, **fields: Any) -> None:
        """Append a window of 100 ms with an event for each of ``values``.

        :param fields: those of the node's mark.
        """
        owner = None if kind.startswith(("Raft", "Swim")) else shard
        events = [
            window_event(kind, publisher, owner, **({"ts": self.now_ms, "node": publisher} | each)) for each in values
        ]
        name = HOSTILE_NAME if publisher == 2 else f"db-{publisher}"
        self.happen(events, replace(mark(publisher, events=len(events), name=name), **fields), length_ms=100)

    def file(self, query: str = "") -> bytes:
        return exported(self.log, self.folds, query)


def known_load(fsync_factor: int = 1) -> LoadedCluster:
    """Return 10 s with 125 events, and then 1 s without any.

    :param fsync_factor: multiplies the durations of the fsyncs of node 1, which are 1 to 100 ms.
    """
    cluster = LoadedCluster()
    start_ms = cluster.now_ms
    elected = {"shard": 7, "term": 1, "ts": start_ms}
    cluster.send(1, "Raft.LeaderElected", elected, connected=True)
    cluster.send(2, "Swim.Alive", {"node": 1}, connected=True)
    cluster.send(1, "Raft.LeaderElected", elected, restated=True)
    cluster.send(2, "Raft.LeaderElected", {"shard": 7, "term": 2})
    # The log of Raft reports node 0.
    cluster.send(1, "Wal.Fsync", *({"ms": ms * fsync_factor, "node": ms % 2} for ms in range(1, 101)))
    cluster.send(2, "Wal.Fsync", {"ms": 7, "node": 0}, {"ms": 500})
    for node, writes, reads in ((1, 30, 5), (2, 30, 1), (1, 20, 0), (2, 18, 0)):
        cluster.send(node, "Lsm.Operations", {"writes_begun": writes, "writes_ended": writes, "reads_begun": reads})
    cluster.send(1, "Lsm.Operations", {"writes_begun": 4, "writes_ended": 4}, shard=8)
    cluster.send(1, "Lsm.FlushTriggered", {"memtable_bytes": 4_000})
    cluster.send(1, "Lsm.FlushStart", {"seqno_max": 2**64 - 1})
    cluster.send(1, "Lsm.FlushComplete", {"bytes": 3_000, "entries": 9})
    cluster.send(1, "Lsm.L0Stall", {"file_count": 20, "threshold": 12})
    cluster.send(1, "Compaction.Start", {"level": 0})
    cluster.send(1, "Lsm.L0Stall", {"file_count": 21, "threshold": 12})
    cluster.send(1, "Compaction.Finish", {"level": 0, "in_bytes": 209_715_200, "out_bytes": 99_614_720})
    cluster.send(2, "Compaction.Start", {"level": 1})
    cluster.send(1, "Lsm.WritePressureUpdate", {"ratio": 0.3, "threshold": 0.5})
    cluster.wait(7)
    for _ in range(7):
        cluster.happen(length_ms=100)
    cluster.send(1, "Lsm.DiskProbe", {"ms": 1, "ts": 2**64 - 1}, shard=None)
    cluster.send(2, "Swim.Alive", {"node": 2})
    cluster.send(1, "Wal.SegmentGc", {}, {}, {})
    cluster.wait(1)
    return cluster
