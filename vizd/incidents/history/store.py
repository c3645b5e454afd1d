"""Keeps the versions of all incidents and of the summary: the newest one of each, and its history.

``fold`` offers new descriptions about once a second. Only one that differs from the last becomes a version. Each
version of an incident has the next number in ``Incident.change``, so a reader can ask for all that it has missed.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from vizd.incidents.history.versions import History
from vizd.incidents.incident import Incident, Summary

__all__ = ["IncidentStore"]


class IncidentStore:
    """The versions of the incidents and of the summary of one log.

    :ivar newest: the newest version of each incident, by id, in the order of ``change``.
    :ivar ended: those of them that have ended, in the same order.
    :ivar histories: all versions of each incident, by id.
    :ivar newest_summary: the newest version of the summary; ``None`` before the first.
    :ivar summaries: all versions of the summary.
    :cvar MAX_ENDED: at most this many ended incidents are kept, since each is in memory and in every keyframe.
    """

    MAX_ENDED = 500

    def __init__(self) -> None:
        self.newest: dict[str, Incident] = {}
        self.ended: dict[str, Incident] = {}
        self.histories: dict[str, History] = {}
        self.newest_summary: Summary | None = None
        self.summaries = History()

    @property
    def newest_summary_ms(self) -> int | None:
        """The time of the last change that ``newest_summary`` has; ``None`` if there was none."""
        return self.newest_summary.at_ms if self.newest_summary else None

    def add_summary(self, summary: Summary, at_ms: int) -> None:
        """Store a version of the summary that holds since ``at_ms``, unless it says nothing new."""
        if summary != self.newest_summary:
            self.summaries.append(at_ms, summary, self.newest_summary)
        self.newest_summary = summary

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
        """Remove the incidents that ended before ``before_ms``. Return whether there were any.

        It goes through ``ended`` in order, and stops at the first incident that has to stay.
        """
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

    def last_ended(self) -> Incident | None:
        """Return the incident that has ended last, without those that were merged; ``None`` if there is none."""
        return next((incident for incident in reversed(self.ended.values()) if not incident.part_of), None)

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
        """Replace the incidents with a result of ``copy_between``."""
        self.newest = {}
        self.ended = {}
        self.histories = {}
        for incident, history in incidents:
            self.newest[incident.id] = incident
            self.histories[incident.id] = history
            if not incident.open:
                self.ended[incident.id] = incident

    def rewind(self, at_ms: int) -> None:
        """Remove all versions of incidents after an instant. ``add`` must not be called any more."""
        versions = []
        for history in self.histories.values():
            history.rewind(at_ms)
            version = history.at(at_ms, Incident)
            if version is not None:
                versions.append(version.as_of(at_ms))
        versions.sort(key=lambda version: version.change)
        self.restore([(version, self.histories[version.id]) for version in versions])
