"""Describes a certificate that expires soon as an incident, so that it is sent like any other.

Each daemon has its own certificates. So only notifications know this incident, and the log does not.
"""

from collections.abc import Sequence
from dataclasses import replace

from vizd.diagnosis.incidents.incident import Advice, Incident
from vizd.diagnosis.notify.local_alarm import LocalAlarm
from vizd.util.certificate_expiry import Expiry

__all__ = ["CertificateAlarm"]


class CertificateAlarm(LocalAlarm):
    """Turns the certificates of one daemon into versions of an incident about the one that expires first."""

    def check(self, expiries: Sequence[Expiry], now_ms: int) -> Incident | None:
        """Open, update or end the incident. Return its new version; ``None`` if there is none."""
        due = [expiry for expiry in expiries if expiry.problem]
        if not due:
            return self._end(now_ms, f"The daemon on {self._host} no longer uses a certificate that needs a renewal.")
        first = min(due, key=lambda expiry: expiry.end)
        verb = "expired" if first.has_expired else "expires"
        self._incident = replace(
            self._incident or self._new_incident(now_ms),
            severity="critical" if first.has_expired else "warning",
            title=f"The {first.name} on {self._host} {verb} at {first.end:%H:%M:%S UTC on %Y-%m-%d}.",
        )
        return self._incident

    def _new_incident(self, since_ms: int) -> Incident:
        return Incident(
            id=f"certificate.{self._host}.{since_ms}",
            severity="warning",
            title=f"A certificate of the daemon on {self._host} needs a renewal.",
            rest="From its expiry on, new connections that verify it fail.",
            cause="certificate",
            open=True,
            from_ms=since_ms,
            to_ms=None,
            advice=(Advice("Renew the certificate. If you have, read in the log output why it is not in use."),),
        )
