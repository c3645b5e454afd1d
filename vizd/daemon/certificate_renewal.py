"""Loads the daemon's certificate when its files have changed, and warns before it expires."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography import x509
from twisted.application.internet import TimerService
from twisted.logger import Logger

from vizd.access.certificates import certificates_pem, check_key_matches, grpc_key_problem, key_pem
from vizd.ingest.tls import ServerTls
from vizd.web.tls import TlsConnectionCreator

__all__ = ["CHECK_S", "CertificateRenewal"]

CHECK_S = 10.0
"""The time between two checks. It can be short, because a check without a change reads one small file."""
_WARNING_TIME = timedelta(days=14)
"""How long before its end a certificate gets a warning."""
_WARNING_SHARE = 0.2
"""A short-lived certificate gets it only when this share of its time is left. Tools renew it when a third is left."""

_logger = Logger("vizd.tls")


class CertificateRenewal(TimerService):
    """Gives both ports a renewed certificate for their new connections.

    :ivar problem: a sentence if the certificate in use expires soon, or has expired; otherwise ``None``.
    """

    name = "certificate renewal"

    def __init__(
        self,
        cert: Path,
        key: Path,
        grpc: ServerTls,
        http: TlsConnectionCreator,
        reactor: Any,
        wall_ms: Callable[[], int],
    ) -> None:
        """
        :param cert: ``--tls-cert``.
        :param key: ``--tls-key``.
        :param grpc: the TLS settings of the gRPC port, which are changed in place, like those in ``http``.
        :param wall_ms: the wall clock, in milliseconds since the Unix epoch.
        """
        super().__init__(CHECK_S, self._check)
        self.clock = reactor
        self.problem: str | None = None
        self._wall_ms = wall_ms
        self._cert = cert
        self._key = key
        self._grpc = grpc
        self._http = http
        self._load_error: str | None = None
        """The error of the last check, so that it is logged only once."""

    def _check(self) -> None:
        try:
            self._load_if_changed()
        except ValueError as error:
            # The two files are not replaced at the same instant, and the daemon may have lost the right to read them.
            if str(error) != self._load_error:
                _logger.warn("{path}: the certificate in use stays, because {why}", path=self._cert, why=str(error))
            self._load_error = str(error)
        else:
            self._load_error = None
        problem = self._expiry_problem()
        if problem is not None and problem != self.problem:
            _logger.warn("{text}", text=problem)
        self.problem = problem

    def _load_if_changed(self) -> None:
        """Give both ports the certificate in the files, unless they have it already.

        :raises ValueError: the files can't be used.
        """
        chain = certificates_pem(self._cert)
        if chain == self._grpc.cert:
            return
        check_key_matches(self._cert, self._key)
        problem = grpc_key_problem(self._cert)
        if problem is not None:
            raise ValueError(problem)
        # All that can fail comes before the change of the gRPC port, so that the next check tries again.
        key = key_pem(self._key)
        self._http.load(self._cert, self._key)
        self._grpc.renew(chain, key)
        _logger.info("{path}: the renewed certificate is in use", path=self._cert)

    def _expiry_problem(self) -> str | None:
        certificate = x509.load_pem_x509_certificate(self._grpc.cert)
        end = certificate.not_valid_after_utc
        lifetime = end - certificate.not_valid_before_utc
        warning_time = min(_WARNING_TIME, lifetime * _WARNING_SHARE)
        now = datetime.fromtimestamp(self._wall_ms() / 1_000, UTC)
        if end - now > warning_time:
            return None
        verb = "expires" if now < end else "expired"
        return f"the certificate of --tls-cert {verb} at {end:%Y-%m-%dT%H:%M:%SZ}: renew it"
