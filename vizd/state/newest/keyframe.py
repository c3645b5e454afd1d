"""Saves a view of the state as a keyframe, and restores a projection from it.

Each segment of the log starts with a keyframe, and a daemon that restarts continues from the newest one. Pieces are
made and restored one at a time, each in well under 1 ms, so the reactor can do other work in between.

The order is: the position, the nodes, the entries, the terms of the shards. As in the view, the newest entries are
first, so a projection with smaller bounds keeps the newest ones.

The structs below are the stored format: their tags and the order of their fields must stay.
"""

from collections.abc import Iterable, Iterator
from itertools import compress

import msgspec

from vizd.eventlog.window import Position
from vizd.events.facet import STORED_FACETS, FacetRow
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
    """The first three fields are those of ``View.position``. The others are attributes of ``View`` itself."""

    seq: int
    total_events: int
    end_ms: int | None
    latest_ms: int
    is_permanently_truncated: bool
    newest_missing_gauge_ms: int | None


class _Node(msgspec.Struct, array_like=True):
    """The stored form of a ``Node``. Keyframes of version 0.1.0 have no ``away_ms``."""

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
    :ivar lines: the events as JSON, separated by line breaks.
    :ivar ends_ms: ``Slice.ends_ms``.
    """

    facets: list[FacetRow]
    indexes: list[int]
    lines: bytes
    ends_ms: list[int]


class _Terms(msgspec.Struct, array_like=True, tag="leads"):
    """The terms of some shards, by key."""

    terms: list[tuple[bytes, ShardTerm]]


_Content = _Header | _Nodes | _Entries | _Terms
_codec: KeyframeCodec[_Content] = KeyframeCodec(VERSION, _Content)


def encode_view(view: View) -> Iterator[bytes]:
    """Return the pieces that ``restore_projection`` needs. Each is made when it is requested."""
    return _codec.encode_contents(_contents(view))


def _contents(view: View) -> Iterator[_Content]:
    yield _Header(
        seq=view.position.seq,
        total_events=view.position.total_events,
        end_ms=view.position.end_ms,
        latest_ms=view.latest_ms,
        is_permanently_truncated=view.is_permanently_truncated,
        newest_missing_gauge_ms=view.newest_missing_gauge_ms,
    )
    for nodes in batched(view.nodes.items(), PIECE_ROWS):
        rows = [_Node(number, node.name, node.incarnation, node.connected, node.away_ms) for number, node in nodes]
        yield _Nodes(rows)
    for events in view.slices(PIECE_ROWS):
        if events.fragments:
            yield _pack_entries(events)
    for terms in batched(view.shard_terms.items(), PIECE_ROWS):
        yield _Terms(terms)


def _pack_entries(events: Slice) -> _Entries:
    distinct_facets = dict.fromkeys(events.facets)
    index_of = {facet: index for index, facet in enumerate(distinct_facets)}
    return _Entries(
        facets=[facet.to_row() for facet in distinct_facets],
        indexes=[index_of[facet] for facet in events.facets],
        lines=b"\n".join(events.fragments),
        ends_ms=list(events.ends_ms),
    )


def restore_projection(projection: Projection, pieces: Iterable[bytes]) -> Iterator[None]:
    """Restore ``projection``, which must be new, from a keyframe. Each step of the iterator restores one piece.

    The projection is complete when the iterator ends, and unusable if the iterator raises an error. If it has smaller
    bounds than the original, it contains the entries that it would have kept itself.

    :raises ValueError: a piece is invalid or missing, or has another version; or the projection is not new.
    """
    has_room = True
    for index, content in enumerate(_codec.decode_pieces(pieces)):
        is_first = index == 0
        if isinstance(content, _Header) != is_first:
            raise ValueError(f"keyframe, piece {index}: the position must be the first piece, and no other")
        match content:
            case _Header():
                projection.restore_position(
                    Position(content.seq, content.total_events, content.end_ms),
                    content.latest_ms,
                    is_permanently_truncated=content.is_permanently_truncated,
                    newest_missing_gauge_ms=content.newest_missing_gauge_ms,
                )
            case _Nodes():
                for row in content.nodes:
                    projection.restore_node(row.number, Node(row.name, row.incarnation, row.connected, row.away_ms))
            case _Entries():
                if has_room:
                    has_room = _restore_entries(projection, index, content)
            case _Terms():
                for key, shard_term in content.terms:
                    projection.restore_term(key, shard_term)
        yield


def _restore_entries(projection: Projection, index: int, entries: _Entries) -> bool:
    """Restore the piece with this index. Return whether the projection has room for more events."""
    try:
        table = STORED_FACETS.facets_of_rows(entries.facets)
        facets = [table[facet_index] for facet_index in entries.indexes]
        fragments = entries.lines.split(b"\n")
        if not len(facets) == len(fragments) == len(entries.ends_ms) > 0:
            raise ValueError("its columns are empty, or differ in length")
        # Events of kinds that only a newer version knows have no facet, and are left out.
        events = Slice(
            facets=list(filter(None, facets)),
            fragments=list(compress(fragments, facets)),
            ends_ms=list(compress(entries.ends_ms, facets)),
        )
        return not events.facets or projection.restore_events(events)
    except (LookupError, ValueError) as why:
        raise ValueError(f"keyframe, piece {index}: {why!r}") from None
