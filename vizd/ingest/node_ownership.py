"""Interface for claiming nodes, which can move between daemons that share a log."""

from collections.abc import Iterable
from typing import Protocol

from twisted.internet.defer import Deferred

from vizd.eventlog.window import Publisher
from vizd.ingest.registry import KnownPublisher, StreamError

__all__ = ["NODE_MOVED", "INodeOwnership"]

NODE_MOVED = StreamError(
    "ABORTED", "the node has connected to another daemon, or this daemon has to claim it again: reconnect"
)
"""Ends the stream of a node that this daemon no longer owns."""


class INodeOwnership(Protocol):
    """Knows which nodes belong to this daemon, and claims others."""

    def owns_node(self, node: int) -> bool:
        """Return whether the node belongs to this daemon. Can be called in any thread."""

    def connected_publishers(self) -> list[Publisher]:
        """Return the publishers that are connected to any daemon of the log. Called in the reactor's thread."""

    def claim_node(self, publisher: Publisher) -> "Deferred[Iterable[KnownPublisher]]":
        """Claim the node of ``publisher`` for this daemon. Called in the reactor's thread.

        :returns: the incarnations of the node in the log, in the order in which they connected. Fails with
            ``StreamError`` if the node cannot be claimed.
        """
