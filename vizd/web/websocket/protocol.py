"""``/ws/events``: everything that depends on Autobahn.

``transport.write`` buffers its data, and the reactor sends it in the next iteration. With a frame to each of a thousand
clients, this doubles the cost of a client (``python -m bench --only fanout`` measures it). The kernel accepts nearly
all frames immediately.

This module uses private attributes of Twisted's TCP transport: two buffers and the socket. TLS, other transports and a
transport without these attributes use ``transport.write``.
"""

import re
import socket
from collections import Counter
from collections.abc import Callable
from typing import Any, cast

from autobahn.twisted.resource import WebSocketResource
from autobahn.twisted.websocket import WebSocketServerFactory, WebSocketServerProtocol
from autobahn.websocket.protocol import PreparedMessage
from autobahn.websocket.types import ConnectionRequest
from twisted.internet.interfaces import IPushProducer
from twisted.internet.tcp import Server
from twisted.logger import Logger
from twisted.web.server import Request
from zope.interface import implementer

from vizd import __version__
from vizd.access.forwarded import Client
from vizd.access.rate_limits import RateLimits
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import (
    STRING,
    string_enum,
)
from vizd.stream.budget.byte_budget import MAX_KBPS, MIN_KBPS
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.frames import Frame
from vizd.stream.head_reader import MAX_INTERVAL_MS
from vizd.stream.live import MAX_LAG_MS
from vizd.stream.snapshot import StateRequest
from vizd.web.admission import Refused
from vizd.web.http_channel import HttpConnection
from vizd.web.parts import DaemonParts
from vizd.web.query import FILTER, flag, number
from vizd.web.responses import ApiEndpoint
from vizd.web.site import header, headers, list_header
from vizd.web.tcp_progress import acknowledged_bytes, socket_of
from vizd.web.websocket.dashboard import ConnectionOptions, DaemonServices, Dashboard

__all__ = ["EventsEndpoint", "frame_writer", "subprotocol_tokens"]

_logger = Logger("vizd.websocket")

_REQUIRED_ATTRIBUTES = ("socket", "dataBuffer", "_tempDataBuffer")


def frame_writer(transport: Any, add_framing: Callable[[Frame], bytes]) -> Callable[[Frame], None]:
    """Return a function that sends a frame after all that was written to ``transport`` before.

    :param add_framing: sets and returns ``Frame.websocket_bytes``.
    """
    is_known = (
        type(transport) is Server
        and not transport.TLS
        and all(hasattr(transport, each) for each in _REQUIRED_ATTRIBUTES)
    )
    if is_known:
        return _DirectWriter(transport, add_framing).write
    return lambda frame: transport.write(frame.websocket_bytes or add_framing(frame))


class _DirectWriter:
    """Reads as few objects as possible for each frame: with many clients, they are not in the processor's cache.

    The buffers of the transport are examined only after it has called ``startWriting``, as it does for all new data.
    """

    __slots__ = ("_add_framing", "_may_have_buffered", "_socket", "_transport")

    def __init__(self, transport: Any, add_framing: Callable[[Frame], bytes]) -> None:
        self._transport = transport
        self._socket = transport.socket
        self._add_framing = add_framing
        self._may_have_buffered = True
        transport.startWriting = self._start_writing

    def _start_writing(self) -> None:
        self._may_have_buffered = True
        Server.startWriting(self._transport)

    def write(self, frame: Frame) -> None:
        data = frame.websocket_bytes or self._add_framing(frame)
        if self._may_have_buffered:
            if self._transport.dataBuffer or self._transport._tempDataBuffer:
                self._transport.write(data)
                return
            self._may_have_buffered = False
        try:
            sent = self._socket.send(data)
        except OSError:  # The socket is full or closed; ``transport.write`` handles both.
            sent = 0
        if sent < len(data):
            self._transport.write(data[sent:])


SUBPROTOCOL = "norikv.viz.v1"
TOKEN_PREFIX = "bearer."  # noqa: S105 -- a prefix, no token
"""Prefix of a subprotocol that contains a token, because a page cannot set headers of its WebSocket."""
MAX_CLIENT_MESSAGE_BYTES = 64 * 1024
"""A longer message closes the connection with 1009."""
MAX_UNSENT_BYTES = 128 * 1024
"""In the kernel's send buffer of one client. With more, minutes of a slow stream would not count as lag."""
HANDSHAKE_TIMEOUT_S = 5
"""For the opening handshake, and for the answer to a close frame."""
ABNORMAL_CLOSURE = 1006
FRAMES_PER_S = 100.0
MAX_FRAME_BURST = 1_000
"""For one client, including pings, pongs and fragments of messages. A user of the page sends far fewer. A client that
exceeds the limit is closed with 1008, because each frame costs about as much as a window that is sent."""
MAX_FRAGMENTS = 512
"""In one message: 64 KiB in fragments of 128 bytes. Empty fragments would never reach the limit in bytes."""
POLICY_VIOLATION = 1008

