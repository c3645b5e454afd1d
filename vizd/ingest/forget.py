"""Handles ``ForgetNode`` calls, in the gRPC thread. See ``docs/reference/grpc.md``, "Forgetting a node".

The call only appends a mark to the log. The folds of each daemon remove the node when they read this mark.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import grpc
from google.protobuf.message import DecodeError
from twisted.logger import Logger

from vizd.eventlog.window import FORGOTTEN, PublisherMark
from vizd.ingest.members import ClusterMember, find_member
from vizd.ingest.operator_marks import OperatorMarks
from vizd.ingest.registry import StreamError
from vizd.wire.vizd_pb2 import ForgetNodeRequest, ForgetNodeResponse

__all__ = ["ForgetCalls"]

_logger = Logger("vizd.forget")


class ForgetCalls:
    """The handler of ``ForgetNode``."""

    def __init__(
        self,
        marks: OperatorMarks,
        list_members: Callable[[], Awaitable[Sequence[ClusterMember]]],
        check_name: Callable[[Any, str], None],
    ) -> None:
        """
        :param list_members: returns the members as of the newest stored window. It raises ``StreamError`` while the
            log stores nothing.
        :param check_name: see ``PublishCalls``.
        """
        self._marks = marks
        self._list_members = list_members
        self._check_name = check_name

    async def forget_node(self, request: bytes, context: Any) -> ForgetNodeResponse:
        """The handler of ``VizIngestService.ForgetNode``."""
        try:
            member = await self._forget(_parse_request(request).node, context)
        except StreamError as why:
            await context.abort(grpc.StatusCode[why.code], why.details)
        node, name = member.publisher.node, member.publisher.name
        _logger.info(
            "{label} (node {node}) is forgotten at the request of {peer}",
            label=member.label,
            node=node,
            peer=context.peer(),
        )
        return ForgetNodeResponse(node=node, node_name=name, label=member.label)

    async def _forget(self, text: str, context: Any) -> ClusterMember:
        member = find_member(await self._list_members(), text)
        if member.publisher.name:
            self._check_name(context, member.publisher.name)
        if not member.is_talking:
            await self._marks.store(PublisherMark(member.publisher, 1, 0, connected=False, end=FORGOTTEN))
            # The node may have connected in the meantime, also to another daemon.
            if all(each.publisher.node != member.publisher.node for each in await self._list_members()):
                return member
        raise StreamError("FAILED_PRECONDITION", f"{member} is sending: stop its process before you forget it")


def _parse_request(raw: bytes) -> ForgetNodeRequest:
    try:
        return ForgetNodeRequest.FromString(raw)
    except DecodeError as why:
        raise StreamError("INVALID_ARGUMENT", f"{len(raw)} bytes are not a ForgetNodeRequest: {why}") from None
