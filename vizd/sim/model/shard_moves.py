"""Shard moves: a replica is planned, copied as a snapshot, and cut over to."""

from collections.abc import Callable, Sequence, Set

from vizd.sim.model.context import SimulationContext
from vizd.sim.model.raft import RaftGroup
from vizd.wire.vizd_pb2 import (
    SHARD_KIND_CUTOVER,
    SHARD_KIND_PLAN,
    SHARD_KIND_SNAPSHOT_DONE,
    SHARD_KIND_SNAPSHOT_START,
    ShardEvt,
    ShardKind,
    VizEvent,
)

__all__ = ["ShardMoves"]

_REPAIRED_AFTER_MS = 20_000
"""The time until an incomplete move is noticed and repeated."""
_RETRY_MS = 500


class ShardMoves:
    """Moves a replica of a shard to a node that has none. If all nodes have one, it is copied again on its node."""

    def __init__(
        self,
        context: SimulationContext,
        nodes: Sequence[int],
        groups: Sequence[RaftGroup],
        unreachable_nodes: Set[int],
        on_moved: Callable[[RaftGroup, int, int], object],
        isolated_nodes: Set[int] = frozenset(),
        is_behind: Callable[[RaftGroup], bool] = lambda group: False,
    ) -> None:
        """
        :param nodes: all nodes of the cluster.
        :param unreachable_nodes: nodes that cannot be reached. The caller updates this set.
        :param isolated_nodes: nodes that reach each other, but not the rest. The caller updates this set.
        :param on_moved: called with the group, the node that lost its replica and the node that received it.
        :param is_behind: whether a group has too much other work to be copied.
        """
        self._context = context
        self._nodes = nodes
        self._groups = groups
        self._unreachable_nodes = unreachable_nodes
        self._on_moved = on_moved
        self._isolated_nodes = isolated_nodes
        self._is_behind = is_behind
        self._moving: set[int] = set()

    def start_move(self, with_lead: bool = False, torn: bool = False) -> None:
        """Start to move a random shard that takes writes and is not moving. Do nothing during a network partition.

        :param with_lead: move the replica of the leader, or only the leadership if all nodes have a replica.
        :param torn: cut over before the snapshot is done, and repeat the move later.
        """
        movable = [group for group in self._groups if self._can_move(group)]
        if movable:
            self._move(self._context.rng.choice(movable), with_lead, torn)

    def _can_move(self, group: RaftGroup) -> bool:
        has_time = group.shard not in self._moving and not self._is_behind(group)
        return group.takes_writes and has_time and not self._isolated_nodes

    def _move(self, group: RaftGroup, with_lead: bool = False, torn: bool = False) -> None:
        rng = self._context.rng
        free = [node for node in self._nodes if node not in group.replicas and node not in self._unreachable_nodes]
        target = rng.choice(free or [node for node in group.replicas if node != group.leader] or group.replicas)
        self._moving.add(group.shard)
        self._report(group, target, SHARD_KIND_PLAN)
        after = self._context.scheduler.after
        snapshot_ms = 500 + rng.uniform(3_000, 8_000)
        after(500, lambda: self._report(group, target, SHARD_KIND_SNAPSHOT_START))
        if torn:
            after(snapshot_ms + 500 + _REPAIRED_AFTER_MS, lambda: self._repeat_move(group))
        else:
            after(snapshot_ms, lambda: self._report(group, target, SHARD_KIND_SNAPSHOT_DONE))
        after(snapshot_ms + 500, lambda: self._cut_over(group, target, with_lead))

    def _repeat_move(self, group: RaftGroup) -> None:
        if self._can_move(group):
            self._move(group)
        else:
            self._context.scheduler.after(_RETRY_MS, lambda: self._repeat_move(group))

    def _cut_over(self, group: RaftGroup, target: int, with_lead: bool) -> None:
        if not group.majority or self._isolated_nodes or target in self._unreachable_nodes:
            self._context.scheduler.after(_RETRY_MS, lambda: self._cut_over(group, target, with_lead))
            return
        self._report(group, target, SHARD_KIND_CUTOVER)
        self._moving.discard(group.shard)
        leader = group.leader
        followers = [node for node in group.replicas if node != leader]
        if target not in group.replicas and followers:
            source = leader if with_lead and leader is not None else self._context.rng.choice(followers)
            group.replicas[group.replicas.index(source)] = target
            self._on_moved(group, source, target)
        if with_lead:
            group.transfer_leadership(target)

    def _report(self, group: RaftGroup, target: int, kind: ShardKind) -> None:
        # The leader reports. Without a leader, the first reachable replica does.
        sayers = [group.leader, target, *group.replicas]
        node = next((node for node in sayers if node is not None and node not in self._unreachable_nodes), target)
        self._context.report(node, VizEvent(shard=ShardEvt(shard=group.shard, kind=kind)))