_KEY = re.compile(r"[A-Za-z0-9+/]{22}==")


@implementer(IPushProducer)
class _ProtocolSocket:
    """Implements ``dashboard.Socket`` for an Autobahn protocol, and is the producer of its transport."""

    def __init__(self, protocol: "_Protocol") -> None:
        self._protocol = protocol
        self._transport = cast(Any, protocol.transport)
        self._is_reading = True
        self._is_full = False
        # ``HTTPChannel`` is still registered, because this was an HTTP connection.
        self._transport.unregisterProducer()
        self._transport.registerProducer(self, True)
        _limit_unsent_bytes(self._transport)
        self.send = frame_writer(self._transport, _add_framing)

    def ping(self) -> None:
        self._protocol.sendPing()

    def set_reading(self, is_reading: bool) -> None:
        if is_reading != self._is_reading and not self._protocol.is_ignoring_data:
            self._is_reading = is_reading
            if is_reading:
                self._transport.resumeProducing()
            else:
                self._transport.pauseProducing()

    def acknowledged_bytes(self) -> int | None:
        return acknowledged_bytes(cast(socket.socket, socket_of(self._transport)))

    def close(self, code: int, reason: str) -> None:
        """See ``dashboard.Socket``. Autobahn's ``sendClose`` does not allow the codes 1001 and 1011."""
        self._protocol.sendCloseFrame(code=code, reasonUtf8=reason.encode(), isReply=False)

    def abort(self) -> None:
        self._transport.abortConnection()

    def pauseProducing(self) -> None:
        """The buffer of the transport is full."""
        self._is_full = True
        self.set_reading(is_reading=False)
        if self._protocol.dashboard is not None:
            self._protocol.dashboard.on_socket_full()

    def resumeProducing(self) -> None:
        """The buffer of the transport is empty.

        Messages of the client are read before more is sent. The reactor polls sockets between two iterations, so a
        socket that is filled again in the iteration in which it was drained would never be read.
        """
        self._is_full = False
        self.set_reading(is_reading=True)
        call_later = self._protocol.factory.reactor.callLater
        call_later(0, call_later, 0, self._report_drained)

    def _report_drained(self) -> None:
        if self._protocol.dashboard is not None and not self._is_full:  # Answers to pings may have filled it again.
            self._protocol.dashboard.on_socket_drained()

    def stopProducing(self) -> None:
        """Do nothing: ``onClose`` follows."""


def _add_framing(frame: Frame) -> bytes:
    """Create the bytes of a frame, once for all clients and without Autobahn's statistics."""
    data: bytes = PreparedMessage(frame.payload, frame.is_binary, applyMask=False, doNotCompress=True).payloadHybi
    frame.websocket_bytes = data
    return data


def _limit_unsent_bytes(transport: Any) -> None:
    """Limit the data in the kernel that is not sent yet to ``MAX_UNSENT_BYTES``."""
    handle = cast(socket.socket, socket_of(transport))
    if hasattr(socket, "TCP_NOTSENT_LOWAT"):
        handle.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, MAX_UNSENT_BYTES)
    else:
        handle.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, MAX_UNSENT_BYTES)


