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

from OpenSSL import SSL
from OpenSSL.crypto import X509
from service_identity import CertificateError, VerificationError
from service_identity.cryptography import verify_certificate_hostname, verify_certificate_ip_address
from twisted.internet import ssl
from twisted.internet.abstract import isIPAddress, isIPv6Address
from twisted.internet.defer import Deferred
from twisted.internet.endpoints import wrapClientTLS
from twisted.internet.error import ConnectError
from twisted.internet.interfaces import IOpenSSLClientConnectionCreator
from twisted.internet.protocol import Factory
from twisted.protocols.tls import TLSMemoryBIOProtocol
from twisted.python.failure import Failure
from websockets.exceptions import InvalidHandshake
from zope.interface import implementer

from vizd.client.address import Address
from vizd.client.credentials import read_authorities
from vizd.client.follower import Connection, Follower
from vizd.client.handshake import not_connected
from vizd.client.tx.connection import WebSocket, why_not
from vizd.util.tcp_client import connect_to_host

__all__ = ["TxSubscriber"]


class TxSubscriber(Follower):
    """A ``Follower`` for Twisted."""

    def __init__(self, reactor: Any, url: str, *arguments: Any, **options: Any) -> None:
        """
        :param reactor: provides IReactorTCP, IReactorTime and IReactorPluggableNameResolver.
        :param arguments: see ``Follower``, also for the options.
        :raises ValueError: ``url`` or ``ca`` is invalid.
        """
        super().__init__(url, *arguments, **options)
        self._reactor = reactor
        self._retry_wait: Deferred[None] | None = None

    async def _open_connection(self, query: str, headers: dict[str, str]) -> Connection:
        connection = WebSocket(f"{self._address.websocket_url}?{query}", headers)
        factory = Factory.forProtocol(lambda: connection)
        try:
            await _connect(self._reactor, self._address, self._timeout_s, factory)
            connection.opened.addTimeout(self._timeout_s, self._reactor, lambda *_: Failure(TimeoutError()))
            try:
                await connection.opened
            except BaseException:
                connection.transport.abortConnection()
                raise
        except ConnectError as error:
            raise not_connected(self._address, OSError(why_not(error)), self._timeout_s) from None
        except (InvalidHandshake, OSError) as error:  # TimeoutError and DNSLookupError are subclasses of OSError.
            raise not_connected(self._address, error, self._timeout_s) from None
        return connection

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


async def _connect(reactor: Any, address: Address, timeout_s: float, factory: Any) -> None:
    parts = urlsplit(address.url)
    host = parts.hostname or ""
    tls = _Tls(host, address.ca) if parts.scheme == "https" else None

    async def attempt(endpoint: Any) -> None:
        await (wrapClientTLS(tls, endpoint) if tls else endpoint).connect(factory)

    await connect_to_host(reactor, host, parts.port or (443 if tls else 80), timeout_s, attempt)


@implementer(IOpenSSLClientConnectionCreator)
class _Tls:
    """Makes TLS connections to one host. Twisted's ``optionsForClientTLS`` refuses names with ``_``."""

    def __init__(self, host: str, ca: Path | None) -> None:
        """:param ca: a file with the trusted authorities; ``None``: those that the machine trusts."""
        self._host = host
        self._is_address = isIPAddress(host) or isIPv6Address(host)
        trust: Any = ssl.platformTrust()
        if ca is not None:
            trust = ssl.trustRootFromCertificates(
                [ssl.Certificate.loadPEM(each) for each in _certificates(read_authorities(ca).encode())]
            )
        self._context = ssl.CertificateOptions(trustRoot=trust).getContext()

    def clientConnectionForTLS(self, protocol: TLSMemoryBIOProtocol) -> SSL.Connection:

        def verify(_connection: object, certificate: X509, _error: int, depth: int, is_trusted: int) -> bool:
            if is_trusted and depth == 0:
                check = verify_certificate_ip_address if self._is_address else verify_certificate_hostname
                try:
                    check(certificate.to_cryptography(), self._host)
                except (CertificateError, VerificationError, ValueError):
                    protocol.failVerification(Failure())
                    return False
            return bool(is_trusted)

        connection = SSL.Connection(self._context, None)
        connection.set_verify(SSL.VERIFY_PEER, verify)
        if not self._is_address:
            connection.set_tlsext_host_name(self._host.encode("idna"))
        return connection


def _certificates(pem: bytes) -> list[bytes]:
    end = b"-----END CERTIFICATE-----"
    return [each + end for each in pem.split(end)[:-1]]
