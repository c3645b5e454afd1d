"""Converts a timeline to keyframes and back.

An hour of many nodes is large, and complete records do not change. A keyframe of the timeline therefore has several
parts. ``timeline`` contains the nodes and the extent of their series. Each part of ``RECORD_PARTS`` contains the
records of one width that are not in earlier keyframes. To restore a timeline, the newest ``timeline`` is required, and
each part of ``RECORD_PARTS`` from all keyframes that are not too old. If several daemons make keyframes independently,
each keyframe is *whole*: it contains all records.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain

import msgspec

from vizd.state.codec import KeyframeCodec, batched
from vizd.state.timeline.node import LivenessHistory, TimelineNode
from vizd.state.timeline.series import TIERS, Columns, Series, SeriesExtent

__all__ = [
    "COUNTS_INDEX",
    "RECORD_PARTS",
    "TIMELINE_PART",
    "TimelineHeader",
    "encode_parts",
    "decode_timeline",
    "restore_records",
]

VERSION = 1
TIMELINE_PART = "timeline"
RECORD_PARTS = {f"{TIMELINE_PART}/{width_s}": keep_s * 1_000 for width_s, keep_s in TIERS}
"""For each part, how many milliseconds after its creation it is still required."""
COUNTS_INDEX = 0
"""The index of the event counts. The indexes of nodes begin at 1."""

_TIER = {part: tier for tier, part in enumerate(RECORD_PARTS)}
_NODES_PER_PIECE = 64
_SERIES_PER_PIECE = 8
"""Series per piece. A piece takes about 0.2 ms."""


class TimelineHeader(msgspec.Struct, array_like=True, tag="place"):
    """The attributes of ``Timeline``."""

    oldest_ms: int | None
    newest_ms: int
    second: int | None
    indexes: int
    left_out_s: int | None
    tended: list[int]
    counts: SeriesExtent


class _Row(msgspec.Struct, array_like=True):
    """A node without its records."""

    node: int
    index: int
    liveness: tuple[bytes, bytes]
    outline: SeriesExtent


class _Subjects(msgspec.Struct, array_like=True, tag="subjects"):
    """Some of the nodes, in the order in which they were added."""

    rows: list[_Row]


class _Records(msgspec.Struct, array_like=True, tag="records"):
    """The records of some series, by ``TimelineNode.index`` or ``COUNTS_INDEX``."""

    rows: list[tuple[int, Columns]]


_codec: KeyframeCodec[TimelineHeader | _Subjects] = KeyframeCodec(VERSION, TimelineHeader | _Subjects)
_history: KeyframeCodec[_Records] = KeyframeCodec(VERSION, _Records)


class _SavedSeries:
    """The part of a series that a keyframe contains."""

    __slots__ = ("_records", "index", "newest", "outline", "second", "series")

    def __init__(self, index: int, series: Series, outline: SeriesExtent, second: int, *, whole: bool) -> None:
        self.index = index
        self.series = series
        self._records = series.all_records if whole else series.unsaved_records
        self.outline = outline
        self.second = second
        self.newest = series.newest_record(second)

    def to_s(self, tier: int) -> int:
        return self.outline.through_s[tier] if tier else self.second

    def columns(self, tier: int) -> Columns:
        starts, sizes, records = self._records(tier, self.to_s(tier))
        if tier or self.newest is None:
            return starts, sizes, records
        size = len(self.newest)
        return starts + self.second.to_bytes(8, "little"), sizes + size.to_bytes(4, "little"), records + self.newest


def encode_parts(
    header: TimelineHeader, counts: Series, subjects: Sequence[TimelineNode], *, whole: bool
) -> dict[str, Iterator[bytes]]:
    """Return the pieces of each part for the current content.

    Windows can be folded while the pieces are made. This should take no more than a minute or two: records that are
    trimmed before their piece is made are missing in it. The next keyframe does not contain the records of these pieces
    again, unless it is whole.
    """
    rows = [_Row(each.node, each.index, each.liveness.to_columns(), each.readings.extent()) for each in subjects]
    made = {TIMELINE_PART: _codec.encode_contents(chain([header], map(_Subjects, batched(rows, _NODES_PER_PIECE))))}
    saved: list[_SavedSeries] = []
    if header.second is not None:
        saved.append(_SavedSeries(COUNTS_INDEX, counts, header.counts, header.second, whole=whole))
        for each, row in zip(subjects, rows, strict=True):
            saved.append(_SavedSeries(each.index, each.readings, row.outline, header.second, whole=whole))
    return made | {part: _history.encode_contents(_records(saved, tier, whole=whole)) for part, tier in _TIER.items()}


def _records(saved_series: Sequence[_SavedSeries], tier: int, *, whole: bool) -> Iterator[_Records]:
    for part in batched(saved_series, _SERIES_PER_PIECE):
        rows = [(each.index, each.columns(tier)) for each in part]
        rows = [(index, columns) for index, columns in rows if columns[0]]
        if rows:
            yield _Records(rows)
    for each in () if whole else saved_series:
        each.series.mark_saved(tier, each.to_s(tier))


def decode_timeline(pieces: Iterable[bytes]) -> tuple[TimelineHeader, list[TimelineNode]]:
    """Decode the part ``timeline``. The nodes have no records yet.

    :raises ValueError: the part is invalid.
    """
    header, contents = _codec.decode_with_header(TimelineHeader, pieces)
    subjects = []
    for content in contents:
        for row in content.rows if isinstance(content, _Subjects) else ():
            subject = TimelineNode(row.node, row.index)
            subject.liveness = LivenessHistory.from_columns(*row.liveness)
            subject.readings.restore_extent(row.outline, header.second or 0)
            subjects.append(subject)
    return header, subjects


def restore_records(part: str, pieces: Iterable[bytes], series: Mapping[int, Series]) -> None:
    """Restore the records in one part of a keyframe.

    :param part: one of ``RECORD_PARTS``.
    :param series: by index, see ``_Records``; records of other series are ignored.
    :raises ValueError: the part is invalid; then nothing changes.
    """
    for content in list(_history.decode_pieces(pieces)):
        for index, columns in content.rows:
            if index in series:
                series[index].restore_records(_TIER[part], columns)