class _Protocol(WebSocketServerProtocol):
    """Autobahn's protocol of one connection. It passes all events to ``dashboard``."""

    def __init__(
        self, services: DaemonServices, options: ConnectionOptions, refusals: Counter[str], client: Client
    ) -> None:
        """
        :param refusals: by reason; counts clients that send too many frames.
        :param client: named in logs and statistics if a proxy has reported it.
        """
        super().__init__()
        self.dashboard: Dashboard | None = None
        self._refusals = refusals
        self._frame_rate_limit = RateLimits(FRAMES_PER_S, MAX_FRAME_BURST, services.monotonic)
        self._fragment_count = 0
        self.is_ignoring_data = False
        self._make_dashboard = lambda socket: Dashboard(
            services, socket, f"{client.address} through {self.peer}" if client.is_proxied else str(self.peer), options
        )

    def onConnect(self, request: ConnectionRequest) -> str | None:
        """Accept the connection, because ``EventsEndpoint`` has already checked the request."""
        return SUBPROTOCOL if SUBPROTOCOL in request.protocols else None

    def onOpen(self) -> None:
        try:
            self.dashboard = self._make_dashboard(_ProtocolSocket(self))
            self.dashboard.start()
        except Exception:  # Autobahn would hide the error.
            _logger.failure("the connection of {peer} could not be opened", peer=self.peer)
            self.dropConnection(abort=True)

    def dataReceived(self, data: bytes) -> None:
        """Pass the data to Autobahn, which parses all frames in it."""
        if not self.is_ignoring_data:
            super().dataReceived(data)

    def processData(self) -> bool:
        """Parse the next frame. Autobahn calls this in a loop."""
        return not self.is_ignoring_data and super().processData()

    def onFrameBegin(self) -> None:
        """Count the frame, and close the connection if there are too many."""
        is_control = self.current_frame.opcode > 7
        self._fragment_count += not is_control
        if not self._frame_rate_limit.try_acquire(""):
            self._close_and_ignore_data(f"over {FRAMES_PER_S:g} frames a second")
        elif self._fragment_count > MAX_FRAGMENTS and not is_control:
            self._close_and_ignore_data(f"over {MAX_FRAGMENTS} frames in a message")
        else:
            super().onFrameBegin()

    def onMessageEnd(self) -> None:
        """Reset the number of fragments."""
        self._fragment_count = 0
        super().onMessageEnd()

    def _close_and_ignore_data(self, reason: str) -> None:
        """Send a close frame and read nothing more, not even the answer. Autobahn's timeout ends the connection."""
        self.is_ignoring_data = True
        self._refusals["frames"] += 1
        self.data = b""
        if self.state == self.STATE_OPEN:
            self.sendCloseFrame(code=POLICY_VIOLATION, reasonUtf8=reason.encode(), isReply=False)
        cast(Any, self.transport).pauseProducing()

    def _closeConnection(self, abort: bool = False) -> None:
        """Unregister the producer, because TLS sends no closing alert while one is registered."""
        cast(Any, self.transport).unregisterProducer()
        super()._closeConnection(abort)

    def onMessage(self, payload: bytes, isBinary: bool) -> None:
        if self.dashboard is not None:
            self.dashboard.on_message(payload, isBinary)

    def onPing(self, payload: bytes) -> None:
        super().onPing(payload)
        if self.dashboard is not None:
            self.dashboard.record_activity()

    def onPong(self, payload: bytes) -> None:
        if self.dashboard is not None:
            self.dashboard.record_activity()

    def sendCloseFrame(self, *arguments: Any, **named: Any) -> None:
        """Called for each close frame, by the peer, Autobahn or the daemon. Nothing may be sent after it."""
        super().sendCloseFrame(*arguments, **named)
        if self.dashboard is not None:
            self.dashboard.on_close_sent()

    def onClose(self, wasClean: bool, code: int | None, reason: str | None) -> None:
        """Report the close code of the side that closed first.

        The reason is left out if the client has sent it, because it would be logged.
        """
        if self.dashboard is not None:
            ours = self.closedByMe and self.localCloseCode
            why = self.localCloseReason if ours else None if wasClean else reason
            self.dashboard.on_disconnected(ours or code or ABNORMAL_CLOSURE, why or "")


class _SingleConnectionFactory:
    """A factory that returns one existing protocol, as ``WebSocketResource`` needs it."""

    def __init__(self, factory: WebSocketServerFactory, protocol: _Protocol) -> None:
        self._factory = factory
        self._protocol = protocol

    def buildProtocol(self, _: object) -> _Protocol:
        self._protocol.factory = self._factory
        return self._protocol


def _check_upgrade(request: Request, address: str) -> None:
    """Refuse invalid upgrades with a JSON error, before Autobahn refuses them in its own format.

    :param address: the URL of the WebSocket, for messages.
    """

    def says(name: str, word: str) -> bool:
        return word in list_header(request, name)

    if request.method != b"GET" or not says("upgrade", "websocket") or not says("connection", "upgrade"):
        raise Refused(
            400,
            "upgrade",
            f"this is a WebSocket: connect to {address}; a proxy in between must support WebSocket",
        )
    if not says("sec-websocket-version", "13"):
        request.setHeader(b"Sec-WebSocket-Version", b"13")
        raise Refused(400, "upgrade", "Sec-WebSocket-Version is missing or wrong: use 13")
    if not _KEY.fullmatch((header(request, "sec-websocket-key") or "").strip()):
        raise Refused(400, "upgrade", "Sec-WebSocket-Key is missing or wrong: use 16 random bytes in base64")


