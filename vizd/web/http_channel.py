"""Twisted's HTTP connection and request, with limits for the duration and the size of a request.

All clients share one reactor, so no request may take long to parse, and no silent client may keep a connection.
``connections`` limits the number of connections. The headers that all answers share are here too, because some answers
are sent without an endpoint.
"""

import re
import time
from collections import Counter
from collections.abc import Mapping
from enum import Enum, auto
from io import BytesIO
from itertools import islice
from typing import Any, Protocol

from twisted.internet.interfaces import IReactorTime
from twisted.internet.protocol import connectionDone
from twisted.logger import Logger, LogPublisher
from twisted.python.failure import Failure
from twisted.web.http import HTTPChannel, datetimeToString
from twisted.web.server import Request

from vizd.util.debug_lines import DEBUG_FILTER
from vizd.web.connections import Connections
from vizd.web.log_text import host_of
from vizd.web.scheduling import IterationLimit
from vizd.web.tcp_progress import StallTimeout
from vizd.web.write_buffer import call_when_sent

__all__ = [
    "MAX_BODY_BYTES",
    "MAX_PARAMETERS",
    "REQUESTS_PER_ITERATION",
    "REQUEST_TIMEOUT_S",
    "SPARE_CONNECTIONS",
    "BoundedRequest",
    "HttpConnection",
    "SharedLimits",
    "set_common_headers",
]

HEADERS_TIMEOUT_S = 10
"""The time for the headers of a request. It starts with the connection, and for later requests with the first byte."""
REQUEST_TIMEOUT_S = 60
"""The time for the body of a request."""
IDLE_TIMEOUT_S = 75
"""The time between two requests. It is above the common interval of 60 s, so that no close meets the next request."""
MAX_HEADER_BYTES = 128 * 1024
"""The size of the request line and all headers together. A filter by 10,000 nodes fits in the request line."""
MAX_BODY_BYTES = 16 * 1024
"""The size of the body of an action. A silence for 64 nodes with long names fits in it."""
MAX_PARAMETERS = 1_100
"""The number of parameters in a query. Each one takes time to parse. axios sends a list of 1,024 shards as so many."""
MAX_INVALID_ESCAPES = 1_024
"""An invalid escape is a ``%`` without two hexadecimal digits after it. 128 KiB of them take 0.1 s to parse."""
REQUESTS_PER_ITERATION = 16
"""How many requests of all connections start in one reactor iteration. So many small answers take about 5 ms."""
SPARE_CONNECTIONS = 256
"""Connections beyond ``--max-clients``: a browser opens up to six, and a health check must always get one."""

_logger = Logger("vizd.site", observer=DEBUG_FILTER)

_ENDLESS_LENGTH = re.compile(rb"content-length:[ \t]*[0-9]{100}", re.IGNORECASE)
_TLS_HANDSHAKE = b"\x16"
"""The first byte of a client that uses TLS."""
_INVALID_ESCAPE = re.compile(rb"%(?![0-9A-Fa-f]{2})")
_QUERY_OR_ESCAPE = re.compile(rb"[?%]")
_ABSOLUTE_TARGET = re.compile(rb"https?://(?P<host>[^/?#]*)(?P<path>[^#]*)(?:#.*)?", re.IGNORECASE | re.DOTALL)
"""The form of a request target that clients of HTTP proxies send."""

_COMMON_HEADERS = {
    b"Server": b"norikv-vizd",  # Without the version of Twisted.
    b"Cache-Control": b"no-store",
    b"X-Content-Type-Options": b"nosniff",
    b"X-Frame-Options": b"DENY",
    b"Referrer-Policy": b"no-referrer",
    # For answers of the API. The page has its own policy.
    b"Content-Security-Policy": b"default-src 'none'; frame-ancestors 'none'",
    # Other sites cannot embed an answer. CORS requests of allowed origins are not affected.
    b"Cross-Origin-Resource-Policy": b"same-origin",
    b"Cross-Origin-Opener-Policy": b"same-origin",
}


