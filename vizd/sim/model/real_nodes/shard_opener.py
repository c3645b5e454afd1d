"""When real nodes open their shards. A shard that is not open yet is healthy, but causes no events."""

from collections.abc import Callable, Mapping, Sequence, Set
from functools import partial

from vizd.sim.model.context import SimulationContext
from vizd.sim.model.real_nodes.engine import RealNodeEngine
from vizd.sim.model.real_nodes.raft import RealNodeRaftGroup

__all__ = ["ShardOpener"]

_FIRST_REQUEST_MS = (500, 30_000)
"""The range of the time from the start of the cluster to the first request for a shard."""
_NEXT_REQUEST_MS = (20_000, 60_000)
"""The range of the time from the restart of a node to the next request for one of its shards."""
_OPENING_MS = (0, 150)
"""The replicas of a requested shard open within this time."""
_NOTIFICATION_DELAY_MS = 100
"""Replicas that open within this time share one call of ``on_opened``, which visits all engines."""


class ShardOpener:
    """Opens shards as real nodes do: shard 0 at the start of a node, and each other one at its first request."""

    def __init__(
        self,
        context: SimulationContext,
        groups: Sequence[RealNodeRaftGroup],
        engines: Mapping[tuple[int, int], RealNodeEngine],
        down_nodes: Set[int],
        on_opened: Callable[[], object],
    ) -> None:
        """
        :param engines: the storage engines, by node and shard.
        :param down_nodes: nodes whose processes do not run. The caller updates this set.
        :param on_opened: called after shards have opened, at most once in ``_NOTIFICATION_DELAY_MS``.
        """
        self._context = context
        self._groups = groups
        self._engines = engines
        self._down_nodes = down_nodes
        self._on_opened = on_opened
        self._killed_nodes: set[int] = set()
        """The nodes whose previous process was killed."""
        self._is_notification_scheduled = False

    def start_nodes(self) -> None:
        """Start all nodes. Clients request each shard within ``_FIRST_REQUEST_MS``."""
        for group in self._groups:
            if group.shard == 0:
                for node in group.replicas:
                    self._open_replica(group, node)
            else:
                self._context.after_random(_FIRST_REQUEST_MS, partial(self._request_shard, group))

    def restart_node(self, node: int, killed: bool) -> None:
        """Start a new process on ``node``. Clients request its shards within ``_NEXT_REQUEST_MS``.

        :param killed: whether the previous process was killed and therefore did not close its logs.
        """
        if killed:
            self._killed_nodes.add(node)
        else:
            self._killed_nodes.discard(node)
        for group in self._groups:
            if node in group.replicas:
                if group.shard == 0:
                    self._open_replica(group, node)
                else:
                    self._context.after_random(_NEXT_REQUEST_MS, partial(self._request_shard, group))

    def _request_shard(self, group: RealNodeRaftGroup) -> None:
        for node in group.replicas:
            self._context.after_random(_OPENING_MS, partial(self._open_replica, group, node))

    def _open_replica(self, group: RealNodeRaftGroup, node: int) -> None:
        engine = self._engines[node, group.shard]
        if node in self._down_nodes or engine.is_open:
            return
        engine.open(after_kill=node in self._killed_nodes)
        group.open(node)
        if not self._is_notification_scheduled:
            self._is_notification_scheduled = True
            self._context.scheduler.after(_NOTIFICATION_DELAY_MS, self._notify_opened)

    def _notify_opened(self) -> None:
        self._is_notification_scheduled = False
        self._on_opened()
