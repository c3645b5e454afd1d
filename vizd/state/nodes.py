"""The publishing nodes in the state: their names, their processes, and whether their streams are open.

They are known from the marks of the windows, which say what happened to the stream of each publisher.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from vizd.eventlog.marks import PublisherMark
from vizd.events.simulations import is_simulated
from vizd.state.snapshots import SnapshotDict

__all__ = ["Node", "Nodes"]


@dataclass(frozen=True, slots=True)
class Node:
    """A publishing node.

    :ivar name: the name that its newest process has sent in its ``Hello``.
    :ivar incarnation: identifies that process.
    :ivar connected: its stream is open.
    :ivar away_ms: when the stream ended; ``None`` while it is open, and in keyframes of version 0.1.0.
    """

    name: str
    incarnation: int
    connected: bool
    away_ms: int | None = None


class Nodes:
    """The publishing nodes by number, in the order of their last change.

    :cvar MAX_KNOWN: limits the memory if publishers invent node numbers. Beyond it, a new node replaces an old one.
    """

    MAX_KNOWN = 10_000

    def __init__(self) -> None:
        self._nodes = SnapshotDict[int, Node]()

    def snapshot(self) -> Mapping[int, Node]:
        """Return the current nodes. The result never changes."""
        return self._nodes.snapshot()

    def __contains__(self, node: int) -> bool:
        return node in self._nodes.current

    def get(self, node: int) -> Node | None:
        """Return a node; ``None`` if it is not known."""
        return self._nodes.current.get(node)

    @property
    def are_of_ended_simulation(self) -> bool:
        """Whether no node is real, and none is connected."""
        return all(is_simulated(node.incarnation) and not node.connected for node in self._nodes.current.values())

    def fold_mark(self, mark: PublisherMark, now_ms: int) -> None:
        """Process the next mark of the log.

        :param now_ms: the time of the log. It becomes ``Node.away_ms`` if the mark is a disconnect.
        """
        publisher = mark.publisher
        known = self.get(publisher.node)
        if not (mark.is_of_stream and mark.is_of_node):
            # Of the other marks, only an operator's request to forget a disconnected node has an effect.
            if mark.forgets_node and known is not None and not known.connected:
                self._nodes.delete_key(publisher.node)
            return

        # ``connected`` is ``None`` in the mark of a message, which also shows that the stream is open.
        is_open = mark.connected is not False
        if known is not None:
            is_same_process = known.name == publisher.name and known.incarnation == publisher.incarnation
            if is_same_process and known.connected == is_open:
                return
            # Only a connect introduces a new process. If several daemons write to one log, events of an older process,
            # or its disconnect, can arrive later.
            if not is_same_process and not mark.connected:
                return
        away_ms = None if is_open else now_ms
        self.store_node(publisher.node, Node(publisher.name, publisher.incarnation, is_open, away_ms))

    def trim(self, before_ms: int) -> None:
        """Delete the nodes that disconnected before ``before_ms`` and have not reconnected."""
        for number, node in list(self._nodes.current.items()):
            if node.away_ms is not None and node.away_ms < before_ms:
                self._nodes.delete_key(number)

    def store_node(self, number: int, node: Node) -> None:
        """Store a node as the one that changed last."""
        if len(self._nodes.current) >= self.MAX_KNOWN and number not in self:
            self._nodes.delete_key(self._node_to_evict())
        self._nodes.set_last(number, node)

    def _node_to_evict(self) -> int:
        """Return the node that has been disconnected the longest or, if there is none, connected the longest."""
        for number, node in self._nodes.current.items():
            if not node.connected:
                return number
        return next(iter(self._nodes.current))
