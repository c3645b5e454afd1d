"""Converts a view to a keyframe, and restores a projection from it.

Each segment of the log begins with a keyframe, and a daemon that restarts continues from the newest one. Pieces are
made and restored one at a time, each in well under 1 ms, so the reactor can do other work in between.

The order is: the position, the nodes, the entries, the terms of the shards. As in the view, the newest entries are
first, so a projection with smaller bounds keeps the newest ones.
"""

from collections.abc import Iterable, Iterator
from dataclasses import astuple

import msgspec

from vizd.eventlog.window import Position
from vizd.events.facet import FacetRow, Facets
from vizd.state.codec import KeyframeCodec, batched
from vizd.state.newest.leadership import ShardTerm
from vizd.state.newest.projection import Projection
from vizd.state.newest.view import Slice, View
from vizd.state.nodes import Node

__all__ = ["VERSION", "encode_view", "restore_projection"]

VERSION = 1
PIECE_ROWS = 256
"""Rows per piece. Making a piece takes 0.1 ms, and restoring it 0.5 ms."""


class _Header(msgspec.Struct, array_like=True, tag="place"):
    """The position of a view, and its other attributes that are not lists. See ``View``."""

    seq: int
    total_events: int
    end_ms: int | None
    latest_ms: int
    lost_forever: bool
    lost_ms: int | None


class _Node(msgspec.Struct, array_like=True):
    """See ``Node``. Keyframes of version 0.1.0 have no ``away_ms``."""

    number: int
    name: str
    incarnation: int
    connected: bool
    away_ms: int | None = None


class _Nodes(msgspec.Struct, array_like=True, tag="nodes"):
    """Some of the nodes, in the order of their last change."""

    nodes: list[_Node]


class _Entries(msgspec.Struct, array_like=True, tag="entries"):
    """Events of one class.

    :ivar indexes: the index of each event's facet in ``facets``.
    :ivar lines: the events, separated by line breaks.
    """

    facets: list[FacetRow]
    indexes: list[int]
    lines: bytes
    ends_ms: list[int]


class _Leads(msgspec.Struct, array_like=True, tag="leads"):
    """The terms of some shards, by key."""

    leads: list[tuple[bytes, ShardTerm]]


_Content = _Header | _Nodes | _Entries | _Leads
_codec: KeyframeCodec[_Content] = KeyframeCodec(VERSION, _Content)


def encode_view(view: View) -> Iterator[bytes]:
    """Yield the pieces that ``restore_projection`` needs. Each is made when it is requested."""
    return _codec.encode_contents(_contents(view))


def _contents(view: View) -> Iterator[_Content]:
    header = view.position
    yield _Header(
        header.seq,
        header.total_events,
        header.end_ms,
        view.latest_ms,
        view.is_permanently_truncated,
        view.newest_missing_gauge_ms,
    )
    for nodes in batched(view.nodes.items(), PIECE_ROWS):
        yield _Nodes([_Node(number, *astuple(node)) for number, node in nodes])
    for part in view.slices(PIECE_ROWS):
        if part.fragments:
            yield _entries(part)
    for leads in batched(view.shard_terms.items(), PIECE_ROWS):
        yield _Leads(leads)


def _entries(part: Slice) -> _Entries:
    indexes = {facet: index for index, facet in enumerate(dict.fromkeys(part.facets))}
    return _Entries(
        [facet.to_row() for facet in indexes],
        [indexes[facet] for facet in part.facets],
        b"\n".join(part.fragments),
        list(part.ends_ms),
    )


def restore_projection(projection: Projection, pieces: Iterable[bytes]) -> Iterator[None]:
    """Restore ``projection``, which must be new, from a keyframe. Each step of the iterator restores one piece.

    The projection is complete when the iterator ends, and unusable if the iterator raises an error. If it has smaller
    bounds than the original, it contains the entries that it would have kept itself.

    :raises ValueError: a piece is damaged or missing, or has another version.
    """
    facets = Facets()
    has_room = True
    for index, content in enumerate(_codec.decode_pieces(pieces)):
        if isinstance(content, _Header) != (index == 0):
            raise ValueError(f"keyframe, piece {index}: the position must be the first piece, and no other")
        match content:
            case _Header():
                position = Position(content.seq, content.total_events, content.end_ms)
                projection.restore_position(position, content.latest_ms, content.lost_forever, content.lost_ms)
            case _Nodes():
                for node in content.nodes:
                    known = Node(node.name, node.incarnation, node.connected, node.away_ms)
                    projection.restore_node(node.number, known)
            case _Entries():
                has_room = has_room and _restore_entries(projection, index, content, facets)
            case _Leads():
                for key, lead in content.leads:
                    projection.restore_term(key, lead)
        yield


def _restore_entries(projection: Projection, index: int, entries: _Entries, shared: Facets) -> bool:
    try:
        facets = shared.facets_of_rows(entries.facets)
        fragments = entries.lines.split(b"\n")
        part = Slice([facets[each] for each in entries.indexes], fragments, entries.ends_ms)
        return projection.restore_events(part)
    except (LookupError, ValueError) as why:
        raise ValueError(f"keyframe, piece {index}: {why!r}") from None
