"""HTTP connections: limits for the duration, size and number of requests.

WebSocket connections are not included: ``--max-clients`` limits them.
"""

import re
from collections import Counter
from collections.abc import Callable
from io import BytesIO
from itertools import islice
from typing import Any, Protocol

from twisted.internet.protocol import connectionDone
from twisted.logger import Logger, LogPublisher
from twisted.python.failure import Failure
from twisted.web.http import HTTPChannel
from twisted.web.server import Request

__all__ = [
    "MAX_PARAMETERS",
    "REQUESTS_PER_ITERATION",
    "REQUEST_TIMEOUT_S",
    "SPARE_CONNECTIONS",
    "BoundedRequest",
    "Connections",
    "HttpConnection",
    "TrackedConnection",
]

HEADERS_TIMEOUT_S = 10
"""For the TLS handshake and the headers of the first request, and for later headers from their first byte."""
REQUEST_TIMEOUT_S = 60
"""From the end of the headers to the end of the request, and between two requests."""
MAX_HEADER_BYTES = 128 * 1024
"""For the request line and all headers together. A filter by 10,000 nodes fits in the request line."""
MAX_PARAMETERS = 64
"""Of a query. No endpoint has a dozen, and each one takes time to parse."""
MAX_INVALID_ESCAPES = 1_024
"""Percent signs in a request target that no two hexadecimal digits follow. Twisted needs 0.1 s for 128 KiB of them.
Further ones are replaced by ``^``. No valid path or value contains either character, so the answer is the same."""
REQUESTS_PER_ITERATION = 16
"""Started in one reactor iteration, for all connections together: at most about 5 ms of small answers."""
SPARE_CONNECTIONS = 256
"""In addition to ``--max-clients``: a browser opens up to six, and a health check must always get one."""

_TLS_HANDSHAKE = b"\x16"
"""The first byte of a client that uses TLS."""
_INVALID_ESCAPE = re.compile(rb"%(?![0-9A-Fa-f]{2})")
_ABSOLUTE_TARGET = re.compile(rb"https?://(?P<host>[^/?#]*)(?P<path>[^#]*)(?:#.*)?", re.IGNORECASE | re.DOTALL)
"""The form of a request target that clients of HTTP proxies send."""


