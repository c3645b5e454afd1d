"""Which daemon a node belongs to, if several daemons share a log.

Only one daemon may append the events of a node. So a daemon claims a node before it accepts its stream, and ends the
stream when it loses the claim. ``vizd.daemon.node_handover`` implements this with Redis.
"""

from collections.abc import Iterable
from typing import Protocol

from twisted.internet.defer import Deferred

from vizd.eventlog.window import PublisherId
from vizd.ingest.errors import CallError
from vizd.ingest.registry import KnownPublisher

__all__ = ["INodeOwnership", "node_moved_error"]


class INodeOwnership(Protocol):
    """Knows which nodes belong to this daemon, and claims others."""

    def owns_node(self, node: int) -> bool:
        """Return whether the node belongs to this daemon. Can be called in any thread."""

    def connected_publishers(self) -> list[PublisherId]:
        """Return the publishers that are connected to any daemon of the log. Called in the reactor's thread."""

    def claim_node(self, publisher: PublisherId) -> Deferred[Iterable[KnownPublisher]]:
        """Claim the node of ``publisher`` for this daemon. Called in the reactor's thread.

        :returns: the processes of the node that the log knows, in the order in which they connected. Fails with
            ``CallError`` if the node cannot be claimed.
        """


def node_moved_error() -> CallError:
    """Return the error that ends the stream of a node that this daemon no longer owns."""
    return CallError(
        "ABORTED", "the node has connected to another daemon, or this daemon has to claim it again: reconnect"
    )
