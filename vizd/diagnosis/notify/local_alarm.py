"""The base of the incidents about one daemon, such as a log that stores nothing.

Such a problem needs pages, reminders and an end like any incident. But it concerns only one of the daemons that share a
log, and the log may not work. So the daemon makes this incident in memory, and passes it only to its notifications.
"""

from abc import ABC, abstractmethod
from dataclasses import replace

from vizd.diagnosis.incidents.incident import Headline, Incident

__all__ = ["LocalAlarm"]


class LocalAlarm(ABC):
    """Keeps at most one open incident. A subclass decides when it opens and ends, and what it says."""

    def __init__(self, host: str) -> None:
        self._host = host
        self._incident: Incident | None = None

    def resume(self, incident_id: str) -> None:
        """Continue the incident that an earlier daemon has left open. Its id ends with the time of its start."""
        _, _, since_ms = incident_id.rpartition(".")
        # The id is kept, although the host may have had another name.
        self._incident = replace(self._new_incident(int(since_ms)), id=incident_id)

    @property
    def incidents(self) -> list[Incident]:
        """A list with the open incident; empty if there is none."""
        return [] if self._incident is None else [self._incident]

    def _end(self, at_ms: int, title: str, rest: str = "") -> Incident | None:
        """End the incident, and return its last version; ``None`` if none is open."""
        if self._incident is None:
            return None
        ended = replace(
            self._incident,
            title=title,
            rest=rest,
            open=False,
            to_ms=max(at_ms, self._incident.from_ms),
            headline=Headline(ended_ms=at_ms),
            advice=(),
        )
        self._incident = None
        return ended

    @abstractmethod
    def _new_incident(self, since_ms: int) -> Incident:
        """Return the first version of an incident. Its id must end with a dot and ``since_ms``."""
