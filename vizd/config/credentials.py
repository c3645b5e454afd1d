"""The tokens, certificates and keys of the daemon, read once when the process starts."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cryptography import x509
from OpenSSL.crypto import X509

from vizd.access.certificates import host_name_of, read_certificates
from vizd.access.tokens import TokenFile
from vizd.config.options import Config
from vizd.ingest.tls import ServerTls
from vizd.web.tls import TlsConnectionCreator

if TYPE_CHECKING:  # Only a daemon with --notify-file loads Apprise.
    from vizd.notify.receivers import Receiver

__all__ = ["Credentials", "PublisherAccess"]


@dataclass(frozen=True, slots=True)
class PublisherAccess:
    """What a publisher needs to connect to this daemon.

    :ivar tokens: the tokens for publishers.
    :ivar tls: the TLS settings of the gRPC port.
    """

    tokens: TokenFile | None = None
    tls: ServerTls | None = None

    def publisher_arguments(self) -> dict[str, Any]:
        """Return the arguments for a publisher."""
        token = self.tokens.issue_token() if self.tokens else None
        if self.tls is None:
            return {"token": token, "credentials": None, "tls_name": None}
        tls_name = host_name_of(x509.load_pem_x509_certificate(self.tls.cert))
        return {"token": token, "credentials": self.tls.client_credentials(), "tls_name": tls_name}


@dataclass(frozen=True, slots=True)
class Credentials:
    """The credentials of a process until it ends.

    A daemon that is created anew in this process (see ``daemon.shared_log``) uses them again: by then the files may be
    partly changed, or the process may have lost the right to read them. Only token files and the daemon's certificate
    are read again when they change.

    :ivar viewers: the tokens for HTTP; ``None``: no token is needed.
    :ivar publishers: the tokens for gRPC; ``None``: no token is needed.
    :ivar grpc: TLS settings of the gRPC port; ``None``: no TLS.
    :ivar http: TLS settings of the HTTP port; ``None``: no TLS.
    :ivar redis_ca: CA certificates for Redis; ``None``: those that the machine trusts.
    :ivar warnings: see ``Config.warnings``.
    :ivar grpc_problem: see ``Config.grpc_problem``.
    :ivar receivers: those of notifications.
    """

    viewers: TokenFile | None
    publishers: TokenFile | None
    grpc: ServerTls | None
    http: TlsConnectionCreator | None
    redis_ca: Sequence[X509] | None
    warnings: Sequence[str]
    grpc_problem: str | None
    receivers: Sequence["Receiver"] = ()

    @classmethod
    def read(cls, config: Config) -> "Credentials":
        """Read the files that ``config`` names.

        :raises ValueError: a file has become invalid since ``config`` was read; the message names it.
        """
        viewers = _read_tokens(config.token_file)
        publishers = viewers
        if config.publish_token_file != config.token_file:
            publishers = _read_tokens(config.publish_token_file)
        grpc = http = None
        if config.tls_cert and config.tls_key:
            with _naming(config.tls_cert, config.tls_key, config.tls_client_ca):
                grpc = ServerTls.read(config.tls_cert, config.tls_key, config.tls_client_ca)
                http = TlsConnectionCreator(config.tls_cert, config.tls_key)
        redis_ca = None
        if config.redis_ca:
            with _naming(config.redis_ca):
                redis_ca = [X509.from_cryptography(each) for each in read_certificates(config.redis_ca)]
        receivers = []
        if config.notify_file:
            from vizd.notify.receivers import read_receivers

            with _naming(config.notify_file):
                receivers = read_receivers(config.notify_file, config.cluster_name or "")
        return cls(viewers, publishers, grpc, http, redis_ca, config.warnings(), config.grpc_problem(), receivers)

    def publisher_access(self) -> PublisherAccess:
        """Return the credentials for a publisher in this process."""
        return PublisherAccess(self.publishers, self.grpc)


def _read_tokens(path: Path | None) -> TokenFile | None:
    if path is None:
        return None
    with _naming(path):
        return TokenFile(path)


@contextmanager
def _naming(*paths: Path | None) -> Iterator[None]:
    """Add the names of the files to a ``ValueError`` in the body."""
    try:
        yield
    except ValueError as why:
        raise ValueError(f"{' or '.join(str(path) for path in paths if path)}: {why}") from None
