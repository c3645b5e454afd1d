"""The fold that groups problems into incidents, and keeps their versions. A fold processes each window in order.

Answers about the present are made from the current verdicts when they are asked for. Listeners, the stream and the
history receive versions, about one a second. Those of all incidents and of the summary are made together, so that their
numbers agree. A window in which nothing changes costs a few microseconds.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from vizd.eventlog.window import Window
from vizd.incidents.absences import Absences, current_links
from vizd.incidents.describe import describe
from vizd.incidents.grouping import Groups
from vizd.incidents.headlines import HeldHeadlines, Lead, early_leads, left_over_lead
from vizd.incidents.impact import count_outages
from vizd.incidents.incident import Incident, Summary
from vizd.incidents.keyframe import IncidentsHeader, StoredIncidents, keyframe_pieces, read_keyframe
from vizd.incidents.measurements import Measurements, largest_changes
from vizd.incidents.observation import Observer
from vizd.incidents.record import Problem, Record
from vizd.incidents.summary import summarize, summarize_stored
from vizd.incidents.versions import History
from vizd.insight.finding import SEVERITIES, Finding
from vizd.insight.fold import Insight
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.reports import Reachability

__all__ = ["CLOSES_AFTER_MS", "Incidents"]

CLOSES_AFTER_MS = 30_000
"""An incident ends when all its problems have been over for this time."""
_UPDATE_MS = 1_000
"""Versions are made in each new second, when an incident opens or ends, and at a change after this time without one."""
_MIN_MEASURE_MS = 5_000
_MAX_MEASURE_MS = 60_000
"""The measurements of an open incident are read whenever its age has doubled, but with a pause within these limits."""

Listener = Callable[[Incident, str], None]


class Incidents:
    """A fold over a log from its start, or from a keyframe. ``insight`` must fold each window first.

    :ivar change_count: the number of changes of incidents so far.
    :ivar update_count: how often versions were made since this object was created.
    :cvar MAX_ENDED: the number of ended incidents; beyond it the one that ended first is removed.
    """

    MAX_ENDED = 500

    def __init__(self, cluster: Cluster, insight: Insight, closes_after_ms: int = CLOSES_AFTER_MS) -> None:
        """
        :param closes_after_ms: an incident ends when all its problems have been over for this time. If one starts
            before, the incident continues.
        """
        self.change_count = 0
        self.update_count = 0
        self._insight = insight
        self._cluster = cluster
        self._time = cluster.time
        self._closes_after_ms = closes_after_ms
        self._listeners: list[Listener] = []
        self._rewound_ms: int | None = None

        # What has happened.
        self._absences = Absences(cluster)
        self._groups = Groups(cluster, self._absences, closes_after_ms)
        self._measurements = Measurements(cluster)
        self._observer = Observer(cluster, insight)

        # The versions.
        self._newest: dict[str, Incident] = {}
        """The newest version of each incident, by id, in the order of ``change``."""
        self._ended: dict[str, Incident] = {}
        """Those of them that have ended, in the same order."""
        self._histories: dict[str, History] = {}
        self._newest_summary: Summary | None = None
        self._summaries = History()
        self._held = HeldHeadlines()
        self._changed_ms: int | None = None
        """When a verdict or a problem last changed; ``None`` if ``_newest_summary`` has this change."""

        # Caches of the present, which can be ahead of the versions.
        self._current: dict[str, Incident] = {}
        self._current_summary: Summary | None = None

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        cluster = self._cluster
        time = self._time
        self._observer.fold(window)
        if time.is_new_second:
            needed_ms = min((record.from_ms for record in self._groups.records.values()), default=time.now_ms)
            self._observer.drop_old(needed_ms)

        changes = [(rule, change) for rule in self._insight.rules for change in rule.cases.of_window]
        has_changed = bool(changes or cluster.statuses.of_window or cluster.members.have_changed)
        if not (has_changed or time.is_new_second):
            return
        self._current_summary = None
        self._absences.fold()
        if has_changed:
            self._measurements.count_elections()
            self._groups.process_changes(changes)
            self._process_change()
        if time.is_new_second or self._is_update_due():
            self._update()

    def _process_change(self) -> None:
        """Bring the open incidents up to date with a change of problems or verdicts."""
        now_ms = self._time.now_ms
        self._changed_ms = now_ms
        self._current.clear()
        self._groups.adopt_restarts()
        self._groups.adopt_further_failures()
        self._end_merged(now_ms)
        for record in self._groups.records.values():
            record.changed_ms = now_ms
            record.update_quiet(now_ms)
            record.update_links(current_links(self._cluster.members, record.absences), now_ms)
            count_outages(record, self._cluster.statuses, now_ms)

    def _end_merged(self, now_ms: int) -> None:
        """End the incidents that have become a part of others. One that has no version yet just disappears."""
        for record, whole_id in self._groups.merged:
            before = self._newest.get(record.id)
            if before is not None:
                last = replace(before.as_of(now_ms), open=False, to_ms=now_ms, effects=(), advice=(), part_of=whole_id)
                self._add_version(last, now_ms)
        self._groups.merged.clear()

    def _is_update_due(self) -> bool:
        """Return whether a change within a second gets its versions at once."""
        last_update_ms = self._newest_summary_ms() or 0
        if self._time.now_ms - last_update_ms >= _UPDATE_MS:
            return True
        return any(not record.shown_ms or self._is_over(record) for record in self._groups.records.values())

    def _newest_summary_ms(self) -> int | None:
        return self._newest_summary.at_ms if self._newest_summary else None

    def _is_over(self, record: Record) -> bool:
        return record.quiet_ms is not None and self._time.now_ms - record.quiet_ms >= self._closes_after_ms

    def _update(self) -> None:
        """End the incidents that are over, and make versions of the others and of the summary, all of one instant."""
        now_ms = self._time.now_ms
        self._end_those_over(now_ms)
        records = self._groups.records.values()
        for record in records:
            if record.quiet_ms is None and now_ms >= record.measure_ms:
                self._measure(record)

        at_ms = self._changed_ms or now_ms
        for record in records:
            if record.changed_ms is not None:
                self._add_version(self._describe(record), at_ms)
                record.shown_ms = now_ms
                record.changed_ms = None
        self._update_summary(at_ms)
        self.update_count += 1

    def _update_summary(self, at_ms: int) -> None:
        self._held.note_shown(self._leads(), self._time.now_ms)
        self._current_summary = None
        summary = self._summarize()
        if summary != self._newest_summary:
            self._summaries.append(at_ms, summary, self._newest_summary)
        self._newest_summary = summary
        self._changed_ms = None

    def _end_those_over(self, now_ms: int) -> None:
        """End the incidents that are over. Their lesser problems that last go on in other incidents."""
        over = [record for record in self._groups.records.values() if self._is_over(record)]
        left_over = []
        for record in over:
            left_over += self._end(record, now_ms)
        if left_over:
            self._groups.add_problems(left_over, now_ms, are_left_over=True)
            self._process_change()

    def _end(self, record: Record, now_ms: int) -> list[Problem]:
        """End an incident. Return its lesser problems that last."""
        left_over = self._groups.remove_record(record)
        self._current.pop(record.id, None)
        incident = describe(record, self._cluster, is_open=False)
        # Without this sentence, its end would read as if all were well.
        if left_over:
            rest = f"{incident.rest} A lesser problem goes on as another incident."
            incident = replace(incident, rest=rest.lstrip())
        self._add_version(self._with_observation(incident), now_ms)
        return left_over

    def _with_observation(self, incident: Incident) -> Incident:
        return replace(incident, observation=self._observer.observation(incident.from_ms, incident.to_ms))

    def _measure(self, record: Record) -> None:
        """Read the measurements of an incident whose problems last, and decide when to read them again."""
        now_ms = self._time.now_ms
        if not record.baseline:
            nodes = [problem.node for problem in record.problems if problem.node is not None]
            record.baseline = self._measurements.baseline(nodes, record.from_ms)
        record.drop_old(now_ms)
        record.measured = self._measurements.changes(record, now_ms)
        record.peaks = largest_changes([*record.peaks, *record.measured])
        age_ms = now_ms - record.from_ms
        record.measure_ms = now_ms + min(max(age_ms, _MIN_MEASURE_MS), _MAX_MEASURE_MS)
        record.changed_ms = now_ms
        self._changed_ms = now_ms
        self._current.pop(record.id, None)

    def _add_version(self, incident: Incident, at_ms: int) -> None:
        """Store a version that has held since ``at_ms``, and call the listeners; unless it is the same as the last."""
        before = self._newest.get(incident.id)
        incident = incident.as_of(at_ms)
        if before is not None and replace(incident, change=before.change) == before:
            return
        self.change_count += 1
        incident = replace(incident, change=self.change_count)
        # Removing it first moves it to the end of the order.
        self._newest.pop(incident.id, None)
        self._newest[incident.id] = incident
        self._histories.setdefault(incident.id, History()).append(at_ms, incident, before)

        if not incident.open:
            self._ended[incident.id] = incident
            self._remove_ended()
            event = "closed"
        elif before is None:
            event = "opened"
        else:
            event = "updated"
        for listener in self._listeners:
            listener(incident, event)

    def trim(self, before_ms: int) -> None:
        """Remove what ended before ``before_ms``, when the log starts. Fast if there is nothing."""
        self._remove_ended(before_ms)
        self._summaries.trim(before_ms)
        for incident_id in self._groups.records:
            if incident_id in self._histories:
                self._histories[incident_id].trim(before_ms)

    def _remove_ended(self, before_ms: int = 0) -> None:
        """Remove the incidents that ended before ``before_ms``, and those beyond ``MAX_ENDED``."""
        while self._ended:
            first = next(iter(self._ended.values()))
            is_recent = (first.to_ms or 0) >= before_ms
            if is_recent and len(self._ended) <= self.MAX_ENDED:
                return
            del self._ended[first.id]
            del self._newest[first.id]
            del self._histories[first.id]
            # The summary may name it as the last incident.
            self._current_summary = None

    # Describing the present.

    def _describe(self, record: Record) -> Incident:
        """Return an open incident as it is now."""
        if record.changed_ms is None:
            return self._newest[record.id]
        if record.id not in self._current:
            newest = self._newest.get(record.id)
            change = newest.change if newest else 0
            self._current[record.id] = describe(record, self._cluster, change=change)
        return self._current[record.id]

    def _summarize(self) -> Summary:
        """Return the summary as it is now, still with ``AGE`` in place of its duration."""
        if self._current_summary is None:
            leads = self._held.steadied(self._leads(), self._time.now_ms)
            summary = summarize(self._cluster, leads, self._last_incident())
            self._current_summary = replace(summary, at_ms=self._changed_ms or self._newest_summary_ms())
        return self._current_summary

    def _leads(self) -> list[Lead]:
        """Return all problems that last, whether an incident is about them or not."""
        leads = []
        for record in self._groups.records.values():
            incident = self._describe(record)
            if incident.headline.ended_ms is None:
                leads.append(Lead.of(incident))
            elif record.lasting_rules:
                leads.append(left_over_lead(self._cluster, record))
        leads += early_leads(self._cluster, self._absences, self._insight.rules)
        return leads

    def _last_incident(self) -> Incident | None:
        """Return the incident whose problems have ended last. It may still be open."""
        candidates = [self._describe(record) for record in self._groups.records.values()]
        for incident in reversed(self._ended.values()):
            if not incident.part_of:
                candidates.append(incident)
                break
        over = [incident for incident in candidates if incident.headline.ended_ms is not None]
        return max(over, key=lambda incident: incident.headline.ended_ms or 0, default=None)

    # Keyframes.

    def keyframe(self, from_ms: int | None = None, to_ms: int | None = None) -> Iterator[bytes]:
        """Return the pieces of a keyframe of the current state. ``fold`` may be called before all of them are read.

        Ended incidents outside the time range are left out.
        """
        header = IncidentsHeader(
            changes=self.change_count,
            records=list(self._groups.records.values()),
            absence_count=self._absences.count,
            absences=list(self._absences.newest.values()),
            handovers=list(self._absences.handovers),
            elections=self._measurements.elections,
            summary=self._newest_summary,
            summaries=self._summaries,
            changed_ms=self._changed_ms,
            observed=self._observer.state,
            held=self._held,
        )
        kept = [incident for incident in self._newest.values() if incident.open or incident.overlaps(from_ms, to_ms)]
        incidents = [(incident, self._histories[incident.id].copy()) for incident in kept]
        return keyframe_pieces(StoredIncidents(header, incidents))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the state from a keyframe, after ``insight`` was restored. Listeners are not called.

        :param pieces: none if a version without incidents made the keyframe. Then the incidents are made from the
            findings, as far as these show what has happened.
        :raises ValueError: the keyframe can't be read. The state has not changed then.
        """
        pieces = list(pieces)
        with self._without_listeners():
            if pieces:
                self._load(read_keyframe(pieces))
                if self._reconcile():
                    self._describe_anew()
            else:
                self._load(StoredIncidents())
                self._absences.start_from_statuses()
                self._group_findings()
                self._reconcile()
                self._describe_anew()

    def restore_converted(self, stored: StoredIncidents) -> None:
        """As ``restore``, for a keyframe that ``vizd.legacy`` has converted. Its open incidents get new sentences."""
        with self._without_listeners():
            self._load(stored)
            self._reconcile()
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
        self._changed_ms = header.changed_ms
        self._newest_summary = header.summary
        self._summaries = header.summaries
        self._held = header.held
        self._newest = {incident.id: incident for incident, _ in stored.incidents}
        self._ended = {incident.id: incident for incident in self._newest.values() if not incident.open}
        self._histories = {incident.id: history for incident, history in stored.incidents}
        self._measurements.elections = header.elections
        self._observer.state = header.observed
        self._absences.restore(header.absence_count, header.absences, header.handovers)
        self._groups.restore(header.records)

    def _describe_anew(self) -> None:
        """Make new versions of the open incidents and of the summary, whatever these said before."""
        self._held = HeldHeadlines()
        self._process_change()
        self._update()

    def _group_findings(self) -> None:
        """Make incidents from the findings, in the order in which these have opened."""
        for finding in sorted(self._insight.findings(), key=_opening):
            self._end_quiet_records(finding.first_ms)
            self._groups.add_problems([Problem.of_finding(finding)], finding.first_ms)
        self._end_quiet_records(self._time.now_ms)

    def _end_quiet_records(self, now_ms: int) -> None:
        """End the incidents that were over at an instant, for ``_group_findings``."""
        for record in list(self._groups.records.values()):
            if record.lasting_rules:
                record.quiet_ms = None
                continue
            record.quiet_ms = max(problem.to_ms or 0 for problem in record.problems)
            if now_ms - record.quiet_ms >= self._closes_after_ms:
                self._end(record, record.quiet_ms)

    def _reconcile(self) -> bool:
        """End and add problems, so that those that last are the cases of the rules. Return whether any has changed.

        They differ if a rule has been disabled since the keyframe, for example.
        """
        now_ms = self._time.now_ms
        cases = {(rule.name, case.key): (rule, case) for rule in self._insight.rules for case in rule.cases.problems()}
        known = self._groups.lasting_cases
        for case_id in sorted(known - cases.keys()):
            self._groups.end_problem(case_id, now_ms, end="")
        new_problems = [Problem.of_case(rule, case) for case_id, (rule, case) in cases.items() if case_id not in known]
        if new_problems:
            self._groups.add_problems(new_problems, now_ms)
        return known != cases.keys()

    def rewind(self, at_ms: int) -> None:
        """Make an earlier instant the present, after ``insight``. From then on, only answers may be requested."""
        self._current_summary = self.summary(at_ms)
        versions = []
        for history in self._histories.values():
            history.rewind(at_ms)
            version = history.at(at_ms, Incident)
            if version is not None:
                versions.append(version.as_of(at_ms))
        versions.sort(key=lambda version: version.change)
        self._newest = {version.id: version for version in versions}
        self._ended = {version.id: version for version in versions if not version.open}
        self._histories = {version.id: self._histories[version.id] for version in versions}
        self._groups.records.clear()
        self._rewound_ms = at_ms

    # The newest versions.

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of an incident, and with ``opened``, ``updated`` or ``closed``."""
        self._listeners.append(listener)

    def changed_since(self, change: int) -> Iterator[Incident]:
        """Return the newest version of each incident that has changed after ``change``, in the order of the changes."""
        changed = []
        for incident in reversed(self._newest.values()):
            if incident.change <= change:
                break
            changed.append(incident)
        return reversed(changed)

    def newest_summary(self) -> Summary:
        """Return the newest version of the summary. It is of the same instant as those of the incidents."""
        if self._newest_summary is None or self._rewound_ms is not None:
            return self.summary()
        return self._newest_summary.as_of(self._time.now_ms)

    def newest_open(self) -> list[Incident]:
        """Return the newest version of each open incident, in the order of ``open_incidents``."""
        now_ms = self._time.now_ms
        return _ranked(incident.as_of(now_ms) for incident in self._newest.values() if incident.open)

    # Answers about the present and the past.

    def get(self, incident_id: str) -> Incident | None:
        """Return an incident as it is now, also if it has become a part of another one; or ``None``."""
        record = self._groups.records.get(incident_id)
        if record is None:
            return self._newest.get(incident_id)
        return self._with_observation(self._describe(record).as_of(self._time.now_ms))

    def open_incidents(self) -> list[Incident]:
        """Return the open incidents: the worst first, and the newest first within a severity."""
        if self._rewound_ms is not None:
            return _ranked(incident for incident in self._newest.values() if incident.open)
        now_ms = self._time.now_ms
        return _ranked(self._describe(record).as_of(now_ms) for record in self._groups.records.values())

    def between(self, from_ms: int | None, to_ms: int | None, *, only_open: bool = False) -> list[Incident]:
        """Return the incidents that overlap a time range.

        The open ones are first, as in ``open_incidents``. The others follow, the newest first.
        """
        incidents = self.open_incidents()
        if not only_open:
            incidents += _ranked(incident for incident in self._ended.values() if not incident.part_of)
        return [incident for incident in incidents if incident.overlaps(from_ms, to_ms)]

    def at(self, at_ms: int) -> list[Incident]:
        """Return the incidents that were known at an instant, as they were then; in the order of ``between``."""
        if not self._has_data(at_ms):
            return []
        known = []
        for incident_id, history in self._histories.items():
            # The newest version need not be decoded. After a rewind, its times are those of the new present.
            is_newest = history.newest_ms <= at_ms and self._rewound_ms is None
            version = self._newest[incident_id] if is_newest else history.at(at_ms, Incident)
            if version is not None and version.part_of is None:
                known.append(version.as_of(at_ms))
        return _ranked(known)

    def summary(self, at_ms: int | None = None) -> Summary:
        """Return the summary of the cluster as it was at an instant; ``None``: now, in the time of the log."""
        if at_ms is None:
            return self._summarize().as_of(self._time.now_ms)
        if not self._has_data(at_ms):
            return summarize_stored(statuses=(), incidents=())
        version = self._summaries.at(at_ms, Summary)
        if version is None:
            return summarize_stored(self._cluster.statuses.at(at_ms), self.at(at_ms))
        return version.as_of(at_ms)

    def reachability(self, at_ms: int | None = None) -> Reachability:
        """Return who can't reach whom at an instant; ``None``: now."""
        if at_ms is None:
            at_ms = self._rewound_ms
        if at_ms is not None and not self._has_data(at_ms):
            return Reachability()
        return self._cluster.members.reachability(at_ms)

    def shard_copies(self) -> dict[int, tuple[int, ...]]:
        """Return the replicas of each shard that has some, by shard; both in the order of the numbers."""
        statuses = sorted(self._cluster.statuses.shards.items())
        return {shard: status.replicas for shard, status in statuses if status.replicas}

    def _has_data(self, at_ms: int) -> bool:
        return at_ms >= (self._cluster.coverage.oldest_ms or 0)


def _ranked(incidents: Iterable[Incident]) -> list[Incident]:
    """Return the open incidents by severity, and then the ended ones. Otherwise the newest is first."""
    return sorted(incidents, key=_rank)


def _rank(incident: Incident) -> tuple[int, int, str]:
    group = SEVERITIES.index(incident.severity) if incident.open else len(SEVERITIES)
    return group, -incident.from_ms, incident.id


def _opening(finding: Finding) -> tuple[int, str]:
    """Return the seq of the window in which a finding opened, and its id."""
    _, _, seq = finding.id.rpartition("/")
    return int(seq), finding.id
