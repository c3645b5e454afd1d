"""The WebSocket protocol of one connection, and its limits. This is the only module that depends on Autobahn.

``Upgrader`` takes over an HTTP connection. From then on, ``_Protocol`` reports what arrives to a ``Dashboard``, and the
dashboard sends through a ``_ProtocolSocket``.
"""

import socket
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

from autobahn.twisted.resource import WebSocketResource
from autobahn.twisted.websocket import WebSocketServerFactory, WebSocketServerProtocol
from autobahn.websocket.compress import PerMessageDeflateOffer, PerMessageDeflateOfferAccept
from autobahn.websocket.protocol import PreparedMessage
from autobahn.websocket.types import ConnectionRequest
from twisted.internet.interfaces import IPushProducer
from twisted.logger import Logger
from twisted.web.server import Request
from zope.interface import implementer

from vizd import __version__
from vizd.access.forwarded import Client
from vizd.access.rate_limits import RateLimits
from vizd.access.token_holders import REVOKED
from vizd.stream.frames import Frame
from vizd.web.http_channel import HttpConnection
from vizd.web.request_headers import headers
from vizd.web.scheduling import ReadScheduler
from vizd.web.stream_parts import StreamParts
from vizd.web.tcp_progress import acknowledged_bytes, socket_of
from vizd.web.websocket.compression import CLIENT_KEEPS_NO_CONTEXT, deflate, select_offer
from vizd.web.websocket.dashboard import Dashboard
from vizd.web.websocket.direct_write import frame_writer
from vizd.web.websocket.options import ConnectionOptions

__all__ = ["MAX_CLIENT_MESSAGE_BYTES", "Upgrader"]

_logger = Logger("vizd.websocket")

SUBPROTOCOL = "norikv.viz.v1"
MAX_CLIENT_MESSAGE_BYTES = 64 * 1024
"""A longer message closes the connection with 1009. Autobahn stops inflating a compressed one at this size."""
MAX_UNSENT_BYTES = 128 * 1024
"""How much may wait in the kernel for one client. This data does not count as lag, although for a slow client a large
buffer holds minutes of its stream."""
HANDSHAKE_TIMEOUT_S = 5
"""The time for the opening handshake, and for the answer to a close frame."""
FRAMES_PER_S = 100.0
"""The lasting rate of frames from one client, including pings, pongs and fragments; the page sends far fewer. There is
a limit because reading a frame costs about as much as sending a window."""
MAX_FRAME_BURST = 1_000
"""How many frames a client may send at once."""
MAX_FRAGMENTS = 512
"""The number of frames in one message. The limit in bytes alone would allow any number of empty ones."""

# Close codes.
NO_STATUS = 1005
POLICY_VIOLATION = 1008
MESSAGE_TOO_BIG = 1009
TOKEN_REVOKED = 4001

_RSV1 = 0x40
"""This bit in the first byte of a frame marks a compressed message."""
_FIRST_CONTROL_OPCODE = 8
"""Close, ping and pong are control frames. They can come between the fragments of a message (RFC 6455, 5.5)."""


