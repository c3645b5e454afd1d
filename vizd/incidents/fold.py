"""Follows the log window by window, groups the problems that the rules find into incidents, and answers about them.

An open incident exists in three forms:

- Its *record*, in ``Groups``, has what has happened, without sentences. It follows each window.
- Its *description*, in ``Descriptions``, is made from the record and the current verdicts when somebody asks.
- A *version*, in ``IncidentStore``, is a description that was stored. Listeners, WebSocket clients and questions about
  the past get versions.

An *update* makes the versions of all incidents and of the summary together, so that their counts of nodes and shards
agree. There is about one update a second.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Literal

from vizd.eventlog.window import Window
from vizd.incidents.absences import Absences, current_links
from vizd.incidents.answers import Answers, LiveAnswers, RewoundAnswers, ranked
from vizd.incidents.describe import describe
from vizd.incidents.descriptions import Descriptions
from vizd.incidents.grouping import Groups
from vizd.incidents.impact import count_outages
from vizd.incidents.incident import Incident, Summary
from vizd.incidents.keyframe import IncidentsHeader, StoredIncidents, keyframe_pieces, read_keyframe
from vizd.incidents.measurements import Measurements
from vizd.incidents.observation import Observer
from vizd.incidents.problem import Problem
from vizd.incidents.record import Record
from vizd.incidents.store import IncidentStore
from vizd.incidents.topics import HeldTopics
from vizd.insight.finding import Finding
from vizd.insight.fold import Insight
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.reports import Reachability

__all__ = ["CLOSES_AFTER_MS", "Incidents"]

CLOSES_AFTER_MS = 30_000
"""By default, an incident ends when its problems have been over for this time."""
_UPDATE_MS = 1_000
"""Updates are made once a second. But a change that follows this time without changes gets an update at once."""

_Transition = Literal["opened", "updated", "closed"]
Listener = Callable[[Incident, _Transition], None]


class Incidents:
    """The incidents and the summary of one log. ``insight`` must fold each window first.

    :ivar change_count: the number of versions of incidents so far.
    :ivar update_count: the number of updates since this object was created.
    """

    def __init__(self, cluster: Cluster, insight: Insight, closes_after_ms: int = CLOSES_AFTER_MS) -> None:
        """
        :param closes_after_ms: an incident ends when its problems have been over for this time. If one returns
            earlier, the incident continues.
        """
        self.change_count = 0
        self.update_count = 0
        self._insight = insight
        self._cluster = cluster
        self._time = cluster.time
        self._closes_after_ms = closes_after_ms
        self._listeners: list[Listener] = []

        # What has happened.
        self._absences = Absences(cluster)
        self._groups = Groups(cluster, self._absences, closes_after_ms)
        self._measurements = Measurements(cluster)
        self._observer = Observer(cluster, insight)

        # What was said about it, and what is said now.
        self._store = IncidentStore()
        self._descriptions = Descriptions(cluster, insight, self._absences, self._groups, self._store)
        self._answers: Answers = LiveAnswers(cluster, self._store, self._descriptions)

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        cluster = self._cluster
        time = self._time
        self._observer.fold(window)
        if time.is_new_second:
            starts_ms = [record.from_ms for record in self._groups.records.values()]
            self._observer.drop_old(needed_ms=min(starts_ms, default=time.now_ms))

        changes = [(rule, change) for rule in self._insight.rules for change in rule.cases.of_window]
        has_changed = bool(changes or cluster.statuses.of_window or cluster.members.have_changed)
        # Most windows end here, after a few microseconds.
        if not (has_changed or time.is_new_second):
            return
        self._descriptions.drop_summary()
        self._absences.fold()
        if has_changed:
            self._measurements.count_elections()
            self._groups.process_changes(changes)
            self._refresh_records()
        if time.is_new_second or self._is_update_due():
            self._update()

    def flush(self) -> None:
        """Make the versions of a change that waits for the next update. Call it if no further window follows."""
        if self._descriptions.changed_ms is not None:
            self._make_versions(self._time.now_ms)

    def _refresh_records(self) -> None:
        """Bring the records of the open incidents up to date after a change of problems or verdicts."""
        now_ms = self._time.now_ms
        self._descriptions.note_change(self._groups.records.values())
        self._groups.adopt_restarts()
        self._groups.adopt_further_failures()
        self._end_merged(now_ms)
        for record in self._groups.records.values():
            record.update_state(now_ms)
            record.update_links(current_links(self._cluster.members, record.absences), now_ms)
            count_outages(record, self._cluster.statuses, now_ms)

    def _end_merged(self, now_ms: int) -> None:
        """End the incidents that have become a part of others. One that has no version yet just disappears."""
        for part_id, whole_id in self._groups.take_merges():
            self._descriptions.drop_incident(part_id)
            before = self._store.newest.get(part_id)
            if before is not None:
                last = replace(before.as_of(now_ms), open=False, to_ms=now_ms, effects=(), advice=(), part_of=whole_id)
                self._add_version(last, now_ms)

    def _is_update_due(self) -> bool:
        """Return whether a change must not wait: it follows a calm time, or an incident opens, merges or ends."""
        calm_since_ms = self._store.newest_summary_ms or 0
        if self._time.now_ms - calm_since_ms >= _UPDATE_MS:
            return True
        return any(record.needs_version_now or self._is_over(record) for record in self._groups.records.values())

    def _is_over(self, record: Record) -> bool:
        return record.quiet_ms is not None and self._time.now_ms - record.quiet_ms >= self._closes_after_ms

    def _update(self) -> None:
        """End the incidents that are over, and make versions of the others and of the summary, all of one instant."""
        now_ms = self._time.now_ms
        self._end_incidents_that_are_over(now_ms)
        self._measure_due(now_ms)
        self._make_versions(now_ms)
        self.update_count += 1

    def _measure_due(self, now_ms: int) -> None:
        """Measure the incidents whose problems last, and whose time for this has come."""
        for record in self._groups.records.values():
            if record.quiet_ms is None and now_ms >= record.measure_ms:
                self._measurements.read_baseline(record)
                # Dropping visits all problems, so it is done only as often as measuring.
                record.drop_old(now_ms)
                self._measurements.compare(record)
                self._descriptions.note_change([record])

    def _make_versions(self, now_ms: int) -> None:
        """Store the descriptions of the incidents that have changed, and of the summary."""
        descriptions = self._descriptions
        # The versions hold since the last change, which may have waited for this update.
        at_ms = descriptions.changed_ms or now_ms
        for record in self._groups.records.values():
            if record.changed_ms is not None:
                self._add_version(descriptions.incident(record), at_ms)
                record.shown_ms = now_ms
                record.changed_ms = None
        descriptions.hold_topics()
        self._store.add_summary(descriptions.summary(), at_ms)
        descriptions.changed_ms = None

    def _end_incidents_that_are_over(self, now_ms: int) -> None:
        """End the incidents that are over. Their lesser problems that last go on in other incidents."""
        over = [record for record in self._groups.records.values() if self._is_over(record)]
        left_over = []
        for record in over:
            left_over += self._end(record, now_ms)
        if left_over:
            self._groups.add_problems(left_over, now_ms, are_left_over=True)
            self._refresh_records()

    def _end(self, record: Record, now_ms: int) -> list[Problem]:
        """End an incident. Return its problems that last: a critical incident does not wait for lesser ones."""
        left_over = self._groups.remove_record(record)
        self._descriptions.drop_incident(record.id)
        incident = describe(record, self._cluster, is_open=False)
        # Without this sentence, its end would read as if all were well.
        if left_over:
            rest = f"{incident.rest} A lesser problem goes on as another incident."
            incident = replace(incident, rest=rest.lstrip())
        self._add_version(self._with_observation(incident), now_ms)
        return left_over

    def _with_observation(self, incident: Incident) -> Incident:
        return replace(incident, observation=self._observer.observation(incident.from_ms, incident.to_ms))

    def _add_version(self, incident: Incident, at_ms: int) -> None:
        """Store a version that has held since ``at_ms``, and call the listeners; unless it is the same as the last."""
        is_known = incident.id in self._store.newest
        version = self._store.add(incident, at_ms, change=self.change_count + 1)
        if version is None:
            return
        self.change_count = version.change

        transition: _Transition
        if not version.open:
            transition = "closed"
        elif is_known:
            transition = "updated"
        else:
            transition = "opened"
        for listener in self._listeners:
            listener(version, transition)

    def trim(self, before_ms: int) -> None:
        """Remove the incidents and versions that ended before the oldest window of the log, at ``before_ms``."""
        if self._store.remove_ended(before_ms):
            # The summary may have named one of them as the last incident.
            self._descriptions.drop_summary()
        self._store.summaries.trim(before_ms)
        for incident_id in self._groups.records:
            if incident_id in self._store.histories:
                self._store.histories[incident_id].trim(before_ms)

    # Keyframes: the saved state, from which a restart continues.

    def keyframe(self, from_ms: int | None = None, to_ms: int | None = None) -> Iterator[bytes]:
        """Return the pieces of a keyframe of the current state. ``fold`` may be called before all of them are read.

        Ended incidents outside the time range are left out.
        """
        header = IncidentsHeader(
            changes=self.change_count,
            records=list(self._groups.records.values()),
            absence_count=self._absences.count,
            absences=list(self._absences.newest.values()),
            handovers=list(self._absences.handovers.waiting),
            elections=self._measurements.elections,
            summary=self._store.newest_summary,
            summaries=self._store.summaries,
            changed_ms=self._descriptions.changed_ms,
            observed=self._observer.state,
            held=self._descriptions.held,
        )
        return keyframe_pieces(StoredIncidents(header, self._store.copy_between(from_ms, to_ms)))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the state from a keyframe, after ``insight`` was restored. Listeners are not called.

        :param pieces: none if the keyframe has no readable incidents. Then they are made from the findings, as far as
            these show what has happened.
        :raises ValueError: the keyframe can't be read. The state has not changed then.
        """
        pieces = list(pieces)
        with self._without_listeners():
            if pieces:
                self._load(read_keyframe(pieces))
                have_problems_changed = self._groups.reconcile(self._insight.rules)
                if have_problems_changed:
                    self._describe_anew()
            else:
                self._load(StoredIncidents())
                self._absences.start_from_statuses()
                self._group_findings()
                self._groups.reconcile(self._insight.rules)
                self._describe_anew()

    def restore_converted(self, stored: StoredIncidents) -> None:
        """As ``restore``, for a keyframe that ``vizd.legacy`` has converted. Its open incidents get new sentences."""
        with self._without_listeners():
            self._load(stored)
            self._groups.reconcile(self._insight.rules)
            self._describe_anew()

    @contextmanager
    def _without_listeners(self) -> Iterator[None]:
        listeners = self._listeners
        self._listeners = []
        try:
            yield
        finally:
            self._listeners = listeners

    def _load(self, stored: StoredIncidents) -> None:
        header = stored.header
        self.change_count = header.changes
        self._store.restore(stored.incidents)
        self._store.newest_summary = header.summary
        self._store.summaries = header.summaries
        self._descriptions.changed_ms = header.changed_ms
        self._descriptions.held = header.held
        self._measurements.elections = header.elections
        self._observer.state = header.observed
        self._absences.restore(header.absence_count, header.absences, header.handovers)
        self._groups.restore(header.records)

    def _describe_anew(self) -> None:
        """Make new versions of the open incidents and of the summary, whatever these said before."""
        self._descriptions.held = HeldTopics()
        self._refresh_records()
        self._update()

    def _group_findings(self) -> None:
        """Make incidents from the findings, in the order in which these have opened."""
        for finding in sorted(self._insight.findings(), key=_opening_order):
            self._end_quiet_records(finding.first_ms)
            self._groups.add_problems([Problem.of_finding(finding)], finding.first_ms)
        self._end_quiet_records(self._time.now_ms)

    def _end_quiet_records(self, now_ms: int) -> None:
        """End the incidents that were over at a past instant, which ``_group_findings`` has reached."""
        for record in list(self._groups.records.values()):
            if record.lasting_rules:
                record.quiet_ms = None
                continue
            record.quiet_ms = max(problem.to_ms or 0 for problem in record.problems)
            if now_ms - record.quiet_ms >= self._closes_after_ms:
                self._end(record, record.quiet_ms)

    def rewind(self, at_ms: int) -> None:
        """Make an earlier instant the present, such as the end of an incident file. Rewind ``insight`` first.

        No window may be folded afterwards. Records have no history, so all answers then come from the versions.
        """
        self._store.rewind(at_ms)
        self._groups.records.clear()
        self._answers = RewoundAnswers(self._cluster, self._store, at_ms)

    # The newest versions.

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of an incident, and with ``opened``, ``updated`` or ``closed``."""
        self._listeners.append(listener)

    def changed_since(self, change: int) -> Iterator[Incident]:
        """Return the newest version of each incident that has changed after ``change``, in the order of the changes."""
        return self._store.changed_since(change)

    def newest_summary(self) -> Summary:
        """Return the newest version of the summary. It is of the same instant as those of the incidents."""
        return self._answers.newest_summary()

    def newest_open(self) -> list[Incident]:
        """Return the newest version of each open incident, in the order of ``open_incidents``."""
        now_ms = self._time.now_ms
        return ranked(incident.as_of(now_ms) for incident in self._store.newest.values() if incident.open)

    # Answers about the present and the past.

    def get(self, incident_id: str) -> Incident | None:
        """Return an incident as it is now, also if it has become a part of another one; or ``None``."""
        record = self._groups.records.get(incident_id)
        if record is None:
            return self._store.newest.get(incident_id)
        return self._with_observation(self._descriptions.incident(record).as_of(self._time.now_ms))

    def open_incidents(self) -> list[Incident]:
        """Return the open incidents: the worst first, and the newest first within a severity."""
        return self._answers.open_incidents()

    def between(self, from_ms: int | None, to_ms: int | None, *, only_open: bool = False) -> list[Incident]:
        """Return the incidents that overlap a time range.

        The open ones are first, as in ``open_incidents``. The others follow, the newest first.
        """
        incidents = self.open_incidents()
        if not only_open:
            incidents += ranked(incident for incident in self._store.ended.values() if not incident.part_of)
        return [incident for incident in incidents if incident.overlaps(from_ms, to_ms)]

    def at(self, at_ms: int) -> list[Incident]:
        """Return the incidents that were known at an instant, as they were then; in the order of ``between``."""
        return self._answers.incidents_at(at_ms)

    def summary(self, at_ms: int | None = None) -> Summary:
        """Return the summary of the cluster as it was at an instant; ``None``: now, in the time of the log."""
        return self._answers.summary() if at_ms is None else self._answers.summary_at(at_ms)

    def reachability(self, at_ms: int | None = None) -> Reachability:
        """Return who can't reach whom at an instant; ``None``: now."""
        return self._answers.reachability() if at_ms is None else self._answers.reachability_at(at_ms)


def _opening_order(finding: Finding) -> tuple[int, str]:
    """Return the seq of the window in which a finding opened, and its id."""
    return finding.opened_seq, finding.id
