"""Handles ``ForgetNode`` calls, in the gRPC thread. See ``docs/reference/grpc.md``, "Forgetting a node".

The call only appends a mark to the log. The folds of each daemon remove the node when they read this mark.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import grpc
from google.protobuf.message import DecodeError
from twisted.logger import Logger

from vizd.eventlog.window import FORGOTTEN, PublisherId, PublisherMark
from vizd.eventlog.window_builder import ReceivedMessage
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import StreamError
from vizd.wire.vizd_pb2 import ForgetNodeRequest, ForgetNodeResponse

__all__ = ["ClusterMember", "ForgetCalls", "find_member"]

_logger = Logger("vizd.forget")

STORE_TIMEOUT_S = 5.0
"""Time for the log to store the mark. Half of the time that ``vizctl`` waits for the answer."""
MAX_LISTED = 5
"""Members that an error message names. gRPC limits the size of a status."""
_MAX_SHOWN = 80
"""The characters of the request that an error message repeats."""


@dataclass(frozen=True, slots=True)
class ClusterMember:
    """A member of the cluster.

    :ivar publisher: its newest process. The name is empty if it is not known.
    :ivar label: its short name in sentences.
    :ivar heard_ms_ago: the time since its last mark; ``None`` if it has never published.
    """

    publisher: PublisherId
    label: str
    is_talking: bool
    heard_ms_ago: int | None = None

    def __str__(self) -> str:
        return f"{self.label} (number {self.publisher.node})"


class ForgetCalls:
    """All open ``ForgetNode`` calls. ``AccessControl`` limits their number."""

    def __init__(
        self,
        inbox: Inbox,
        list_members: Callable[[], Awaitable[Sequence[ClusterMember]]],
        check_name: Callable[[Any, str], None],
    ) -> None:
        """
        :param list_members: returns the members as of the newest stored window. It raises ``StreamError`` while the
            log stores nothing.
        :param check_name: see ``PublishCalls``.
        """
        self._inbox = inbox
        self._list_members = list_members
        self._check_name = check_name
        self._waiting: dict[asyncio.Event, PublisherMark] = {}
        self.is_draining = False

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
            await self._store(PublisherMark(member.publisher, 1, 0, connected=False, end=FORGOTTEN))
            # The node may have connected in the meantime, also to another daemon.
            if all(each.publisher.node != member.publisher.node for each in await self._list_members()):
                return member
        raise StreamError("FAILED_PRECONDITION", f"{member} is sending: stop its process before you forget it")

    async def _store(self, mark: PublisherMark) -> None:
        if self.is_draining:
            raise StreamError("UNAVAILABLE", "the daemon is shutting down")
        if self._inbox.is_full:
            raise StreamError("UNAVAILABLE", "the daemon receives more than it can store: try again later")
        stored = asyncio.Event()
        self._waiting[stored] = mark
        self._inbox.append_message(ReceivedMessage(mark, [], [], 0))
        try:
            await asyncio.wait_for(stored.wait(), STORE_TIMEOUT_S)
        except TimeoutError:
            raise StreamError(
                "UNAVAILABLE",
                f"the request was not stored within {STORE_TIMEOUT_S:g} s, and may still take effect: see /health",
            ) from None
        finally:
            del self._waiting[stored]

    def acknowledge_marks(self, marks: Iterable[PublisherMark]) -> None:
        """Continue the calls whose marks the log has stored."""
        if not self._waiting:
            return
        forgotten = {mark for mark in marks if mark.end == FORGOTTEN}
        for stored, mark in self._waiting.items():
            if mark in forgotten:
                stored.set()


def _parse_request(raw: bytes) -> ForgetNodeRequest:
    try:
        return ForgetNodeRequest.FromString(raw)
    except DecodeError as why:
        raise StreamError("INVALID_ARGUMENT", f"{len(raw)} bytes are not a ForgetNodeRequest: {why}") from None


def find_member(members: Sequence[ClusterMember], text: str) -> ClusterMember:
    """Return the member that has ``text`` as its number, name or label.

    If there is none, a label also matches as sentences write it: ``Node 2``, or ``2`` as in "nodes 2 and 3".

    :raises StreamError: there is no such member, or there are several.
    """
    if not text:
        raise StreamError("INVALID_ARGUMENT", "the node is empty: give its number, name or label")
    found = [each for each in members if text in (str(each.publisher.node), each.publisher.name, each.label)]
    forms = text.lower(), f"node {text}"
    found = found or [each for each in members if each.label.lower() in forms]
    shown = repr(text[:_MAX_SHOWN])
    if not found:
        away = [each for each in members if not each.is_talking]
        hint = f"these members are not sending: {_listed(away)}" if away else "there is none that is not sending"
        raise StreamError("NOT_FOUND", f"{shown} is not a member of the cluster; {hint}")
    if len(found) > 1:
        raise StreamError("INVALID_ARGUMENT", f"{shown} matches {_listed(found)}: give a number or label of only one")
    return found[0]


def _listed(members: Sequence[ClusterMember]) -> str:
    shown = sorted(members, key=lambda each: each.publisher.node)[:MAX_LISTED]
    return ", ".join(map(str, shown)) + (f" and {len(members) - MAX_LISTED} more" if len(members) > MAX_LISTED else "")
