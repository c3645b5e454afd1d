"""Describes the open incidents and the whole cluster as they are now.

Verdicts can change in each window, and making sentences is slow. So a description is made only when somebody asks for
it, and is kept until the next change. It can be up to a second ahead of the newest stored version.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.diagnosis.incidents.text.affected import AffectedShards
from vizd.diagnosis.incidents.text.describe import describe
from vizd.diagnosis.incidents.text.summary import summarize
from vizd.diagnosis.incidents.text.topics import HeldTopics, Topic
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.absences import Absences
from vizd.diagnosis.incidents.tracking.grouping import Groups
from vizd.diagnosis.incidents.tracking.observation import Observer
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import LEFT
from vizd.eventlog.marks import CLOSED

__all__ = ["Descriptions"]

_NAMED_AFTER_MS = 2_000
"""The summary names a node that has been away for this time, even if it has no finding yet."""


class Descriptions:
    """The current descriptions. The caller has to report each change that makes one outdated.

    :ivar held: the topics whose sentences the summary keeps steady.
    :ivar changed_ms: the time of the last ``note_change``; ``None`` if the stored versions have this change.
    """

    def __init__(
        self,
        cluster: Cluster,
        insight: Insight,
        absences: Absences,
        groups: Groups,
        store: IncidentStore,
        observer: Observer,
    ) -> None:
        self.held = HeldTopics()
        self.changed_ms: int | None = None
        self._cluster = cluster
        self._insight = insight
        self._absences = absences
        self._groups = groups
        self._store = store
        self._observer = observer
        self._incidents: dict[str, Incident] = {}
        self._summary: Summary | None = None

    # Changes.

    def note_change(self, records: Iterable[Record]) -> None:
        """Note that the summary and these incidents need new descriptions, and new versions."""
        self.changed_ms = self._cluster.time.now_ms
        self._summary = None
        for record in records:
            record.changed_ms = self.changed_ms
            self._incidents.pop(record.id, None)

    def drop_incident(self, incident_id: str) -> None:
        """Drop the description of an incident that is not open any more."""
        self._incidents.pop(incident_id, None)

    def drop_summary(self) -> None:
        """Drop the description of the cluster. It can be outdated without a change, for example by time alone."""
        self._summary = None

    def hold_topics(self) -> None:
        """Start or renew the holding of the current minor topics. Call it before each version of the summary."""
        self.held.update(self._topics(), self._cluster.time.now_ms)
        self._summary = None

    # Answers.

    def incident(self, record: Record) -> Incident:
        """Return an open incident as it is now."""
        if record.changed_ms is None:
            return self._store.newest[record.id]
        if record.id not in self._incidents:
            # A description is no version, so it keeps the number of the last one.
            newest = self._store.newest.get(record.id)
            change = newest.change if newest else 0
            self._incidents[record.id] = describe(record, self._cluster, change=change)
        return self._incidents[record.id]

    def open_incidents(self) -> list[Incident]:
        """Return all open incidents as they are now."""
        return [self.incident(record) for record in self._groups.records.values()]

    def summary(self) -> Summary:
        """Return the summary as it is now. ``Summary.as_of`` still has to fill in how long ago something happened."""
        if self._summary is None:
            topics = self.held.to_show(self._topics(), self._cluster.time.now_ms)
            topics = [topic.as_true_now(self._cluster.members) for topic in topics]
            summary = summarize(self._cluster, topics, self._last_incident())
            self._summary = replace(summary, at_ms=self.changed_ms or self._store.newest_summary_ms)
        return self._summary

    def _last_incident(self) -> Incident | None:
        """Return the incident whose problems have ended last, but none of a forgotten simulation. It may be open."""
        candidates = self.open_incidents()
        last_ended = self._store.last_ended()
        if last_ended is not None:
            candidates.append(last_ended)
        simulation_end_ms = self._observer.simulation_end_ms
        over = [incident for incident in candidates if (incident.headline.ended_ms or 0) > simulation_end_ms]
        return max(over, key=lambda incident: incident.headline.ended_ms or 0, default=None)

    # The topics of the summary.

    def _topics(self) -> list[Topic]:
        """Return all that is wrong now: first the topics with an incident, then the others."""
        topics = []
        for record in self._groups.records.values():
            incident = self.incident(record)
            if incident.headline.ended_ms is None:
                topics.append(Topic.of(incident))
            elif record.lasting_rules:
                # The incident is described in the past tense already, but some of its lesser problems last.
                topics.append(self._topic_of(record.lasting, incident_id=record.id))
        topics += self._early_topics()
        return topics

    def _early_topics(self) -> Iterator[Topic]:
        """Yield the problems that have no finding yet.

        Rules wait so that short disturbances are no findings. The summary must not say that all is well meanwhile.
        """
        for rule in self._insight.rules:
            # The rule about disconnected nodes stands for all that are away, so none is named if it is disabled.
            if CLOSED in rule.traits.absence_kinds:
                yield from self._early_absence_topic(rule)
            elif rule.named_after_ms is not None:
                problems = list(_early_problems(rule, rule.named_after_ms))
                if problems:
                    yield self._topic_of(problems)

    def _early_absence_topic(self, rule: Rule) -> Iterator[Topic]:
        """Yield one topic for the nodes that are away and have no incident, if they are worth naming."""
        absences = self._absences.newest.values()
        away = [absence for absence in absences if absence.end is None and absence.incident is None]
        if _are_worth_naming(self._cluster, away):
            # The sentences come from the absences. The problem only gives them a rule.
            time = self._cluster.time
            problem = Problem(rule.name, key="", node=None, shard=None, from_ms=time.now_ms, position=time.position)
            yield self._topic_of([problem], absences=away)

    def _topic_of(
        self, problems: Iterable[Problem], *, absences: Sequence[Absence] = (), incident_id: str = ""
    ) -> Topic:
        """Describe some problems as if they were an incident."""
        now_ms = self._cluster.time.now_ms
        record = Record(incident_id, now_ms, absences=list(absences), changed_ms=now_ms)
        for problem in problems:
            record.add_problem(problem)
        return Topic.of(describe(record, self._cluster))


def _early_problems(rule: Rule, after_ms: int) -> Iterator[Problem]:
    """Yield the cases of a rule whose condition has held for ``after_ms``, and that are no problems yet."""
    for case in rule.cases.by_key.values():
        has_lasted = case.ceased_ms is None and case.seen_ms - case.since_ms >= after_ms
        if has_lasted and not rule.cases.is_problem(case.subject):
            yield Problem.of_case(rule, case)


def _are_worth_naming(cluster: Cluster, absences: Sequence[Absence]) -> bool:
    """Return whether a node has been away for more than a moment, or these nodes have stopped a shard."""
    latest_ms = cluster.time.now_ms - _NAMED_AFTER_MS
    if any(absence.kind != LEFT and absence.since_ms <= latest_ms for absence in absences):
        return True
    if not absences or not cluster.statuses.shards_by_reason["no-majority"]:
        return False
    return bool(AffectedShards.of_problems(cluster, lasting=(), absences=absences).stopped)
