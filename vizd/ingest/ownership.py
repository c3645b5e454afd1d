"""Which daemon a node belongs to, if several daemons share a log.

Only one daemon may append the events of a node. So a daemon claims a node before it accepts its stream, and ends the
stream when it loses the claim. ``NodeClaims`` does both for the gRPC server. The claims themselves are kept by an
``INodeOwnership``, which ``vizd.daemon.node_handover`` implements with Redis.
"""

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any, Protocol

from twisted.internet.defer import Deferred

from vizd.eventlog.marks import PublisherId
from vizd.ingest.errors import CallError
from vizd.ingest.registry import KnownPublisher, Registry

__all__ = ["INodeOwnership", "NodeClaims"]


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


class NodeClaims:
    """Keeps the registry consistent with the claims of this daemon. Used in the gRPC thread."""

    def __init__(
        self,
        ownership: INodeOwnership,
        registry: Registry,
        ask_reactor: Callable[[Callable[[], Any]], Awaitable[Any]],
    ) -> None:
        """
        :param ask_reactor: calls a function in the reactor's thread, and returns its result.
        """
        self._ownership = ownership
        self._registry = registry
        self._ask_reactor = ask_reactor
        self._registered_nodes: set[int] = set()
        """The claimed nodes for which the registry has what the log contains."""

    async def claim_node(self, publisher: PublisherId) -> None:
        """Claim the node of ``publisher`` if necessary, and add what the log contains about it to the registry.

        :raises CallError: the node cannot be claimed, or another daemon has claimed it in the meantime.
        """
        node = publisher.node
        if node in self._registered_nodes and self._ownership.owns_node(node):
            return
        # Another daemon may have had the node, so what this one knows about it is outdated.
        self.release_node(node)
        stored_publishers = await self._ask_reactor(partial(self._ownership.claim_node, publisher))
        # Another stream of the node may have been registered during the wait.
        self.release_node(node)
        for known in stored_publishers:
            self._registry.add_stored_publisher(known)
        if not self._ownership.owns_node(node):
            raise _node_moved_error()
        self._registered_nodes.add(node)

    def release_node(self, node: int) -> None:
        """End the stream of a node that belongs to another daemon now, and remove the node from the registry."""
        self._registered_nodes.discard(node)
        stream = self._registry.remove_node(node)
        if stream is not None:
            stream.abort(_node_moved_error())

    async def connected_publishers(self) -> list[PublisherId]:
        """Return the publishers that are connected to any daemon of the log."""
        return list(await self._ask_reactor(self._ownership.connected_publishers))


def _node_moved_error() -> CallError:
    return CallError(
        "ABORTED", "the node has connected to another daemon, or this daemon has to claim it again: reconnect"
    )
