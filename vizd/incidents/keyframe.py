"""Keyframes of ``Incidents``: its state as bytes. Also converts the incidents in keyframes of version 1."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import Any

import msgspec

from vizd.eventlog.window import Position
from vizd.incidents.absences import Absence, Handover
from vizd.incidents.headlines import HeldHeadlines
from vizd.incidents.incident import Headline, Impact, Incident, Summary
from vizd.incidents.observation import Observed
from vizd.incidents.record import RULES_BY_NAME, Problem, Record, join_spans
from vizd.incidents.versions import History
from vizd.insight import keyframe_v1
from vizd.state.codec import KeyframeCodec, batched

__all__ = ["VERSION", "IncidentsHeader", "Stored", "keyframe_pieces", "read_keyframe"]

VERSION = 2
"""Must be increased with each change of the format, except for a new last field with a default."""
_ROWS = 16
"""The number of incidents in a piece, so that making a piece takes about 0.3 ms."""


class IncidentsHeader(msgspec.Struct, array_like=True, tag="place"):
    """The parts of ``Incidents`` that change in place.

    :ivar elections: see ``Measurements``.
    :ivar summary: the newest version in ``summaries``.
    """

    changes: int
    records: list[Record]
    absence_count: int = 0
    absences: list[Absence] = []
    handovers: list[Handover] = []
    elections: dict[int, int] = {}
    summary: Summary | None = None
    summaries: History = msgspec.field(default_factory=History)
    changed_ms: int | None = None
    observed: Observed = msgspec.field(default_factory=Observed)
    held: HeldHeadlines = msgspec.field(default_factory=HeldHeadlines)


class _Incidents(msgspec.Struct, array_like=True, tag="incidents"):
    """In the order of ``change``."""

    newest: list[tuple[Incident, History]]


_codec: KeyframeCodec[IncidentsHeader | _Incidents] = KeyframeCodec(VERSION, IncidentsHeader | _Incidents)


@dataclass(slots=True)
class Stored:
    """The content of a keyframe.

    :ivar is_old: it has version 1, so its records have no absences.
    """

    header: IncidentsHeader
    incidents: list[tuple[Incident, History]] = field(default_factory=list)
    is_old: bool = False


def keyframe_pieces(stored: Stored) -> Iterator[bytes]:
    """Return the pieces of a keyframe. The first one is made at once, because ``header`` can change, and the others
    when they are read.
    """
    pieces = _codec.encode_contents(chain([stored.header], map(_Incidents, batched(stored.incidents, _ROWS))))
    return chain([next(pieces)], pieces)


def read_keyframe(pieces: Sequence[bytes], now_ms: int) -> Stored:
    """Return the content of a keyframe.

    :param now_ms: its time.
    :raises ValueError: it can't be read.
    """
    if keyframe_v1.incidents_codec.has_version(pieces):
        return _convert(list(keyframe_v1.incidents_codec.decode_pieces(pieces)), now_ms)
    header, contents = _codec.decode_with_header(IncidentsHeader, pieces)
    if unknown := {rule for record in header.records for rule in record.rules} - RULES_BY_NAME.keys():
        raise ValueError(f"keyframe: this version has no rule {min(unknown)!r}")
    return Stored(header, [row for each in contents if isinstance(each, _Incidents) for row in each.newest])


# Version 1.


class _OldProblem(msgspec.Struct, array_like=True):
    """The first fields of a problem."""

    finding: str
    rule: str
    severity: str
    node: int | None
    shard: int | None
    from_ms: int
    to_ms: int | None
    position: Position


class _OldRecord(msgspec.Struct, array_like=True):
    """The first fields of a record."""

    id: str
    from_ms: int
    ended_ms: int | None
    closed_ms: int | None
    problems: dict[str, _OldProblem]


def _convert(contents: Iterable[Any], now_ms: int) -> Stored:
    """Keep the sentences of the incidents that have ended, and the problems and steps of the open ones."""
    old: dict[str, _OldRecord] = dict(keyframe_v1.rows_of(contents, "records", tuple[str, _OldRecord]))
    stored = Stored(IncidentsHeader(0, []), is_old=True)
    incidents: Iterable[Incident] = keyframe_v1.rows_of(contents, "incidents", Incident)
    for incident in incidents:
        record = Record(incident.id, incident.from_ms, earlier_steps=incident.steps, earlier_ms=now_ms)
        for each in old[incident.id].problems.values() if incident.id in old else ():
            key = each.finding.partition("/")[2].rpartition("/")[0]
            problem = Problem(each.rule, key, each.node, each.shard, each.from_ms, each.position, each.finding)
            problem.to_ms = each.to_ms
            record.add_problem(problem)
        spans = [(each.from_ms, each.to_ms) for each in record.problems if each.shard in record.stopped_shards]
        if spans and all(to_ms for _, to_ms in spans):
            record.no_writes_ms = max((to_ms or 0) - from_ms for from_ms, to_ms in spans)
        record.outages = join_spans(spans)
        may_have_lost_data = any(RULES_BY_NAME[each].may_lose_data for each in record.rules)
        is_name = incident.title[:1].islower() or not incident.title.startswith(("Node", "Shard", "The ", "A ", "Two "))
        clause = (incident.title if is_name else incident.title[0].lower() + incident.title[1:]).removesuffix(".")
        lasted_ms = (incident.to_ms or incident.from_ms) - incident.from_ms
        converted = replace(
            incident,
            impact=Impact(
                len(record.stopped_shards), record.no_writes_ms, may_have_lost_data, outages=tuple(record.outages)
            ),
            headline=Headline(clause, incident.from_ms, incident.to_ms, lasted_ms),
        )
        stored.incidents.append((converted, _history_of(converted)))
        stored.header.changes = max(stored.header.changes, incident.change)
        if incident.open and record.problems:
            record.severity, record.quiet_ms = incident.severity, old[incident.id].closed_ms
            stored.header.records.append(record)
    return stored


def _history_of(incident: Incident) -> History:
    """Return a history in which an incident gets one step after the other. Its earlier sentences were not stored."""
    history, before = History(), None
    for at_ms in sorted({incident.from_ms, *(each.at_ms for each in incident.steps)}):
        steps = tuple(each for each in incident.steps if each.at_ms <= at_ms)
        then = replace(incident, open=True, to_ms=None, part_of=None, steps=steps)
        history.append(at_ms, then, before)
        before = then
    history.append(incident.to_ms or 0, incident, before)
    return history
