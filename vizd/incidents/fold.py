"""The fold that groups problems into incidents, and keeps their versions.

Answers about the present are made from the current verdicts when they are asked for. Listeners, the stream and the
history receive versions. Those of all incidents and of the summary are made together, so that their numbers agree.
A window in which nothing changes costs a few microseconds.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import islice

from vizd.eventlog.window import Window
from vizd.incidents.absences import Absences, current_links
from vizd.incidents.describe import describe
from vizd.incidents.grouping import Groups
from vizd.incidents.headlines import HeldHeadlines, Lead, early_leads, left_over_lead
from vizd.incidents.impact import count_outages
from vizd.incidents.incident import Incident, Summary
from vizd.incidents.keyframe import IncidentsHeader, StoredIncidents, keyframe_pieces, read_keyframe
from vizd.incidents.measurements import Measurements, larger_changes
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
_MIN_MEASURE_MS, _MAX_MEASURE_MS = 5_000, 60_000
"""The measurements of an open incident are read whenever its age has doubled, but within these limits."""

Listener = Callable[[Incident, str], None]


class Incidents:
    """A fold over a log from its beginning, or from a keyframe. ``insight`` must fold each window first.

    :ivar change_count: the number of changes of incidents so far.
    :ivar update_count: how often versions were made since this object was created.
    :cvar MAX_ENDED: the number of ended incidents; beyond it the one that ended first is removed.
    """

    MAX_ENDED = 500

    def __init__(self, cluster: Cluster, insight: Insight, closes_after_ms: int = CLOSES_AFTER_MS) -> None:
        """
        :param closes_after_ms: an incident ends when all its problems have been over for this time. If one begins
            before, the incident continues.
        """
        self.change_count = self.update_count = 0
        self._insight = insight
        self._cluster = cluster
        self._time = cluster.time
        self._closes_after_ms = closes_after_ms
        self._absences = Absences(self._cluster)
        self._groups = Groups(self._cluster, self._absences, closes_after_ms)
        self._measurements = Measurements(self._cluster)
        self._observer = Observer(cluster, insight)
        self._shown: dict[str, Incident] = {}
        """The versions that listeners have received, by id, in the order of ``change``."""
        self._ended: dict[str, Incident] = {}
        """Those of them that have ended, in the same order."""
        self._histories: dict[str, History] = {}
        self._summaries = History()
        self._shown_summary: Summary | None = None
        self._changed_ms: int | None = None
        """When a verdict or a problem last changed; ``None`` if ``_shown_summary`` has this change."""
        self._described: dict[str, Incident] = {}
        """A cache of the open incidents as they are now."""
        self._summary: Summary | None = None
        self._held = HeldHeadlines()
        self._listeners: list[Listener] = []
        self._rewound_ms: int | None = None

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        cluster, time = self._cluster, self._time
        self._observer.fold(window)
        if time.is_new_second:
            self._observer.drop_old(min((each.from_ms for each in self._groups.records.values()), default=time.now_ms))
        changes = [(rule, change) for rule in self._insight.rules for change in rule.cases.of_window]
        has_changed = bool(changes or cluster.statuses.of_window or cluster.members.have_changed)
        if not (has_changed or time.is_new_second):
            return
        self._summary = None
        self._absences.fold()
        if has_changed:
            self._measurements.count_elections()
            self._groups.process_changes(changes)
            self._process_change()
        if time.is_new_second or self._is_update_due():
            self._update()

    def _process_change(self) -> None:
        """Bring the open incidents up to date with a change of problems or verdicts."""
        now_ms = self._changed_ms = self._time.now_ms
        self._described.clear()
        self._groups.adopt_restarts()
        self._groups.adopt_further_failures()
        for record, whole in self._groups.merged:
            if before := self._shown.get(record.id):
                merged = replace(before.as_of(now_ms), open=False, to_ms=now_ms, effects=(), advice=(), part_of=whole)
                self._show(merged, now_ms)
        self._groups.merged.clear()
        for record in self._groups.records.values():
            record.changed_ms = now_ms
            record.update_quiet(now_ms)
            record.update_links(current_links(self._cluster.members, record.absences), now_ms)
            count_outages(record, self._cluster.statuses, now_ms)

    def _is_update_due(self) -> bool:
        """Return whether a change within a second gets its versions at once."""
        shown_ms = self._shown_summary.at_ms if self._shown_summary else None
        return self._time.now_ms - (shown_ms or 0) >= _UPDATE_MS or any(
            not each.shown_ms or self._is_over(each) for each in self._groups.records.values()
        )

    def _is_over(self, record: Record) -> bool:
        return record.quiet_ms is not None and self._time.now_ms - record.quiet_ms >= self._closes_after_ms

    def _update(self) -> None:
        """End the incidents that are over, and make versions of the others and of the summary, all of one instant."""
        now_ms, records = self._time.now_ms, self._groups.records
        over = [each for each in records.values() if self._is_over(each)]
        left_over = [problem for record in over for problem in self._end(record, now_ms)]
        if left_over:
            self._groups.add_problems(left_over, now_ms, are_left_over=True)
            self._process_change()
        for record in records.values():
            if record.quiet_ms is None and now_ms >= record.measure_ms:
                self._measure(record)
        at_ms = self._changed_ms or now_ms
        for record in records.values():
            if record.changed_ms is not None:
                self._show(self._describe(record), at_ms)
                record.shown_ms, record.changed_ms = now_ms, None
        self._held.note_shown(self._leads(), now_ms)
        self._summary = None
        summary = self._summarize()
        if summary != self._shown_summary:
            self._summaries.append(at_ms, summary, self._shown_summary)
        self._shown_summary, self._changed_ms = summary, None
        self.update_count += 1

    def _end(self, record: Record, now_ms: int) -> list[Problem]:
        """End an incident. Return its lesser problems that last."""
        left_over = self._groups.remove_record(record)
        self._described.pop(record.id, None)
        incident = describe(record, self._cluster, 0, is_open=False)
        if left_over:  # Otherwise its end would read as if all were well.
            incident = replace(incident, rest=f"{incident.rest} A lesser problem goes on as another incident.".lstrip())
        self._show(self._with_observation(incident), now_ms)
        return left_over

    def _with_observation(self, incident: Incident) -> Incident:
        return replace(incident, observation=self._observer.observation(incident.from_ms, incident.to_ms))

    def _measure(self, record: Record) -> None:
        now_ms = self._time.now_ms
        if not record.baseline:
            nodes = [each.node for each in record.problems if each.node is not None]
            record.baseline = self._measurements.baseline(nodes, record.from_ms)
        record.drop_old(now_ms)
        record.measured = self._measurements.changes(record, now_ms)
        record.peaks = larger_changes([*record.peaks, *record.measured])
        record.measure_ms = now_ms + min(max(now_ms - record.from_ms, _MIN_MEASURE_MS), _MAX_MEASURE_MS)
        record.changed_ms = self._changed_ms = now_ms
        self._described.pop(record.id, None)

    def _show(self, incident: Incident, at_ms: int) -> None:
        """Store a version that has held since ``at_ms``, and call the listeners; unless it is the same as the last."""
        before = self._shown.get(incident.id)
        incident = incident.as_of(at_ms)
        if before is not None and replace(incident, change=before.change) == before:
            return
        self.change_count += 1
        incident = replace(incident, change=self.change_count)
        self._shown.pop(incident.id, None)
        self._shown[incident.id] = incident
        self._histories.setdefault(incident.id, History()).append(at_ms, incident, before)
        if not incident.open:
            self._ended[incident.id] = incident
            self._remove_ended(0)
        for listener in self._listeners:
            listener(incident, "closed" if not incident.open else "opened" if before is None else "updated")

    def trim(self, before_ms: int) -> None:
        """Remove what ended before ``before_ms``, when the log begins. Fast if there is nothing."""
        self._remove_ended(before_ms)
        self._summaries.trim(before_ms)
        for name in self._groups.records:
            if name in self._histories:
                self._histories[name].trim(before_ms)

    def _remove_ended(self, before_ms: int) -> None:
        while self._ended:
            first = next(iter(self._ended.values()))
            if (first.to_ms or 0) >= before_ms and len(self._ended) <= self.MAX_ENDED:
                return
            del self._ended[first.id], self._shown[first.id], self._histories[first.id]
            self._summary = None

    # Keyframes.

    def keyframe(self, from_ms: int | None = None, to_ms: int | None = None) -> Iterator[bytes]:
        """Return the pieces of a keyframe of the current state. ``fold`` may be called before all of them are read.

        Ended incidents outside the time range are left out.
        """
        kept = [each for each in self._shown.values() if each.open or each.overlaps(from_ms, to_ms)]
        absences = self._absences
        header = IncidentsHeader(
            changes=self.change_count,
            records=list(self._groups.records.values()),
            absence_count=absences.count,
            absences=list(absences.newest.values()),
            handovers=list(absences.handovers),
            elections=self._measurements.elections,
            summary=self._shown_summary,
            summaries=self._summaries,
            changed_ms=self._changed_ms,
            observed=self._observer.state,
            held=self._held,
        )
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
        self._shown_summary = header.summary
        self._summaries = header.summaries
        self._held = header.held
        self._shown = {incident.id: incident for incident, _ in stored.incidents}
        self._ended = {incident.id: incident for incident in self._shown.values() if not incident.open}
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
        for record in list(self._groups.records.values()):
            record.quiet_ms = None if record.lasting_rules else max(each.to_ms or 0 for each in record.problems)
            if record.quiet_ms is not None and now_ms - record.quiet_ms >= self._closes_after_ms:
                self._end(record, record.quiet_ms)

    def _reconcile(self) -> bool:
        """Make the lasting problems those that the rules have, which differ if one is disabled now. Return whether any
        has changed.
        """
        cases = {(rule.name, each.key): (rule, each) for rule in self._insight.rules for each in rule.cases.problems()}
        known = set(self._groups.lasting_keys)
        for key in sorted(known - cases.keys()):
            self._groups.end_problem(key, self._time.now_ms, "")
        if new := [Problem.of_case(*each) for key, each in cases.items() if key not in known]:
            self._groups.add_problems(new, self._time.now_ms)
        return known != cases.keys()

    def rewind(self, at_ms: int) -> None:
        """Make an earlier instant the present, after ``insight``. From then on, only answers may be requested."""
        self._summary = self.summary(at_ms)
        for history in self._histories.values():
            history.rewind(at_ms)
        found = filter(None, (history.at(at_ms, Incident) for history in self._histories.values()))
        self._shown = {each.id: each.as_of(at_ms) for each in sorted(found, key=lambda each: each.change)}
        self._ended = {each.id: each for each in self._shown.values() if not each.open}
        self._histories = {name: self._histories[name] for name in self._shown}
        self._groups.records.clear()
        self._rewound_ms = at_ms

    # Answers.

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of an incident, and with ``opened``, ``updated`` or ``closed``."""
        self._listeners.append(listener)

    def changed_since(self, change: int) -> Iterator[Incident]:
        """Return the newest version of each incident that has changed after ``change``, in the order of the changes."""
        changed = []
        for incident in reversed(self._shown.values()):
            if incident.change <= change:
                break
            changed.append(incident)
        return reversed(changed)

    def newest_summary(self) -> Summary:
        """Return the newest version of the summary. It is of the same instant as those of the incidents."""
        if self._shown_summary is None or self._rewound_ms is not None:
            return self.summary()
        return self._shown_summary.as_of(self._time.now_ms)

    def newest_open(self) -> list[Incident]:
        """Return the newest version of each open incident, in the order of ``open_incidents``."""
        return sorted((each.as_of(self._time.now_ms) for each in self._shown.values() if each.open), key=_rank)

    def _describe(self, record: Record) -> Incident:
        """Return an open incident as it is now."""
        if record.changed_ms is None:
            return self._shown[record.id]
        if record.id not in self._described:
            shown = self._shown.get(record.id)
            self._described[record.id] = describe(record, self._cluster, shown.change if shown else 0)
        return self._described[record.id]

    def get(self, incident_id: str) -> Incident | None:
        """Return an incident as it is now, also if it has become a part of another one; or ``None``."""
        record = self._groups.records.get(incident_id)
        if record is None:
            return self._shown.get(incident_id)
        return self._with_observation(self._describe(record).as_of(self._time.now_ms))

    def open_incidents(self) -> list[Incident]:
        """Return the open incidents: the worst first, and the newest first within a severity."""
        if self._rewound_ms is not None:
            return sorted((each for each in self._shown.values() if each.open), key=_rank)
        found = (self._describe(each).as_of(self._time.now_ms) for each in self._groups.records.values())
        return sorted(found, key=_rank)

    def between(self, from_ms: int | None, to_ms: int | None, *, only_open: bool = False) -> list[Incident]:
        """Return the incidents that overlap a time range: the open ones as ``open_incidents``, then the others, the
        newest first.
        """
        ended = [] if only_open else sorted((each for each in self._ended.values() if not each.part_of), key=_rank)
        return [each for each in (*self.open_incidents(), *ended) if each.overlaps(from_ms, to_ms)]

    def at(self, at_ms: int) -> list[Incident]:
        """Return the incidents that were known at an instant, as they were then; in the order of ``between``."""
        found = []
        for name, history in self._histories.items() if self._has_data(at_ms) else ():
            is_newest = history.versions[-1][0] <= at_ms and self._rewound_ms is None
            then = self._shown[name] if is_newest else history.at(at_ms, Incident)
            if then is not None and then.part_of is None:
                found.append(then.as_of(at_ms))
        return sorted(found, key=_rank)

    def _has_data(self, at_ms: int) -> bool:
        return at_ms >= (self._cluster.coverage.oldest_ms or 0)

    def summary(self, at_ms: int | None = None) -> Summary:
        """Return the summary of the cluster as it was at an instant; ``None``: now, in the time of the log."""
        if at_ms is None:
            return self._summarize().as_of(self._time.now_ms)
        if not self._has_data(at_ms):
            return summarize_stored((), ())
        then = self._summaries.at(at_ms, Summary)
        return summarize_stored(self._cluster.statuses.at(at_ms), self.at(at_ms)) if then is None else then.as_of(at_ms)

    def _summarize(self) -> Summary:
        if self._summary is None:
            leads = self._held.steadied(self._leads(), self._time.now_ms)
            at_ms = self._changed_ms or (self._shown_summary.at_ms if self._shown_summary else None)
            self._summary = replace(summarize(self._cluster, leads, self._last_incident()), at_ms=at_ms)
        return self._summary

    def _leads(self) -> list[Lead]:
        """Return all problems that last, whether an incident is about them or not."""
        leads = []
        for record in self._groups.records.values():
            incident = self._describe(record)
            if incident.headline.ended_ms is None:
                leads.append(Lead.of(incident))
            elif record.lasting_rules:
                leads.append(left_over_lead(self._cluster, record))
        return [*leads, *early_leads(self._cluster, self._absences, self._insight.rules)]

    def _last_incident(self) -> Incident | None:
        """Return the incident whose problems have ended last."""
        candidates = [self._describe(each) for each in self._groups.records.values()]
        candidates += islice((each for each in reversed(self._ended.values()) if not each.part_of), 1)
        over = [each for each in candidates if each.headline.ended_ms is not None]
        return max(over, key=lambda each: each.headline.ended_ms or 0, default=None)

    def reachability(self, at_ms: int | None = None) -> Reachability:
        """Return who can't reach whom at an instant; ``None``: now."""
        at_ms = self._rewound_ms if at_ms is None else at_ms
        return self._cluster.members.reachability(at_ms) if at_ms is None or self._has_data(at_ms) else Reachability()

    def shard_copies(self) -> dict[int, tuple[int, ...]]:
        """Return the replicas of each shard that has some, by shard; both in the order of the numbers."""
        return {
            number: each.replicas for number, each in sorted(self._cluster.statuses.shards.items()) if each.replicas
        }


def _rank(incident: Incident) -> tuple[bool, int, int, str]:
    severity = SEVERITIES.index(incident.severity) if incident.open else 0
    return not incident.open, severity, -incident.from_ms, incident.id


def _opening(finding: Finding) -> tuple[int, str]:
    """Return the seq of the window in which a finding opened, and its id."""
    return int(finding.id.rpartition("/")[2]), finding.id
