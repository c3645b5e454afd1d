"""The client side of TLS for Twisted, for connections to Redis and to a daemon.

Twisted's ``optionsForClientTLS`` is not used for two reasons. It refuses names with ``_``, which services of Docker
Compose often have. And it makes OpenSSL call back into Python. That needs memory which is both writable and
executable, and a hardened service may not have any.
"""

import ipaddress
import os
import re
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from OpenSSL import SSL, crypto
from OpenSSL.crypto import X509
from service_identity import CertificateError, VerificationError
from service_identity.pyopenssl import verify_hostname, verify_ip_address
from twisted.internet.interfaces import IOpenSSLClientConnectionCreator
from twisted.protocols.tls import TLSMemoryBIOProtocol
from zope.interface import implementer

__all__ = ["AddCertificate", "TlsClient", "read_default_authorities"]

AddCertificate = Callable[[SSL.Context], None]
"""Gives a context the certificate of the client."""
_PEM_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


@implementer(IOpenSSLClientConnectionCreator)
class TlsClient:
    """Makes one TLS connection, as the first argument of ``wrapClientTLS``.

    The handshake only proves that a trusted authority has signed the server's certificate. The caller must then call
    ``check_host``, before it sends any data.
    """

    def __init__(
        self, host: str, authorities: Sequence[X509] | None, add_certificate: AddCertificate | None = None
    ) -> None:
        """
        :param host: the name or the IP address that the server's certificate must have.
        :param authorities: the trusted certificates; ``None``: OpenSSL's defaults.
        """
        self.host = host
        self._context = _verifying_context(authorities)
        if add_certificate is not None:
            add_certificate(self._context)
        self._connection: SSL.Connection | None = None

    def clientConnectionForTLS(self, protocol: TLSMemoryBIOProtocol) -> SSL.Connection:
        """Create the connection, and keep it for ``check_host``. Twisted calls this."""
        self._connection = SSL.Connection(self._context, None)
        # RFC 6066 allows no IP address as the name of a server.
        if not _is_ip_address(self.host):
            self._connection.set_tlsext_host_name(self.host.encode("idna"))
        return self._connection

    def check_host(self) -> None:
        """Check that the server's certificate is for the host. The handshake must be complete.

        :raises ValueError: the certificate is for another host.
        """
        assert self._connection is not None  # noqa: S101 -- the handshake is complete
        verify = verify_ip_address if _is_ip_address(self.host) else verify_hostname
        try:
            verify(self._connection, self.host)
        except VerificationError, CertificateError:
            raise ValueError(f"the certificate is not valid for {self.host!r}") from None


def read_default_authorities() -> list[X509]:
    """Return the default CAs of Python's OpenSSL, or of its variables. As there, what can't be read is left out."""
    paths = ssl.get_default_verify_paths()
    files = [Path(paths.cafile)] if paths.cafile else []
    # Not ``paths.capath``, which is ``None`` if the variable has a list of directories.
    directories = os.environ.get(paths.openssl_capath_env, paths.openssl_capath).split(os.pathsep)
    for directory in filter(None, directories):
        # OpenSSL uses only the files that are named after a hash, such as 4042bcee.0.
        files += Path(directory).glob("*.[0-9]")
    blocks: set[bytes] = set()
    for file in files:
        with suppress(OSError):
            blocks.update(_PEM_CERTIFICATE.findall(file.read_bytes()))
    authorities = []
    for block in blocks:
        with suppress(crypto.Error):
            authorities.append(crypto.load_certificate(crypto.FILETYPE_PEM, block))
    return authorities


def _verifying_context(authorities: Sequence[X509] | None) -> SSL.Context:
    context = SSL.Context(SSL.TLS_CLIENT_METHOD)
    context.set_min_proto_version(SSL.TLS1_2_VERSION)
    context.set_verify(SSL.VERIFY_PEER)
    if authorities is None:
        context.set_default_verify_paths()
        return context
    store = context.get_cert_store()
    assert store is not None  # noqa: S101 -- a new context has one
    for certificate in authorities:
        store.add_cert(certificate)
    return context


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
