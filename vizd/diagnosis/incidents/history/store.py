"""Keeps the versions of all incidents and of the summary: the newest one of each, and its history.

``fold`` offers new descriptions about once a second. Only one that differs from the last becomes a version. Each
version of an incident has the next number in ``Incident.change``, so a reader can ask for all that it has missed.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from vizd.diagnosis.incidents.history.versions import History
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.state.packed_history import TimeRange

__all__ = ["IncidentStore"]


class IncidentStore:
    """The versions of the incidents and of the summary of one log.

    :ivar newest: the newest version of each incident, by id, in the order of ``change``.
    :ivar ended: those of them that have ended, in the same order.
    :ivar histories: all versions of each incident, by id.
    :ivar newest_summary: the newest version of the summary; ``None`` before the first.
    :ivar summaries: all versions of the summary.
    :ivar dropped_until_ms: incidents that were open before this time of the log may be missing; 0: none are.
    :cvar MAX_ENDED: at most this many ended incidents are kept, since each is in memory and in every keyframe.
    """

    MAX_ENDED = 500

    def __init__(self) -> None:
        self.newest: dict[str, Incident] = {}
        self.ended: dict[str, Incident] = {}
        self.histories: dict[str, History] = {}
        self.newest_summary: Summary | None = None
        self.summaries = History()
        self.dropped_until_ms = 0

    @property
    def complete_from_ms(self) -> int:
        """Before this time of the log, incidents or versions are missing because of a limit; 0 if none are."""
        histories = (self.summaries, *self.histories.values())
        return max(self.dropped_until_ms, *(history.packed.complete_from_ms for history in histories))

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
                oldest_id = next(iter(self.ended))
                self.dropped_until_ms = self.histories[oldest_id].newest_ms
                self._remove(oldest_id)
        return version

    def remove_ended(self, before_ms: int) -> bool:
        """Remove the incidents that were last open before ``before_ms``. Return whether there were any.

        It goes through ``ended`` in order, and stops at the first incident that has to stay.
        """
        if self.dropped_until_ms <= before_ms:
            self.dropped_until_ms = 0
        has_removed = False
        while self.ended:
            oldest = next(iter(self.ended.values()))
            # Not ``to_ms``: an incident stays open for some time after its problems have ended.
            if self.histories[oldest.id].newest_ms >= before_ms:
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

    def copy_between(self, time_range: TimeRange) -> list[tuple[Incident, History]]:
        """Return the incidents that are open, or were in a time range, with copies of their histories."""
        from_ms, to_ms = time_range
        copies = []
        for incident in self.newest.values():
            history = self.histories[incident.id]
            if incident.open or (incident.from_ms <= to_ms and history.newest_ms >= from_ms):
                copies.append((incident, history.copy(time_range)))
        return copies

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

    def take_past(self, source: IncidentStore, time_range: TimeRange) -> None:
        """Take the versions that ``source`` had in a time range."""
        from_ms, at_ms = time_range
        self.restore(source.copy_between(time_range))
        self.dropped_until_ms = source.dropped_until_ms
        self.summaries = source.summaries.copy(time_range)
        self.rewind(at_ms)
        self.summaries.rewind(at_ms)
        self.summaries.trim(from_ms)

    def rewind(self, at_ms: int) -> None:
        """Remove all versions of incidents after an instant. ``add`` must not be called any more."""
        # An incident whose versions of that time were dropped is removed here, with its note about them.
        self.dropped_until_ms = self.complete_from_ms
        versions = []
        for incident_id, history in self.histories.items():
            # Decoding hundreds of incidents that had already ended would delay the windows.
            if incident_id in self.ended and history.newest_ms <= at_ms:
                versions.append(self.ended[incident_id])
                continue
            history.rewind(at_ms)
            version = history.at(at_ms, Incident)
            if version is not None:
                versions.append(version.as_of(at_ms))
        versions.sort(key=lambda version: version.change)
        self.restore([(version, self.histories[version.id]) for version in versions])
