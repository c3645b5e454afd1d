"""The move of a replica to another node. Its events name the shard, but neither the old node nor the new one."""

from collections.abc import Set
from typing import NamedTuple

import msgspec

from vizd.diagnosis.verdicts.shards.replicas import Group

__all__ = ["GIVEN_UP_MS", "Move", "Step", "after_step"]

GIVEN_UP_MS = 600_000
"""No event shows that a move was given up. It counts as that after this time without a further step."""
_DROPPING_MS = 2_000
"""A node that has dropped a shard can still report it for this time."""


class Step(NamedTuple):
    """A ``Shard`` event, and the cluster when it arrives.

    :ivar replicas: the nodes that have the shard.
    :ivar has_free_node: a talking member lacks it.
    """

    kind: str
    at_ms: int
    is_restated: bool
    replicas: Set[int]
    has_free_node: bool


class Move(msgspec.Struct, array_like=True, frozen=True):
    """The last move of a shard. Keyframes store the fields by position.

    :ivar step_ms: when its last step happened.
    :ivar earlier_replicas: the nodes that were replicas at its first step.
    :ivar may_be_in_place: no node was free at its cutover, so a replica may only have been copied again.
    """

    step_ms: int
    earlier_replicas: frozenset[int]
    is_cut_over: bool = False
    may_be_in_place: bool = False

    def is_running(self, group: Group, size: int, now_ms: int) -> bool:
        """Return whether it has not been cut over yet, or the new replica has not opened the shard yet.

        :param size: the number of replicas that the shard should have.
        """
        if now_ms - self.step_ms >= GIVEN_UP_MS:
            return False
        if not self.is_cut_over:
            return True
        # If the daemon has missed the first steps, the new replica can be among the earlier ones.
        if not group.replicas.keys() <= self.earlier_replicas or len(self.earlier_replicas) > size:
            return False
        have_all_stayed = all(each.seen_s * 1_000 > self.step_ms + _DROPPING_MS for each in group.replicas.values())
        return not (self.may_be_in_place and have_all_stayed)


def after_step(move: Move | None, step: Step) -> Move | None:
    """Return the last move of a shard after one of its events."""
    is_cutover = step.kind == "Cutover"
    # A plan changes no replica. And the new replica of a restated cutover may have worked for long.
    if step.kind == "Plan" or (is_cutover and step.is_restated and (move is None or move.is_cut_over)):
        return move
    if move is None or step.at_ms - move.step_ms >= GIVEN_UP_MS:
        move = Move(step.at_ms, frozenset(step.replicas))
    if is_cutover:
        cutover_ms = max(step.at_ms, move.step_ms)
        return Move(cutover_ms, move.earlier_replicas, is_cut_over=True, may_be_in_place=not step.has_free_node)
    # A node that could not send for a time delivers its steps after the later ones of other nodes.
    if step.at_ms < move.step_ms or (move.is_cut_over and step.kind == "SnapshotDone"):
        return move
    return Move(step.at_ms, frozenset(step.replicas) if move.is_cut_over else move.earlier_replicas)
