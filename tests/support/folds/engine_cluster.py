"""A served cluster in which a test says what one storage engine reports."""

from typing import Any

from tests.support.folds.served_cluster import ServedCluster

__all__ = ["EngineCluster"]


class EngineCluster(ServedCluster):
    """The engine is that of shard 0 on node 1."""

    def __init__(self, shards: int = 2) -> None:
        super().__init__(shards)

    def engine(self, kind: str, /, **fields: Any) -> None:
        self.send(self.event(kind, 1, owner=0, node=1, **fields))

    def start_flush(self, writes: int = 10, mib: int = 0) -> None:
        self.engine("Lsm.FlushTriggered", reason="WalAge", memtable_bytes=(mib << 20) + 100)
        self.engine("Lsm.FlushStart", seqno_min=1, seqno_max=writes)

    def complete_flush(self, entries: int = 10) -> None:
        self.engine("Lsm.FlushComplete", bytes=50, entries=entries)

    def talk(self, seconds: int, **fields: Any) -> None:
        """Let node 1 send a heartbeat in each second. ``fields`` are those of its marks."""
        for _ in range(seconds):
            self.send(marks=[self.mark(1, **fields)])
            self.wait(0.95)

    def spans(self, query: str = "") -> list[dict[str, Any]]:
        return self.served().json(f"/api/storage?{query}")["spans"]

    def ends(self, query: str = "") -> list[str]:
        return [span["end"] for span in self.spans(query)]
