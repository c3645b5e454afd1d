"""TLS for the HTTP port: a certificate that can be replaced while the daemon runs, and a limit for handshakes."""

from collections import Counter
from pathlib import Path
from typing import Any

from OpenSSL import SSL
from twisted.internet.interfaces import IOpenSSLServerConnectionCreator, IReactorTime
from twisted.internet.protocol import connectionDone
from twisted.logger import Logger
from twisted.protocols.tls import BufferingTLSTransport, TLSMemoryBIOFactory, TLSMemoryBIOProtocol
from twisted.python.failure import Failure
from twisted.web.server import Site
from zope.interface import implementer

from vizd.access.certificates import read_certificates, read_key, use_chain
from vizd.util.debug_lines import DEBUG_FILTER
from vizd.web.log_text import host_of
from vizd.web.scheduling import IterationLimit

__all__ = ["TlsConnectionCreator", "tls_site"]

_logger = Logger("vizd.site", observer=DEBUG_FILTER)

HANDSHAKES_PER_ITERATION = 4
"""How many handshakes advance in one reactor iteration. With an RSA key of 2048 bits, each takes about 1 ms."""
_TLS_1_2_CIPHERS = b"ECDHE+AESGCM:ECDHE+CHACHA20"
"""Only ciphers with forward secrecy and authenticated encryption; TLS 1.3 has no others."""


@implementer(IOpenSSLServerConnectionCreator)
class TlsConnectionCreator:
    """Creates TLS connections with one certificate and without callbacks into Python.

    Twisted's ``CertificateOptions`` sets a callback for ALPN. It needs memory that is both writable and executable,
    which a hardened service may not have. Without ALPN all clients use HTTP/1.1, the only version that the daemon
    supports.
    """

    def __init__(self, cert: Path, key: Path) -> None:
        """Read the first certificate with ``load``, which describes the parameters and errors."""
        self.load(cert, key)

    def load(self, cert: Path, key: Path) -> None:
        """Read both files, and use them for all later connections.

        :param cert: the daemon's certificate, followed by those of the CAs, in PEM format.
        :param key: its private key, in PEM format.
        :raises ValueError: a file cannot be used. The previous certificate then stays in use.
        """
        context = SSL.Context(SSL.TLS_SERVER_METHOD)
        context.set_min_proto_version(SSL.TLS1_2_VERSION)
        context.set_options(SSL.OP_NO_COMPRESSION | SSL.OP_NO_RENEGOTIATION)
        # Session tickets arrive while the client writes its request. Clients that read in another thread, such as
        # ``websockets.sync``, then sometimes lose the request. In TLS 1.3, OpenSSL before 4.1 sends them anyway.
        context.set_options(SSL.OP_NO_TICKET)
        # An idle connection keeps no buffer.
        context.set_mode(SSL.MODE_RELEASE_BUFFERS)
        context.set_session_cache_mode(SSL.SESS_CACHE_OFF)
        context.set_cipher_list(_TLS_1_2_CIPHERS)
        use_chain(context, read_certificates(cert), read_key(key))
        self._context = context

    def serverConnectionForTLS(self, protocol: TLSMemoryBIOProtocol) -> SSL.Connection:
        return SSL.Connection(self._context, None)


class _Transport(BufferingTLSTransport):
    """Limits the TLS handshakes in a reactor iteration, because a thousand at once would delay all clients."""

    factory: Any
    transport: Any
    _is_waiting_for_handshake = False
    _is_new = True
    _pending_data = b""

    def dataReceived(self, data: bytes) -> None:
        if self._handshakeDone:
            super().dataReceived(data)
            return
        if self._is_new:
            self._is_new = False
            self.factory.wrappedFactory.report_grpc_client(data, self.transport.getPeer())
        self._pending_data += data
        if not self._is_waiting_for_handshake:
            self._is_waiting_for_handshake = True
            # Nothing is read while it waits, so the pending data cannot grow.
            self.transport.pauseProducing()
            self.factory.handshake_limit.call_when_allowed(self._continue_handshake)

    def _continue_handshake(self) -> None:
        self._is_waiting_for_handshake = False
        data = self._pending_data
        self._pending_data = b""
        # The client may have disconnected while it waited.
        if self.connected:
            self.transport.resumeProducing()
            super().dataReceived(data)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        if not self._handshakeDone:
            self.factory.refusals["tls"] += 1
            client = host_of(self.transport.getPeer())
            why = self._reason or reason
            _logger.debug("no TLS handshake with {client}: {why}", client=client, why=why.value)
        super().connectionLost(reason)


class _Factory(TLSMemoryBIOFactory):
    """Twisted's TLS factory, with what all ``_Transport`` objects share."""

    protocol = _Transport
    handshake_limit: IterationLimit
    refusals: Counter[str]


def tls_site(
    site: Site, connections: TlsConnectionCreator, refusals: Counter[str], reactor: IReactorTime
) -> TLSMemoryBIOFactory:
    """Return a factory that serves ``site`` over TLS 1.2 and 1.3.

    :param refusals: by reason; counts failed handshakes.
    """
    factory = _Factory(connections, isClient=False, wrappedFactory=site, clock=reactor)
    factory.handshake_limit = IterationLimit(HANDSHAKES_PER_ITERATION, reactor)
    factory.refusals = refusals
    return factory
