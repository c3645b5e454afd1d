"""A WebSocket connection for Twisted. It uses only the protocol of ``websockets``, which has no sockets."""

import os
import ssl
from collections import deque
from typing import Any

from OpenSSL import SSL
from twisted.internet.defer import Deferred
from twisted.internet.error import ConnectError, ConnectionClosed, ConnectionDone
from twisted.internet.protocol import Protocol, connectionDone
from twisted.protocols.policies import TimeoutMixin
from twisted.python.failure import Failure
from websockets.client import ClientProtocol
from websockets.frames import Frame, Opcode
from websockets.protocol import CONNECTING, OPEN
from websockets.uri import parse_uri

from vizd.client.follower import ConnectionEnded
from vizd.client.handshake import CLOSE_WITHIN_S, MAX_MESSAGE_BYTES, MAX_WAITING_MESSAGES, end_of

__all__ = ["WebSocket", "why_not"]

SILENCE_S = 60.0
"""The daemon sends a ping every 20 s. A connection without data for this time is closed."""


class WebSocket(Protocol, TimeoutMixin):
    """A ``follower.Connection``.

    :ivar opened: fires when the handshake is complete or has failed.
    """

    transport: Any

    def __init__(self, url: str, headers: dict[str, str]) -> None:
        """
        :param url: ``ws:`` or ``wss:``, with the query.
        :param headers: additional headers for the handshake.
        """
        self.opened: Deferred[None] = Deferred()
        self._websocket = ClientProtocol(parse_uri(url), max_size=MAX_MESSAGE_BYTES)
        self._request = self._websocket.connect()
        self._request.headers.update(headers)
        self._fragments: list[Frame] = []
        self._messages: deque[str | bytes] = deque()
        self._reader: Deferred[None] | None = None
        self._disconnected: Deferred[None] = Deferred()
        self._is_closing = False
        self._is_lost = False

    # Called by the reactor.

    def connectionMade(self) -> None:
        self.setTimeout(SILENCE_S)
        self._websocket.send_request(self._request)
        self._send_pending()

    def dataReceived(self, data: bytes) -> None:
        if not self._is_closing:  # Further data does not extend ``CLOSE_WITHIN_S``.
            self.resetTimeout()
        self._websocket.receive_data(data)
        self._process_received()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.setTimeout(None)
        self._is_lost = True
        if not self.opened.called and not reason.check(ConnectionDone):
            self.opened.errback(_opening_error(reason.value))
        self._websocket.receive_eof()
        self._process_received()
        self._disconnected.callback(None)
        self._wake_reader()

    def timeoutConnection(self) -> None:
        self.transport.abortConnection()

    # Received data and data to send.

    def _process_received(self) -> None:
        for event in self._websocket.events_received():
            if isinstance(event, Frame):
                self._process_frame(event)
        if not self.opened.called:
            if self._websocket.handshake_exc is not None:
                self.opened.errback(self._websocket.handshake_exc)
            elif self._websocket.state is not CONNECTING:  # A close frame can arrive together with the handshake.
                self.opened.callback(None)
        self._send_pending()

    def _process_frame(self, frame: Frame) -> None:
        if self._is_closing or frame.opcode not in (Opcode.TEXT, Opcode.BINARY, Opcode.CONT):
            return
        self._fragments.append(frame)
        if not frame.fin:
            return
        whole = b"".join(piece.data for piece in self._fragments)
        self._messages.append(whole.decode() if self._fragments[0].opcode is Opcode.TEXT else whole)
        self._fragments = []
        if len(self._messages) >= MAX_WAITING_MESSAGES and not self._is_lost:
            self.transport.pauseProducing()
            self.setTimeout(None)  # No data arrives because this side has stopped reading.
        self._wake_reader()

    def _send_pending(self) -> None:
        for data in self._websocket.data_to_send():
            if self._is_lost:
                continue
            if data:
                self.transport.write(data)
            else:
                self.transport.loseWriteConnection()

    def _wake_reader(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            reader.callback(None)

    # Called by ``Follower``.

    async def receive(self) -> str | bytes:
        while not self._messages:
            if self._is_lost:
                raise ConnectionEnded(end_of(self._websocket.close_code, self._websocket.close_reason))
            self._reader = Deferred()
            await self._reader
        message = self._messages.popleft()
        if len(self._messages) == MAX_WAITING_MESSAGES // 2 and not self._is_lost:
            self.transport.resumeProducing()
            self.setTimeout(SILENCE_S)
        return message

    async def send(self, message: bytes) -> None:
        if self._is_lost or self._websocket.state is not OPEN:
            raise ConnectionEnded(end_of(self._websocket.close_code, self._websocket.close_reason))
        self._websocket.send_binary(message)
        self._send_pending()

    async def close(self) -> None:
        """Close the connection. Messages that are not received yet are dropped."""
        self._is_closing = True
        self._messages.clear()
        if self._is_lost:
            return
        self.transport.resumeProducing()  # The daemon's answer arrives after all data that it has sent.
        if self._websocket.state is OPEN:
            self._websocket.send_close(1000)
            self._send_pending()
            self.setTimeout(CLOSE_WITHIN_S)
        else:
            self.transport.abortConnection()
        await self._disconnected


def _opening_error(error: BaseException | None) -> OSError:
    """Return the error for a connection that was lost before it was open."""
    text = why_not(error)
    if isinstance(error, SSL.Error):
        is_untrusted = "certificate verify failed" in text
        return ssl.SSLCertVerificationError(1, text) if is_untrusted else ssl.SSLError(1, text)
    if isinstance(error, ConnectionClosed | OSError):
        return OSError(text)
    # The connection is closed with an error of ``service_identity`` if the certificate has another name.
    return ssl.SSLCertVerificationError(1, f"certificate verify failed: it is not valid for this host ({text})")


def why_not(error: BaseException | None) -> str:
    """Return the text of a connection error. OpenSSL's errors are lists of triples."""
    if isinstance(error, SSL.Error) and error.args and error.args[0]:
        return f"TLS: {error.args[0][-1][-1]}"
    if isinstance(error, ConnectError) and error.osError is not None:
        return os.strerror(error.osError) if isinstance(error.osError, int) else str(error.osError)
    return "the server closed the connection" if isinstance(error, ConnectionDone) else str(error)