@implementer(IPushProducer)
class _ProtocolSocket:
    """Implements ``dashboard.Socket`` for an Autobahn protocol, and is the producer of its transport."""

    def __init__(self, protocol: _Protocol, scheduler: ReadScheduler) -> None:
        self._protocol = protocol
        # The transport has more methods than ``ITransport`` declares.
        self._transport = cast(Any, protocol.transport)
        self._is_reading = True
        self._is_full = False
        # ``HTTPChannel`` is still registered, because this was an HTTP connection.
        self._transport.unregisterProducer()
        self._transport.registerProducer(self, True)
        _limit_unsent_bytes(self._transport)
        deflates = bool(protocol.websocket_extensions_in_use)
        add_framing = partial(_add_deflated_framing, scheduler) if deflates else _add_framing
        # An attribute and not a method, which saves a call for each frame.
        self.send = frame_writer(self._transport, add_framing, deflates=deflates)

    def ping(self) -> None:
        self._protocol.sendPing()

    def set_reading(self, is_reading: bool) -> None:
        if is_reading == self._is_reading or self._protocol.is_ignoring_data:
            return
        self._is_reading = is_reading
        if is_reading:
            self._transport.resumeProducing()
        else:
            self._transport.pauseProducing()

    def acknowledged_bytes(self) -> int | None:
        handle = cast(socket.socket, socket_of(self._transport))
        return acknowledged_bytes(handle)

    def close(self, code: int, reason: str) -> None:
        # Autobahn's ``sendClose`` does not allow the codes 1001 and 1011.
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

        The dashboard is told only after the reactor has polled the sockets. Otherwise it would fill the socket again at
        once, which stops the reading, and the messages of the client would never be read.
        """
        self._is_full = False
        self.set_reading(is_reading=True)
        call_later = self._protocol.factory.reactor.callLater
        # The first call runs before the next poll, and schedules the second, which runs after it.
        call_later(0, call_later, 0, self._report_drained)

    def _report_drained(self) -> None:
        # Answers to pings may have filled it again.
        if self._protocol.dashboard is not None and not self._is_full:
            self._protocol.dashboard.on_socket_drained()

    def stopProducing(self) -> None:
        """Do nothing: ``onClose`` follows."""


def _add_framing(frame: Frame) -> bytes:
    """Return a frame with its WebSocket header, and keep these bytes in it for the other clients."""
    frame.websocket_bytes = _with_header(frame.payload, frame.is_binary)
    return frame.websocket_bytes


def _add_deflated_framing(scheduler: ReadScheduler, frame: Frame) -> bytes:
    """Do as ``_add_framing``, for the clients with compression."""
    # An overloaded daemon needs the time for the nodes.
    deflated = None if scheduler.is_overloaded() else deflate(frame.payload)
    if deflated is None:
        frame.deflated_bytes = frame.websocket_bytes or _add_framing(frame)
    else:
        # Autobahn would compress a prepared message again for each client.
        data = _with_header(deflated, frame.is_binary)
        frame.deflated_bytes = bytes([data[0] | _RSV1]) + data[1:]
    return frame.deflated_bytes


def _with_header(payload: bytes, is_binary: bool) -> bytes:
    data: bytes = PreparedMessage(payload, is_binary, applyMask=False, doNotCompress=True).payloadHybi
    return data


def _limit_unsent_bytes(transport: Any) -> None:
    """Limit the data in the kernel that is not sent yet to ``MAX_UNSENT_BYTES``."""
    handle = cast(socket.socket, socket_of(transport))
    if hasattr(socket, "TCP_NOTSENT_LOWAT"):
        handle.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, MAX_UNSENT_BYTES)
    else:
        # This also counts data that is sent and not yet acknowledged, so it is only the second choice.
        handle.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, MAX_UNSENT_BYTES)


class _Protocol(WebSocketServerProtocol):
    """Autobahn's protocol of one connection.

    :ivar dashboard: receives all that happens; ``None`` before the handshake is complete.
    :ivar is_ignoring_data: the client has exceeded a limit, so nothing more is read from it.
    """

    def __init__(
        self, parts: StreamParts, options: ConnectionOptions, client: Client, authorizations: Sequence[str]
    ) -> None:
        """
        :param client: named in logs and statistics if a proxy has reported it.
        :param authorizations: the token of the request, as for ``Admission.check_token``.
        """
        super().__init__()
        self.dashboard: Dashboard | None = None
        self.is_ignoring_data = False
        self._parts = parts
        self._options = options
        self._client = client
        self._authorizations = authorizations
        self._stop_watching_token: Callable[[], None] = lambda: None
        self._frame_rate_limit = RateLimits(FRAMES_PER_S, MAX_FRAME_BURST, parts.monotonic)
        self._fragment_count = 0
        self._fragment_bytes = 0

    def perMessageCompressionAccept(self, offers: list[PerMessageDeflateOffer]) -> PerMessageDeflateOfferAccept:
        """Accept the one offer that ``Upgrader.upgrade`` has left in the request."""
        # Autobahn's parsed offer always has this parameter.
        keeps_no_context = CLIENT_KEEPS_NO_CONTEXT in self.http_headers["sec-websocket-extensions"]
        return PerMessageDeflateOfferAccept(offers[0], request_no_context_takeover=keeps_no_context)

    def onConnect(self, request: ConnectionRequest) -> str | None:
        """Accept the connection, because ``EventsEndpoint`` has already checked the request."""
        return SUBPROTOCOL if SUBPROTOCOL in request.protocols else None

    def onOpen(self) -> None:
        peer = str(self.peer)
        if self._client.is_proxied:
            peer = f"{self._client.address} through {peer}"
        try:
            client_socket = _ProtocolSocket(self, self._parts.read_scheduler)
            close = partial(self._close_revoked, client_socket)
            self._stop_watching_token = self._parts.admission.watch_token(
                self._authorizations, close, self._parts.reactor
            )
            self.dashboard = Dashboard(self._parts, client_socket, peer, self._options)
            self.dashboard.start()
        except Exception:
            # Autobahn would hide the error.
            _logger.failure("the connection of {peer} could not be opened", peer=self.peer)
            self.dropConnection(abort=True)

    def _close_revoked(self, client_socket: _ProtocolSocket) -> None:
        """Send nothing more but a close frame. Autobahn's timeout ends the connection of a client that ignores it."""
        if self.state == self.STATE_OPEN:
            # Otherwise the answer to the close frame would not be read.
            client_socket.set_reading(is_reading=True)
            client_socket.close(TOKEN_REVOKED, REVOKED)

    def dataReceived(self, data: bytes) -> None:
        if not self.is_ignoring_data:
            super().dataReceived(data)

    def processData(self) -> bool:
        """Parse the next frame. Autobahn repeats this while it returns true, so a limit also ends that loop."""
        return not self.is_ignoring_data and super().processData()

    def onFrameBegin(self) -> None:
        """Count the frame, and close the connection if there are too many, or their message is too long."""
        is_fragment = self.current_frame.opcode < _FIRST_CONTROL_OPCODE
        if is_fragment:
            self._fragment_count += 1
            self._fragment_bytes += self.current_frame.length
        # The limit belongs to this connection alone, so it needs no address.
        if not self._frame_rate_limit.try_acquire(""):
            self._close_and_ignore_data(f"over {FRAMES_PER_S:g} frames a second")
        elif is_fragment and self._fragment_count > MAX_FRAGMENTS:
            self._close_and_ignore_data(f"over {MAX_FRAGMENTS} frames in a message")
        else:
            super().onFrameBegin()
            # Autobahn adds up the inflated sizes, and a fragment can inflate to nothing.
            if self._fragment_bytes > MAX_CLIENT_MESSAGE_BYTES and not self.failedByMe:
                self._fail_connection(MESSAGE_TOO_BIG, f"over {MAX_CLIENT_MESSAGE_BYTES} bytes in a message")

    def onMessageEnd(self) -> None:
        """Reset the number and the size of the fragments, and a decompressor whose stream has ended."""
        self._fragment_count = 0
        self._fragment_bytes = 0
        for extension in self.websocket_extensions_in_use:
            # A message may end with a final block (RFC 7692, 7.2.3.4). After that, zlib would inflate nothing, and keep
            # all further messages in memory.
            if extension._decompressor is not None and extension._decompressor.eof:
                extension._decompressor = None
        super().onMessageEnd()

    def _close_and_ignore_data(self, reason: str) -> None:
        """Send a close frame and read nothing more, not even the answer. Autobahn's timeout ends the connection."""
        self.is_ignoring_data = True
        self._parts.admission.refusals["frames"] += 1
        # Drop what Autobahn has received and not parsed yet.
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
        """Send a close frame, and tell the dashboard. Autobahn also calls this, such as to answer the client's."""
        super().sendCloseFrame(*arguments, **named)
        if self.dashboard is not None:
            self.dashboard.on_close_sent()

    def onClose(self, wasClean: bool, code: int | None, reason: str | None) -> None:
        """Report the close code of the side that closed first."""
        self._stop_watching_token()
        if self.dashboard is None:
            return
        if self.closedByMe and self.localCloseCode:
            code = self.localCloseCode
            reason = (self.localCloseReason or b"").decode(errors="replace")
        elif wasClean:
            # The client's own reason must not reach the log.
            reason = "closed by the client"
        # A plain ``close()`` of a browser sends no code. Autobahn gives 1006 to a connection without a close frame.
        self.dashboard.on_disconnected(code or NO_STATUS, reason or "")