def set_common_headers(request: Request) -> None:
    """Set the headers that every answer has. An endpoint can replace them afterwards."""
    for name, value in _COMMON_HEADERS.items():
        request.setHeader(name, value)


class SharedLimits(Protocol):
    """The site from ``make_site``, as its connections need it.

    :ivar connections: the open HTTP connections.
    :ivar request_limit: limits the requests in a reactor iteration.
    :ivar refusals: the number of refused requests, by reason.
    """

    connections: Connections
    request_limit: IterationLimit
    refusals: Counter[str]
    reactor: IReactorTime

    def report_grpc_client(self, first_bytes: bytes, peer: Any) -> bool:
        """Return whether a new connection is one of gRPC. If so, count it, and log the right port."""


class _Stage(Enum):
    """The stage of an HTTP connection. One that is kept open alternates between the last two."""

    REFUSED = auto()
    """It is refused, as at the limit of connections, and is being closed."""
    NEW = auto()
    """No data has arrived yet."""
    BUSY = auto()
    """A request is arriving, or is being answered."""
    IDLE = auto()
    """A request was answered, and no byte of the next one has arrived."""


class HttpConnection(HTTPChannel):
    """An HTTP connection. Unlike in Twisted, data does not restart its timeouts, so single bytes can't keep it open."""

    MAX_LENGTH = MAX_HEADER_BYTES
    totalHeadersSize = MAX_HEADER_BYTES

    # This logger discards its lines. Twisted logs each connection that times out, and there may be thousands.
    _log = Logger(observer=LogPublisher())

    # Twisted sets both. The transport has more methods than ``ITransport`` declares.
    site: SharedLimits
    transport: Any
    _stage = _Stage.NEW
    _stall_timeout: StallTimeout | None = None
    """Runs while an idle connection that is being closed sends the rest of its last answer."""

    def connectionMade(self) -> None:
        super().connectionMade()
        self.setTimeout(HEADERS_TIMEOUT_S)
        is_accepted = self.site.connections.add_connection(self)
        if not is_accepted:
            self._send_error(b"503 Service Unavailable", {b"Retry-After": b"5"}, why="too many connections")

    def close_immediately(self) -> None:
        """Close the connection without an answer, and drop what it has not sent."""
        self.transport.abortConnection()

    def close_when_sent(self) -> None:
        """Signal the end after the written data. After a full close, a late request would cut off the answer."""
        self.transport.unregisterProducer()
        tcp_transport = self.transport
        if self.isSecure():
            self.loseConnection()  # TLS only announces the close, and waits for the client.
            tcp_transport = self.transport.transport
        call_when_sent(tcp_transport, self._end_sending)

    def _end_sending(self) -> None:
        # TLS has announced the end itself. If its socket were half-closed, the client's close_notify would make Twisted
        # drop the connection in the middle of a TLS call, which then fails.
        if not self.isSecure():
            self.transport.loseWriteConnection()
        self.site.connections.mark_sent(self)

    def release_to_websocket(self) -> None:
        """Stop counting this connection as HTTP, because it is a WebSocket now."""
        self.site.connections.remove_connection(self)

    def dataReceived(self, data: bytes) -> None:
        previous_stage = self._stage
        if previous_stage is _Stage.REFUSED or self.site.connections.is_closing:
            return
        self._stage = _Stage.BUSY
        if previous_stage is _Stage.NEW and self.site.report_grpc_client(data, self.transport.getPeer()):
            self._send_error(b"400 Bad Request", why="it is gRPC")
            return
        # A TLS handshake on a port without TLS has no line end, so the client would wait for the timeout.
        if previous_stage is _Stage.NEW and data.startswith(_TLS_HANDSHAKE):
            self._respondToBadRequestAndDisconnect(why="it is TLS, but the daemon has no --tls-cert: use http://")
            return
        if previous_stage is _Stage.IDLE:
            self.setTimeout(HEADERS_TIMEOUT_S)
        # Skip ``HTTPChannel.dataReceived``, which would restart the timeout.
        super(HTTPChannel, self).dataReceived(data)

    def lineReceived(self, line: bytes) -> None:
        # Folded headers are obsolete, and thousands of folded lines are slow to join.
        if line.startswith((b" ", b"\t")):
            self._respondToBadRequestAndDisconnect()
        elif _ENDLESS_LENGTH.match(line):
            # Twisted would pass it to ``int``, which raises an error for thousands of digits.
            self._respondToBadRequestAndDisconnect(why="its Content-Length has too many digits")
        else:
            super().lineReceived(line)

    def lineLengthExceeded(self, line: bytes) -> None:
        """Answer directly, because there is no request yet."""
        self.site.refusals["headers"] += 1
        self._send_error(b"431 Request Header Fields Too Large", why=f"over {MAX_HEADER_BYTES} bytes of headers")

    def _respondToBadRequestAndDisconnect(self, why: str = "it is not valid HTTP/1") -> None:
        self.site.refusals["malformed"] += 1
        self._send_error(b"400 Bad Request", why=why)

    def _log_refusal(self, why: str) -> None:
        _logger.debug("refused a connection from {client}: {why}", client=host_of(self.transport.getPeer()), why=why)

    def _send_error(self, status: bytes, own_headers: Mapping[bytes, bytes] | None = None, *, why: str) -> None:
        """Send an answer without a body, log ``why``, and close the connection."""
        if self.transport is None:
            return
        self._stage = _Stage.REFUSED
        self._log_refusal(why)
        headers = {
            **(own_headers or {}),
            **_COMMON_HEADERS,
            b"Date": datetimeToString(),
            b"Content-Length": b"0",
            b"Connection": b"close",
        }
        header_lines = b"".join(b"%s: %s\r\n" % header for header in headers.items())
        self.transport.write(b"HTTP/1.1 %s\r\n%s\r\n" % (status, header_lines))
        self.loseConnection()

    def allHeadersReceived(self) -> None:
        self.setTimeout(REQUEST_TIMEOUT_S)
        super().allHeadersReceived()

    def allContentReceived(self) -> None:
        # A pipelined request can have arrived together with the previous one, whose end has set another stage.
        self._stage = _Stage.BUSY
        self.site.connections.mark_answering(self)
        # Twisted suspends the current timeout during the answer, and starts it again afterwards.
        self.setTimeout(IDLE_TIMEOUT_S)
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
        self._stage = _Stage.IDLE
        self.site.connections.mark_waiting(self)
        super().requestDone(request)

    def loseConnection(self) -> None:
        """Close the connection after the written data. With TLS, this also waits for the client's close_notify."""
        # Twisted has suspended the timeout for the answer, and does not start it again after the last one.
        if self.timeOut is None:
            self.setTimeout(IDLE_TIMEOUT_S)
        super().loseConnection()

    def timeoutConnection(self) -> None:
        """Close an idle connection normally. A timeout in the middle of a request counts as a refusal."""
        if self._stage is _Stage.IDLE:
            self._close_idle()
        else:
            self.site.refusals["slow"] += 1
            self._log_refusal("its request has not arrived in time")
            self.close_immediately()

    def _close_idle(self) -> None:
        """Close the socket when it has taken all data. Twisted's abort after 15 s would cut off a slow reader."""
        self._stall_timeout = StallTimeout(self.transport, self.site.reactor)
        self._stall_timeout.start()
        self.loseConnection()
        if self.isSecure():
            # TLS has announced the close. The client may hang, so its answer is not awaited.
            tcp_transport = self.transport.transport
            tcp_transport.loseConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        if self._stall_timeout is not None:
            self._stall_timeout.stop()
        super().connectionLost(reason)
        # Last, because this can continue a stop. The answer has to be cancelled before the log is closed.
        self.site.connections.remove_connection(self)


