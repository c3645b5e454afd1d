"""Saves a timeline as a keyframe, from which it continues after a restart, and restores it.

An hour of many nodes is large, but only the record of the newest second still changes. So a keyframe has several parts:

    timeline          the nodes, and which times their series cover
    timeline/WIDTH    the records of one width that earlier keyframes lack

A restart needs the first part only from the newest keyframe, and the other parts from all recent keyframes.

If several daemons make keyframes independently, each keyframe is *whole*: it contains all records.

The structs below are the stored format: their tags and the order of their fields must stay.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain

import msgspec

from vizd.state.codec import KeyframeCodec, batched
from vizd.state.timeline.node import LivenessHistory, TimelineNode
from vizd.state.timeline.series import FINEST_TIER, TIERS, Columns, Series, SeriesExtent

__all__ = [
    "COUNTS_INDEX",
    "RECORD_PARTS",
    "TIMELINE_PART",
    "TimelineHeader",
    "decode_timeline",
    "encode_parts",
    "restore_records",
]

VERSION = 1
TIMELINE_PART = "timeline"
RECORD_PARTS = {f"{TIMELINE_PART}/{tier.width_s}": tier.keep_s * 1_000 for tier in TIERS}
"""The names of the parts with records, each with the milliseconds for which it is needed after its keyframe."""
COUNTS_INDEX = 0
"""The index of the event counts. The indexes of nodes start at 1."""

_TIER_OF_PART = {part: tier for tier, part in enumerate(RECORD_PARTS)}
_NODES_PER_PIECE = 64
"""Making a piece of so many nodes takes about 0.2 ms."""
_SERIES_PER_PIECE = 8
"""Making a piece with the records of so many series takes about as long."""


class TimelineHeader(msgspec.Struct, array_like=True, tag="place"):
    """The attributes of ``Timeline``, without its nodes and records.

    :ivar open_second: the newest second, which is not complete yet; ``None`` before the first window.
    :ivar last_index: the last index that a node has received.
    :ivar left_out_s: when a node or some of its values were last left out because of a bound.
    :ivar indexes_to_compact: the nodes that are next to be compacted.
    """

    oldest_ms: int | None
    newest_ms: int
    open_second: int | None
    last_index: int
    left_out_s: int | None
    indexes_to_compact: list[int]
    counts_extent: SeriesExtent


class _Node(msgspec.Struct, array_like=True):
    """A ``TimelineNode`` without its records.

    :ivar liveness: the result of ``LivenessHistory.to_columns``.
    :ivar reports_extent: releases up to 1.1.0 wrote none.
    """

    number: int
    index: int
    liveness: tuple[bytes, bytes]
    readings_extent: SeriesExtent
    reports_extent: SeriesExtent | None = None


class _Nodes(msgspec.Struct, array_like=True, tag="subjects"):
    """Some of the nodes, in the order in which they were added."""

    rows: list[_Node]


class _Records(msgspec.Struct, array_like=True, tag="records"):
    """The records of some series, by ``TimelineNode.index`` or ``COUNTS_INDEX``."""

    rows: list[tuple[int, Columns]]


_timeline_codec: KeyframeCodec[TimelineHeader | _Nodes] = KeyframeCodec(VERSION, TimelineHeader | _Nodes)
_records_codec: KeyframeCodec[_Records] = KeyframeCodec(VERSION, _Records)


class _SavedSeries:
    """The records of one series that belong in a keyframe. A ``tier`` is an index of ``TIERS``.

    Complete records never change, so they are read only when their piece is made. The record of the newest second can
    still change, so it is copied at once.
    """

    __slots__ = ("_extent", "_is_whole", "_newest_record", "_second", "_series", "index")

    def __init__(self, index: int, series: Series, extent: SeriesExtent, second: int, *, whole: bool) -> None:
        """:param second: the newest second of the timeline."""
        self.index = index
        self._series = series
        self._extent = extent
        self._second = second
        self._is_whole = whole
        self._newest_record = series.newest_record(second)

    def columns(self, tier: int) -> Columns:
        """Return the records of a tier."""
        if self._is_whole:
            columns = self._series.all_records(tier, self._complete_to_s(tier))
        else:
            columns = self._series.unsaved_records(tier, self._complete_to_s(tier))
        if tier == FINEST_TIER and self._newest_record is not None:
            return columns.plus_record(self._second, self._newest_record)
        return columns

    def mark_saved(self, tier: int) -> None:
        """Leave the complete records of a tier out of later keyframes, unless this keyframe is whole."""
        if not self._is_whole:
            self._series.mark_saved(tier, self._complete_to_s(tier))

    def _complete_to_s(self, tier: int) -> int:
        """Return the second before which the records of a tier were complete when the keyframe was started."""
        if tier == FINEST_TIER:
            return self._second
        return self._extent.through_s[tier]


def encode_parts(
    header: TimelineHeader, counts: Series, nodes: Sequence[TimelineNode], *, whole: bool
) -> dict[str, Iterator[bytes]]:
    """Return the pieces of each part for the current content.

    Windows can be folded while the pieces are made. This should take no more than a minute or two: records that are
    trimmed before their piece is made are missing in it.

    :param whole: include the records that earlier keyframes have.
    """
    rows = [
        _Node(node.number, node.index, node.liveness.to_columns(), node.readings.extent(), node.reports.extent())
        for node in nodes
    ]
    node_pieces = map(_Nodes, batched(rows, _NODES_PER_PIECE))
    parts = {TIMELINE_PART: _timeline_codec.encode_contents(chain([header], node_pieces))}

    all_series: list[_SavedSeries] = []
    second = header.open_second
    if second is not None:
        all_series.append(_SavedSeries(COUNTS_INDEX, counts, header.counts_extent, second, whole=whole))
        for node, row in zip(nodes, rows, strict=True):
            all_series.append(_SavedSeries(node.index, node.readings, row.readings_extent, second, whole=whole))
            all_series.append(_SavedSeries(-node.index, node.reports, node.reports.extent(), second, whole=whole))
    for part, tier in _TIER_OF_PART.items():
        parts[part] = _records_codec.encode_contents(_tier_records(all_series, tier))
    return parts


def _tier_records(all_series: Sequence[_SavedSeries], tier: int) -> Iterator[_Records]:
    """Yield the contents of one part. After the last one, its records count as saved, unless the keyframe is whole."""
    for batch in batched(all_series, _SERIES_PER_PIECE):
        rows = [(series.index, series.columns(tier)) for series in batch]
        rows = [(index, columns) for index, columns in rows if columns.starts]
        if rows:
            yield _Records(rows)
    for series in all_series:
        series.mark_saved(tier)


def decode_timeline(pieces: Iterable[bytes]) -> tuple[TimelineHeader, list[TimelineNode]]:
    """Decode the part ``timeline``. The nodes have no records yet.

    :raises ValueError: the part is invalid.
    """
    header, contents = _timeline_codec.decode_with_header(TimelineHeader, pieces)
    nodes = []
    for content in contents:
        if isinstance(content, _Nodes):
            nodes += [_restore_node(row, header.open_second or 0) for row in content.rows]
    return header, nodes


def _restore_node(row: _Node, second: int) -> TimelineNode:
    node = TimelineNode(row.number, row.index)
    node.liveness = LivenessHistory.from_columns(*row.liveness)
    node.readings.restore_extent(row.readings_extent, second)
    if row.reports_extent is not None:
        node.reports.restore_extent(row.reports_extent, second)
    return node


def restore_records(part: str, pieces: Iterable[bytes], series: Mapping[int, Series]) -> None:
    """Restore the records in one part of a keyframe.

    :param part: one of ``RECORD_PARTS``.
    :param series: by ``TimelineNode.index`` or ``COUNTS_INDEX``. The records of nodes that were removed are ignored.
    :raises ValueError: the part is invalid; then nothing changes.
    """
    # All pieces are checked before the first one is restored.
    contents = list(_records_codec.decode_pieces(pieces))
    for content in contents:
        for index, columns in content.rows:
            if index in series:
                series[index].restore_records(_TIER_OF_PART[part], columns)
