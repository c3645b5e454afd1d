"""Follows the log window by window, groups the problems that the rules find into incidents, and answers about them.

An open incident exists in three forms:

- Its *record*, in ``Groups``, has what has happened, without sentences. It follows each window.
- Its *description*, in ``Descriptions``, is made from the record and the current verdicts when somebody asks.
- A *version*, in ``IncidentStore``, is a description that ``VersionWriter`` has stored. Listeners, WebSocket clients
  and questions about the past get versions.

An *update* makes the versions of all incidents and of the summary together, so that their counts of nodes and shards
agree. There is about one update a second.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.incidents.condense import condense
from vizd.diagnosis.incidents.history.answers import Answers, LiveAnswers, RewoundAnswers, ranked
from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.incidents.history.version_writer import Listener, VersionWriter
from vizd.diagnosis.incidents.incident import Acknowledgement, Incident, Summary
from vizd.diagnosis.incidents.keyframe import IncidentsHeader, StoredIncidents, keyframe_pieces, read_keyframe
from vizd.diagnosis.incidents.response.faults import Fault
from vizd.diagnosis.incidents.response.tracker import ResponseTracker
from vizd.diagnosis.incidents.text.affected import has_new_risks
from vizd.diagnosis.incidents.text.descriptions import Descriptions
from vizd.diagnosis.incidents.text.faults import describe_faults
from vizd.diagnosis.incidents.text.topics import HeldTopics
from vizd.diagnosis.incidents.tracking.absences import Absences, current_links, take_back_restarts
from vizd.diagnosis.incidents.tracking.downtime import Downtime
from vizd.diagnosis.incidents.tracking.grouping import Groups
from vizd.diagnosis.incidents.tracking.impact import count_outages, drop_disproved_risks, end_whole_outage
from vizd.diagnosis.incidents.tracking.measurements import Measurements
from vizd.diagnosis.incidents.tracking.observation import Observer
from vizd.diagnosis.incidents.tracking.problem import CRITICAL
from vizd.diagnosis.incidents.tracking.rebuild import rebuild_from_findings
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.nodes.reports import Reachability
from vizd.eventlog.window import Window
from vizd.state.packed_history import ALL_TIME, TimeRange
from vizd.state.silences import Silences

__all__ = ["CLOSES_AFTER_MS", "Incidents"]

CLOSES_AFTER_MS = 30_000
"""By default, an incident ends when its problems have been over for this time."""
_UPDATE_MS = 1_000
"""Updates are made once a second. But a change that follows this time without changes gets an update at once."""
_MAX_WAIT_MS = 975
"""The last change waits this long for an update. It is a little less than an empty window, whose length is rounded."""


class Incidents:
    """The incidents and the summary of one log. ``insight`` and ``silences`` must fold each window first.

    :ivar update_count: the number of updates since this object was created.
    """

    def __init__(
        self, cluster: Cluster, insight: Insight, silences: Silences, closes_after_ms: int = CLOSES_AFTER_MS
    ) -> None:
        """
        :param closes_after_ms: an incident ends when its problems have been over for this time. If one returns
            earlier, the incident continues.
        """
        self.update_count = 0
        self._insight = insight
        self._silences = silences
        self._cluster = cluster
        self._time = cluster.time

        # What has happened.
        self._downtime = Downtime(cluster)
        self._absences = Absences(cluster, self._downtime)
        self._groups = Groups(cluster, self._absences, closes_after_ms)
        self._measurements = Measurements(cluster)
        self._observer = Observer(cluster, insight)

        # What was said about it, and what is said now.
        self._store = IncidentStore()
        self._descriptions = Descriptions(cluster, insight, self._absences, self._groups, self._store, self._observer)
        self._writer = VersionWriter(cluster, self._store, self._descriptions, self._observer)
        self._answers: Answers = LiveAnswers(cluster, self._store, self._descriptions)
        self._responses = ResponseTracker(cluster, silences, self._groups, self._store, self._descriptions)

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        cluster = self._cluster
        time = self._time
        self._observer.fold(window)
        self._downtime.fold()
        if time.is_new_second:
            starts_ms = [record.from_ms for record in self._groups.records.values()]
            self._observer.drop_old(needed_ms=min(starts_ms, default=time.now_ms))

        changes = [(rule, change) for rule in self._insight.rules_with_changes() for change in rule.cases.of_window]
        has_changed = bool(changes or cluster.statuses.of_window or cluster.members.have_changed)
        # The empty window after a change usually starts in the same second. The one after it comes a second later.
        needs_update = time.is_new_second or self._has_overdue_change()
        # An operator who has got the answer to an action must find it in the incident.
        needs_update = needs_update or bool(window.requests) or self._silences.have_changed
        # Most windows end here, after a few microseconds.
        if not (has_changed or needs_update):
            return
        self._descriptions.drop_summary()
        self._absences.fold()
        if has_changed:
            self._measurements.count_elections()
            self._groups.process_changes(changes)
            self._refresh_records()
        elif has_new_risks(cluster) or self._have_refusals_changed():
            self._descriptions.note_change(self._groups.records.values())
        if window.requests:
            self._responses.process_requests(window.requests)
        if cluster.has_forgotten_simulation:
            self._forget_simulation()
        elif needs_update or self._is_update_due():
            self._update()

    def _have_refusals_changed(self) -> bool:
        """Return whether an open incident may need another sentence about refused tokens."""
        return self._cluster.have_refusals_changed and bool(self._groups.records)

    def _forget_simulation(self) -> None:
        """End the incidents of the simulation at once. After the usual wait, a real failure could have joined one."""
        for record in list(self._groups.records.values()):
            if not any(problem.rule_class.outlasts_simulation(problem.values) for problem in record.problems):
                self._groups.remove_record(record)
                self._writer.write_forgotten(record, self._time.now_ms)
        # Only now, because the last versions say what the daemon has observed.
        self._insight.forget_inputs()
        self._observer.forget_simulation()
        self._absences.forget_all()
        self._measurements.elections.clear()
        self._describe_anew()

    def flush(self) -> None:
        """Make the versions of a change that waits for the next update. Call it if no further window follows."""
        if self._descriptions.changed_ms is not None:
            self._writer.write_changes(self._groups.records.values())

    def _refresh_records(self) -> None:
        """Bring the records of the open incidents up to date after a change of problems or verdicts."""
        now_ms = self._time.now_ms
        self._descriptions.note_change(self._groups.records.values())
        self._groups.adopt_restarts()
        self._groups.adopt_further_failures()
        for merge in self._groups.take_merges():
            self._writer.write_merged(merge)
        for record in self._groups.records.values():
            record.update_state(now_ms)
            take_back_restarts(self._cluster.members, record.absences)
            record.update_links(current_links(self._cluster.members, record.absences), now_ms)
            self._downtime.date_starts(record)
            count_outages(record, self._cluster, self._downtime)
            self._downtime.date_ends(record)

    def _has_overdue_change(self) -> bool:
        """Return whether the last change has no version yet, and has waited for ``_MAX_WAIT_MS``."""
        changed_ms = self._descriptions.changed_ms
        return changed_ms is not None and self._time.now_ms - changed_ms >= _MAX_WAIT_MS

    def _is_update_due(self) -> bool:
        """Return whether a change must not wait: it follows a calm time, or is a turn of an incident."""
        now_ms = self._time.now_ms
        calm_since_ms = self._store.newest_summary_ms or 0
        if now_ms - calm_since_ms >= _UPDATE_MS:
            return True
        return any(map(self._has_turned, self._groups.records.values()))

    def _has_turned(self, record: Record) -> bool:
        """Return whether an incident has opened, merged or ended, or has become critical and so has to page."""
        if record.needs_version_now or self._groups.is_over(record, self._time.now_ms):
            return True
        shown = self._store.newest.get(record.id)
        return shown is not None and shown.severity != CRITICAL and record.severity == CRITICAL

    def _update(self) -> None:
        """End the incidents that are over, and make versions of the others and of the summary, all of one instant."""
        now_ms = self._time.now_ms
        self._end_incidents_that_are_over(now_ms)
        self._measure_due(now_ms)
        for record in self._groups.records.values():
            has_recovered = end_whole_outage(record, self._cluster)
            if condense(record, now_ms) or drop_disproved_risks(record, self._cluster.shards.evidence) or has_recovered:
                self._descriptions.note_change([record])
        self._responses.follow(self._groups.records.values())
        self._writer.write_changes(self._groups.records.values())
        self.update_count += 1

    def _measure_due(self, now_ms: int) -> None:
        """Measure the incidents whose problems last, and whose time for this has come."""
        for record in self._groups.records.values():
            if record.quiet_ms is None and now_ms >= record.measure_ms:
                self._measurements.read_baseline(record, not_before_ms=self._observer.simulation_end_ms)
                self._measurements.compare(record)
                self._descriptions.note_change([record])

    def _end_incidents_that_are_over(self, now_ms: int) -> None:
        """End the incidents that are over. Their lesser problems that last go on in other incidents."""
        over = [record for record in self._groups.records.values() if self._groups.is_over(record, now_ms)]
        left_over = []
        for record in over:
            lasting = self._groups.remove_record(record)
            self._writer.write_ended(record, now_ms, has_left_over=bool(lasting))
            left_over += lasting
        if left_over:
            self._groups.add_problems(left_over, now_ms, are_left_over=True)
            self._refresh_records()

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

    def keyframe(self, time_range: TimeRange = ALL_TIME) -> Iterator[bytes]:
        """Return the pieces of a keyframe of the current state. ``fold`` may be called before all of them are read.

        :param time_range: ended incidents and versions of other times may be left out.
        """
        header = IncidentsHeader(
            changes=self.change_count,
            records=list(self._groups.records.values()),
            absence_count=self._absences.count,
            absences=list(self._absences.newest.values()),
            handovers=list(self._absences.handovers.waiting),
            elections=self._measurements.elections,
            summary=self._store.newest_summary,
            summaries=self._store.summaries.copy(time_range),
            changed_ms=self._descriptions.changed_ms,
            observed=self._observer.state,
            held=self._descriptions.held,
            dropped_until_ms=self._store.dropped_until_ms,
            backlog=self._downtime.backlog,
        )
        return keyframe_pieces(StoredIncidents(header, self._store.copy_between(time_range)))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the state from a keyframe, after ``insight`` was restored. Listeners are not called.

        :param pieces: none if the keyframe has no readable incidents. Then they are made from the findings, as far as
            these show what has happened.
        :raises ValueError: the keyframe can't be read. The state has not changed then.
        """
        pieces = list(pieces)
        with self._writer.without_listeners():
            if pieces:
                stored = read_keyframe(pieces)
                has_unknown_rules = stored.has_unknown_rules
                if has_unknown_rules:
                    stored.drop_unknown_rules()
                self._load(stored)
                have_problems_changed = self._groups.reconcile(self._insight.rules)
                if have_problems_changed or has_unknown_rules:
                    self._describe_anew()
            else:
                self._load(StoredIncidents())
                self._absences.start_from_statuses()
                rebuild_from_findings(self._insight.findings(), self._groups, self._writer, self._time.now_ms)
                self._groups.reconcile(self._insight.rules)
                self._describe_anew()

    def restore_converted(self, stored: StoredIncidents) -> None:
        """As ``restore``, for a keyframe that ``vizd.legacy`` has converted. Its open incidents get new sentences."""
        with self._writer.without_listeners():
            self._load(stored)
            self._groups.reconcile(self._insight.rules)
            self._describe_anew()

    def _load(self, stored: StoredIncidents) -> None:
        header = stored.header
        self._writer.count = header.changes
        self._store.restore(stored.incidents)
        self._store.newest_summary = header.summary
        self._store.summaries = header.summaries
        self._store.dropped_until_ms = header.dropped_until_ms
        self._descriptions.changed_ms = header.changed_ms
        self._descriptions.held = header.held
        self._measurements.elections = header.elections
        self._observer.state = header.observed
        self._downtime.backlog = header.backlog
        self._absences.restore(header.absence_count, header.absences, header.handovers)
        self._groups.restore(header.records)

    def _describe_anew(self) -> None:
        """Make new versions of the open incidents and of the summary, whatever these said before."""
        self._descriptions.held = HeldTopics()
        self._refresh_records()
        self._update()

    def rewind(self, at_ms: int) -> None:
        """Make an earlier instant the present, such as the end of an incident file. Rewind ``insight`` first.

        No window may be folded afterwards. Records have no history, so all answers then come from the versions.
        """
        self._store.rewind(at_ms)
        self._groups.records.clear()
        self._answers = RewoundAnswers(self._cluster, self._store, at_ms)

    def take_past(self, source: Incidents, time_range: TimeRange) -> None:
        """Take the versions that ``source`` had in a time range, to make a keyframe of them."""
        self._writer.count = source.change_count
        self._store.take_past(source._store, time_range)

    # The newest versions.

    @property
    def change_count(self) -> int:
        """The number of versions of incidents so far."""
        return self._writer.count

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of an incident, and with ``opened``, ``updated`` or ``closed``."""
        self._writer.listen(listener)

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

    @property
    def complete_from_ms(self) -> int:
        """Before this time of the log, incidents, verdicts or reports are missing because of a limit; 0: none are."""
        histories = (self._store, self._cluster.history, self._cluster.members.reports.packed)
        complete_from_ms = max(history.complete_from_ms for history in histories)
        # The versions of an ended incident are not trimmed, so their note can be about a time before the log.
        log_start_ms = self._cluster.coverage.oldest_ms or 0
        return complete_from_ms if complete_from_ms > log_start_ms else 0

    def get(self, incident_id: str) -> Incident | None:
        """Return an incident as it is now, also if it has become a part of another one; or ``None``."""
        record = self._groups.records.get(incident_id)
        if record is None:
            return self._store.newest.get(incident_id)
        incident = self._descriptions.incident(record).as_of(self._time.now_ms)
        return replace(incident, observation=self._observer.observation(incident))

    def describe_faults(self, incident_id: str, faults: Collection[Fault]) -> list[Incident]:
        """Return a description of each kind of some faults of an incident, the worst first; none if it has ended."""
        record = self._groups.records.get(incident_id)
        if record is None:
            return []
        return list(describe_faults(record, self._descriptions.incident(record), faults, self._cluster))

    def open_id_of(self, incident_id: str) -> str | None:
        """Return the id of an open incident, or of the open one that it has joined; ``None`` if there is none."""
        record = self._responses.open_record(incident_id)
        return None if record is None else record.id

    def result_of(self, request_id: str) -> Acknowledgement | None:
        """Return the acknowledgement that a request of the newest window has made or withdrawn; or ``None``."""
        return self._responses.results.get(request_id)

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