class BoundedRequest(Request):
    """A request that is quick to parse, and waits if too many others have started in this reactor iteration.

    Its cookies are discarded, because no endpoint uses them.

    :ivar body: its first bytes; one more than ``MAX_BODY_BYTES`` if it is too long.
    :ivar target_problem: why its target was not parsed; ``None`` if it was. ``Endpoint`` refuses such a request.
    :ivar received_s: when it was complete, by ``time.monotonic``.
    :ivar route: the path of its endpoint, with placeholders such as ``{id}``. ``Root`` sets it.
    """

    body = b""
    target_problem: str | None = None
    received_s = 0.0
    route = "an unknown path"
    # Twisted replaces it by ``None`` when the request has ended.
    channel: HttpConnection

    def gotLength(self, length: int | None) -> None:
        """Give Twisted an empty body. It would open a temporary file for a long one, and parse that of a form."""
        self.content = BytesIO()

    def handleContentChunk(self, data: bytes) -> None:
        """Keep the data up to the limit, and discard the rest."""
        room = MAX_BODY_BYTES + 1 - len(self.body)
        if room:
            self.body += data[:room]

    def parseCookies(self) -> None:
        """Ignore cookies."""

    def requestReceived(self, command: bytes, path: bytes, version: bytes) -> None:
        """Make the target safe to parse, and start the request when it is its turn."""
        self.received_s = time.monotonic()
        absolute = _ABSOLUTE_TARGET.fullmatch(path)
        if absolute:
            # Its host replaces the Host header (RFC 9112, 3.2.2).
            self.requestHeaders.setRawHeaders(b"Host", [absolute["host"]])
            path = b"/" + absolute["path"].removeprefix(b"/")
        self.target_problem = _target_problem(path)
        if self.target_problem is not None:
            path = _QUERY_OR_ESCAPE.split(path, maxsplit=1)[0]
        self.channel.site.request_limit.call_when_allowed(lambda: self._start_processing(command, path, version))

    def _handleStar(self) -> None:
        """Answer a request for the target ``*``, which Twisted does not pass to an endpoint."""
        set_common_headers(self)
        super()._handleStar()

    def write(self, data: bytes) -> None:
        """Write a part of the body."""
        self._disable_encoder_for_head()
        super().write(data)

    def finish(self) -> None:
        """End the answer."""
        self._disable_encoder_for_head()
        super().finish()

    def connectionLost(self, reason: Failure) -> None:
        """Log a request whose answer is not complete."""
        # Twisted sets the path when it starts to answer.
        if self.path is not None:
            self.log_outcome("broken off")
        super().connectionLost(reason)

    def log_outcome(self, status: int | str) -> None:
        """Log the request with its route. Its own path and its query may contain a token."""
        _logger.debug(
            "{method} {path} from {client}: {status} after {ms:.1f} ms",
            method=self.method[:20].decode("latin-1"),
            path=self.route,
            client=host_of(self.client),
            status=status,
            ms=(time.monotonic() - self.received_s) * 1_000,
        )

    def _disable_encoder_for_head(self) -> None:
        """Turn gzip off for a HEAD request.

        Twisted would send the end of the gzip stream as a body, and the uncompressed size as ``Content-Length``.
        """
        if self.method == b"HEAD" and self._encoder is not None:
            self._encoder = None
            self.responseHeaders.removeHeader(b"Content-Length")

    def _start_processing(self, command: bytes, path: bytes, version: bytes) -> None:
        # The client may have disconnected meanwhile.
        if self.channel is not None:
            super().requestReceived(command, path, version)


def _target_problem(target: bytes) -> str | None:
    """Return why a request target would take too long to parse, and what would be right; ``None`` if it would not."""
    separator_count = target.count(b"&") + target.count(b";")
    if separator_count >= MAX_PARAMETERS:
        return f"over {MAX_PARAMETERS} parameters: use fewer, and join lists with commas"
    excess_escapes = islice(_INVALID_ESCAPE.finditer(target), MAX_INVALID_ESCAPES, None)
    if any(excess_escapes):
        return f"the URL has over {MAX_INVALID_ESCAPES} invalid escapes: write a percent sign as %25"
    return None
