"""Handles ``ForgetNode``, ``BeginSilence`` and ``EndSilences`` calls, in the gRPC thread.

The calls check the caller's certificate, and pass the request on to ``vizd.actions`` in the reactor's thread. See
``docs/reference/grpc.md``.
"""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from vizd.actions.members import ClusterMember
from vizd.actions.removals import RemovalActions
from vizd.actions.silences import SilenceActions
from vizd.actions.store import Caller
from vizd.ingest.errors import CallError
from vizd.wire.vizd_pb2 import (
    BeginSilenceRequest,
    BeginSilenceResponse,
    EndSilencesRequest,
    EndSilencesResponse,
    ForgetNodeRequest,
    ForgetNodeResponse,
)

__all__ = ["GrpcActions", "OperatorCalls", "refuse_action"]


@dataclass(frozen=True, slots=True)
class GrpcActions:
    """What the gRPC port may do for its callers. All of it must be used in the reactor's thread."""

    silences: SilenceActions
    removals: RemovalActions
    list_members: Callable[[], Sequence[ClusterMember]]


async def refuse_action(_request: bytes, _context: Any) -> None:
    """Handle each of the three methods if the daemon has operators."""
    raise CallError(
        "PERMISSION_DENIED",
        "this daemon has --operator-token-file, so only operators can act, and only by HTTP: give vizctl --url instead"
        " of --grpc, and an operator's token in --token-file",
    )


class OperatorCalls:
    """The handlers of the three methods. Each raises ``CallError`` or ``ActionError`` if it fails."""

    def __init__(
        self,
        actions: GrpcActions,
        ask_reactor: Callable[[Callable[[], Any]], Awaitable[Any]],
        check_name: Callable[[Any, str], None],
    ) -> None:
        """
        :param ask_reactor: calls a function in the reactor's thread, and returns its result.
        :param check_name: called with the context of the call and the name of a node. It raises ``CallError`` if the
            caller's certificate is not for this node.
        """
        self._actions = actions
        self._ask_reactor = ask_reactor
        self._check_name = check_name

    async def forget_node(self, request: ForgetNodeRequest, context: Any) -> ForgetNodeResponse:
        """Forget the node that the request names, and answer when this is stored."""
        removals = self._actions.removals
        member: ClusterMember = await self._ask_reactor(partial(removals.select_member, request.node))
        self._check_names(context, [member])
        await self._ask_reactor(partial(removals.forget, _caller(context), member))
        return ForgetNodeResponse(node=member.publisher.node, node_name=member.publisher.name, label=member.label)

    async def begin_silence(self, request: BeginSilenceRequest, context: Any) -> BeginSilenceResponse:
        """Start a silence, and answer when it is stored."""
        silences = self._actions.silences
        members = await self._ask_reactor(partial(silences.select_members, list(request.nodes)))
        # A silence for the whole cluster needs the names of all members.
        self._check_names(context, members or await self._ask_reactor(self._actions.list_members))
        begin = partial(silences.begin, _caller(context), members, request.duration_ms, request.reason)
        silence, _ = await self._ask_reactor(begin)
        labels = [member.label for member in members]
        return BeginSilenceResponse(
            nodes=silence.nodes, labels=labels, from_ms=silence.from_ms, until_ms=silence.until_ms
        )

    async def end_silences(self, _request: EndSilencesRequest, context: Any) -> EndSilencesResponse:
        """End all silences, and answer when this is stored. No name is checked, because this suppresses nothing."""
        ended = await self._ask_reactor(partial(self._actions.silences.end_all, _caller(context)))
        return EndSilencesResponse(count=len(ended))

    def _check_names(self, context: Any, members: Iterable[ClusterMember]) -> None:
        for member in members:
            # Without a known name, there is nothing to compare with the certificate.
            if member.publisher.name:
                self._check_name(context, member.publisher.name)


def _caller(context: Any) -> Caller:
    return Caller(name=None, address=context.peer())
