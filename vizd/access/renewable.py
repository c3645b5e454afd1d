"""The base class of the certificates that the daemon loads again when their files change."""

from abc import abstractmethod
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from twisted.logger import Logger

from vizd.access.reloader import Reloadable
from vizd.util.certificate_expiry import Expiry

__all__ = ["Renewable", "chain_expiries"]

_logger = Logger("vizd.tls")


class Renewable(Reloadable):
    """The certificates of one option.

    :ivar option: names their file, such as ``--tls-cert``.
    """

    # Certificates are renewed days before they expire, and a check of a new key takes up to 0.1 s.
    RELOAD_INTERVAL_S = 10.0

    def __init__(self, option: str, path: Path) -> None:
        super().__init__(path)
        self.option = option
        self._logged_error: str | None = None

    def reload(self) -> None:
        self.renew(datetime.now(UTC))

    def renew(self, now: datetime) -> None:
        """Use the certificates in the file. If they can't be used, keep the previous ones, and log why once."""
        try:
            self._load_if_changed(now)
            self._logged_error = None
        except ValueError as error:
            # Files are not replaced at the same instant, and the daemon may have lost the right to read them.
            if str(error) != self._logged_error:
                _logger.warn("{path}: the certificate in use stays, because {why}", path=self.path, why=str(error))
            self._logged_error = str(error)

    def warnings(self, now: datetime) -> list[str]:
        """Return a line about each certificate in use that needs a renewal."""
        return [expiry.problem for expiry in self.expiries(now) if expiry.problem]

    @abstractmethod
    def expiries(self, now: datetime) -> list[Expiry]:
        """Return when the certificates in use expire."""

    @abstractmethod
    def _load_if_changed(self, now: datetime) -> None:
        """Use the certificates in the file, unless they are in use already.

        :raises ValueError: they can't be used.
        """


def chain_expiries(
    option: str, chain: Sequence[x509.Certificate], now: datetime, *, nodes_need_it: bool
) -> list[Expiry]:
    """Return the expiry of the first certificate of a chain, and that of the CA that expires first if it is earlier.

    :param nodes_need_it: nodes can't connect once the first certificate has expired.
    """
    own, *authorities = chain
    expiries = [Expiry(option, own.not_valid_before_utc, own.not_valid_after_utc, now, nodes_need_it=nodes_need_it)]
    # A chain can have the old and the renewed certificate of a CA. The later one replaces the other here.
    by_subject = {each.subject: each for each in sorted(authorities, key=_end_of)}
    first = min(by_subject.values(), key=_end_of, default=own)
    if _end_of(first) < _end_of(own):
        # Clients may have another path to a root that they trust, so they may still connect after this expiry.
        name = first.subject.rfc4514_string()
        expiries.append(
            Expiry(option, first.not_valid_before_utc, _end_of(first), now, nodes_need_it=False, authority=name)
        )
    return expiries


def _end_of(certificate: x509.Certificate) -> datetime:
    return certificate.not_valid_after_utc