def _parse_state(text: str | None) -> StateRequest:
    text = (text or "true").lower()
    try:
        return StateRequest(text)
    except ValueError:
        raise ValueError(f"state: {text[:40]!r} is wrong: use true, all, once or false") from None


_JSON = flag("json", "JSON in text frames, not MessagePack in binary frames")
_POSITION: Parameter[str | None] = Parameter(
    "position", STRING, "continue after this position; an invalid one causes a gap, not an error", lambda text: text
)
_STATE = Parameter(
    "state",
    string_enum(("true", "all", "once", "false")) | {"default": "true"},
    "up to 5,000 events, without limit, after a gap only its changes, or none",
    _parse_state,
)
_MAX_KBPS = number(
    "max_kbps",
    "a budget, in kilobits of 1000 a second",
    f"kilobits a second, a number from {MIN_KBPS} to {MAX_KBPS}",
    MIN_KBPS,
    MAX_KBPS,
)
_MAX_LAG = number(
    "max_lag_ms", "the maximum lag of the client; 0: no limit but the length of the log", "a number of milliseconds"
)
_INTERVAL = number(
    "interval_ms",
    "merge the windows of this time into one batch",
    f"a number of milliseconds from 0 to {MAX_INTERVAL_MS}",
    most=MAX_INTERVAL_MS,
)
_PAUSED = flag("paused", "begin as after a pause message")
_FINDINGS = flag("findings", "also send findings")
_INCIDENTS = flag("incidents", "also send incidents and the summary")


def subprotocol_tokens(request: Request) -> list[str]:
    """Return the tokens among the subprotocols of a request, each as the value of an ``Authorization`` header."""
    protocols = [each.strip() for line in headers(request, "sec-websocket-protocol") for each in line.split(",")]
    return [f"Bearer {each.removeprefix(TOKEN_PREFIX)}" for each in protocols if each.startswith(TOKEN_PREFIX)]


class EventsEndpoint(ApiEndpoint):
    """Checks the whole request while an HTTP error can still be sent, then passes the connection to Autobahn."""

    log_source = "websocket"
    is_compressed = False
    operation = Operation(
        "/ws/events",
        "events",
        "The live stream",
        (_JSON, *FILTER, _POSITION, _STATE, _MAX_KBPS, _MAX_LAG, _INTERVAL, _PAUSED, _FINDINGS, _INCIDENTS),
    )

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._services = services = parts.sessions
        self._factory = WebSocketServerFactory(server=f"norikv-vizd/{__version__}", reactor=services.reactor)
        self._factory.setProtocolOptions(
            maxFramePayloadSize=MAX_CLIENT_MESSAGE_BYTES,
            maxMessagePayloadSize=MAX_CLIENT_MESSAGE_BYTES,
            failByDrop=False,  # A client that violates the protocol receives the reason.
            openHandshakeTimeout=HANDSHAKE_TIMEOUT_S,
            closeHandshakeTimeout=HANDSHAKE_TIMEOUT_S,
        )

    def authorization_values(self, request: Request) -> list[str]:
        return super().authorization_values(request) or subprotocol_tokens(request)

    def get(self, request: Request) -> int:
        query = self.query(request)
        max_lag_ms = query[_MAX_LAG]
        options = ConnectionOptions(
            encoder=JSON if query[_JSON] else MESSAGEPACK,
            filter=query.filter(),
            position=query[_POSITION],
            max_lag_ms=MAX_LAG_MS if max_lag_ms is None else max_lag_ms,
            state=query[_STATE],
            max_kbps=query[_MAX_KBPS],
            findings=query[_FINDINGS],
            incidents=query[_INCIDENTS],
            paused=query[_PAUSED],
            interval_ms=query[_INTERVAL] or 0,
        )
        client = self.client_of(request)
        is_tls = request.isSecure() if client.scheme is None else client.scheme == "https"
        _check_upgrade(request, f"{'wss' if is_tls else 'ws'}://{header(request, 'host')}/ws/events")
        self._services.clients.check_capacity()
        # The daemon has no extensions, and Autobahn would need 0.3 s to parse a long list of them.
        request.requestHeaders.removeHeader(b"Sec-WebSocket-Extensions")
        protocol = _Protocol(self._services, options, self._admission.refusals, client)
        cast(HttpConnection, request.channel).release_to_websocket()
        return WebSocketResource(_SingleConnectionFactory(self._factory, protocol)).render(request)
