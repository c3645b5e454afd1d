"""The certificates of the daemon's two ports, and the CAs of the nodes. They are loaded again when they change."""

from datetime import datetime
from pathlib import Path

from cryptography import x509
from twisted.logger import Logger

from vizd.access.certificates import (
    certificates_pem,
    check_key_matches,
    grpc_key_problem,
    invalid_authority,
    key_pem,
    period_problem,
    why_worse,
)
from vizd.access.renewable import Renewable, chain_expiries
from vizd.ingest.tls import ServerTls
from vizd.util.certificate_expiry import Expiry
from vizd.web.tls import TlsConnectionCreator

__all__ = ["ClientAuthorities", "ServedCertificate"]

_logger = Logger("vizd.tls")


class ServedCertificate(Renewable):
    """``--tls-cert``, which both ports present."""

    def __init__(self, cert: Path, key: Path, grpc: ServerTls, http: TlsConnectionCreator) -> None:
        """:param grpc: the TLS settings of the gRPC port, which are changed in place, like those in ``http``."""
        super().__init__("--tls-cert", cert)
        self._key = key
        self._grpc = grpc
        self._http = http
        self._chain = x509.load_pem_x509_certificates(grpc.cert)

    def expiries(self, now: datetime) -> list[Expiry]:
        return chain_expiries(self.option, self._chain, now, nodes_need_it=True)

    def _load_if_changed(self, now: datetime) -> None:
        chain = certificates_pem(self.path)
        if chain == self._grpc.cert:
            return
        check_key_matches(self.path, self._key)
        certificates = x509.load_pem_x509_certificates(chain)
        problem = grpc_key_problem(self.path) or why_worse(certificates, self._chain, now)
        if problem is not None:
            raise ValueError(problem)
        # All that can fail comes before the change of the gRPC port, so that the next check tries again.
        key = key_pem(self._key)
        self._http.load(self.path, self._key)
        self._grpc.renew(chain, key)
        self._chain = certificates
        _logger.info("{path}: the renewed certificate is in use", path=self.path)


class ClientAuthorities(Renewable):
    """``--tls-client-ca``, with which the gRPC port verifies the nodes."""

    def __init__(self, path: Path, grpc: ServerTls) -> None:
        """:param grpc: the TLS settings of the gRPC port, with these CAs. They are changed in place."""
        super().__init__("--tls-client-ca", path)
        self._grpc = grpc
        self._authorities = x509.load_pem_x509_certificates(grpc.client_ca or b"")

    def expiries(self, now: datetime) -> list[Expiry]:
        # A replaced CA often stays in the file. Its end is no reason for an alarm.
        last = max(self._authorities, key=lambda each: each.not_valid_after_utc)
        return [Expiry(self.option, last.not_valid_before_utc, last.not_valid_after_utc, now)]

    def warnings(self, now: datetime) -> list[str]:
        warnings = super().warnings(now)
        invalid = invalid_authority(self._authorities, now)
        if invalid:
            warnings.append(f"{self.path}: {invalid}: nodes with a certificate from it cannot connect")
        return warnings

    def _load_if_changed(self, now: datetime) -> None:
        content = certificates_pem(self.path)
        if content == self._grpc.client_ca:
            return
        authorities = x509.load_pem_x509_certificates(content)
        if all(period_problem(authority, now) for authority in authorities):
            raise ValueError(invalid_authority(authorities, now))
        self._grpc.client_ca = content
        self._authorities = authorities
        _logger.info("{path}: the changed CAs are in use", path=self.path)
