"""Keeps the versions of all incidents: the newest one of each, and its history.

An open incident is described anew about once a second. Only a description that differs from the last one becomes a
version. Each version has the next number in ``Incident.change``, so a reader can ask for all that it has missed.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from vizd.incidents.incident import Incident
from vizd.incidents.versions import History

__all__ = ["IncidentStore"]


class IncidentStore:
    """The versions of the incidents of one log.

    :ivar newest: the newest version of each incident, by id, in the order of ``change``.
    :ivar ended: those of them that have ended, in the same order.
    :ivar histories: all versions of each incident, by id.
    :cvar MAX_ENDED: at most this many ended incidents are kept, since each is in memory and in every keyframe.
    """

    MAX_ENDED = 500

    def __init__(self) -> None:
        self.newest: dict[str, Incident] = {}
        self.ended: dict[str, Incident] = {}
        self.histories: dict[str, History] = {}

    def add(self, incident: Incident, at_ms: int, change: int) -> Incident | None:
        """Store a description as a version, and return that; ``None`` if it says nothing new.

        :param at_ms: since when it holds.
        :param change: its number, which must be higher than all before.
        """
        before = self.newest.get(incident.id)
        incident = incident.as_of(at_ms)
        if before is not None and replace(incident, change=before.change) == before:
            return None
        version = replace(incident, change=change)

        # Removing the old version first moves the incident to the end of the order.
        self.newest.pop(version.id, None)
        self.newest[version.id] = version
        self.histories.setdefault(version.id, History()).append(at_ms, version, before)
        if not version.open:
            self.ended[version.id] = version
            while len(self.ended) > self.MAX_ENDED:
                self._remove(next(iter(self.ended)))
        return version

    def remove_ended(self, before_ms: int) -> bool:
        """Remove the first ended incidents, as long as their end is before a time. Return whether there were any."""
        has_removed = False
        while self.ended:
            oldest = next(iter(self.ended.values()))
            if (oldest.to_ms or 0) >= before_ms:
                break
            self._remove(oldest.id)
            has_removed = True
        return has_removed

    def _remove(self, incident_id: str) -> None:
        del self.ended[incident_id]
        del self.newest[incident_id]
        del self.histories[incident_id]

    def changed_since(self, change: int) -> Iterator[Incident]:
        """Return the newest version of each incident that has changed after ``change``, in the order of the changes."""
        changed = []
        for incident in reversed(self.newest.values()):
            if incident.change <= change:
                break
            changed.append(incident)
        return reversed(changed)

    # Keyframes and files.

    def copy_between(self, from_ms: int | None, to_ms: int | None) -> list[tuple[Incident, History]]:
        """Return the incidents that are open or overlap a time range, with copies of their histories."""
        kept = [incident for incident in self.newest.values() if incident.open or incident.overlaps(from_ms, to_ms)]
        return [(incident, self.histories[incident.id].copy()) for incident in kept]

    def restore(self, incidents: Iterable[tuple[Incident, History]]) -> None:
        """Replace the content with a result of ``copy_between``."""
        self.newest = {}
        self.ended = {}
        self.histories = {}
        for incident, history in incidents:
            self.newest[incident.id] = incident
            self.histories[incident.id] = history
            if not incident.open:
                self.ended[incident.id] = incident

    def rewind(self, at_ms: int) -> None:
        """Remove all versions after an instant. ``add`` must not be called any more."""
        versions = []
        for history in self.histories.values():
            history.rewind(at_ms)
            version = history.at(at_ms, Incident)
            if version is not None:
                versions.append(version.as_of(at_ms))
        versions.sort(key=lambda version: version.change)
        self.restore([(version, self.histories[version.id]) for version in versions])
