"""The format of the part ``incidents`` of a keyframe, which is the saved state of the folds at one position.

A part is a series of pieces, which the log stores one at a time while windows go on. The first piece has the objects
that the next window can change, such as the records of the open incidents. If these are large, their lists follow.
The other pieces have the newest version of each incident, with its history.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import chain, islice

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.incidents.history.versions import History
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.diagnosis.incidents.text.topics import HeldTopics
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.downtime import Backlog
from vizd.diagnosis.incidents.tracking.handovers import Handover
from vizd.diagnosis.incidents.tracking.observation import Observed
from vizd.diagnosis.incidents.tracking.problem import RULES_BY_NAME, Problem
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.incidents.tracking.series import Series
from vizd.state.codec import KeyframeCodec, batched

__all__ = ["VERSION", "IncidentsHeader", "StoredIncidents", "keyframe_pieces", "read_keyframe"]

VERSION = 2
"""Must be increased with each change of the format, except for a new last field with a default, or a new kind of
piece. ``vizd.legacy`` reads version 1."""
_ROWS = 3
"""The number of incidents in a piece. With the largest histories, it still fits into a chunk of an incident file."""
_MAX_HEADER_RECORDS_BYTES = 768 * 1024
"""Records up to this size stay whole in the header. They have fewer values than an incident file allows in a piece."""
_PROBLEM_ROWS = 1_000
"""The number of problems in a piece. Each has about 25 values, and an incident file allows a million in a piece."""
_WIDE_ROWS = 7
"""The same for absences and series. Each can have two values for each of 65,536 shards."""


class IncidentsHeader(msgspec.Struct, array_like=True, tag="place"):
    """The first piece. Its tag is a part of the stored format, so it does not follow the name of the class.

    :ivar changes: the number of versions of incidents so far.
    :ivar records: the open incidents.
    :ivar absence_count: with ``absences`` and ``handovers``, the state of ``Absences``.
    :ivar elections: the number of elections in each of the last seconds.
    :ivar summary: the newest version in ``summaries``.
    :ivar changed_ms: the time of a change that ``summary`` does not have yet; ``None`` if there is none.
    :ivar observed: the versions of the nodes, and the times without their events.
    :ivar held: the sentences that the summary keeps steady.
    :ivar dropped_until_ms: that of ``IncidentStore``.
    :ivar backlog: what happened while the daemon did not run.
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
    held: HeldTopics = msgspec.field(default_factory=HeldTopics)
    dropped_until_ms: int = 0
    backlog: Backlog = msgspec.field(default_factory=Backlog)


class _Incidents(msgspec.Struct, array_like=True, tag="incidents"):
    """The newest versions of some incidents, in the order of their changes."""

    newest: list[tuple[Incident, History]]


class _RecordRows(msgspec.Struct, array_like=True, tag="record"):
    """Further items for the lists of a record. They are stored apart from the header if they are large."""

    id: str
    problems: list[Problem] = []
    absences: list[Absence] = []
    series: list[Series] = []


_Content = IncidentsHeader | _RecordRows | _Incidents
_codec: KeyframeCodec[_Content] = KeyframeCodec(VERSION, _Content)


@dataclass(slots=True)
class StoredIncidents:
    """The decoded content of the part. Without arguments, it is that of a log without incidents."""

    header: IncidentsHeader = field(default_factory=lambda: IncidentsHeader(changes=0, records=[]))
    incidents: list[tuple[Incident, History]] = field(default_factory=list)

    @property
    def has_unknown_rules(self) -> bool:
        """Whether an open incident has a rule of a newer version."""
        return any(record.rules.keys() - RULES_BY_NAME.keys() for record in self.header.records)

    def drop_unknown_rules(self) -> None:
        """Remove the problems of such rules, and the open incidents that have no others."""
        header = self.header
        for record in header.records:
            record.rules = {rule: count for rule, count in record.rules.items() if rule in RULES_BY_NAME}
            record.problems = [problem for problem in record.problems if problem.rule in RULES_BY_NAME]
            record.series = [series for series in record.series if not series.rule or series.rule in RULES_BY_NAME]
        empty_ids = {record.id for record in header.records if not record.problems}
        header.records = [record for record in header.records if record.problems]
        self.incidents = [(incident, history) for incident, history in self.incidents if incident.id not in empty_ids]
        for absence in header.absences:
            if absence.incident in empty_ids:
                absence.incident = None


def keyframe_pieces(stored: StoredIncidents) -> Iterator[bytes]:
    """Return the pieces of the part. Those with versions are encoded when they are read."""
    changing = _header_contents(stored.header)
    batches = map(_Incidents, batched(stored.incidents, _ROWS))
    pieces = _codec.encode_contents(chain(changing, batches))
    # These are encoded now, because the next window can change their objects.
    first_pieces = list(islice(pieces, len(changing)))
    return chain(first_pieces, pieces)


def _header_contents(header: IncidentsHeader) -> list[_Content]:
    """Return the header, and the lists of its records separately if they are too large for one piece."""
    records_bytes = len(msgspec.msgpack.encode(header.records))
    # The usual records are small, and need no pieces of their own.
    if records_bytes <= _MAX_HEADER_RECORDS_BYTES:
        return [header]
    without_rows = [replace(record, problems=[], absences=[], series=[]) for record in header.records]
    rows = chain.from_iterable(map(_rows_of, header.records))
    return [replace(header, records=without_rows), *rows]


def _rows_of(record: Record) -> Iterator[_RecordRows]:
    for problems in batched(record.problems, _PROBLEM_ROWS):
        yield _RecordRows(record.id, problems=problems)
    for absences in batched(record.absences, _WIDE_ROWS):
        yield _RecordRows(record.id, absences=absences)
    for series in batched(record.series, _WIDE_ROWS):
        yield _RecordRows(record.id, series=series)


def read_keyframe(pieces: Iterable[bytes]) -> StoredIncidents:
    """Return the content of the part.

    :raises ValueError: the pieces can't be read.
    """
    header, contents = _codec.decode_with_header(IncidentsHeader, pieces)
    stored = StoredIncidents(header)
    records = {record.id: record for record in header.records}
    for content in contents:
        if isinstance(content, _Incidents):
            stored.incidents += content.newest
        elif isinstance(content, _RecordRows):
            record = records.get(content.id)
            if record is None:
                raise ValueError(f"keyframe: a piece belongs to the incident {content.id!r}, which is not open")
            record.problems += content.problems
            record.absences += content.absences
            record.series += content.series
    return stored
