"""When today's nodes open their shards: shard 0 when the process starts, each other shard at its first request.

Nodes report nothing about a shard that is not open. Such a shard is healthy.
"""

from collections.abc import Callable, Mapping, Sequence, Set
from functools import partial

from vizd.sim.model.context import SimulationContext
from vizd.sim.model.today_engine import TodaysEngine
from vizd.sim.model.today_raft import TodaysRaftGroup

__all__ = ["ShardOpener"]

_FIRST_REQUEST_MS = 500, 30_000
_NEXT_REQUEST_MS = 20_000, 60_000
_SPREAD_MS = 150
"""The replicas of a requested shard open within this time."""
_NOTIFICATION_DELAY_MS = 100


class ShardOpener:
    """Opens the shards of one cluster."""

    def __init__(
        self,
        context: SimulationContext,
        groups: Sequence[TodaysRaftGroup],
        engines: Mapping[tuple[int, int], TodaysEngine],
        down_nodes: Set[int],
        on_opened: Callable[[], object],
    ) -> None:
        """
        :param engines: the storage engines, by node and shard.
        :param down_nodes: nodes whose processes do not run. The caller updates this set.
        :param on_opened: called after shards have opened, at most ten times a second.
        """
        self._context = context
        self._groups = groups
        self._engines = engines
        self._down_nodes = down_nodes
        self._on_opened = on_opened
        self._killed_nodes: set[int] = set()
        self._is_notification_scheduled = False

    def start_nodes(self) -> None:
        """Start all nodes. Clients request each shard within 30 s."""
        for group in self._groups:
            if group.shard == 0:
                for node in group.replicas:
                    self._open_replica(group, node)
            else:
                self._context.timeline.after(
                    self._context.rng.uniform(*_FIRST_REQUEST_MS), partial(self._request_shard, group)
                )

    def restart_node(self, node: int, killed: bool) -> None:
        """Start a new process on ``node``. Clients request its shards within a minute.

        :param killed: whether the previous process was killed and therefore did not close its logs.
        """
        (self._killed_nodes.add if killed else self._killed_nodes.discard)(node)
        for group in self._groups:
            if node in group.replicas:
                if group.shard == 0:
                    self._open_replica(group, node)
                else:
                    self._context.timeline.after(
                        self._context.rng.uniform(*_NEXT_REQUEST_MS), partial(self._request_shard, group)
                    )

    def _request_shard(self, group: TodaysRaftGroup) -> None:
        for node in group.replicas:
            self._context.timeline.after(
                self._context.rng.uniform(0, _SPREAD_MS), partial(self._open_replica, group, node)
            )

    def _open_replica(self, group: TodaysRaftGroup, node: int) -> None:
        engine = self._engines[node, group.shard]
        if node in self._down_nodes or engine.is_open:
            return
        engine.open(after_kill=node in self._killed_nodes)
        group.open(node)
        if not self._is_notification_scheduled:
            self._is_notification_scheduled = True
            self._context.timeline.after(_NOTIFICATION_DELAY_MS, self._notify_opened)

    def _notify_opened(self) -> None:
        self._is_notification_scheduled = False
        self._on_opened()
