"""TLS settings of the gRPC port, and the check of the name in a node's certificate."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import grpc

from vizd.access.certificates import certificates_pem, key_pem
from vizd.ingest.errors import CallError

__all__ = ["ServerTls", "check_certificate_name"]

_MAX_LISTED_NAMES = 4
"""An error message lists at most this many names of a certificate, because gRPC limits the size of a status."""
_MAX_NAME_CHARACTERS = 80
"""It repeats at most this much of each name, for the same reason."""


class ServerTls:
    """The certificates and the private key of the port, all in PEM. They can be renewed while the port is open.

    :ivar cert: the chain of certificates in use, which starts with the daemon's own.
    :ivar client_ca: nodes must send a certificate that one of these CAs has signed; ``None``: they need no certificate.
        Other CAs can be assigned, and apply to later connections.
    """

    def __init__(self, cert: bytes, key: bytes, client_ca: bytes | None = None) -> None:
        self.client_ca = client_ca
        self.renew(cert, key)

    def renew(self, cert: bytes, key: bytes) -> None:
        """Use another certificate for all later connections."""
        self.cert = cert
        # One value, so that a thread of gRPC never reads the new key with the old certificate.
        self._key_and_cert = (key, cert)

    @classmethod
    def read(cls, cert: Path, key: Path, client_ca: Path | None) -> ServerTls:
        """Return the settings in these PEM files.

        :raises ValueError: one of them cannot be read, or has the wrong content.
        """
        return cls(
            cert=certificates_pem(cert),
            key=key_pem(key),
            client_ca=certificates_pem(client_ca) if client_ca else None,
        )

    def client_credentials(self) -> grpc.ChannelCredentials:
        """Return credentials for a client that trusts only this certificate, whichever CA has signed it."""
        return grpc.ssl_channel_credentials(self.cert)

    def server_credentials(self) -> grpc.ServerCredentials:
        """Return credentials for one listening address. Each needs its own, to be told of a renewal."""
        served = (self._key_and_cert, self.client_ca)

        def fetch_renewed() -> grpc.ServerCertificateConfiguration | None:
            """gRPC calls this before each handshake. ``None`` tells it to keep its certificate."""
            nonlocal served
            current = (self._key_and_cert, self.client_ca)
            if served == current:
                return None
            served = current
            return _configuration(*served)

        initial = _configuration(*served)
        return grpc.dynamic_ssl_server_credentials(
            initial, fetch_renewed, require_client_authentication=self.client_ca is not None
        )


def _configuration(key_and_cert: tuple[bytes, bytes], client_ca: bytes | None) -> grpc.ServerCertificateConfiguration:
    return grpc.ssl_server_certificate_configuration([key_and_cert], client_ca)


def check_certificate_name(auth_context: Mapping[str, Sequence[bytes]], node_name: str) -> None:
    """Check that a node's certificate is for its name: a DNS name or, if there is none, the common name.

    The names must be equal. Wildcards are not expanded.

    :param auth_context: the authentication context of the call.
    :raises CallError: PERMISSION_DENIED, if no name of the certificate is ``node_name``.
    """
    names = auth_context.get("peer_dns") or auth_context.get("x509_common_name") or []
    if node_name.encode() in names:
        return
    quoted_names = [_quote(name.decode(errors="replace")) for name in names[:_MAX_LISTED_NAMES]]
    listed = ", ".join(quoted_names) or "no name"
    raise CallError(
        "PERMISSION_DENIED",
        f"node_name is {_quote(node_name)}, but the certificate contains {listed}: they must match",
    )


def _quote(name: str) -> str:
    return repr(name[:_MAX_NAME_CHARACTERS])
