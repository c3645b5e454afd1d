"""Reads the part ``incidents`` of a keyframe of version 1, and converts it to the current format.

A keyframe is the saved state from which a restart continues. So this runs once, at the first start after an upgrade.

An incident that has ended keeps its sentences. An open one keeps its problems and its steps, and is described anew.
Version 1 had no impact, headline, history or absences, so these are derived from what it had.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

import msgspec

from vizd.diagnosis.incidents.history.versions import History
from vizd.diagnosis.incidents.incident import Headline, Impact, Incident
from vizd.diagnosis.incidents.keyframe import IncidentsHeader, StoredIncidents
from vizd.diagnosis.incidents.spans import Stopwatch, join_spans
from vizd.diagnosis.incidents.tracking.absences import Absences
from vizd.diagnosis.incidents.tracking.downtime import Downtime
from vizd.diagnosis.incidents.tracking.problem import RULES_BY_NAME, Problem, case_key_of, nodes_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.eventlog.window import Position
from vizd.legacy.tables_v1 import incidents_codec, rows_of

__all__ = ["read_incidents"]

_ORDINARY_OPENINGS = ("Node", "Shard", "The ", "A ", "Two ")
"""A title that starts in another way starts with a name, which keeps its case within a sentence."""


class _OldProblem(msgspec.Struct, array_like=True):
    """A problem as version 1 stored it. Its array has further fields, which are skipped."""

    finding: str
    rule: str
    severity: str
    node: int | None
    shard: int | None
    from_ms: int
    to_ms: int | None
    position: Position

    def converted(self) -> Problem:
        return Problem(
            rule=self.rule,
            key=case_key_of(self.finding),
            node=self.node,
            shard=self.shard,
            from_ms=self.from_ms,
            position=self.position,
            finding=self.finding,
            to_ms=self.to_ms,
        )


class _OldRecord(msgspec.Struct, array_like=True):
    """The record of an incident as version 1 stored it. Its array has further fields, which are skipped.

    :ivar closed_ms: the time from which the wait for its end counts; ``None`` while a problem lasts.
    """

    id: str
    from_ms: int
    ended_ms: int | None
    closed_ms: int | None
    problems: dict[str, _OldProblem]


def read_incidents(pieces: Sequence[bytes], cluster: Cluster) -> StoredIncidents:
    """Return the content of the part in the current types.

    :param cluster: the verdicts, restored from the same keyframe.
    :raises ValueError: the pieces can't be read.
    """
    tables = list(incidents_codec.decode_pieces(pieces))
    old_records: dict[str, _OldRecord] = dict(rows_of(tables, "records", tuple[str, _OldRecord]))
    old_incidents: Iterable[Incident] = rows_of(tables, "incidents", Incident)

    stored = StoredIncidents()
    for old_incident in old_incidents:
        old_record = old_records.get(old_incident.id)
        record = _new_record(old_incident, old_record, cluster.time.now_ms)
        incident = replace(old_incident, impact=_impact_of(record), headline=_headline_of(old_incident))
        stored.incidents.append((incident, _history_of(incident)))
        stored.header.changes = max(stored.header.changes, incident.change)
        if incident.open and old_record is not None and record.problems:
            record.severity = incident.severity
            record.quiet_ms = old_record.closed_ms
            stored.header.records.append(record)
    _add_absences(stored.header, cluster)
    return stored


def _new_record(incident: Incident, old_record: _OldRecord | None, now_ms: int) -> Record:
    """Return a record with the steps and the problems of an incident, and with the outages that these show."""
    record = Record(incident.id, incident.from_ms, earlier_steps=incident.steps, earlier_ms=now_ms)
    if old_record is not None:
        for old_problem in old_record.problems.values():
            record.add_problem(old_problem.converted())

    outages = [problem for problem in record.problems if problem.shard in record.stopped_shards]
    record.outages = join_spans(problem.span for problem in outages)
    # The longest outage of a shard stands for the time without writes. While one lasts, the new record counts it.
    if outages and all(problem.to_ms for problem in outages):
        record.no_writes_ms = max((problem.to_ms or 0) - problem.from_ms for problem in outages)
        record.time_in_outage = Stopwatch(record.no_writes_ms)
    return record


def _impact_of(record: Record) -> Impact:
    return Impact(
        shards=len(record.stopped_shards),
        no_writes_ms=record.no_writes_ms,
        outage_ms=record.no_writes_ms,
        may_have_lost_data=any(RULES_BY_NAME[rule].traits.may_lose_data for rule in record.rules),
        outages=tuple(record.outages),
    )


def _headline_of(incident: Incident) -> Headline:
    clause = incident.title.removesuffix(".")
    if incident.title.startswith(_ORDINARY_OPENINGS):
        clause = clause[0].lower() + clause[1:]
    lasted_ms = incident.to_ms - incident.from_ms if incident.to_ms else 0
    return Headline(clause, since_ms=incident.from_ms, ended_ms=incident.to_ms, lasted_ms=lasted_ms)


def _history_of(incident: Incident) -> History:
    """Return a history in which an incident gets one step after the other. Its earlier sentences were not stored."""
    history = History()
    previous = None
    times_ms = {incident.from_ms, *(step.at_ms for step in incident.steps)}
    for at_ms in sorted(times_ms):
        steps = tuple(step for step in incident.steps if step.at_ms <= at_ms)
        version = replace(incident, open=True, to_ms=None, part_of=None, steps=steps)
        history.append(at_ms, version, previous)
        previous = version
    # A history moves an earlier time to that of its newest version, so an open incident holds since its last step.
    history.append(incident.to_ms or 0, incident, previous)
    return history


def _add_absences(header: IncidentsHeader, cluster: Cluster) -> None:
    """Start an absence for each node that is not up, and add it to the open incident about this node."""
    absences = Absences(cluster, Downtime(cluster))
    absences.start_from_statuses()
    header.absence_count = absences.count
    header.absences = list(absences.newest.values())
    for record in header.records:
        absent_nodes = nodes_of(problem for problem in record.lasting if problem.traits.is_absence)
        for absence in absences.of_nodes(absent_nodes):
            if absence.incident is None:
                record.add_absence(absence)
