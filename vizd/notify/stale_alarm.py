"""Describes a daemon whose log stores nothing as an incident, so that it is sent like any other.

The log can't have this incident. So only notifications know it, and the page and the API do not.
"""

from dataclasses import replace

from vizd.incidents.incident import Advice, Headline, Incident
from vizd.staleness import Staleness

__all__ = ["StaleAlarm"]

_OPENS_AFTER_MS = 15_000
"""A restart or a failover of Redis takes some seconds, and must wake nobody."""
_ENDS_AFTER_MS = 10_000
"""The incident ends when the log has stored events for this time.

A restarted daemon needs less to notice that its log still stores nothing, so a restart does not end it.
"""


class StaleAlarm:
    """Turns the staleness of one daemon into versions of an incident."""

    def __init__(self, host: str) -> None:
        self._host = host
        self._incident: Incident | None = None
        self._storing_since_ms: int | None = None
        """While the incident waits for its end: since when the log stores events again."""

    def resume(self, incident_id: str) -> None:
        """Continue the incident that an earlier daemon has left open. Its id ends with the time of its start."""
        _, _, since_ms = incident_id.rpartition(".")
        # The id is kept, although the host may have had another name.
        self._incident = replace(self._new_incident(int(since_ms)), id=incident_id)

    @property
    def incidents(self) -> list[Incident]:
        """A list with the open incident; empty if there is none."""
        return [] if self._incident is None else [self._incident]

    def check(self, staleness: Staleness | None, now_ms: int) -> Incident | None:
        """Open, update or end the incident. Return its new version; ``None`` if there is none.

        :param staleness: ``None`` while the log stores events.
        """
        if staleness is None:
            return self._check_end(now_ms)
        self._storing_since_ms = None
        if self._incident is None:
            if staleness.duration_ms < _OPENS_AFTER_MS:
                return None
            self._incident = self._new_incident(staleness.since_ms)
        rest = f"{staleness.sentence} The state of the cluster is not known, and an outage would send no message."
        self._incident = replace(self._incident, rest=rest)
        return self._incident

    def _check_end(self, now_ms: int) -> Incident | None:
        """Return the last version of the incident, if the log has stored events again for long enough."""
        if self._incident is None:
            return None
        if self._storing_since_ms is None:
            self._storing_since_ms = now_ms
        if now_ms - self._storing_since_ms < _ENDS_AFTER_MS:
            return None
        ended = replace(
            self._incident,
            title=f"The daemon on {self._host} stores events again.",
            rest="Incidents of the time between may be missing.",
            open=False,
            to_ms=max(self._storing_since_ms, self._incident.from_ms),
            headline=Headline(ended_ms=self._storing_since_ms),
            advice=(),
        )
        self._incident = None
        return ended

    def _new_incident(self, since_ms: int) -> Incident:
        return Incident(
            id=f"stale.{self._host}.{since_ms}",
            severity="critical",
            title=f"The daemon on {self._host} stores no events.",
            rest="The state of the cluster is not known.",
            cause="stale",
            open=True,
            from_ms=since_ms,
            to_ms=None,
            advice=(Advice("Repair the storage of the daemon. Until then, check the cluster in another way."),),
        )
