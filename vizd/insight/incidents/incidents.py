"""The fold that groups findings into incidents.

A window in which no finding and no status changes costs a few microseconds.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from vizd.insight.finding import SEVERITIES, Finding
from vizd.insight.finding_store import FindingStore
from vizd.insight.incidents.cluster_view import StatusChange
from vizd.insight.incidents.describe import describe
from vizd.insight.incidents.evidence import Evidence
from vizd.insight.incidents.grouping import Groups
from vizd.insight.incidents.incident import Incident, Summary
from vizd.insight.incidents.keyframe import Place, Stored, keyframe_pieces, read_keyframe
from vizd.insight.incidents.measurements import larger_changes
from vizd.insight.incidents.observations import Observations
from vizd.insight.incidents.reachability import Reachability
from vizd.insight.incidents.record import Problem, Record
from vizd.insight.incidents.summary import Summaries
from vizd.insight.insight import Insight
from vizd.log.window import Window
from vizd.state.coverage import Coverage
from vizd.state.timeline import Timeline

__all__ = ["CLOSES_AFTER_MS", "Incidents"]

CLOSES_AFTER_MS = 30_000
"""An incident ends when all its findings have been closed for this time."""
_UPDATE_MS = 1_000
"""A new version is made at most this often, except when an incident opens or ends."""
_SHORT_MS = 1_000
"""A shard that has a leader again within this time is no incident."""
_MIN_MEASURE_MS, _MAX_MEASURE_MS = 5_000, 60_000
"""The measurements of an open incident are read whenever its age has doubled, but within these limits."""
_NEVER_MS = 2**63

Listener = Callable[[Incident, str], None]


class Incidents:
    """A fold over a log from its beginning, or from a keyframe. ``insight`` must fold each window first.

    :ivar change_count: the number of changes of incidents so far.
    :cvar MAX_ENDED: the number of ended incidents; beyond it the one that ended first is removed.
    """

    MAX_ENDED = 500

    def __init__(
        self, insight: Insight, coverage: Coverage, timeline: Timeline, closes_after_ms: int = CLOSES_AFTER_MS
    ) -> None:
        """
        :param coverage: that of ``insight``, as ``timeline``.
        :param closes_after_ms: an incident ends when all its findings have been closed for this time. If one opens
            before, the incident continues.
        """
        self.change_count = 0
        self._insight = insight
        self._closes_after_ms = closes_after_ms
        self._observed = Observations(coverage, timeline, insight.statuses)
        self._evidence = Evidence(self._observed)
        self._groups = Groups(self._observed, closes_after_ms)
        self._newest: dict[str, Incident] = {}
        """By id, in the order of ``change``."""
        self._ended: dict[str, int] = {}
        """When the ended incidents ended, by id, in the order in which this was noticed."""
        self._pending: dict[str, Problem] = {}
        """New findings that may end too soon for an incident, by id."""
        self._alone: dict[str, Problem] = {}
        """Findings of the severity ``info`` that belong to no incident, by id."""
        self._seen_findings = 0
        self._now_ms = self._due_ms = 0
        self._listeners: list[Listener] = []
        self._summaries = Summaries(insight, self._observed, self._evidence, self._groups)
        self._summary: Summary | None = None

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        self._now_ms = max(self._now_ms, window.end_ms)
        self._process_changes(*self._observed.fold(window))

    def _process_changes(self, changes: list[StatusChange], has_new_reports: bool) -> None:
        self._summary = None
        for change in changes:
            self._groups.following.add_change(change)
        if has_new_reports:
            for record in self._groups.following.records_about_nodes:  # Their sentences and sides may change.
                record.is_changed = True
        if self._insight.change_count != self._seen_findings or self._pending:
            self._process_findings()
        if changes or has_new_reports or self._now_ms >= self._due_ms:
            self._update_incidents()

    def trim(self, before_ms: int) -> None:
        """Remove the incidents that ended before ``before_ms``, when the log begins. Fast if there are none."""
        # Trimming ``insight`` closes findings and removes statuses. A keyframe must not lie between that and this.
        has_changed = self._observed.has_new_statuses or self._insight.change_count != self._seen_findings
        if has_changed and self._observed.position.seq:
            self._process_changes(*self._observed.fold_statuses())
        self._remove_ended(before_ms)

    def _remove_ended(self, before_ms: int) -> None:
        while self._ended:
            name, ended_ms = next(iter(self._ended.items()))
            if ended_ms >= before_ms and len(self._ended) <= self.MAX_ENDED:
                return
            del self._ended[name], self._newest[name]
            self._groups.remove_record(name)

    def _process_findings(self) -> None:
        changed = list(self._insight.changed_since(self._seen_findings))
        self._seen_findings = self._insight.change_count
        for finding in changed:
            self._process_finding(finding)
        ripe = [each for each in self._pending.values() if self._is_ripe(each)]
        for problem in ripe:
            del self._pending[problem.finding]
        if ripe:
            self._add_problems(ripe, self._now_ms)
        if len(changed) >= FindingStore.MAX_CLOSED:
            self._close_missing_findings()
        self._due_ms = self._now_ms

    def _process_finding(self, finding: Finding) -> None:
        record = self._groups.record_of(finding.id)
        if record is not None:
            self._evidence.update_problem(record.problems[finding.id], finding)
            self._groups.update_record(record, finding.id, self._now_ms)
        elif not finding.open:  # It has opened and closed in this window, or too soon for an incident.
            self._pending.pop(finding.id, None)
            self._alone.pop(finding.id, None)
        elif finding.id in self._pending:
            self._evidence.update_problem(self._pending[finding.id], finding)
        else:
            self._alone.pop(finding.id, None)
            self._pending[finding.id] = self._evidence.new_problem(finding)

    def _is_ripe(self, problem: Problem) -> bool:
        return problem.rule != "shard-without-leader" or self._now_ms - problem.from_ms >= _SHORT_MS

    def _add_problems(self, problems: Iterable[Problem], now_ms: int) -> None:
        problems = list(problems)
        for record in self._groups.add_problems(problems, now_ms):
            self._show_ended(record)
        for problem in problems:
            if problem.to_ms is None and self._groups.record_of(problem.finding) is None:
                self._alone[problem.finding] = problem

    def _close_missing_findings(self) -> None:
        """Close the findings that ``insight`` does not know any more, such as those of a rule that is disabled now."""
        known = {each.id for each in self._insight.open_findings()}
        for name in [each for each in self._groups.open_findings if each not in known]:
            record = self._groups.record_of(name)
            if record is not None:
                record.problems[name].to_ms = self._now_ms
                self._groups.update_record(record, name, self._now_ms)
        for problems in (self._pending, self._alone):
            for name in problems.keys() - known:
                del problems[name]

    # New versions.

    def _update_incidents(self) -> None:
        """Make new versions of the open incidents that have changed, and end those that are over."""
        self._due_ms = _NEVER_MS
        self._end_incidents(self._now_ms)
        for record in self._groups.open_records():
            if record.closed_ms is None and self._now_ms >= record.measure_ms:
                self._measure(record)
            if record.explained_until_ms is not None and self._now_ms >= record.explained_until_ms:
                record.explained_until_ms, record.is_changed = None, True
            if record.is_changed and self._now_ms - record.shown_ms >= _UPDATE_MS:
                self._show(record, "updated" if record.id in self._newest else "opened")
            self._due_ms = min(self._due_ms, self._next_ms(record))

    def _end_incidents(self, now_ms: int) -> None:
        """End the incidents whose findings have all been closed for long enough."""
        for record in self._groups.open_records():
            if record.closed_ms is not None and now_ms - record.closed_ms >= self._closes_after_ms:
                self._groups.end_record(record)
                self._show_ended(record)

    def _next_ms(self, record: Record) -> int:
        """Return when something has to be done for an open incident."""
        next_ms = record.measure_ms if record.closed_ms is None else record.closed_ms + self._closes_after_ms
        if record.explained_until_ms is not None:
            next_ms = min(next_ms, record.explained_until_ms)
        return min(next_ms, record.shown_ms + _UPDATE_MS) if record.is_changed else next_ms

    def _measure(self, record: Record) -> None:
        measured = self._observed.measurements.changes(record, self._now_ms)
        age_ms = self._now_ms - record.from_ms
        record.measure_ms = self._now_ms + min(max(age_ms, _MIN_MEASURE_MS), _MAX_MEASURE_MS)
        if measured != record.measured:
            record.measured, record.is_changed = measured, True
            record.peaks = larger_changes([*record.peaks, *measured])

    def _show_ended(self, record: Record) -> None:
        """Make the last version of an incident. One that became a part of another one at once has never been shown."""
        if record.id in self._newest or record.part_of is None:
            self._show(record, "closed")
            self._ended[record.id] = record.ended_ms or 0
            self._remove_ended(0)
        else:
            self._groups.remove_record(record.id)

    def _show(self, record: Record, word: str) -> None:
        """Make a new version of an incident, and call the listeners if it differs from the last one."""
        self._evidence.update_record(record, self._now_ms)
        record.shown_ms, record.is_changed = self._now_ms, False
        before = self._newest.get(record.id)
        incident = describe(record, self._observed.view, self.change_count + 1)
        if before is not None and replace(before, change=incident.change) == incident:
            return
        self.change_count += 1
        self._newest.pop(record.id, None)
        self._newest[record.id] = incident
        for listener in self._listeners:
            listener(incident, word)

    # Keyframes.

    def keyframe(self) -> Iterator[bytes]:
        """Return the pieces of a keyframe of the current state. ``fold`` may be called before all of them are read."""
        observed = self._observed
        reports, ended_reports = observed.reports.contents()
        place = Place(
            self._now_ms, self._due_ms, self._seen_findings, observed.seen_statuses, self.change_count, self._ended,
            list(self._pending.values()), list(self._alone.values()), observed.streams, observed.elections,
            observed.suspicions, observed.absences, observed.copies.progress, self._groups.following.followed,
        )  # fmt: skip
        stored = Stored(
            place, list(observed.recent), reports, ended_reports, observed.copies.rows(),
            self._groups.copy_in_parts(), list(self._newest.values()),
        )  # fmt: skip
        return keyframe_pieces(stored)

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the state from a keyframe, after ``insight`` was restored. Listeners are not called.

        :param pieces: none if a version without incidents made the keyframe. Then the incidents are made from the
            findings, as far as these show what has happened.
        :raises ValueError: the keyframe can't be read. The state has not changed then.
        """
        pieces = list(pieces)
        stored = read_keyframe(pieces) if pieces else None
        records = self._groups.decode_records(stored.records) if stored else []
        self._observed.restore_statuses()
        listeners, self._listeners = self._listeners, []
        if stored is None:
            self._restore_from_findings()
        else:
            place = stored.place
            self._now_ms, self._due_ms, self._seen_findings = place.now_ms, place.due_ms, place.seen_findings
            self.change_count, self._ended = place.changes, place.ended
            self._pending = {each.finding: each for each in place.pending}
            self._alone = {each.finding: each for each in place.alone}
            self._newest = {each.id: each for each in stored.incidents}
            self._observed.restore(stored)
            self._groups.restore(records, place.followed)
        self._close_missing_findings()
        self._listeners = listeners

    def _restore_from_findings(self) -> None:
        newest_ms, self._observed.reports.are_known = self._observed.newest_ms, False
        for finding in sorted(self._insight.findings(), key=_opening):
            if finding.open or finding.last_ms - finding.first_ms >= _SHORT_MS:
                self._end_incidents(finding.first_ms)
                problem = self._evidence.new_problem(finding)
                self._now_ms = max(self._now_ms, problem.to_ms or problem.from_ms)
                self._add_problems([problem], finding.first_ms)
        self._now_ms, self._observed.reports.are_known = newest_ms, True
        self._seen_findings = self._insight.change_count
        self._update_incidents()

    # Answers.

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

    def open_incidents(self) -> list[Incident]:
        """Return the open incidents: the worst first, and the newest first within a severity."""
        return self.between(None, None, only_open=True)

    def between(self, from_ms: int | None, to_ms: int | None, *, only_open: bool = False) -> list[Incident]:
        """Return the incidents that overlap a time range: the open ones as ``open_incidents``, then the others, the
        newest first.
        """
        found = [
            each
            for each in self._newest.values()
            if each.part_of is None
            and (each.open or not only_open)
            and (to_ms is None or each.from_ms <= to_ms)
            and (from_ms is None or each.to_ms is None or each.to_ms >= from_ms)
        ]
        return sorted(found, key=_rank)

    def at(self, at_ms: int) -> list[Incident]:
        """Return the incidents that had begun at an instant, as they were then; in the order of ``between``."""
        return sorted(
            (
                each if each.to_ms is not None and each.to_ms <= at_ms else self._incident_at(each, at_ms)
                for each in self.between(None, at_ms)
            ),
            key=_rank,
        )

    def _incident_at(self, incident: Incident, at_ms: int) -> Incident:
        """Return an incident as it was at an instant at which it was open."""
        return describe(self._groups.get(incident.id), self._observed.view_at(at_ms), incident.change, at_ms)

    def get(self, incident_id: str) -> Incident | None:
        """Return the newest version of an incident, also if it has become a part of another one; or ``None``."""
        return self._newest.get(incident_id)

    def summary(self, at_ms: int | None = None) -> Summary:
        """Return the summary of the cluster at an instant; ``None``: now, in the time of the log."""
        if at_ms is not None:
            return self._summaries.summary_at(at_ms)
        if self._summary is None:
            self._summary = self._summaries.summary_now(self._now_ms, [*self._pending.values(), *self._alone.values()])
        return self._summary

    def reachability(self, at_ms: int | None = None) -> Reachability:
        """Return who can't reach whom at an instant; ``None``: now."""
        view = self._observed.view if at_ms is None else self._observed.view_at(at_ms)
        return self._observed.reports.at(view, at_ms, self._now_ms)

    def shard_copies(self) -> dict[int, tuple[int, ...]]:
        """Return the nodes that report storage events of each shard, by shard; both in the order of the numbers."""
        return self._observed.copies.nodes_by_shard()


def _rank(incident: Incident) -> tuple[bool, int, int, str]:
    severity = SEVERITIES.index(incident.severity) if incident.open else 0
    return not incident.open, severity, -incident.from_ms, incident.id


def _opening(finding: Finding) -> tuple[int, str]:
    """Return the seq of the window in which a finding opened, and its id."""
    return int(finding.id.rpartition("/")[2]), finding.id
