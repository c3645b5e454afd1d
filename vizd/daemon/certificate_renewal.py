"""Loads the daemon's certificates and the CAs of the nodes when their files change, and warns before they expire."""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from cryptography import x509
from twisted.application.internet import TimerService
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

__all__ = ["CHECK_S", "CertificateRenewal", "ClientAuthorities", "ServedCertificate"]

CHECK_S = 10.0
"""The time between two checks. It can be short, because a check without a change reads at most three small files."""

_logger = Logger("vizd.tls")


class CertificateRenewal(TimerService):
    """Reloads certificates for new connections, and logs a warning about each that needs a renewal."""

    name = "certificate renewal"

    def __init__(self, certificates: Sequence[Renewable], reactor: Any, wall_ms: Callable[[], int]) -> None:
        """:param wall_ms: the wall clock, in milliseconds since the Unix epoch."""
        super().__init__(CHECK_S, self._check)
        self.clock = reactor
        self._certificates = certificates
        self._wall_ms = wall_ms
        self._warnings: list[str] = []
        """Those of the last check, so that each is logged only once."""

    def expiries(self) -> list[Expiry]:
        """Return when the certificates in use expire."""
        now = self._now()
        return [expiry for certificate in self._certificates for expiry in certificate.expiries(now)]

    def _now(self) -> datetime:
        return datetime.fromtimestamp(self._wall_ms() / 1_000, UTC)

    def _check(self) -> None:
        now = self._now()
        warnings = []
        for certificate in self._certificates:
            certificate.reload(now)
            warnings += certificate.warnings(now)
        for warning in warnings:
            if warning not in self._warnings:
                _logger.warn("{text}", text=warning)
        self._warnings = warnings


class ServedCertificate(Renewable):
    """``--tls-cert``, which both ports present."""

    def __init__(self, cert: Path, key: Path, grpc: ServerTls, http: TlsConnectionCreator) -> None:
        """:param grpc: the TLS settings of the gRPC port, which are changed in place, like those in ``http``."""
        super().__init__(cert)
        self._key = key
        self._grpc = grpc
        self._http = http
        self._chain = x509.load_pem_x509_certificates(grpc.cert)

    def expiries(self, now: datetime) -> list[Expiry]:
        return chain_expiries("--tls-cert", self._chain, now, nodes_need_it=True)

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
        super().__init__(path)
        self._grpc = grpc
        self._authorities = x509.load_pem_x509_certificates(grpc.client_ca or b"")

    def expiries(self, now: datetime) -> list[Expiry]:
        # A replaced CA often stays in the file. Its end is no reason for an alarm.
        last = max(self._authorities, key=lambda each: each.not_valid_after_utc)
        return [Expiry("--tls-client-ca", last.not_valid_before_utc, last.not_valid_after_utc, now)]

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
