"""A scripted cluster of unmodified nodes, as a watcher reports them."""

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.events.watchers import STAND_IN

LISTED_SHARDS = 10


class WatchedCluster(ScriptedCluster):
    """Node 1 leads all shards. At first, the nodes in ``opened_by`` have them open, at the commit index 50,000.

    :ivar publishing: the nodes whose next marks are their own.
    """

    def __init__(self, nodes: int = 3, shards: int = 3, *, opened_by: Iterable[int] | None = None) -> None:
        self.publishing: set[int] = set()
        super().__init__(nodes, shards, leaders=[], has_storage=False)
        self.index = 50_000
        self.locate(*self.nodes)
        opened_by = list(opened_by or self.nodes)
        self.open_shards(*opened_by)
        self.send(*(self.event("Watch.Leads", 1, owner=shard, node=1) for shard in self.shards))
        self.report_index(self.index, *opened_by)

    def mark(self, node: int, **fields: Any) -> PublisherMark:
        mark = super().mark(node, **fields)
        if node in self.publishing:
            return mark
        return replace(mark, publisher=PublisherId(node, mark.publisher.name, STAND_IN + mark.publisher.incarnation))

    def locate(self, *nodes: int) -> None:
        self.send(*(self.event("Watch.Located", node, node=node, address=f"db-{node}:7447") for node in nodes))

    def open_shards(self, *nodes: int, shards: Iterable[int] | None = None) -> None:
        shards = list(self.shards if shards is None else shards)
        self.send(*(self.event("Watch.Follows", n, owner=shard, node=n) for n in nodes for shard in shards))

    def report_index(self, index: int, *nodes: int, shards: Iterable[int] | None = None) -> None:
        """Report a commit index of some shards, by default of those that ``/health`` lists."""
        shards = list(self.shards[:LISTED_SHARDS] if shards is None else shards)
        self.send(
            *(self.event("Watch.Position", n, owner=s, node=n, commit_index=index) for n in nodes for s in shards)
        )

    def commit(self, seconds: int, *nodes: int) -> None:
        """Raise the commit indexes of these nodes by 10 in each second."""
        for _ in range(seconds):
            self.index += 10
            self.report_index(self.index, *nodes)
            self.wait(0.95)
