"""The requests of an operator to the gRPC port of a daemon: to forget a node, and to start or end silences.

Each function blocks until the daemon has stored the request in its log. ``target`` is the daemon's gRPC port, such as
``127.0.0.1:9091``, and without ``credentials`` there is no TLS. The functions raise ``DaemonError`` if the token file
cannot be read, if no daemon answers, or if it refuses the request.
"""

from collections.abc import Sequence

import grpc
from google.protobuf.message import Message
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse

from vizd.client.credentials import Token
from vizd.client.errors import DaemonError, grpc_reason
from vizd.client.grpc_calls import SERVICE, call_daemon
from vizd.client.tls_advice import VIZCTL_TERMS, TlsAdvice
from vizd.util.daemon_id import health_name_of
from vizd.wire.vizd_pb2 import (
    BeginSilenceRequest,
    BeginSilenceResponse,
    EndSilencesRequest,
    EndSilencesResponse,
    ForgetNodeRequest,
    ForgetNodeResponse,
)

__all__ = ["is_port_of", "request_end_of_silences", "request_forget", "request_silence"]

_CHECK_HEALTH = "/grpc.health.v1.Health/Check"

FORGET_METHOD = f"{SERVICE}/ForgetNode"
BEGIN_SILENCE_METHOD = f"{SERVICE}/BeginSilence"
END_SILENCES_METHOD = f"{SERVICE}/EndSilences"


def request_forget(
    target: str, node: str, token: Token | None, credentials: grpc.ChannelCredentials | None
) -> ForgetNodeResponse:
    """Make the daemon stop counting a node as a member of the cluster. Return its number, name and label.

    :param node: its number, name or label.
    """
    request = ForgetNodeRequest(node=node)
    return _call(target, FORGET_METHOD, request, ForgetNodeResponse, token=token, credentials=credentials)


def request_silence(
    target: str,
    duration_ms: int,
    nodes: Sequence[str],
    reason: str,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
) -> BeginSilenceResponse:
    """Start a silence: a time of planned work without notifications. Return its times and its nodes.

    :param nodes: their numbers, names or labels; empty for the whole cluster.
    :param reason: the operator's text, which the daemon shows with the silence; can be empty.
    """
    request = BeginSilenceRequest(duration_ms=duration_ms, nodes=nodes, reason=reason)
    return _call(target, BEGIN_SILENCE_METHOD, request, BeginSilenceResponse, token=token, credentials=credentials)


def request_end_of_silences(target: str, token: Token | None, credentials: grpc.ChannelCredentials | None) -> int:
    """End all silences, and return how many there were."""
    request = EndSilencesRequest()
    response = _call(target, END_SILENCES_METHOD, request, EndSilencesResponse, token=token, credentials=credentials)
    return response.count


def is_port_of(daemon_id: str, target: str, credentials: grpc.ChannelCredentials | None) -> bool:
    """Return whether a gRPC port belongs to the daemon that has this ``daemon_id`` in ``/api/stats``.

    :raises DaemonError: the port does not answer.
    """
    request = HealthCheckRequest(service=health_name_of(daemon_id))
    try:
        call_daemon(target, _CHECK_HEALTH, request, HealthCheckResponse, token=None, credentials=credentials)
    except grpc.RpcError as error:
        if error.code() in (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.UNIMPLEMENTED):
            return False
        raise _operator_error(error, target, _CHECK_HEALTH, credentials) from None
    return True


def _call[Response: Message](
    target: str,
    method: str,
    request: Message,
    response_type: type[Response],
    *,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
) -> Response:
    """The same as ``call_daemon``, but a failed call raises a ``DaemonError`` for the operator."""
    try:
        return call_daemon(target, method, request, response_type, token=token, credentials=credentials)
    except grpc.RpcError as error:
        raise _operator_error(error, target, method, credentials) from None


def _operator_error(
    error: grpc.RpcError, target: str, method: str, credentials: grpc.ChannelCredentials | None
) -> DaemonError:
    advice = TlsAdvice(VIZCTL_TERMS, credentials)
    reason = advice.add_to(grpc_reason(error.details()))
    if error.code() is grpc.StatusCode.UNIMPLEMENTED:
        name = method.removeprefix(f"{SERVICE}/")
        reason = f"it has no {name}: update the daemon, or let its proxy pass on this method"
    return DaemonError(f"{target}: {error.code().name}: {reason}")
