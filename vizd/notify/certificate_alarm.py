"""Describes a certificate that expires soon as an incident, so that it is sent like any other.

Each daemon has its own certificates. So only notifications know this incident, and the log does not.
"""

from collections.abc import Sequence
from dataclasses import replace

from vizd.incidents.incident import Advice, Headline, Incident
from vizd.util.certificate_expiry import Expiry

__all__ = ["CertificateAlarm"]


class CertificateAlarm:
    """Turns the certificates of one daemon into versions of an incident about the one that expires first."""

    def __init__(self, host: str) -> None:
        self._host = host
        self._incident: Incident | None = None

    def resume(self, incident_id: str) -> None:
        """Continue the incident that an earlier daemon has left open. Its id ends with the time of its start."""
        _, _, since_ms = incident_id.rpartition(".")
        self._incident = replace(self._new_incident(int(since_ms)), id=incident_id)

    @property
    def incidents(self) -> list[Incident]:
        """A list with the open incident; empty if there is none."""
        return [] if self._incident is None else [self._incident]

    def check(self, expiries: Sequence[Expiry], now_ms: int) -> Incident | None:
        """Open, update or end the incident. Return its new version; ``None`` if there is none."""
        due = [expiry for expiry in expiries if expiry.problem]
        if not due:
            return self._end(now_ms)
        first = min(due, key=lambda expiry: expiry.end)
        verb = "expired" if first.has_expired else "expires"
        self._incident = replace(
            self._incident or self._new_incident(now_ms),
            severity="critical" if first.has_expired else "warning",
            title=f"The {first.name} on {self._host} {verb} at {first.end:%H:%M:%S UTC on %Y-%m-%d}.",
        )
        return self._incident

    def _end(self, now_ms: int) -> Incident | None:
        if self._incident is None:
            return None
        ended = replace(
            self._incident,
            title=f"The daemon on {self._host} no longer uses a certificate that needs a renewal.",
            rest="",
            open=False,
            to_ms=max(now_ms, self._incident.from_ms),
            headline=Headline(ended_ms=now_ms),
            advice=(),
        )
        self._incident = None
        return ended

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
