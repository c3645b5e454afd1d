"""Saves a timeline as a keyframe, from which it continues after a restart, and restores it.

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
    "decode_timeline",
    "encode_parts",
    "restore_records",
]

VERSION = 1
TIMELINE_PART = "timeline"
RECORD_PARTS = {f"{TIMELINE_PART}/{width_s}": keep_s * 1_000 for width_s, keep_s in TIERS}
"""For each part, how many milliseconds after its creation it is still required."""
COUNTS_INDEX = 0
"""The index of the event counts. The indexes of nodes start at 1."""

_TIER_OF_PART = {part: tier for tier, part in enumerate(RECORD_PARTS)}
_NODES_PER_PIECE = 64
_SERIES_PER_PIECE = 8
"""With these sizes, making a piece takes about 0.2 ms."""


class TimelineHeader(msgspec.Struct, array_like=True, tag="place"):
    """The attributes of ``Timeline``.

    :ivar second: the newest second, which is not complete yet.
    :ivar indexes: the last index that a node has received.
    :ivar left_out_s: when a node was last left out because there were too many.
    :ivar tended: the indexes of the nodes that are next to be compacted.
    """

    oldest_ms: int | None
    newest_ms: int
    second: int | None
    indexes: int
    left_out_s: int | None
    tended: list[int]
    counts: SeriesExtent


class _Node(msgspec.Struct, array_like=True):
    """A ``TimelineNode`` without its records.

    :ivar outline: the extent of its readings.
    """

    node: int
    index: int
    liveness: tuple[bytes, bytes]
    outline: SeriesExtent


class _Nodes(msgspec.Struct, array_like=True, tag="subjects"):
    """Some of the nodes, in the order in which they were added."""

    rows: list[_Node]


class _Records(msgspec.Struct, array_like=True, tag="records"):
    """The records of some series, by ``TimelineNode.index`` or ``COUNTS_INDEX``."""

    rows: list[tuple[int, Columns]]


_timeline_codec: KeyframeCodec[TimelineHeader | _Nodes] = KeyframeCodec(VERSION, TimelineHeader | _Nodes)
_records_codec: KeyframeCodec[_Records] = KeyframeCodec(VERSION, _Records)


class _SavedSeries:
    """The records of one series that belong into a keyframe.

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
        if tier == 0 and self._newest_record is not None:
            return columns.plus_record(self._second, self._newest_record)
        return columns

    def mark_saved(self, tier: int) -> None:
        """Leave the complete records of a tier out of later keyframes."""
        self._series.mark_saved(tier, self._complete_to_s(tier))

    def _complete_to_s(self, tier: int) -> int:
        if tier == 0:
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
    rows = [_Node(node.number, node.index, node.liveness.to_columns(), node.readings.extent()) for node in nodes]
    node_pieces = map(_Nodes, batched(rows, _NODES_PER_PIECE))
    parts = {TIMELINE_PART: _timeline_codec.encode_contents(chain([header], node_pieces))}

    all_series: list[_SavedSeries] = []
    if header.second is not None:
        all_series.append(_SavedSeries(COUNTS_INDEX, counts, header.counts, header.second, whole=whole))
        for node, row in zip(nodes, rows, strict=True):
            all_series.append(_SavedSeries(node.index, node.readings, row.outline, header.second, whole=whole))
    for part, tier in _TIER_OF_PART.items():
        parts[part] = _records_codec.encode_contents(_tier_records(all_series, tier, whole=whole))
    return parts


def _tier_records(all_series: Sequence[_SavedSeries], tier: int, *, whole: bool) -> Iterator[_Records]:
    for batch in batched(all_series, _SERIES_PER_PIECE):
        rows = [(series.index, series.columns(tier)) for series in batch]
        rows = [(index, columns) for index, columns in rows if columns.starts]
        if rows:
            yield _Records(rows)
    if not whole:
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
            nodes += [_restore_node(row, header.second or 0) for row in content.rows]
    return header, nodes


def _restore_node(row: _Node, second: int) -> TimelineNode:
    node = TimelineNode(row.node, row.index)
    node.liveness = LivenessHistory.from_columns(*row.liveness)
    node.readings.restore_extent(row.outline, second)
    return node


def restore_records(part: str, pieces: Iterable[bytes], series: Mapping[int, Series]) -> None:
    """Restore the records in one part of a keyframe.

    :param part: one of ``RECORD_PARTS``.
    :param series: by index, see ``_Records``; records of other series are ignored.
    :raises ValueError: the part is invalid; then nothing changes.
    """
    contents = list(_records_codec.decode_pieces(pieces))
    for content in contents:
        for index, columns in content.rows:
            if index in series:
                series[index].restore_records(_TIER_OF_PART[part], columns)
