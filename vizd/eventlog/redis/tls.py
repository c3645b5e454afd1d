"""TLS connections to Redis, with a check that the certificate is valid for the host."""

import ipaddress
from collections.abc import Sequence

from OpenSSL import SSL, crypto
from service_identity import CertificateError, VerificationError
from service_identity.pyopenssl import verify_hostname, verify_ip_address
from twisted.internet.interfaces import IOpenSSLClientConnectionCreator
from twisted.protocols.tls import TLSMemoryBIOProtocol
from zope.interface import implementer

__all__ = ["TlsToRedis"]


@implementer(IOpenSSLClientConnectionCreator)
class TlsToRedis:
    """Makes one connection. It has no callback into Python, see ``vizd.web.tls``, so the host is checked after the
    handshake.
    """

    def __init__(self, host: str, ca: Sequence[crypto.X509] | None) -> None:
        """
        :param host: a name or an IP address.
        :param ca: trusted certificates; ``None``: those that the machine trusts.
        """
        self._host = host
        self._context = SSL.Context(SSL.TLS_CLIENT_METHOD)
        self._context.set_min_proto_version(SSL.TLS1_2_VERSION)
        self._context.set_verify(SSL.VERIFY_PEER)
        if ca is None:
            self._context.set_default_verify_paths()
        else:
            trusted = self._context.get_cert_store()
            assert trusted is not None  # noqa: S101 -- of a new context
            for each in ca:
                trusted.add_cert(each)
        self._connection: SSL.Connection | None = None

    def clientConnectionForTLS(self, protocol: TLSMemoryBIOProtocol) -> SSL.Connection:
        """See ``IOpenSSLClientConnectionCreator``."""
        self._connection = SSL.Connection(self._context, None)
        if not self._is_address():
            self._connection.set_tlsext_host_name(self._host.encode("idna"))
        return self._connection

    def check_host(self) -> None:
        """Check the certificate. Call this after the handshake and before any data is sent.

        :raises ValueError: the certificate is for another host.
        """
        assert self._connection is not None  # noqa: S101
        verify = verify_ip_address if self._is_address() else verify_hostname
        try:
            verify(self._connection, self._host)
        except (VerificationError, CertificateError):
            raise ValueError(f"the certificate is not valid for {self._host!r}") from None

    def _is_address(self) -> bool:
        try:
            ipaddress.ip_address(self._host)
        except ValueError:
            return False
        return True
