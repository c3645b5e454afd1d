"""Handles ``ForgetNode`` calls, in the gRPC thread. See ``docs/reference/grpc.md``, "Forgetting a node".

An operator uses it for a node that will not come back, so that it no longer counts as a member of the cluster. The call
only stores the request in the log, as a mark. Each daemon removes the node when it reads this mark.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from twisted.logger import Logger

from vizd.eventlog.marks import FORGOTTEN, PublisherMark
from vizd.ingest.errors import CallError
from vizd.ingest.members import ClusterMember, find_member
from vizd.ingest.operator_marks import OperatorMarks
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
        :param marks: stores the request.
        :param list_members: returns the members as of the newest stored window. It raises ``CallError`` while the
            log stores nothing.
        :param check_name: called with the context of the call and the name of the node. It raises ``CallError`` if the
            caller's certificate is not for this node.
        """
        self._marks = marks
        self._list_members = list_members
        self._check_name = check_name

    async def forget_node(self, request: ForgetNodeRequest, context: Any) -> ForgetNodeResponse:
        """Forget the node that the request names, and answer when this is stored.

        :raises CallError: the request names no single member, the caller may not forget it, it is still sending, or the
            log can't store the request.
        """
        member = await self._forget(request.node, context)
        node = member.publisher.node
        _logger.info(
            "{label} (node {node}) is forgotten at the request of {peer}",
            label=member.label,
            node=node,
            peer=context.peer(),
        )
        return ForgetNodeResponse(node=node, node_name=member.publisher.name, label=member.label)

    async def _forget(self, text: str, context: Any) -> ClusterMember:
        """Forget the member that has ``text`` as its number, name or label, and return it."""
        members = await self._list_members()
        displaced = _find_displaced(members, text)
        member = displaced or find_member(members, text)
        # Without a known name, there is nothing to compare with the certificate.
        if member.publisher.name:
            self._check_name(context, member.publisher.name)
        if member.is_talking:
            raise _still_sending(member)

        # The range of seqs is empty, because the mark has no events.
        mark = PublisherMark(member.publisher, first_seq=1, last_seq=0, connected=False, end=FORGOTTEN)
        await self._marks.store(mark)
        # The node may have connected in the meantime, also to another daemon. Then the mark has had no effect.
        remaining_nodes = {remaining.publisher.node for remaining in await self._list_members()}
        if member.publisher.node in remaining_nodes and displaced is None:
            raise _still_sending(member)
        return member


def _find_displaced(members: Sequence[ClusterMember], text: str) -> ClusterMember | None:
    """Return the displaced node that has ``text`` as its name or label. Its number belongs to another process."""
    displaced = (member.displaced for member in members if member.displaced is not None)
    return next((node for node in displaced if text in (node.publisher.name, node.label)), None)


def _still_sending(member: ClusterMember) -> CallError:
    return CallError("FAILED_PRECONDITION", f"{member} is sending: stop its process before you forget it")
