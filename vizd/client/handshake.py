"""What the WebSocket clients for asyncio and for Twisted have in common: their limits and their error texts."""

import ssl

from websockets.exceptions import InvalidHandshake, InvalidStatus
from websockets.frames import CloseCode

from vizd.client.address import Address
from vizd.client.errors import DaemonError, from_refusal, system_error_text, tls_error

__all__ = [
    "CLOSE_WITHIN_S",
    "MAX_MESSAGE_BYTES",
    "MAX_WAITING_MESSAGES",
    "close_text",
    "handshake_error",
    "end_of",
    "not_connected",
]

MAX_MESSAGE_BYTES = 16 * 1024 * 1024
"""The daemon ends a batch with the window that brings it to 1 MiB, and a window has at most about 2 MiB."""
MAX_WAITING_MESSAGES = 16
"""Backpressure: if this many messages wait in the client, it stops reading. The others stay in the daemon's log."""
CLOSE_WITHIN_S = 2.0
"""How long a client waits for the answer to its close frame, so that a dead daemon does not block ``close``."""


def handshake_error(address: Address, error: Exception, timeout_s: float) -> DaemonError:
    """Return the error for a connection that could not be opened.

    :param timeout_s: how long the client was willing to wait.
    :raises Exception: ``error`` itself, if it is a bug in this program.
    """
    url = address.websocket_url
    match error:
        case InvalidStatus(response=response):
            body = bytes(response.body or b"")
            return from_refusal(url, response.status_code, body, response.headers.get("Retry-After"))
        case InvalidHandshake():
            return DaemonError(f"{url} is not a WebSocket endpoint ({error}); is this norikv-vizd?")
        case TimeoutError():
            return DaemonError(f"no answer from {url} within {timeout_s:g} s", retryable=True)
        case ssl.SSLError():
            return tls_error(address.url, error)
        case OSError():
            return DaemonError(f"no daemon at {address.url}: {system_error_text(error)}", retryable=True)
    raise error


def close_text(code: int | None, reason: str | None) -> str:
    """Return why a connection has ended, from the code and the reason of its close frame."""
    if code == CloseCode.GOING_AWAY:
        return "the daemon is shutting down"
    if code is None or code == CloseCode.ABNORMAL_CLOSURE:
        return "the connection was lost"
    if reason:
        return f"closed with code {code} ({reason})"
    return f"closed with code {code}"


# The names of version 0.1.0.
end_of = close_text
not_connected = handshake_error