class HttpConnection(HTTPChannel):
    """An HTTP connection. Its timeouts start with the request, so that single bytes do not keep it open."""

    MAX_LENGTH = MAX_HEADER_BYTES
    totalHeadersSize = MAX_HEADER_BYTES

    # Twisted would log a line for each connection that times out, and there may be thousands.
    _log = Logger(observer=LogPublisher())

    site: Any
    transport: Any
    _is_new = True
    _is_idle = False
    _is_accepted = False

    def connectionMade(self) -> None:
        super().connectionMade()
        self.setTimeout(HEADERS_TIMEOUT_S)
        self._is_accepted = self.site.connections.add_connection(self)
        if not self._is_accepted:
            self._send_error(b"503 Service Unavailable\r\nRetry-After: 5")

    def close_immediately(self) -> None:
        """Close the connection without an answer, and drop what it has not sent."""
        self.transport.abortConnection()

    def release_to_websocket(self) -> None:
        """Stop counting this connection as HTTP, because it is a WebSocket now."""
        self.site.connections.remove_connection(self)

    def dataReceived(self, data: bytes) -> None:
        if not self._is_accepted:
            return
        if self._is_new:
            self._is_new = False
            # A TLS handshake on a port without TLS has no line end, so the client would wait for the timeout.
            if data.startswith(_TLS_HANDSHAKE):
                self._respondToBadRequestAndDisconnect()
                return
        if self._is_idle:
            self._is_idle = False
            self.setTimeout(HEADERS_TIMEOUT_S)
        # ``HTTPChannel.dataReceived`` would reset the timeout.
        super(HTTPChannel, self).dataReceived(data)

    def lineReceived(self, line: bytes) -> None:
        # Folded headers are obsolete, and thousands of folded lines are slow to join.
        if line.startswith((b" ", b"\t")):
            self._respondToBadRequestAndDisconnect()
        else:
            super().lineReceived(line)

    def lineLengthExceeded(self, line: bytes) -> None:
        """Answer directly, because there is no request yet."""
        self.site.refusals["headers"] += 1
        self._send_error(b"431 Request Header Fields Too Large")

    def _respondToBadRequestAndDisconnect(self) -> None:
        self.site.refusals["malformed"] += 1
        self._send_error(b"400 Bad Request")

    def _send_error(self, status: bytes) -> None:
        if self.transport is not None:
            self.transport.write(b"HTTP/1.1 " + status + b"\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            self.loseConnection()

    def allHeadersReceived(self) -> None:
        self.setTimeout(REQUEST_TIMEOUT_S)
        super().allHeadersReceived()

    def allContentReceived(self) -> None:
        self.site.connections.mark_answering(self)
        super().allContentReceived()

    def checkPersistence(self, request: Any, version: bytes) -> bool:
        """Return whether the connection stays open. Twisted reads only the first ``Connection`` header."""
        values = request.requestHeaders.getRawHeaders(b"Connection", [])
        options = b",".join(values).lower().split(b",")
        if any(option.strip() == b"close" for option in options):
            request.responseHeaders.setRawHeaders(b"Connection", [b"close"])
            return False
        return bool(super().checkPersistence(request, version))

    def requestDone(self, request: Any) -> None:
        self._is_idle = True
        self.site.connections.mark_waiting(self)
        super().requestDone(request)

    def timeoutConnection(self) -> None:
        if self._is_idle:
            super().timeoutConnection()
        else:
            self.site.refusals["slow"] += 1
            self.close_immediately()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.site.connections.remove_connection(self)
        super().connectionLost(reason)


class BoundedRequest(Request):
    """A request that starts when the iteration limit allows it.

    Its body and cookies are discarded, because no endpoint uses them.

    :ivar has_too_many_parameters: it had too many parameters; all of them were removed.
    """

    has_too_many_parameters = False
    channel: Any

    def gotLength(self, length: int | None) -> None:
        self.content = BytesIO()

    def handleContentChunk(self, data: bytes) -> None:
        """Discard the data."""

    def parseCookies(self) -> None:
        """Ignore cookies."""

    def requestReceived(self, command: bytes, path: bytes, version: bytes) -> None:
        """Start the request when the iteration limit allows it."""
        path = _limit_invalid_escapes(path)
        absolute = _ABSOLUTE_TARGET.fullmatch(path)
        if absolute:
            # Its host replaces the Host header (RFC 9112, 3.2.2).
            self.requestHeaders.setRawHeaders(b"Host", [absolute["host"]])
            path = b"/" + absolute["path"].removeprefix(b"/")
        separator_count = path.count(b"&") + path.count(b";")
        if separator_count >= MAX_PARAMETERS:
            self.has_too_many_parameters = True
            path, _, _ = path.partition(b"?")
        self.channel.site.request_limit.call_when_allowed(lambda: self._start_processing(command, path, version))

    def write(self, data: bytes) -> None:
        """Write a part of the body; not for a HEAD request."""
        self._disable_encoder_for_head()
        super().write(data)

    def finish(self) -> None:
        """End the answer."""
        self._disable_encoder_for_head()
        super().finish()

    def _disable_encoder_for_head(self) -> None:
        """Otherwise Twisted sends the end of the gzip stream, and the length of the body without gzip."""
        if self.method == b"HEAD" and self._encoder is not None:
            self._encoder = None
            self.responseHeaders.removeHeader(b"Content-Length")

    def _start_processing(self, command: bytes, path: bytes, version: bytes) -> None:
        # The client may have disconnected meanwhile.
        if self.channel is not None:
            super().requestReceived(command, path, version)


def _limit_invalid_escapes(target: bytes) -> bytes:
    """Return the request target with ``^`` for all invalid escapes after the first ``MAX_INVALID_ESCAPES``."""
    excess_escapes = islice(_INVALID_ESCAPE.finditer(target), MAX_INVALID_ESCAPES, None)
    first_excess = next(excess_escapes, None)
    if first_excess is None:
        return target
    start = first_excess.start()
    return target[:start] + _INVALID_ESCAPE.sub(b"^", target[start:])


class TrackedConnection(Protocol):
    """An HTTP connection, as this module needs it."""

    def close_immediately(self) -> None:
        """Close the connection without an answer."""


class Connections:
    """The open HTTP connections. When there are too many, the one that has waited longest for its client is closed.

    It may wait for a TLS handshake, a request or the rest of one. Connections on which the daemon is answering are not
    closed. So connections of clients that send nothing displace each other, and a client that sends its request
    immediately gets an answer.
    """

    def __init__(self, max_connections: Callable[[], int], refusals: Counter[str]) -> None:
        """
        :param max_connections: returns the current limit.
        :param refusals: by reason; counts the closed connections.
        """
        self._max_connections = max_connections
        self._refusals = refusals
        # An ordered set: the one that has waited longest is first.
        self._waiting: dict[TrackedConnection, None] = {}
        self._answering: set[TrackedConnection] = set()

    def __len__(self) -> int:
        return len(self._waiting) + len(self._answering)

    def add_connection(self, connection: TrackedConnection) -> bool:
        """Add a new connection, which waits for its client. Return false if all others are being answered."""
        if len(self) >= self._max_connections():
            self._refusals["connections"] += 1
            if not self._waiting:
                return False
            oldest = next(iter(self._waiting))
            del self._waiting[oldest]
            oldest.close_immediately()
        self._waiting[connection] = None
        return True

    def mark_answering(self, connection: TrackedConnection) -> None:
        """Mark the connection as being answered."""
        if connection in self._waiting:
            del self._waiting[connection]
            self._answering.add(connection)

    def mark_waiting(self, connection: TrackedConnection) -> None:
        """Mark the connection as waiting for its client."""
        if connection in self._answering:
            self._answering.remove(connection)
            self._waiting[connection] = None

    def remove_connection(self, connection: TrackedConnection) -> None:
        """Remove a connection that was closed or became a WebSocket."""
        self._waiting.pop(connection, None)
        self._answering.discard(connection)
