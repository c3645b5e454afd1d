"""The format of the part ``incidents`` of a keyframe, which is the saved state of the folds at one position.

A part is a series of pieces, which the log stores one at a time while windows go on. The first piece has the objects
that the next window can change, such as the records of the open incidents. The others have the newest version of each
incident, with its history.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import chain

import msgspec

from vizd.incidents.history.versions import History
from vizd.incidents.incident import Incident, Summary
from vizd.incidents.text.topics import HeldTopics
from vizd.incidents.tracking.absence import Absence
from vizd.incidents.tracking.handovers import Handover
from vizd.incidents.tracking.observation import Observed
from vizd.incidents.tracking.problem import RULES_BY_NAME
from vizd.incidents.tracking.record import Record
from vizd.state.codec import KeyframeCodec, batched

__all__ = ["VERSION", "IncidentsHeader", "StoredIncidents", "keyframe_pieces", "read_keyframe"]

VERSION = 2
"""Must be increased with each change of the format, except for a new last field with a default. ``vizd.legacy`` reads
version 1."""
_ROWS = 16
"""The number of incidents in a piece, so that making a piece takes about 0.3 ms."""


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


class _Incidents(msgspec.Struct, array_like=True, tag="incidents"):
    """The newest versions of some incidents, in the order of their changes."""

    newest: list[tuple[Incident, History]]


_codec: KeyframeCodec[IncidentsHeader | _Incidents] = KeyframeCodec(VERSION, IncidentsHeader | _Incidents)


@dataclass(slots=True)
class StoredIncidents:
    """The decoded content of the part. Without arguments, it is that of a log without incidents."""

    header: IncidentsHeader = field(default_factory=lambda: IncidentsHeader(changes=0, records=[]))
    incidents: list[tuple[Incident, History]] = field(default_factory=list)


def keyframe_pieces(stored: StoredIncidents) -> Iterator[bytes]:
    """Return the pieces of the part. All but the first are encoded when they are read."""
    batches = map(_Incidents, batched(stored.incidents, _ROWS))
    pieces = _codec.encode_contents(chain([stored.header], batches))
    # The header is encoded now, because the next window can change its objects.
    header_piece = next(pieces)
    return chain([header_piece], pieces)


def read_keyframe(pieces: Iterable[bytes]) -> StoredIncidents:
    """Return the content of the part.

    :raises ValueError: the pieces can't be read, or an open incident has a rule that this daemon does not know.
    """
    header, contents = _codec.decode_with_header(IncidentsHeader, pieces)
    stored_rules = {rule for record in header.records for rule in record.rules}
    unknown_rules = stored_rules - RULES_BY_NAME.keys()
    if unknown_rules:
        raise ValueError(f"keyframe: this version has no rule {min(unknown_rules)!r}")

    stored = StoredIncidents(header)
    for content in contents:
        if isinstance(content, _Incidents):
            stored.incidents += content.newest
    return stored
