"""The nodes of the timeline. Events name a node by its number, and records and keyframes by its index."""

from collections.abc import Sequence

from vizd.state.timeline.node import TimelineNode

__all__ = ["NodeTable"]


class NodeTable:
    """Up to ``max_nodes`` nodes, in the order in which they were added.

    :ivar by_number: the nodes by ``TimelineNode.number``. Callers must not change it.
    :ivar by_index: the same nodes by ``TimelineNode.index``. Callers must not change it.
    :ivar last_index: the last index that a node has received. No index is used twice.
    """

    def __init__(self, max_nodes: int) -> None:
        self._max_nodes = max_nodes
        self.by_number: dict[int, TimelineNode] = {}
        self.by_index: dict[int, TimelineNode] = {}
        self.last_index = 0
        self._left_out: set[int] = set()

    def get_or_add(self, number: int) -> TimelineNode | None:
        """Return a node, and add it if it is new. Return ``None`` if it is left out because the table is full."""
        node = self.by_number.get(number)
        if node is not None:
            return node
        if len(self.by_number) >= self._max_nodes:
            self._left_out.add(number)
            return None
        self.last_index += 1
        node = TimelineNode(number, self.last_index)
        self.by_number[number] = node
        self.by_index[node.index] = node
        return node

    def take_left_out(self) -> set[int]:
        """Return the numbers of the nodes that were left out since the last call."""
        left_out = self._left_out
        self._left_out = set()
        return left_out

    def remove_node(self, node: TimelineNode) -> None:
        """Remove a node of the table."""
        del self.by_number[node.number]
        del self.by_index[node.index]

    def restore(self, nodes: Sequence[TimelineNode], last_index: int) -> None:
        """Replace the content by that of a keyframe."""
        self.by_number = {node.number: node for node in nodes}
        self.by_index = {node.index: node for node in nodes}
        self.last_index = last_index
