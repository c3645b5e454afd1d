"""The live stream of a daemon for Twisted. ``vizd.client.subscriber`` is the same for asyncio.

    async def watch(reactor):
        async with TxSubscriber(reactor, "http://127.0.0.1:9090", Subscription(types=["raft"])) as stream:
            async for message in stream:
                ...

    task.react(lambda reactor: ensureDeferred(watch(reactor)))

``Follower`` describes the methods, and what happens when the connection is lost.
"""

from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from OpenSSL.crypto import FILETYPE_PEM, X509, load_certificate
from twisted.internet.defer import Deferred
from twisted.internet.endpoints import wrapClientTLS
from twisted.internet.error import ConnectError
from twisted.internet.protocol import Factory
from twisted.python.failure import Failure
from websockets.exceptions import InvalidHandshake

from vizd.client.credentials import read_authorities
from vizd.client.follower import Follower
from vizd.client.tx.connection import WebSocket, connection_error_text
from vizd.client.websocket_connection import Connection, handshake_error
from vizd.util.tcp_client import connect_to_host
from vizd.util.tls_client import TlsClient

__all__ = ["TxSubscriber"]

_DEFAULT_PORTS = {"http": 80, "https": 443}
_END_OF_CERTIFICATE = b"-----END CERTIFICATE-----"


class TxSubscriber(Follower):
    """A ``Follower`` for Twisted."""

    def __init__(self, reactor: Any, url: str, *arguments: Any, **options: Any) -> None:
        """
        :param reactor: provides IReactorTCP, IReactorTime and IReactorPluggableNameResolver.
        :param url: such as ``http://127.0.0.1:9090``.
        :param arguments: the ``Subscription``, if there is one.
        :param options: the keyword arguments of ``Follower``, such as ``token``.
        :raises ValueError: ``url`` or ``ca`` is invalid.
        """
        super().__init__(url, *arguments, **options)
        self._reactor = reactor
        self._retry_wait: Deferred[None] | None = None

    async def _open_connection(self, query: str, headers: dict[str, str]) -> Connection:
        try:
            websocket = await self._connect_websocket(query, headers)
            await self._wait_until_open(websocket)
        except ConnectError as error:
            # ``handshake_error`` knows the errors of asyncio, and not those of Twisted.
            cause = OSError(connection_error_text(error))
            raise handshake_error(self._address, cause, self._timeout_s) from None
        except (InvalidHandshake, OSError) as error:  # TimeoutError and DNSLookupError are subclasses of OSError.
            raise handshake_error(self._address, error, self._timeout_s) from None
        return websocket

    async def _connect_websocket(self, query: str, headers: dict[str, str]) -> WebSocket:
        """Return a WebSocket whose TCP connection is made, and whose handshake has started."""
        url = urlsplit(self._address.url)
        host = url.hostname or ""
        port = url.port or _DEFAULT_PORTS[url.scheme]
        tls = None
        if url.scheme == "https":
            tls = TlsClient(host, _load_authorities(self._address.ca))
        websocket = WebSocket(f"{self._address.websocket_url}?{query}", headers, tls)
        factory = Factory.forProtocol(lambda: websocket)

        async def connect(endpoint: Any) -> None:
            """Connect to one of the addresses of the host."""
            if tls is not None:
                endpoint = wrapClientTLS(tls, endpoint)
            await endpoint.connect(factory)

        await connect_to_host(self._reactor, host, port, self._timeout_s, connect)
        return websocket

    async def _wait_until_open(self, websocket: WebSocket) -> None:
        """Wait for the end of the handshake. Abort the connection if it fails, or if the wait is cancelled."""
        websocket.opened.addTimeout(self._timeout_s, self._reactor, onTimeoutCancel=_builtin_timeout)
        try:
            await websocket.opened
        except BaseException:
            websocket.transport.abortConnection()
            raise

    async def _wait_for_retry(self, seconds: float) -> None:
        self._retry_wait = Deferred()
        timer = self._reactor.callLater(seconds, self._end_wait)
        try:
            await self._retry_wait
        finally:
            if timer.active():
                timer.cancel()

    def _end_wait(self) -> None:
        if self._retry_wait is not None and not self._retry_wait.called:
            self._retry_wait.callback(None)


def _builtin_timeout(_result: object, _timeout_s: float) -> Failure:
    """Return Python's ``TimeoutError``, which ``handshake_error`` knows, in place of Twisted's own."""
    return Failure(TimeoutError())


def _load_authorities(ca: str | Path | None) -> list[X509] | None:
    """Return the certificates in a PEM file; ``None`` without a file."""
    # As in ``Address.tls``, an empty string names no file.
    if not ca:
        return None
    # pyOpenSSL reads only the first certificate of a text.
    *blocks, _after_last = read_authorities(ca).encode().split(_END_OF_CERTIFICATE)
    return [load_certificate(FILETYPE_PEM, block + _END_OF_CERTIFICATE) for block in blocks]
