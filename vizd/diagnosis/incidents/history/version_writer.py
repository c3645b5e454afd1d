"""Stores descriptions as versions, numbers them, and calls the listeners.

An open incident gets a version in each update in which it has changed. It gets its last one when it ends, or when it
becomes a part of another incident.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Literal

from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.incidents.incident import SIMULATION_FORGOTTEN, Incident
from vizd.diagnosis.incidents.text.describe import describe
from vizd.diagnosis.incidents.text.descriptions import Descriptions
from vizd.diagnosis.incidents.tracking.grouping import Merge
from vizd.diagnosis.incidents.tracking.observation import Observer
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster

__all__ = ["Listener", "VersionWriter"]

_Transition = Literal["opened", "updated", "closed"]
Listener = Callable[[Incident, _Transition], None]


class VersionWriter:
    """Makes the versions of the incidents and of the summary.

    :ivar count: the number of versions of incidents so far, which is the ``Incident.change`` of the last one.
    """

    def __init__(self, cluster: Cluster, store: IncidentStore, descriptions: Descriptions, observer: Observer) -> None:
        self.count = 0
        self._cluster = cluster
        self._store = store
        self._descriptions = descriptions
        self._observer = observer
        self._listeners: list[Listener] = []

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of an incident."""
        self._listeners.append(listener)

    @contextmanager
    def without_listeners(self) -> Iterator[None]:
        """Call no listeners for the versions that are made within this context."""
        listeners = self._listeners
        self._listeners = []
        try:
            yield
        finally:
            self._listeners = listeners

    def write_changes(self, records: Iterable[Record]) -> None:
        """Make a version of each of the open incidents that has changed, and one of the summary."""
        descriptions = self._descriptions
        now_ms = self._cluster.time.now_ms
        # The versions hold since the last change, which may have waited for this update.
        at_ms = descriptions.changed_ms or now_ms
        for record in records:
            if record.changed_ms is not None:
                self._add_version(descriptions.incident(record), at_ms)
                record.shown_ms = now_ms
                record.changed_ms = None
        descriptions.hold_topics()
        self._store.add_summary(descriptions.summary(), at_ms)
        descriptions.changed_ms = None

    def write_ended(self, record: Record, at_ms: int, *, has_left_over: bool) -> None:
        """Make the last version of an incident that is over.

        :param has_left_over: some of its problems last, and go on in other incidents.
        """
        incident = describe(record, self._cluster, is_open=False)
        # Without this sentence, its end would read as if all were well.
        if has_left_over:
            incident = _with_sentence(incident, "A lesser problem goes on as another incident.")
        self._add_last_version(incident, at_ms)

    def write_forgotten(self, record: Record, at_ms: int) -> None:
        """Make the last version of an incident that ends with its simulation. There is nothing left to check."""
        incident = describe(record, self._cluster, is_open=False)
        incident = _with_sentence(incident, SIMULATION_FORGOTTEN)
        self._add_last_version(replace(incident, advice=()), at_ms)

    def _add_last_version(self, incident: Incident, at_ms: int) -> None:
        self._descriptions.drop_incident(incident.id)
        observation = self._observer.observation(incident)
        # The time of an outage whose end is not known counts until now, and no further.
        impact = replace(incident.as_of(at_ms).impact, in_outage_ms=None)
        self._add_version(replace(incident, observation=observation, impact=impact), at_ms)

    def write_merged(self, merge: Merge) -> None:
        """Make the last version of an incident that has become a part of another one, unless it has no version yet."""
        self._descriptions.drop_incident(merge.part_id)
        before = self._store.newest.get(merge.part_id)
        if before is None:
            return
        now_ms = self._cluster.time.now_ms
        last = replace(before.as_of(now_ms), open=False, to_ms=now_ms, part_of=merge.whole_id)
        self._add_version(replace(last, effects=(), advice=(), acknowledgement=None), now_ms)

    def _add_version(self, incident: Incident, at_ms: int) -> None:
        """Store a version that has held since ``at_ms``, and call the listeners; unless it is the same as the last."""
        is_known = incident.id in self._store.newest
        version = self._store.add(incident, at_ms, change=self.count + 1)
        if version is None:
            return
        self.count = version.change

        transition: _Transition
        if not version.open:
            transition = "closed"
        elif is_known:
            transition = "updated"
        else:
            transition = "opened"
        for listener in self._listeners:
            listener(version, transition)


def _with_sentence(incident: Incident, sentence: str) -> Incident:
    """Return an incident with a further sentence at the end of its text."""
    sentences = (*incident.headline.sentences, sentence)
    headline = replace(incident.headline, sentences=sentences)
    return replace(incident, rest=" ".join(sentences), headline=headline)
