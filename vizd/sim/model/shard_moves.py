"""Moves of replicas between the nodes of a simulated cluster.

A move has four events: its plan, the start and the end of the snapshot that copies the data, and the cutover, after
which the new replica replaces an old one.
"""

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

__all__ = ["REPAIRED_AFTER_MS", "ShardMoves"]

_STEP_MS = 500
"""The time from the plan to the snapshot, and from its end to the cutover."""
_SNAPSHOT_MS = (3_000, 8_000)
"""The range of the duration of a snapshot."""
REPAIRED_AFTER_MS = 20_000
"""The time until an incomplete move is noticed and repeated."""
_RETRY_MS = 500
"""A step that is not possible at present is tried again after this time."""


class ShardMoves:
    """Moves a replica of a shard to a node that has none. If all nodes have one, it is copied again on its node."""

    def __init__(
        self,
        context: SimulationContext,
        nodes: Sequence[int],
        groups: Sequence[RaftGroup],
        *,
        unreachable_nodes: Set[int],
        isolated_nodes: Set[int],
        is_behind: Callable[[RaftGroup], bool],
        on_moved: Callable[[RaftGroup, int, int], object],
        is_stalled: Callable[[RaftGroup], bool] = lambda group: False,
    ) -> None:
        """
        :param nodes: all nodes of the cluster.
        :param groups: the shards that may move.
        :param unreachable_nodes: nodes that cannot be reached. The caller updates this set.
        :param isolated_nodes: nodes that reach each other, but not the rest. The caller updates this set.
        :param is_behind: whether a group has too much other work to be copied.
        :param on_moved: called with the group, the node that lost its replica and the node that received it.
        :param is_stalled: whether a replica of a group is in a lasting stall. Its cutover then has to wait.
        """
        self._context = context
        self._nodes = nodes
        self._groups = groups
        self._unreachable_nodes = unreachable_nodes
        self._isolated_nodes = isolated_nodes
        self._is_behind = is_behind
        self._is_stalled = is_stalled
        self._on_moved = on_moved
        self._moving: set[int] = set()
        """The shards whose move is planned, and not cut over yet."""
        self._copying: set[int] = set()
        """The shards whose cutover has to wait for their snapshot."""

    def start_move(self, *, with_leadership: bool = False, torn: bool = False) -> None:
        """Start to move a random shard that takes writes, and is neither moving nor behind.

        Nothing happens if there is no such shard, or during a network partition.

        :param with_leadership: move the replica of the leader, or only the leadership if all nodes have a replica.
        :param torn: cut over before the snapshot is done, and repeat the move later.
        """
        movable = [group for group in self._groups if self._can_move(group)]
        if movable:
            self._move(self._context.rng.choice(movable), with_leadership, torn)

    def _can_move(self, group: RaftGroup) -> bool:
        is_busy = group.shard in self._moving or self._is_behind(group)
        return group.takes_writes and not is_busy and not self._isolated_nodes

    def _move(self, group: RaftGroup, with_leadership: bool = False, torn: bool = False) -> None:
        target = self._context.rng.choice(self._possible_targets(group))
        self._moving.add(group.shard)
        self._report(group, target, SHARD_KIND_PLAN)
        after = self._context.scheduler.after
        snapshot_done_ms = _STEP_MS + self._context.rng.uniform(*_SNAPSHOT_MS)
        cutover_ms = snapshot_done_ms + _STEP_MS
        after(_STEP_MS, lambda: self._report(group, target, SHARD_KIND_SNAPSHOT_START))
        if torn:
            after(cutover_ms + REPAIRED_AFTER_MS, lambda: self._repeat_move(group))
        else:
            self._copying.add(group.shard)
            after(snapshot_done_ms, lambda: self._finish_snapshot(group, target))
        after(cutover_ms, lambda: self._cut_over(group, target, with_leadership))

    def _finish_snapshot(self, group: RaftGroup, target: int) -> None:
        if self._reporting_node(group, target) not in self._unreachable_nodes:
            self._copying.discard(group.shard)
            self._report(group, target, SHARD_KIND_SNAPSHOT_DONE)
        else:
            self._context.scheduler.after(_RETRY_MS, lambda: self._finish_snapshot(group, target))

    def _possible_targets(self, group: RaftGroup) -> list[int]:
        """Return the reachable nodes without a replica; else the followers; else the only replica."""
        free = [node for node in self._nodes if node not in group.replicas and node not in self._unreachable_nodes]
        if free:
            return free
        if group.followers:
            return group.followers
        return group.replicas

    def _repeat_move(self, group: RaftGroup) -> None:
        if self._can_move(group):
            self._move(group)
        else:
            self._context.scheduler.after(_RETRY_MS, lambda: self._repeat_move(group))

    def _cut_over(self, group: RaftGroup, target: int, with_leadership: bool) -> None:
        is_busy = group.shard in self._copying or self._is_stalled(group)
        if is_busy or not group.majority or self._isolated_nodes or target in self._unreachable_nodes:
            self._context.scheduler.after(_RETRY_MS, lambda: self._cut_over(group, target, with_leadership))
            return
        self._report(group, target, SHARD_KIND_CUTOVER)
        self._moving.discard(group.shard)
        # No replica is replaced if the target has one already, or if the shard has none but its leader.
        if target not in group.replicas and group.followers:
            if with_leadership and group.leader is not None:
                source = group.leader
            else:
                source = self._context.rng.choice(group.followers)
            group.replicas[group.replicas.index(source)] = target
            self._on_moved(group, source, target)
        if with_leadership:
            group.transfer_leadership(target)

    def _report(self, group: RaftGroup, target: int, kind: ShardKind) -> None:
        event = VizEvent(shard=ShardEvt(shard=group.shard, kind=kind))
        self._context.report(self._reporting_node(group, target), event)

    def _reporting_node(self, group: RaftGroup, target: int) -> int:
        """Return the leader, the target or a replica: the first that can be reached, and otherwise the target."""
        for node in (group.leader, target, *group.replicas):
            if node is not None and node not in self._unreachable_nodes:
                return node
        return target