class _SingleConnectionFactory:
    """A factory that returns one existing protocol, as ``WebSocketResource`` needs it."""

    def __init__(self, factory: WebSocketServerFactory, protocol: _Protocol) -> None:
        self._factory = factory
        self._protocol = protocol

    def buildProtocol(self, _: object) -> _Protocol:
        self._protocol.factory = self._factory
        return self._protocol


class Upgrader:
    """Turns HTTP connections into WebSockets."""

    def __init__(self, parts: StreamParts) -> None:
        self._parts = parts
        self._factory = WebSocketServerFactory(server=f"norikv-vizd/{__version__}", reactor=parts.reactor)
        self._factory.setProtocolOptions(
            maxFramePayloadSize=MAX_CLIENT_MESSAGE_BYTES,
            maxMessagePayloadSize=MAX_CLIENT_MESSAGE_BYTES,
            failByDrop=False,  # A client that violates the protocol receives the reason.
            openHandshakeTimeout=HANDSHAKE_TIMEOUT_S,
            closeHandshakeTimeout=HANDSHAKE_TIMEOUT_S,
        )

    def upgrade(
        self, request: Request, options: ConnectionOptions, client: Client, authorizations: Sequence[str]
    ) -> int:
        """Take over the connection of a valid request, and return ``NOT_DONE_YET``."""
        # Autobahn sees only the selected offer. It would refuse the connection for one that it does not understand,
        # and need 0.3 s to parse a long list.
        offer = select_offer(",".join(headers(request, "sec-websocket-extensions")))
        request.requestHeaders.removeHeader(b"Sec-WebSocket-Extensions")
        if offer is not None and self._parts.allows_compression:
            request.requestHeaders.addRawHeader(b"Sec-WebSocket-Extensions", offer)
        protocol = _Protocol(self._parts, options, client, authorizations)
        cast(HttpConnection, request.channel).release_to_websocket()
        resource = WebSocketResource(_SingleConnectionFactory(self._factory, protocol))
        return resource.render(request)
