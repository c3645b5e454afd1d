"""TLS settings of the gRPC port, and the check of the name in a node's certificate."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import grpc

from vizd.access.certificates import certificates_pem, key_pem
from vizd.ingest.registry import StreamError

__all__ = ["ServerTls", "check_certificate_name"]


@dataclass(frozen=True, slots=True)
class ServerTls:
    """Certificates and key in PEM, read when the daemon starts. New files need a restart.

    :ivar client_ca: nodes must send a certificate that one of these CAs has signed; ``None``: they need no certificate.
    """

    cert: bytes
    key: bytes = field(repr=False)
    client_ca: bytes | None = None

    @classmethod
    def read(cls, cert: Path, key: Path, client_ca: Path | None) -> "ServerTls":
        """Read the files.

        :raises ValueError: one of them cannot be read.
        """
        return cls(certificates_pem(cert), key_pem(key), certificates_pem(client_ca) if client_ca else None)

    def client_credentials(self) -> grpc.ChannelCredentials:
        """Return credentials for a client that trusts only this certificate, whichever CA has signed it."""
        return grpc.ssl_channel_credentials(self.cert)

    def server_credentials(self) -> grpc.ServerCredentials:
        """Return credentials for a port. gRPC accepts TLS 1.2 and 1.3 only."""
        return grpc.ssl_server_credentials([(self.key, self.cert)], self.client_ca, self.client_ca is not None)


def check_certificate_name(auth_context: Mapping[str, Sequence[bytes]], node_name: str) -> None:
    """Check that a node's certificate is for its name: a DNS name or, if there is none, the common name.

    The names must be equal. Wildcards are not expanded.

    :param auth_context: the authentication context of the call.
    :raises StreamError: PERMISSION_DENIED, with the names of both.
    """
    names = auth_context.get("peer_dns") or auth_context.get("x509_common_name") or []
    if node_name.encode() not in names:
        listed = ", ".join(repr(name.decode(errors="replace")[:80]) for name in names[:4]) or "no name"
        raise StreamError(
            "PERMISSION_DENIED",
            f"node_name is {node_name[:80]!r}, but the certificate contains {listed}: they must match",
        )
