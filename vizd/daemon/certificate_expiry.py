"""Warns before the daemon's certificates and the CAs of the nodes expire."""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from twisted.application.internet import TimerService
from twisted.internet.interfaces import IReactorTime
from twisted.logger import Logger

from vizd.access.renewable import Renewable
from vizd.util.certificate_expiry import Expiry

__all__ = ["CHECK_S", "ExpiryWarnings"]

CHECK_S = 10.0
"""The time between two checks, which only compare dates."""

_logger = Logger("vizd.tls")


class ExpiryWarnings(TimerService):
    """Logs a warning about each certificate that needs a renewal."""

    name = "certificate expiry"

    def __init__(self, certificates: Sequence[Renewable], reactor: IReactorTime, wall_ms: Callable[[], int]) -> None:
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
        warnings = [warning for certificate in self._certificates for warning in certificate.warnings(now)]
        for warning in warnings:
            if warning not in self._warnings:
                _logger.warn("{text}", text=warning)
        self._warnings = warnings
