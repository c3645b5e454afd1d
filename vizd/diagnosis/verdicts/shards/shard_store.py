"""Holds the evidence about all shards, and which of them need a new verdict. A ``number`` is the number of a shard.

During a window, ``shard_events`` and ``replica_fsyncs`` change the evidence. At its end, ``shards`` has the changed
shards judged.
"""

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_index import ShardIndex
from vizd.state.snapshots import CopiedDict

__all__ = ["ShardStore"]


class ShardStore:
    """The evidence about the shards, with its index and the changes of the current window.

    :ivar evidence: what is known about each shard, by its number.
    :ivar index: the shards by node, and by what they wait for. It is updated when a shard is judged.
    :ivar to_judge: the shards whose verdict may change at the end of this window.
    :ivar elected: the shards with an election in this window.
    :cvar MAX_SHARDS: the most shards that are kept, 64 times as many as NoriKV has by default. Others are ignored.
    """

    MAX_SHARDS = 65_536

    def __init__(self, time: LogTime) -> None:
        self.evidence: CopiedDict[int, Shard] = CopiedDict(tuple[int, Shard])
        self.index = ShardIndex()
        self.to_judge: set[int] = set()
        self.elected: set[int] = set()
        self._time = time

    @property
    def is_full(self) -> bool:
        """Whether further shards are ignored."""
        return len(self.evidence) >= self.MAX_SHARDS

    def note_occurrence(self, number: int) -> Shard | None:
        """Note that a shard occurs in the log. Return its evidence; ``None`` if it is ignored because of the limit."""
        shard: Shard | None = self.evidence.get(number)
        if shard is not None:
            shard.seen_s = self._time.second
        elif not self.is_full:
            shard = self.evidence[number] = Shard(seen_s=self._time.second)
            self.to_judge.add(number)
        return shard

    def remove(self, number: int) -> None:
        """Remove a shard. It gets no further verdict."""
        del self.evidence[number]
        self.index.remove(number)
        self.to_judge.discard(number)
