"""Requests about nodes to the gRPC port of a daemon: to list, describe, forget or silence them.

If a program publishes as a node that is connected, the daemon treats it as a newer process of this node. It ends the
stream of the running node and refuses it until that node is restarted.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TypeVar

import grpc
import grpc.aio
from google.protobuf.message import Message

from vizd.client.address import Token
from vizd.client.errors import DaemonError
from vizd.wire.vizd_pb2 import (
    BeginSilenceRequest,
    BeginSilenceResponse,
    DescribeNodeRequest,
    DescribeNodeResponse,
    EndSilencesRequest,
    EndSilencesResponse,
    ForgetNodeRequest,
    ForgetNodeResponse,
    ListConnectedNodesRequest,
    ListConnectedNodesResponse,
)

__all__ = [
    "FORCE_ADVICE",
    "NotListed",
    "conflict_message",
    "request_connected_nodes",
    "request_end_of_silences",
    "request_forget",
    "request_node",
    "request_silence",
]

METHOD = "/norikv.viz.v1.VizIngestService/ListConnectedNodes"
FORGET_METHOD = "/norikv.viz.v1.VizIngestService/ForgetNode"
DESCRIBE_METHOD = "/norikv.viz.v1.VizIngestService/DescribeNode"
BEGIN_SILENCE_METHOD = "/norikv.viz.v1.VizIngestService/BeginSilence"
END_SILENCES_METHOD = "/norikv.viz.v1.VizIngestService/EndSilences"
TIMEOUT_S = 10.0
"""As long as a publisher waits for its Welcome."""
MAX_NAMES = 5
"""Nodes that an error message names."""
FORCE_ADVICE = ": use another daemon, or --force"
_POLL_S = 0.1
_NOT_OFFERED = (grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.PERMISSION_DENIED)
"""The answers of an earlier daemon, and of a proxy that passes on only ``Publish``."""
_CHANNEL_OPTIONS = (("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0))  # As in ``Publisher``.
_Response = TypeVar("_Response", bound=Message)


class NotListed(Exception):
    """The gRPC port answers, but does not list its nodes. The text is a warning for the user."""


def request_connected_nodes(
    target: str,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
    is_cancelled: Callable[[], bool] = lambda: False,
) -> dict[int, str]:
    """Return the names of the connected nodes by their numbers. See ``Publisher`` for the first parameters.

    :param is_cancelled: called regularly; if it returns true, the answer is not waited for.
    :raises DaemonError: no daemon has answered, or it has refused the call.
    :raises NotListed: see there.
    """
    request, metadata = ListConnectedNodesRequest(), _metadata(token)
    with _open_channel(target, credentials) as channel:
        try:
            response = _call(channel, METHOD, request, ListConnectedNodesResponse, metadata, is_cancelled)
        except grpc.RpcError as error:
            if error.code() in _NOT_OFFERED:
                raise NotListed(
                    f"the daemon at {target} does not list its nodes, so a connected one may be replaced:"
                    " update the daemon, or give vizctl its --url"
                ) from None
            raise DaemonError(f"{error.code().name}: {error.details()}") from None
    return {each.node: each.node_name for each in response.nodes}


def request_forget(
    target: str, node: str, token: Token | None, credentials: grpc.ChannelCredentials | None
) -> ForgetNodeResponse:
    """Remove a node from the cluster, and return it when the daemon has stored this.

    :param node: its number, name or label.
    :raises DaemonError: no daemon has answered, or it has refused the call.
    """
    return _call_as_operator(
        target, FORGET_METHOD, ForgetNodeRequest(node=node), ForgetNodeResponse, token, credentials
    )


def request_silence(
    target: str,
    duration_ms: int,
    nodes: Sequence[str],
    reason: str,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
) -> BeginSilenceResponse:
    """Begin a silence, and return it when the daemon has stored it.

    :param nodes: their numbers, names or labels; none: the whole cluster.
    :raises DaemonError: no daemon has answered, or it has refused the call.
    """
    request = BeginSilenceRequest(duration_ms=duration_ms, nodes=nodes, reason=reason)
    return _call_as_operator(target, BEGIN_SILENCE_METHOD, request, BeginSilenceResponse, token, credentials)


def request_end_of_silences(target: str, token: Token | None, credentials: grpc.ChannelCredentials | None) -> int:
    """End all silences, and return their number when the daemon has stored this.

    :raises DaemonError: no daemon has answered, or it has refused the call.
    """
    request = EndSilencesRequest()
    return _call_as_operator(target, END_SILENCES_METHOD, request, EndSilencesResponse, token, credentials).count


def _call_as_operator(
    target: str,
    method: str,
    request: Message,
    response_type: type[_Response],
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
) -> _Response:
    metadata = _metadata(token)
    with _open_channel(target, credentials) as channel:
        try:
            return _call(channel, method, request, response_type, metadata)
        except grpc.RpcError as error:
            why = error.details()
            if error.code() is grpc.StatusCode.UNIMPLEMENTED:
                name = method.rpartition("/")[2]
                why = f"it has no {name}: update the daemon, or let its proxy pass on this method"
            raise DaemonError(f"{target}: {error.code().name}: {why}") from None


async def request_node(
    target: str,
    node: int,
    name: str,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
    tls_name: str | None,
) -> DescribeNodeResponse:
    """Return what the log has about the newest process of a node. See ``Publisher`` for the parameters.

    :raises DaemonError: no daemon has answered, or it has refused the call.
    """
    options = (*_CHANNEL_OPTIONS, *([("grpc.ssl_target_name_override", tls_name)] if tls_name else []))
    metadata = _metadata(token)
    async with (
        grpc.aio.secure_channel(target, credentials, options)
        if credentials
        else grpc.aio.insecure_channel(target, options)
    ) as channel:
        call = channel.unary_unary(
            DESCRIBE_METHOD, DescribeNodeRequest.SerializeToString, DescribeNodeResponse.FromString
        )
        try:
            found: DescribeNodeResponse = await call(
                DescribeNodeRequest(node=node, node_name=name), timeout=TIMEOUT_S, metadata=metadata
            )
        except grpc.aio.AioRpcError as error:
            raise DaemonError(f"{error.code().name}: {error.details()}") from None
    return found


def _call(
    channel: grpc.Channel,
    method: str,
    request: Message,
    response_type: type[_Response],
    metadata: tuple[tuple[str, str], ...],
    is_cancelled: Callable[[], bool] = lambda: False,
) -> _Response:
    """Return the answer to a request. It waits in short steps, because Ctrl-C has no effect during a wait."""
    call = channel.unary_unary(method, type(request).SerializeToString, response_type.FromString)
    answer = call.future(request, TIMEOUT_S, metadata)
    while True:
        try:
            return answer.result(_POLL_S)
        except grpc.FutureTimeoutError:
            if is_cancelled():
                raise DaemonError("stopped before a stream was open") from None


def _metadata(token: Token | None) -> tuple[tuple[str, str], ...]:
    try:
        text = token() if callable(token) else token
    except ValueError as why:
        raise DaemonError(f"UNAUTHENTICATED: {why}") from None
    return (("authorization", f"Bearer {text}"),) if text else ()


def _open_channel(target: str, credentials: grpc.ChannelCredentials | None) -> grpc.Channel:
    if credentials is None:
        return grpc.insecure_channel(target, _CHANNEL_OPTIONS)
    return grpc.secure_channel(target, credentials, _CHANNEL_OPTIONS)


def conflict_message(
    target: str, connected: Mapping[int, str], nodes: Collection[int], advice: str = FORCE_ADVICE
) -> str | None:
    """Return an error message if one of ``nodes`` is among those that are connected to ``target``, else ``None``."""
    found = [f"{_printable(connected[node])} ({node})" for node in sorted(nodes) if node in connected]
    if not found:
        return None
    more = f" and {len(found) - MAX_NAMES} more" if len(found) > MAX_NAMES else ""
    return (
        f"connected to {target}: {', '.join(found[:MAX_NAMES])}{more}. Publishing as a connected node disconnects"
        f" it until it is restarted{advice}"
    )


def _printable(name: str) -> str:
    return name if name.isprintable() else repr(name)[1:-1]
