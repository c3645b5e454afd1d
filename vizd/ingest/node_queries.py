"""Handles ``ListConnectedNodes`` and ``DescribeNode`` calls, in the gRPC thread. They change nothing.

The simulator asks whether real nodes are connected before it publishes. A watcher asks what the daemon knows about a
node before it publishes for it. See ``docs/reference/grpc.md``.
"""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any

import grpc

from vizd.eventlog.window import PublisherId
from vizd.events.watchers import is_watcher
from vizd.ingest.errors import StreamError
from vizd.ingest.members import ClusterMember
from vizd.ingest.registry import Registry
from vizd.wire.vizd_pb2 import DescribeNodeRequest, DescribeNodeResponse, ListConnectedNodesResponse

__all__ = ["NodeQueries"]


class NodeQueries:
    """The handlers of both methods."""

    def __init__(
        self,
        registry: Registry,
        connected_to_log: Callable[[], Awaitable[Iterable[PublisherId]]],
        describe_members: Callable[[], Awaitable[Sequence[ClusterMember]]],
    ) -> None:
        """
        :param connected_to_log: returns the publishers that are connected to any daemon of a shared log.
        :param describe_members: returns the members as of the newest stored window. It may raise ``StreamError``.
        """
        self._registry = registry
        self._connected_to_log = connected_to_log
        self._describe_members = describe_members

    async def list_connected_nodes(self, _request: bytes, _context: Any) -> ListConnectedNodesResponse:
        """The handler of ``VizIngestService.ListConnectedNodes``."""
        publishers = list(await self._connected_to_log())
        # The log does not yet have the streams that were opened in this window.
        publishers += [stream.known.publisher for stream in self._registry.streams.values() if not stream.silent]
        names = {publisher.node: publisher.name for publisher in publishers if not is_watcher(publisher.incarnation)}
        response = ListConnectedNodesResponse()
        for node, name in sorted(names.items()):
            response.nodes.add(node=node, node_name=name)
        return response

    async def describe_node(self, request: DescribeNodeRequest, context: Any) -> DescribeNodeResponse:
        """The handler of ``VizIngestService.DescribeNode``. A match of the number is preferred to one of the name."""
        try:
            members = await self._describe_members()
        except StreamError as why:
            await context.abort(grpc.StatusCode[why.code], why.details)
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
