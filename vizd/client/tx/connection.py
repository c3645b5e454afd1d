"""The WebSocket connection of ``TxSubscriber``.

It joins a Twisted transport to the sans-I/O protocol of ``websockets``, which turns bytes into frames and back.
"""

import os
import ssl
from collections import deque
from typing import Any

from OpenSSL import SSL
from twisted.internet.defer import Deferred
from twisted.internet.error import ConnectError, ConnectionDone
from twisted.internet.interfaces import IHandshakeListener
from twisted.internet.protocol import Protocol, connectionDone
from twisted.protocols.policies import TimeoutMixin
from twisted.python.failure import Failure
from websockets.client import ClientProtocol
from websockets.frames import CloseCode, Frame, Opcode
from websockets.protocol import CONNECTING, OPEN
from websockets.uri import parse_uri
from zope.interface import implementer

from vizd.client.websocket_connection import (
    CLOSE_WITHIN_S,
    MAX_MESSAGE_BYTES,
    MAX_WAITING_MESSAGES,
    ConnectionEnded,
    close_text,
)
from vizd.util.tls_client import TlsClient

__all__ = ["WebSocket", "connection_error_text"]

SILENCE_S = 60.0
"""A connection without data for this time is lost: it has missed about three pings of the daemon."""
_DATA_OPCODES = (Opcode.TEXT, Opcode.BINARY, Opcode.CONT)
_HOSTNAME_MISMATCH = 62
"""OpenSSL's code for a certificate of another host, ``X509_V_ERR_HOSTNAME_MISMATCH``."""


@implementer(IHandshakeListener)
class WebSocket(Protocol, TimeoutMixin):
    """A ``vizd.client.websocket_connection.Connection`` for Twisted.

    One timeout aborts it: after ``SILENCE_S`` without data, or ``CLOSE_WITHIN_S`` after it has started to close.

    :ivar opened: fires when the WebSocket handshake is complete or has failed.
    """

    transport: Any

    def __init__(self, url: str, headers: dict[str, str], tls: TlsClient | None = None) -> None:
        """
        :param url: ``ws:`` or ``wss:``, with the query.
        :param headers: additional headers for the handshake.
        :param tls: checks the server's certificate, if the transport has TLS.
        """
        self.opened: Deferred[None] = Deferred()
        self._tls = tls
        self._websocket = ClientProtocol(parse_uri(url), max_size=MAX_MESSAGE_BYTES)
        self._request = self._websocket.connect()
        self._request.headers.update(headers)
        self._fragments: list[Frame] = []
        """The frames of the message that is arriving."""
        self._messages: deque[str | bytes] = deque()
        """Complete messages that wait for ``receive``."""
        self._reader: Deferred[None] | None = None
        """What ``receive`` waits for while there is no message."""
        self._disconnected: Deferred[None] = Deferred()
        self._is_closing = False
        self._is_lost = False

    # Called by the reactor.

    def connectionMade(self) -> None:
        self.setTimeout(SILENCE_S)
        # The request has the token, so with TLS it waits until the server's name is checked.
        if self._tls is None:
            self._send_request()

    def handshakeCompleted(self) -> None:
        """Check the server's name after the handshake of TLS, and then start that of WebSocket."""
        if self._tls is None:
            return
        try:
            self._tls.check_host()
        except ValueError:
            self.opened.errback(_wrong_host_error(self._tls.host))
            self.transport.abortConnection()
        else:
            self._send_request()

    def dataReceived(self, data: bytes) -> None:
        # While the connection closes, further data must not extend ``CLOSE_WITHIN_S``.
        if not self._is_closing:
            self.resetTimeout()
        self._websocket.receive_data(data)
        self._process_received()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.setTimeout(None)
        self._is_lost = True
        # After an orderly end, ``websockets`` tells what was wrong with the server's answer.
        if not self.opened.called and not reason.check(ConnectionDone):
            self.opened.errback(_opening_error(reason.value))
        self._websocket.receive_eof()
        self._process_received()
        self._disconnected.callback(None)
        self._wake_reader()

    def timeoutConnection(self) -> None:
        self.transport.abortConnection()

    # Received data and data to send.

    def _send_request(self) -> None:
        self._websocket.send_request(self._request)
        self._send_pending()

    def _process_received(self) -> None:
        for event in self._websocket.events_received():
            if isinstance(event, Frame):
                self._process_frame(event)
        if not self.opened.called:
            self._check_handshake()
        self._send_pending()

    def _check_handshake(self) -> None:
        if self._websocket.handshake_exc is not None:
            self.opened.errback(self._websocket.handshake_exc)
        # The state need not be OPEN, because a close frame can arrive together with the handshake.
        elif self._websocket.state is not CONNECTING:
            self.opened.callback(None)

    def _process_frame(self, frame: Frame) -> None:
        if self._is_closing or frame.opcode not in _DATA_OPCODES:
            return
        self._fragments.append(frame)
        if not frame.fin:
            return
        try:
            self._messages.append(_join_fragments(self._fragments))
        except UnicodeDecodeError:
            self._fail(CloseCode.INVALID_DATA, "a text message is not UTF-8")
            return
        self._fragments = []
        if len(self._messages) >= MAX_WAITING_MESSAGES and not self._is_lost:
            self.transport.pauseProducing()
            # While this side does not read, silence says nothing about the daemon.
            self.setTimeout(None)
        self._wake_reader()

    def _fail(self, code: CloseCode, reason: str) -> None:
        """Close the connection after an invalid message, as RFC 6455 requires. Earlier messages can still be read."""
        self._is_closing = True
        self._websocket.fail(code, reason)
        self.setTimeout(CLOSE_WITHIN_S)

    def _send_pending(self) -> None:
        pending = self._websocket.data_to_send()
        if self._is_lost:
            return
        for data in pending:
            if data:
                self.transport.write(data)
            else:
                # With empty data, ``websockets`` asks to half-close the connection.
                self.transport.loseWriteConnection()

    def _wake_reader(self) -> None:
        reader = self._reader
        self._reader = None
        if reader is not None:
            reader.callback(None)

    def _ended(self) -> ConnectionEnded:
        return ConnectionEnded(close_text(self._websocket.close_code, self._websocket.close_reason))

    # Called by ``Follower``.

    async def receive(self) -> str | bytes:
        while not self._messages:
            if self._is_lost:
                raise self._ended()
            self._reader = Deferred()
            await self._reader
        message = self._messages.popleft()
        # ``_process_frame`` stops reading when the queue is full. Resuming a transport that reads has no effect.
        is_half_empty = len(self._messages) == MAX_WAITING_MESSAGES // 2
        if is_half_empty and not self._is_lost:
            self.transport.resumeProducing()
            # After an invalid message, the shorter ``CLOSE_WITHIN_S`` is already running.
            if not self._is_closing:
                self.setTimeout(SILENCE_S)
        return message

    async def send(self, message: bytes) -> None:
        if self._is_lost or self._websocket.state is not OPEN:
            raise self._ended()
        self._websocket.send_binary(message)
        self._send_pending()

    async def close(self) -> None:
        """Close the connection. Messages that ``receive`` has not returned yet are dropped."""
        self._is_closing = True
        self._messages.clear()
        if self._is_lost:
            return
        # Reading must go on, because the daemon's close frame arrives after all other data that it has sent.
        self.transport.resumeProducing()
        if self._websocket.state is OPEN:
            self._websocket.send_close(CloseCode.NORMAL_CLOSURE)
            self._send_pending()
            self.setTimeout(CLOSE_WITHIN_S)
        else:
            self.transport.abortConnection()
        await self._disconnected


