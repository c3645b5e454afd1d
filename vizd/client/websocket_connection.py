"""One WebSocket connection to a daemon: its interface, its limits, and why it cannot be opened or has ended.

``vizd.client.subscriber`` implements it for asyncio, and ``vizd.client.tx.connection`` for Twisted. They share this
module so that a program meets the same limits and the same errors with both.
"""

import ssl
from typing import Protocol

from websockets.exceptions import InvalidHandshake, InvalidStatus
from websockets.frames import CloseCode

from vizd.client.address import Address
from vizd.client.errors import GRPC_PORT_ADVICE, DaemonError, from_refusal, system_error_text, tls_error

__all__ = [
    "CLOSE_WITHIN_S",
    "MAX_MESSAGE_BYTES",
    "MAX_WAITING_MESSAGES",
    "Connection",
    "ConnectionEnded",
    "close_text",
    "handshake_error",
]

MAX_MESSAGE_BYTES = 16 * 1024 * 1024
"""The largest message that a client accepts. The daemon sends at most 1 MiB. The rest is room for other versions."""
MAX_WAITING_MESSAGES = 16
"""At this many waiting messages, the client stops reading. The daemon sees a lag only when the sockets are full too."""
CLOSE_WITHIN_S = 2.0
"""How long a client waits for the answer to its close frame, so that a dead daemon does not block ``close``."""


class ConnectionEnded(Exception):
    """The connection has ended. The text is the reason."""


class Connection(Protocol):
    """An open connection, as ``Follower`` uses it."""

    async def receive(self) -> str | bytes:
        """Return the next message.

        :raises ConnectionEnded: the connection has ended.
        """

    async def send(self, message: bytes) -> None:
        """Send a binary message.

        :raises ConnectionEnded: the message cannot be sent.
        """

    async def close(self) -> None:
        """Close the connection. Further calls have no effect."""


def handshake_error(address: Address, error: Exception, timeout_s: float, *, target: str = "") -> DaemonError:
    """Return the error for a connection that could not be opened.

    :param error: what ``websockets``, ``ssl`` or the socket has raised.
    :param timeout_s: how long the client was willing to wait.
    :param target: the URL to which a redirect has led. The error then names it instead of ``address``.
    :raises Exception: ``error`` itself, if it has another origin. That is a bug, and no problem of the connection.
    """
    url = target or address.websocket_url
    server = target or address.url
    # The order matters: InvalidStatus is an InvalidHandshake, and TimeoutError and SSLError are OSErrors.
    match error:
        case InvalidStatus(response=response):
            body = bytes(response.body or b"")
            location = " ".join(response.headers.get_all("Location"))
            retry_after = ",".join(response.headers.get_all("Retry-After"))
            return from_refusal(url, response.status_code, body, retry_after, location)
        case InvalidHandshake(__cause__=EOFError()):
            # A daemon that dies does this, and so does a TCP proxy without its daemon.
            return DaemonError(f"{url} has closed the connection before it answered", retryable=True)
        case InvalidHandshake():
            return DaemonError(
                f"{url} is not a WebSocket endpoint ({error}); is this norikv-vizd? ({GRPC_PORT_ADVICE})"
            )
        case TimeoutError():
            return DaemonError(f"no answer from {url} within {timeout_s:g} s", retryable=True)
        case ssl.SSLError():
            return tls_error(server, error)
        case ConnectionResetError(args=()):
            # asyncio raises this without a text if the stream ends during the TLS handshake.
            reason = "the server closed the connection during the TLS handshake"
            return DaemonError(f"no daemon at {server}: {reason}", retryable=True)
        case OSError():
            return DaemonError(f"no daemon at {server}: {system_error_text(error)}", retryable=True)
    raise error


def close_text(code: int | None, reason: str | None) -> str:
    """Return why a connection has ended, from the code and the reason of its close frame, if there was one."""
    if code == CloseCode.GOING_AWAY:
        return "the daemon is shutting down"
    if code is None or code == CloseCode.ABNORMAL_CLOSURE:
        return "the connection was lost"
    if reason:
        return f"closed with code {code} ({reason})"
    return f"closed with code {code}"
