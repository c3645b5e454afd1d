"""The answers about the open incidents, the summary and the reachability of nodes: now, or at a past instant.

The past comes from the stored versions. The source of the present depends on the log. While windows are folded, it is
described from the records. In an incident file, it is the instant at which the file ends.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable
from dataclasses import replace
from itertools import chain

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.incidents.history.summary_without_id import id_from_sentence
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.diagnosis.incidents.text.descriptions import Descriptions
from vizd.diagnosis.incidents.text.summary import summarize_stored
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.nodes.reports import Reachability, find_reachability
from vizd.diagnosis.verdicts.status import NodeStatus

__all__ = ["Answers", "LiveAnswers", "RewoundAnswers", "ranked"]


class Answers(ABC):
    """Answers about the past. Subclasses add the present. All lists of incidents are ``ranked``."""

    def __init__(self, cluster: Cluster, store: IncidentStore) -> None:
        self._cluster = cluster
        self._store = store

    # The present.

    @abstractmethod
    def open_incidents(self) -> list[Incident]:
        """Return the open incidents as they are now."""

    @abstractmethod
    def summary(self) -> Summary:
        """Return the summary as it is now."""

    @abstractmethod
    def newest_summary(self) -> Summary:
        """Return the summary that agrees with the newest versions of the incidents."""

    @abstractmethod
    def reachability(self) -> Reachability:
        """Return who can't reach whom now."""

    # The past.

    def incidents_at(self, at_ms: int) -> list[Incident]:
        """Return the incidents that were known at an instant, as they were then, without those that were merged."""
        if not self._has_data(at_ms):
            return []
        known = []
        for incident_id in self._store.histories:
            version = self._version_at(incident_id, at_ms)
            if version is not None and version.part_of is None:
                known.append(version.as_of(at_ms))
        return ranked(known)

    def summary_at(self, at_ms: int) -> Summary:
        """Return the summary as it was at an instant."""
        if not self._has_data(at_ms):
            return summarize_stored(statuses=(), incidents=())
        version = self._store.summaries.at(at_ms, Summary)
        if version is not None:
            incidents = (self._version_at(incident_id, at_ms) for incident_id in reversed(self._store.newest))
            return _answered(version, at_ms, filter(None, incidents))
        # Counts of only some statuses would be wrong.
        if at_ms < self._cluster.history.complete_from_ms:
            return summarize_stored(statuses=(), incidents=())
        return summarize_stored(self._cluster.history.at(at_ms), self.incidents_at(at_ms))

    def reachability_at(self, at_ms: int) -> Reachability:
        """Return who could not reach whom at an instant."""
        if not self._has_data(at_ms):
            return Reachability()
        nodes = [status for status in self._cluster.history.at(at_ms) if isinstance(status, NodeStatus)]
        return find_reachability(nodes, self._cluster.members.reports.at(at_ms))

    def _version_at(self, incident_id: str, at_ms: int) -> Incident | None:
        return self._store.histories[incident_id].at(at_ms, Incident)

    def _has_data(self, at_ms: int) -> bool:
        """Return whether the log reaches back to an instant."""
        return at_ms >= (self._cluster.coverage.oldest_ms or 0)


class LiveAnswers(Answers):
    """The present is the last window that was folded."""

    def __init__(self, cluster: Cluster, store: IncidentStore, descriptions: Descriptions) -> None:
        super().__init__(cluster, store)
        self._descriptions = descriptions

    def open_incidents(self) -> list[Incident]:
        now_ms = self._cluster.time.now_ms
        return ranked(incident.as_of(now_ms) for incident in self._descriptions.open_incidents())

    def summary(self) -> Summary:
        incidents = chain(self._descriptions.open_incidents(), reversed(self._store.ended.values()))
        return _answered(self._descriptions.summary(), self._cluster.time.now_ms, incidents)

    def newest_summary(self) -> Summary:
        newest = self._store.newest_summary
        if newest is None:
            return self.summary()
        return _answered(newest, self._cluster.time.now_ms, reversed(self._store.newest.values()))

    def reachability(self) -> Reachability:
        return self._cluster.members.reachability()

    def _version_at(self, incident_id: str, at_ms: int) -> Incident | None:
        # The newest version need not be decoded. This does not hold in a rewound store, which has advanced its times.
        if self._store.histories[incident_id].newest_ms <= at_ms:
            return self._store.newest[incident_id]
        return super()._version_at(incident_id, at_ms)


class RewoundAnswers(Answers):
    """The present is an earlier instant, to which ``cluster`` and ``store`` have been rewound."""

    def __init__(self, cluster: Cluster, store: IncidentStore, at_ms: int) -> None:
        super().__init__(cluster, store)
        self._at_ms = at_ms
        self._summary = self.summary_at(at_ms)

    def open_incidents(self) -> list[Incident]:
        return ranked(incident for incident in self._store.newest.values() if incident.open)

    def summary(self) -> Summary:
        return self._summary

    def newest_summary(self) -> Summary:
        return self._summary

    def reachability(self) -> Reachability:
        return self.reachability_at(self._at_ms)


def _answered(summary: Summary, at_ms: int, incidents: Iterable[Incident]) -> Summary:
    """Return a summary as it reads at an instant, with the id of its last incident if ``incidents`` has that.

    A file has the summaries, but not the incidents, of other times.
    """
    unmerged = (incident for incident in incidents if incident.part_of is None)
    if summary.last_clause:
        last = (summary.last_clause, summary.since_ms)
        last_id = next((each.id for each in unmerged if (each.headline.clause, each.headline.ended_ms) == last), None)
    else:
        last_id = id_from_sentence(summary, unmerged)
    return replace(summary.as_of(at_ms), last_incident=last_id)


def ranked(incidents: Iterable[Incident]) -> list[Incident]:
    """Return the open incidents by severity, and then the ended ones. Within each group, the newest is first."""
    return sorted(incidents, key=_rank)


def _rank(incident: Incident) -> tuple[int, int, str]:
    group = SEVERITIES.index(incident.severity) if incident.open else len(SEVERITIES)
    return group, -incident.from_ms, incident.id
