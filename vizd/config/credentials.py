"""The tokens, certificates and keys of the daemon, read once when the process starts."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cryptography import x509
from OpenSSL.crypto import X509

from vizd.access.certificates import host_name_of, read_certificates
from vizd.access.client_certificate import ClientCertificate
from vizd.access.operators import OperatorFile
from vizd.access.reloader import Reloadable
from vizd.access.renewable import Renewable
from vizd.access.tokens import TokenFile
from vizd.config.options import Config
from vizd.config.port_certificates import ClientAuthorities, ServedCertificate
from vizd.config.setting_warnings import setting_warnings
from vizd.ingest.tls import ServerTls
from vizd.util.tls_client import read_default_authorities
from vizd.web.tls import TlsConnectionCreator

# Only a daemon with --notify-file loads Apprise.
if TYPE_CHECKING:
    from vizd.config.followed_receivers import ReceiversFile

__all__ = ["Credentials", "PublisherAccess"]


@dataclass(frozen=True, slots=True)
class PublisherAccess:
    """What a publisher in the daemon's own process, such as ``--demo``, needs to connect to the gRPC port.

    :ivar tokens: the tokens for publishers.
    :ivar tls: the TLS settings of the gRPC port.
    """

    tokens: TokenFile | None = None
    tls: ServerTls | None = None

    def publisher_arguments(self) -> dict[str, Any]:
        """Return the keyword arguments for a ``Publisher``, with a newly issued token."""
        token = self.tokens.issue_token() if self.tokens else None
        if self.tls is None:
            return {"token": token, "credentials": None, "tls_name": None}
        # The publisher connects to a local address, for which the certificate need not be valid.
        certificate = x509.load_pem_x509_certificate(self.tls.cert)
        tls_name = host_name_of(certificate)
        return {"token": token, "credentials": self.tls.client_credentials(), "tls_name": tls_name}


@dataclass(frozen=True, slots=True)
class Credentials:
    """The credentials of a process until it ends.

    A daemon that is created anew in this process (see ``daemon.shared_log``) uses them again: by then the files may be
    partly changed, or the process may have lost the right to read them. Only the ``reloaded_files`` are read again.

    :ivar viewers: the tokens for HTTP; ``None``: no token is needed.
    :ivar publishers: the tokens for gRPC; ``None``: no token is needed.
    :ivar grpc: TLS settings of the gRPC port; ``None``: no TLS.
    :ivar http: TLS settings of the HTTP port; ``None``: no TLS.
    :ivar redis_ca: CA certificates for Redis; ``None``: it has no TLS, or OpenSSL has to find those of the machine.
    :ivar warnings: the result of ``Config.warnings``. It is kept here, because that method reads the files, too.
    :ivar grpc_problem: the result of ``Config.grpc_problem``, for the same reason.
    :ivar receivers_files: have the receivers of notifications, whose URLs contain secrets.
    :ivar redis_certificate: ``None``: the daemon has no certificate for Redis.
    :ivar certificates: all that can be renewed.
    :ivar operators: the tokens for actions by HTTP; ``None``: actions are made by gRPC.
    """

    viewers: TokenFile | None
    publishers: TokenFile | None
    grpc: ServerTls | None
    http: TlsConnectionCreator | None
    redis_ca: Sequence[X509] | None
    warnings: Sequence[str]
    grpc_problem: str | None
    receivers_files: Sequence[ReceiversFile] = ()
    redis_certificate: ClientCertificate | None = None
    certificates: Sequence[Renewable] = ()
    operators: OperatorFile | None = None

    @classmethod
    def read(cls, config: Config) -> Credentials:
        """Read the files that ``config`` names.

        :raises ValueError: a file has become invalid since ``config`` was read; the message names it.
        """
        viewers = _read_tokens(config.token_file)
        publishers = _read_tokens(config.publish_token_file, outlasts_deletion=True)
        grpc = None
        http = None
        certificates: list[Renewable] = []
        if config.tls_cert and config.tls_key:
            with _errors_naming(config.tls_cert, config.tls_key, config.tls_client_ca):
                grpc = ServerTls.read(config.tls_cert, config.tls_key, config.tls_client_ca)
                http = TlsConnectionCreator(config.tls_cert, config.tls_key)
            # The nodes of a demo trust only the certificate that the daemon had at its start.
            if not config.demo and config.demo_file is None:
                certificates.append(ServedCertificate(config.tls_cert, config.tls_key, grpc, http))
                if config.tls_client_ca is not None:
                    certificates.append(ClientAuthorities(config.tls_client_ca, grpc))
        redis_certificate = _read_redis_certificate(config.redis_cert, config.redis_key)
        if redis_certificate is not None:
            certificates.append(redis_certificate)
        return cls(
            viewers=viewers,
            publishers=publishers,
            operators=_read_operators(config.operator_token_file, viewers, publishers),
            grpc=grpc,
            http=http,
            redis_ca=_read_redis_authorities(config),
            redis_certificate=redis_certificate,
            certificates=certificates,
            receivers_files=_read_receivers(config.notify_file or (), config.cluster_name or ""),
            warnings=setting_warnings(config),
            grpc_problem=config.grpc_problem(),
        )

    def reloaded_files(self) -> list[Reloadable]:
        """Return the files that have to be read again when they change."""
        return list(self._files_by_option().values())

    def file_problems(self) -> list[str]:
        """Return what is wrong with these files now. The texts have no path."""
        problems = []
        for option, file in self._files_by_option().items():
            if file.is_hanging:
                problems.append(f"a read of the file of {option} hangs: what was read last stays in force")
            elif problem := file.problem():
                problems.append(f"the file of {option} {problem}")
        return problems

    def _files_by_option(self) -> dict[str, Reloadable]:
        files: dict[str, Reloadable] = {}
        if self.viewers is not None:
            files["--token-file"] = self.viewers
        if self.publishers is not None:
            files["--publish-token-file"] = self.publishers
        if self.operators is not None:
            files["--operator-token-file"] = self.operators
        files |= {certificate.option: certificate for certificate in self.certificates}
        return files | {file.option: file for file in self.receivers_files}

    def publisher_access(self) -> PublisherAccess:
        """Return the credentials for a publisher in this process."""
        return PublisherAccess(self.publishers, self.grpc)


def _read_tokens(path: Path | None, *, outlasts_deletion: bool = False) -> TokenFile | None:
    if path is None:
        return None
    with _errors_naming(path):
        return TokenFile(path, outlasts_deletion=outlasts_deletion)


def _read_operators(path: Path | None, viewers: TokenFile | None, publishers: TokenFile | None) -> OperatorFile | None:
    if path is None:
        return None
    files = {"--token-file": viewers, "--publish-token-file": publishers}
    with _errors_naming(path):
        return OperatorFile(path, others={option: file for option, file in files.items() if file is not None})


def _read_redis_authorities(config: Config) -> list[X509] | None:
    if config.redis_ca is not None:
        with _errors_naming(config.redis_ca):
            return [X509.from_cryptography(certificate) for certificate in read_certificates(config.redis_ca)]
    if config.redis_url is not None and config.redis_url.is_tls:
        # Otherwise OpenSSL would read them for each connection, in the thread of the reactor.
        return read_default_authorities() or None
    return None


def _read_redis_certificate(cert: Path | None, key: Path | None) -> ClientCertificate | None:
    if cert is None or key is None:
        return None
    with _errors_naming(cert, key):
        return ClientCertificate("--redis-cert", cert, key)


def _read_receivers(paths: Sequence[Path], cluster_name: str) -> Sequence[ReceiversFile]:
    if not paths:
        return []
    from vizd.config.followed_receivers import ReceiversFile
    from vizd.diagnosis.notify.receivers_file import numbered_files

    files = []
    for number, path in numbered_files(paths):
        with _errors_naming(path):
            files.append(ReceiversFile(path, cluster_name, number))
    return files


@contextmanager
def _errors_naming(*paths: Path | None) -> Iterator[None]:
    """Add the names of the files to a ``ValueError`` in the body."""
    try:
        yield
    except ValueError as error:
        names = " or ".join(str(path) for path in paths if path)
        raise ValueError(f"{names}: {error}") from None
