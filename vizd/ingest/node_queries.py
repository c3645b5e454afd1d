"""Handles ``ListConnectedNodes`` and ``DescribeNode`` calls, in the gRPC thread. They change nothing.

The simulator asks whether the log has real nodes before it publishes. A watcher asks what the daemon knows about a
node before it publishes for it. See ``docs/reference/grpc.md``.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from vizd.actions.members import ClusterMember
from vizd.events.watchers import is_watcher
from vizd.ingest.ownership import NodeClaims
from vizd.ingest.registry import Registry
from vizd.wire.vizd_pb2 import (
    DescribeNodeRequest,
    DescribeNodeResponse,
    ListConnectedNodesRequest,
    ListConnectedNodesResponse,
)

__all__ = ["NodeQueries"]


class NodeQueries:
    """The handlers of both methods."""

    def __init__(
        self,
        registry: Registry,
        claims: NodeClaims | None,
        describe_members: Callable[[], Awaitable[Sequence[ClusterMember]]],
        has_real_nodes: Callable[[], Awaitable[bool]],
    ) -> None:
        """
        :param registry: the streams of this daemon.
        :param claims: knows the streams of the other daemons; ``None``: no other daemon shares the log.
        :param describe_members: returns the members of the cluster. It may raise ``CallError`` while the log stores
            nothing.
        :param has_real_nodes: returns whether the log has stored a stream of a real node.
        """
        self._registry = registry
        self._claims = claims
        self._describe_members = describe_members
        self._has_real_nodes = has_real_nodes

    async def list_connected_nodes(
        self, _request: ListConnectedNodesRequest, _context: Any
    ) -> ListConnectedNodesResponse:
        """Return the nodes that are sending to any daemon of the log, in the order of their numbers."""
        publishers = []
        if self._claims is not None:
            publishers = await self._claims.connected_publishers()
        # The streams of this daemon count at once, before the log has stored that they are open.
        publishers += [stream.known.publisher for stream in self._registry.streams.values() if not stream.silent]
        # A watcher's own stream is not a node.
        names = {publisher.node: publisher.name for publisher in publishers if not is_watcher(publisher.incarnation)}
        has_real_nodes = any(publisher.is_real_node for publisher in publishers) or await self._has_real_nodes()
        response = ListConnectedNodesResponse(has_real_nodes=has_real_nodes)
        for node, name in sorted(names.items()):
            response.nodes.add(node=node, node_name=name)
        return response

    async def describe_node(self, request: DescribeNodeRequest, _context: Any) -> DescribeNodeResponse:
        """Return the newest process of the node with the requested number or, if there is none, with the name.

        For a node that has never published, the answer only repeats the number.

        :raises CallError: from ``describe_members``.
        """
        members = await self._describe_members()
        heard_members = [member for member in members if member.heard_ms_ago is not None]
        by_number = [member for member in heard_members if member.publisher.node == request.node]
        by_name = [member for member in heard_members if member.publisher.name == request.node_name]
        matches = by_number + by_name
        if not matches:
            return DescribeNodeResponse(node=request.node)
        member = matches[0]
        return DescribeNodeResponse(
            node=member.publisher.node,
            incarnation=member.publisher.incarnation,
            is_sending=member.is_talking,
            heard_ms_ago=member.heard_ms_ago,
        )
