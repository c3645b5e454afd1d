"""What all calls to the gRPC port of a daemon have in common: the channel, the token, and the wait for an answer."""

from collections.abc import Callable, Sequence

import grpc
import grpc.aio
from google.protobuf.message import Message

from vizd.client.credentials import Token, bearer_authorization
from vizd.client.errors import DaemonError, grpc_reason

__all__ = [
    "SERVICE",
    "TIMEOUT_S",
    "ChannelOption",
    "Metadata",
    "call_daemon",
    "call_metadata",
    "channel_options",
    "open_async_channel",
    "status_text",
    "token_metadata",
]

SERVICE = "/norikv.viz.v1.VizIngestService"
"""The path of each method starts with this."""
TIMEOUT_S = 10.0
"""The deadline of a call with one answer. It equals the default timeout of ``Api``."""
_POLL_S = 0.1
"""Ctrl-C has no effect while gRPC waits, so no single wait is longer than this."""

ChannelOption = tuple[str, int | str]
Metadata = tuple[tuple[str, str], ...]


def channel_options(tls_name: str | None = None, proxy: str | None = None) -> list[ChannelOption]:
    """Return the options of a channel to a daemon.

    :param tls_name: the name that the daemon's certificate must have; ``None``: the host of the target.
    :param proxy: the URL of an HTTP proxy; ``None``: no proxy, whatever the environment says.
    """
    # Without this option, all channels of a process to one target would share a connection.
    options: list[ChannelOption] = [("grpc.use_local_subchannel_pool", 1)]
    if tls_name:
        options.append(("grpc.ssl_target_name_override", tls_name))
    if proxy:
        options.append(("grpc.http_proxy", proxy))
    else:
        # gRPC would use a proxy from the environment, which could read the token.
        options.append(("grpc.enable_http_proxy", 0))
    return options


def open_async_channel(
    target: str, credentials: grpc.ChannelCredentials | None, options: Sequence[ChannelOption]
) -> grpc.aio.Channel:
    """Return a channel for asyncio, with TLS if there are credentials."""
    if credentials is None:
        return grpc.aio.insecure_channel(target, options)
    return grpc.aio.secure_channel(target, credentials, options)


def _open_channel(target: str, credentials: grpc.ChannelCredentials | None) -> grpc.Channel:
    if credentials is None:
        return grpc.insecure_channel(target, channel_options())
    return grpc.secure_channel(target, credentials, channel_options())


def token_metadata(token: Token | None) -> Metadata:
    """Return the metadata that authenticates a call.

    :raises ValueError: the token file cannot be read, or the token has several lines.
    """
    authorization = bearer_authorization(token)
    if authorization is None:
        return ()
    return (("authorization", authorization),)


def call_metadata(token: Token | None) -> Metadata:
    """The same as ``token_metadata``, but its error is the ``DaemonError`` of a refused call."""
    try:
        return token_metadata(token)
    except ValueError as error:
        raise DaemonError(f"UNAUTHENTICATED: {error}") from None


def call_daemon[Response: Message](
    target: str,
    method: str,
    request: Message,
    response_type: type[Response],
    *,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
    is_cancelled: Callable[[], bool] = lambda: False,
) -> Response:
    """Call a method on a connection of its own, and block until it is answered.

    :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    :param method: the path of the method.
    :param credentials: those for TLS; ``None``: no TLS.
    :param is_cancelled: is called every ``_POLL_S``. If it returns true, the wait ends.
    :raises grpc.RpcError: no daemon has answered, or it has refused the call.
    :raises DaemonError: the token file cannot be read, or the wait was cancelled.
    """
    metadata = call_metadata(token)
    with _open_channel(target, credentials) as channel:
        call = channel.unary_unary(method, type(request).SerializeToString, response_type.FromString)
        pending = call.future(request, timeout=TIMEOUT_S, metadata=metadata)
        # The deadline of the call ends this loop at the latest: ``result`` then raises ``RpcError``.
        while True:
            try:
                return pending.result(timeout=_POLL_S)
            except grpc.FutureTimeoutError:
                if is_cancelled():
                    # The text is for the only call that can be cancelled: a tool's check before it publishes.
                    raise DaemonError("stopped before a stream was open") from None


def status_text(error: grpc.RpcError) -> str:
    """Return the status of a failed call, such as ``UNAVAILABLE: failed to connect``."""
    return f"{error.code().name}: {grpc_reason(error.details())}"
