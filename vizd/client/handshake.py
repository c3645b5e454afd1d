"""Limits and error texts of WebSocket connections, for both asyncio and Twisted."""

import ssl

from websockets.exceptions import InvalidHandshake, InvalidStatus
from websockets.frames import CloseCode

from vizd.client.address import Address
from vizd.client.errors import DaemonError, from_refusal, system_error_text, tls_error

__all__ = ["CLOSE_WITHIN_S", "MAX_MESSAGE_BYTES", "MAX_WAITING_MESSAGES", "end_of", "not_connected"]

MAX_MESSAGE_BYTES = 16 * 1024 * 1024
"""The daemon ends a batch with the window that brings it to 1 MiB, and a window has at most about 2 MiB."""
MAX_WAITING_MESSAGES = 16
"""Backpressure: if this many messages wait in the client, it stops reading. The others stay in the daemon's log."""
CLOSE_WITHIN_S = 2.0


def not_connected(address: Address, error: Exception, timeout_s: float) -> DaemonError:
    """Return the error for a connection that could not be opened.

    :raises Exception: ``error`` itself, if it is an error in this program.
    """
    where = address.websocket_url
    match error:
        case InvalidStatus(response=answer):
            retry_after = answer.headers.get("Retry-After")
            return from_refusal(where, answer.status_code, bytes(answer.body or b""), retry_after)
        case InvalidHandshake():
            return DaemonError(f"{where} is not a WebSocket endpoint ({error}); is this norikv-vizd?")
        case TimeoutError():
            return DaemonError(f"no answer from {where} within {timeout_s:g} s", may_pass=True)
        case ssl.SSLError():
            return tls_error(address.url, error)
        case OSError():
            return DaemonError(f"no daemon at {address.url}: {system_error_text(error)}", may_pass=True)
    raise error


def end_of(code: int | None, reason: str | None) -> str:
    """Return the reason why a connection ended."""
    if code == CloseCode.GOING_AWAY:
        return "the daemon is shutting down"
    if code is None or code == CloseCode.ABNORMAL_CLOSURE:
        return "the connection was lost"
    return f"closed with code {code}" + (f" ({reason})" if reason else "")