def _join_fragments(fragments: list[Frame]) -> str | bytes:
    """Return the message in these frames.

    :raises UnicodeDecodeError: it is a text message, and not valid UTF-8.
    """
    payload = b"".join(fragment.data for fragment in fragments)
    if fragments[0].opcode is Opcode.TEXT:
        return payload.decode()
    return payload


def _wrong_host_error(host: str) -> ssl.SSLCertVerificationError:
    """Return the error that asyncio would raise for a certificate of another host."""
    error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, "certificate verify failed")
    error.verify_code = _HOSTNAME_MISMATCH
    error.verify_message = f"it is not valid for this host ({host})"
    return error


def _opening_error(error: BaseException | None) -> OSError:
    """Return the error that asyncio would raise for a connection that was lost before it was open."""
    text = connection_error_text(error)
    if not isinstance(error, SSL.Error):
        return OSError(text)
    if "certificate verify failed" in text:
        return ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, text)
    return ssl.SSLError(ssl.SSL_ERROR_SSL, text)


def connection_error_text(error: BaseException | None) -> str:
    """Return a short text for an error of Twisted or of pyOpenSSL."""
    if isinstance(error, SSL.Error) and error.args and error.args[0]:
        # pyOpenSSL reports a list of (library, function, reason).
        *_, reason = error.args[0][-1]
        return f"TLS: {reason}"
    if isinstance(error, ConnectError) and isinstance(error.osError, int):
        return os.strerror(error.osError)
    if isinstance(error, ConnectError) and error.osError is not None:
        return str(error.osError)
    if isinstance(error, ConnectionDone):
        return "the server closed the connection"
    return str(error)
