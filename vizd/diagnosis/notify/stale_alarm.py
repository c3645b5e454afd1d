"""Pages when the log of this daemon stores nothing.

Such a daemon sees no new faults, so the absence of pages would hide an outage. The log can't store an incident about
that. So this module makes one in memory, which is sent like any other. The built-in page and the API do not list it.
"""

from dataclasses import replace

from vizd.diagnosis.incidents.incident import Advice, Incident
from vizd.diagnosis.notify.local_alarm import LocalAlarm
from vizd.messages.incidents import RECORDING_ENDED
from vizd.staleness import Staleness

__all__ = ["StaleAlarm"]

_OPENS_AFTER_MS = 15_000
"""A restart or a failover of Redis takes some seconds, and must wake nobody."""
_ENDS_AFTER_MS = 10_000
"""The incident ends when the log has stored events for this time.

A restarted daemon needs less to notice that its log still stores nothing, so a restart does not end it.
"""


class StaleAlarm(LocalAlarm):
    """Turns the staleness of one daemon into versions of an incident."""

    def __init__(self, host: str) -> None:
        super().__init__(host)
        self._storing_since_ms: int | None = None
        """While the incident waits for its end: since when the log stores events again."""

    def check(self, staleness: Staleness | None, now_ms: int) -> Incident | None:
        """Open, update or end the incident. Return its new version; ``None`` if there is none.

        :param staleness: ``None`` while the log stores events.
        """
        if staleness is None or staleness.reason == RECORDING_ENDED:
            return self._check_end(now_ms)
        self._storing_since_ms = None
        if self._incident is None:
            if staleness.duration_ms < _OPENS_AFTER_MS and not staleness.needs_restart:
                return None
            self._incident = self._new_incident(staleness.since_ms)
        rest = f"{staleness.sentence} The state of the cluster is not known, and an outage would send no message."
        action = "Restart the daemon." if staleness.needs_restart else "Repair the storage of the daemon."
        advice = Advice(f"{action} Until then, check the cluster in another way.")
        self._incident = replace(self._incident, rest=rest, advice=(advice,))
        return self._incident

    def _check_end(self, now_ms: int) -> Incident | None:
        """Return the last version of the incident, if the log has stored events again for long enough."""
        if self._incident is None:
            return None
        if self._storing_since_ms is None:
            self._storing_since_ms = now_ms
        if now_ms - self._storing_since_ms < _ENDS_AFTER_MS:
            return None
        return self._end(
            self._storing_since_ms,
            title=f"The daemon on {self._host} stores events again.",
            rest="Incidents of the time between may be missing.",
        )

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
        )
