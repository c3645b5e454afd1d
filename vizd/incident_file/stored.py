"""What an incident file stores of the daemon's log beside the events, so that it can be opened as a log.

These are an index of the windows, and keyframes: the saved content of the folds, which compute the state, the verdicts
and the incidents. Readers that only replay the events skip all of this. See ``docs/reference/incident-file.md``.

The stored timeline covers only the time of the file. ``start_timeline`` begins it, for the export and for the reader.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import compress
from typing import Annotated

import msgspec

from vizd.eventlog.disk.rows import StoredSummary
from vizd.eventlog.window import Position, Window, WindowDraft
from vizd.events.catalogue import EventClass
from vizd.events.facet import Facet
from vizd.folds import Settings
from vizd.state.newest.view import View
from vizd.state.timeline.fold import Timeline

__all__ = ["FOLD_PARTS", "STATE_EVERY_EVENTS", "Index", "LogHeader", "Ms", "Piece", "StoredFolds", "start_timeline"]

Ms = Annotated[int, msgspec.Meta(ge=0, le=253_402_300_799_999)]
"""A time up to the end of the year 9999."""
FOLD_PARTS = ("coverage", "insight", "incidents")
"""The parts of a keyframe that cannot be computed from the windows of a file, because they depend on earlier ones."""
StoredFolds = tuple[Position, Mapping[str, Iterable[bytes]]]
"""A position, and the pieces of ``FOLD_PARTS`` there. Later releases have added ``storage`` and ``silences``."""
STATE_EVERY_EVENTS = 100_000
"""The file has a state after about this many events, so that the state at any time is quick to compute."""
_LONG_BEFORE_MS = 120_000
"""``start_timeline`` puts its events this long before the file: more than the widest record of a timeline covers."""


class LogHeader(msgspec.Struct, frozen=True):
    """The value of ``log`` in the header.

    :ivar epoch: identifies the log in which the positions of the file are valid.
    :ivar before: the position before the first window.
    :ivar settings: the options of the daemon that has made the file.
    :ivar exact: the stored folds are those of a daemon. Otherwise they were inferred from a file that had only events.
    :ivar is_start_lost: the daemon had deleted windows at the start of the requested range. ``None`` in the files of
        releases up to 3.1.0.
    :ivar is_source_damaged: the file is an export of a damaged or cut-off file.
    :ivar is_source_cut_off: the last windows of that file were missing, and the exported range includes them.
    """

    epoch: Annotated[bytes, msgspec.Meta(min_length=8, max_length=8)]
    before: Position
    settings: Settings
    exact: bool
    is_start_lost: bool | None = None
    is_source_damaged: bool = False
    is_source_cut_off: bool = False


class Piece(msgspec.Struct, array_like=True):
    """An item of a ``keyframe`` chunk: a piece of a part of the keyframe at ``position``."""

    position: Position
    part: str
    piece: bytes


_Count = Annotated[int, msgspec.Meta(ge=0, lt=2**32)]


class Index(msgspec.Struct, omit_defaults=True):
    """The item of an ``index`` chunk: consecutive windows without their events, which are in the next chunk.

    :ivar before: the position before the first of the windows.
    :ivar starts: when each window starts, as Unix time in milliseconds.
    :ivar ends: when each window ends.
    :ivar counts: for each window, the number of events of each type.
    :ivar summary: the types, nodes and shards of all their events, so that a filter can skip the windows unread.
    :ivar facets: a list of ``FacetRow``; a facet is the kind and the subject of an event. Like the next two fields, it
        is decoded only when a window is read.
    :ivar indexes: for each window, the index of each event's facet in ``facets``.
    :ivar marks: for each window, its marks, which say what happened to the streams of the nodes.
    :ivar skipped: ``Window.skipped`` of each window; empty if all are 0. These events are not in the file.
    """

    before: Position
    starts: Annotated[list[Ms], msgspec.Meta(min_length=1)]
    ends: list[Ms]
    counts: list[list[_Count]]
    summary: StoredSummary
    facets: msgspec.Raw
    indexes: msgspec.Raw
    marks: msgspec.Raw
    skipped: list[_Count] = []

    @classmethod
    def of(cls, before: Position, windows: Sequence[Window]) -> Index:
        """Return the index of the windows after ``before``."""
        index_by_facet: dict[Facet, int] = {}
        # This runs for each event of an export. A facet that is new gets the next index.
        facet_indexes = [
            [index_by_facet.setdefault(facet, len(index_by_facet)) for facet in window.facets] for window in windows
        ]
        facets = list(index_by_facet)
        type_indexes = {facet.kind.type.index for facet in facets}
        summary = StoredSummary(
            types=sum(1 << type_index for type_index in type_indexes),
            nodes=frozenset(node for facet in facets for node in facet.nodes),
            shards=frozenset(facet.shard for facet in facets),
        )
        skipped = [window.skipped for window in windows]
        return cls(
            before=before,
            starts=[window.start_ms for window in windows],
            ends=[window.end_ms for window in windows],
            counts=[list(window.counts) for window in windows],
            summary=summary,
            facets=_packed([facet.to_row() for facet in facets]),
            indexes=_packed(facet_indexes),
            marks=_packed([window.marks for window in windows]),
            skipped=skipped if any(skipped) else [],
        )


def _packed(value: object) -> msgspec.Raw:
    return msgspec.Raw(msgspec.msgpack.encode(value))


def start_timeline(timeline: Timeline, state: View, from_ms: int) -> None:
    """Prepare a new timeline for the windows from ``from_ms`` on, with the liveness of the nodes in the state.

    It folds the events of Swim as if they had happened long before, and then trims that time away.
    """
    facets: list[Facet] = []
    fragments: list[bytes] = []
    for part in state.slices():
        # The state has its transitions first, and the liveness is among them.
        if part.facets and part.facets[0].kind.event_class != EventClass.TRANSITION:
            break
        is_swim = [facet.kind.type.name == "Swim" for facet in part.facets]
        facets += compress(part.facets, is_swim)
        fragments += compress(part.fragments, is_swim)
    draft = WindowDraft(opened_ms=0, length_ms=1, facets=facets, fragments=fragments, marks=())
    long_before_ms = max(0, from_ms - _LONG_BEFORE_MS)
    timeline.fold(Window(seq=0, start_ms=long_before_ms, origin="", draft=draft, events_before=0))
    timeline.trim(from_ms)
