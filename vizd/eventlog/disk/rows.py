"""Converts blocks to rows of the database and back. The columns are what different readers need:

    head      the header, by which a reader skips the block or finds a time in it; all are read at the start
    rest      the table of the events' facets, which filters test; the marks; and the requests of operators
    rare      the rare events, if there are any; read instead of ``whole`` for readers that want no others
    whole     all events

Each column starts with a CRC-32 of its data, its row and its name. This detects damaged data, and also data that was
written to the wrong place. The structs below are the stored format: their fields must keep their order.
"""

from array import array
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Literal
from zlib import crc32

import msgspec

from vizd.eventlog.block import WINDOW_HEADER_BYTES, Block, BlockHeader, FacetTable, PackedEvents
from vizd.eventlog.disk.stored_facets import StoredFacets
from vizd.eventlog.window import Position, Window, WindowContents, WindowDraft
from vizd.eventlog.zstd import compress, decompress
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facet, Facets, kind_mask_of_types
from vizd.events.json_layout import split_events

__all__ = [
    "Damaged",
    "EventsColumn",
    "NeedsAllEvents",
    "Row",
    "StoredSummary",
    "add_checksum",
    "add_kinds",
    "check_and_decode",
    "decode_block",
    "decode_header",
    "decode_kinds",
    "encode_row",
    "to_plain_window",
]

EventsColumn = Literal["whole", "rare"]

_CRC_BYTES = 4
_ARRAY_OF_TWO = b"\x92"
"""The first byte of a ``_Rest`` without requests, in MessagePack."""
_ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
"""The start of all compressed data."""
_HEADER_BYTES = 1_000
"""The memory of a header with empty arrays: measured as about 900."""
_WINDOW_BYTES = WINDOW_HEADER_BYTES + 4 * len(TYPES)
"""What one window adds to these arrays, with four bytes for the count of each type."""
_MAX_INTERNED = 256
"""How many different summaries and origins are kept for headers to share. The blocks of a cluster have only a few."""

_MAX_SHARDS = 100
"""A header lists at most this many shards. In a cluster of 1,024, each block has a different set: those of a day would
take 8 GB, and readers could skip few blocks with them.
"""
_MAX_SHARDS_BYTES = 3 + 5 * _MAX_SHARDS
"""The longest MessagePack of so many shards: 3 bytes for the list, and 5 for each number. Earlier versions have stored
longer lists, which are not decoded.
"""
_ANY_SHARD = frozenset([None])
"""Replaces a set that is too large. It says "events without a shard", which pass every filter for shards."""


class Damaged(ValueError):
    """Stored data is damaged."""


class NeedsAllEvents(Exception):
    """A block has events of unknown kinds. Its counts and marks can only be corrected with the column ``whole``."""


class StoredSummary(msgspec.Struct, frozen=True, array_like=True):
    """The stored form of a ``WindowContents``."""

    types: int
    nodes: frozenset[int]
    shards: frozenset[int | None]

    @classmethod
    def of(cls, summary: WindowContents) -> StoredSummary:
        """Return the values of ``summary`` for a header, without the shards if they are too many."""
        shards = summary.shards
        if len(shards) > _MAX_SHARDS:
            shards = _ANY_SHARD
        return cls(summary.types, summary.nodes, shards)

    @property
    def kind_mask(self) -> int:
        """All kinds of its types, because kinds are not stored."""
        return kind_mask_of_types(self.types)


class _SummaryWithKinds(msgspec.Struct, frozen=True):
    """Replaces a ``StoredSummary`` in memory when the kinds of its block are known."""

    types: int
    kind_mask: int
    nodes: frozenset[int]
    shards: frozenset[int | None]


class _UnreadSummary(msgspec.Struct, array_like=True):
    """A ``StoredSummary`` whose shards are not decoded yet."""

    types: int
    nodes: frozenset[int]
    shards: msgspec.Raw


class _Header[T](msgspec.Struct, array_like=True):
    """The stored form of a ``BlockHeader``. ``origins`` has one item if all windows have the same origin.

    ``T`` is the type of the two summaries. They are written as ``StoredSummary``, but read as ``msgspec.Raw``, so that
    equal ones are decoded only once.
    """

    before: Position
    latest_before_ms: int
    origins: tuple[str, ...]
    starts: bytes
    ends: bytes
    counts_by_type: bytes
    everything: T
    common: T
    memory_bytes: int


class _Rest(msgspec.Struct, array_like=True):
    """The column ``rest``: a list of ``FacetRow``, the compressed marks, and ``Block.requests`` if there are any."""

    facets: msgspec.Raw
    packed_marks: bytes
    requests: dict[int, list[bytes]] = {}


class _Events(msgspec.Struct, array_like=True):
    """The stored form of ``PackedEvents``."""

    events: bytes
    facets: bytes
    sizes: bytes
    counts: bytes


@dataclass(frozen=True, slots=True)
class Row:
    """The columns with their checksums. ``seq`` is the seq of the first window."""

    seq: int
    head: bytes
    rest: bytes
    rare: bytes | None
    whole: bytes


_encode = msgspec.msgpack.Encoder().encode
_decode_header = msgspec.msgpack.Decoder(_Header[msgspec.Raw]).decode
_decode_summary = msgspec.msgpack.Decoder(_UnreadSummary).decode
_decode_shards = msgspec.msgpack.Decoder(frozenset[int | None]).decode
_decode_rest = msgspec.msgpack.Decoder(_Rest).decode
_decode_events = msgspec.msgpack.Decoder(_Events).decode


def add_checksum(body: bytes, seq: int, column: str) -> bytes:
    """Return a checksum followed by ``body``. The checksum also covers the row ``seq`` and the name of the column."""
    return _checksum(body, seq, column) + body


def _checksum(body: bytes, seq: int, column: str) -> bytes:
    place = f"{column} {seq}".encode()
    return crc32(body, crc32(place)).to_bytes(_CRC_BYTES, "big")


def check_and_decode[T](stored: bytes | None, seq: int, column: str, decode: Callable[[bytes], T]) -> T:
    """Check a result of ``add_checksum``, and return its decoded body.

    :raises Damaged: the checksum is wrong, or the data can't be decoded.
    """
    # SQLite does not enforce the types of columns, so a damaged one can have any.
    if not isinstance(stored, bytes):
        raise Damaged(f"row {seq}, {column}: {type(stored).__name__} instead of bytes")
    body = stored[_CRC_BYTES:]
    if stored[:_CRC_BYTES] != _checksum(body, seq, column):
        raise Damaged(f"row {seq}, {column}: wrong checksum")
    try:
        return decode(body)
    except (msgspec.MsgspecError, ValueError, LookupError) as why:
        raise Damaged(f"row {seq}, {column}: {why}") from None


def encode_row(block: Block) -> Row:
    """Return ``block`` as a row."""
    seq = block.before.seq + 1
    facets = msgspec.Raw(_encode([facet.to_row() for facet in block.table.facets]))
    # Without the third item of a ``_Rest``, ``_unpack_rest`` is faster.
    stored_rest = (facets, block.packed_marks, block.requests) if block.requests else (facets, block.packed_marks)
    rest = add_checksum(compress(_encode(stored_rest)), seq, "rest")
    whole = add_checksum(_encode_events(block.events), seq, "whole")
    size_bytes = len(rest) + len(whole) + _HEADER_BYTES + _WINDOW_BYTES * len(block)
    rare = None
    if block.rare is not None:
        rare = add_checksum(_encode_events(block.rare), seq, "rare")
        size_bytes += len(rare)
    head = add_checksum(_pack_header(block, size_bytes), seq, "head")
    return Row(seq, head, rest, rare, whole)


def _encode_events(packed: PackedEvents) -> bytes:
    return _encode(_Events(packed.events, packed.facets, packed.sizes.tobytes(), packed.counts.tobytes()))


def _pack_header(block: Block, size_bytes: int) -> bytes:
    """Return the column ``head``, without its checksum.

    :param size_bytes: the size of the other columns on disk, plus that of the header in memory.
    """
    origins = tuple(block.origins)
    if len(set(origins)) == 1:
        origins = origins[:1]
    header = _Header(
        before=block.before,
        latest_before_ms=block.latest_before_ms,
        origins=origins,
        starts=block.starts.tobytes(),
        ends=block.ends.tobytes(),
        counts_by_type=block.counts_by_type.tobytes(),
        everything=StoredSummary.of(block.everything),
        common=StoredSummary.of(block.common),
        memory_bytes=size_bytes,
    )
    return compress(_encode(header))


def decode_header(seq: int, head: bytes | None) -> BlockHeader:
    """Return the header of a block, from the column ``head`` of the row ``seq``.

    :raises Damaged: the column is damaged.
    """
    return check_and_decode(head, seq, "head", _unpack_header)


def _unpack_header(body: bytes) -> BlockHeader:
    header = _decode_header(decompress(body))
    starts = array("Q", header.starts)
    origins = header.origins
    if len(origins) == 1:
        origins = _intern(origins * len(starts))
    return BlockHeader(
        before=header.before,
        latest_before_ms=header.latest_before_ms,
        origins=origins,
        starts=starts,
        ends=array("Q", header.ends),
        counts_by_type=array("I", header.counts_by_type),
        everything=_unpack_summary(bytes(header.everything)),
        common=_unpack_summary(bytes(header.common)),
        memory_bytes=header.memory_bytes,
    )


@lru_cache(maxsize=_MAX_INTERNED)
def _unpack_summary(encoded: bytes) -> StoredSummary:
    stored = _decode_summary(encoded)
    if len(stored.shards) > _MAX_SHARDS_BYTES:
        shards: frozenset[int | None] = _ANY_SHARD
    else:
        shards = _decode_shards(stored.shards)
    summary: StoredSummary = _intern(StoredSummary(stored.types, stored.nodes, shards))
    return summary


@lru_cache(maxsize=_MAX_INTERNED)
def _intern(value: Hashable) -> Any:
    """Return an equal object that is in use already, or ``value``. All headers stay in memory, so they share these."""
    return value


def add_kinds(header: BlockHeader, kind_mask: int) -> None:
    """Note in a decoded header which kinds its block has. A search for other kinds then skips the block unread."""
    header.everything = _with_kinds(header.everything, kind_mask)
    header.common = _with_kinds(header.common, kind_mask)


def _with_kinds(summary: WindowContents, kind_mask: int) -> WindowContents:
    with_kinds = _SummaryWithKinds(summary.types, summary.kind_mask & kind_mask, summary.nodes, summary.shards)
    shared: WindowContents = _intern(with_kinds)
    return shared


def decode_kinds(seq: int, rest: bytes | None) -> int:
    """Return the kind mask of a block, from the column ``rest`` of the row ``seq``.

    :raises Damaged: the column is damaged.
    """
    stored_rest = check_and_decode(rest, seq, "rest", _unpack_rest)
    return StoredFacets(bytes(stored_rest.facets)).kind_mask


def decode_block(header: BlockHeader, rest: bytes | None, events: bytes | None, column: EventsColumn) -> Block:
    """Return a block from its header and two more columns of its row, without the events of unknown kinds.

    :param events: the content of ``column``.
    :raises Damaged: a column is damaged.
    :raises NeedsAllEvents: ``column`` is not sufficient.
    """
    seq = header.before.seq + 1
    stored_rest = check_and_decode(rest, seq, "rest", _unpack_rest)
    table = StoredFacets(bytes(stored_rest.facets))
    if table.has_unknown_kinds and column == "rare":
        raise NeedsAllEvents
    stored_events = check_and_decode(events, seq, column, _decode_events)
    packed = PackedEvents(
        events=stored_events.events,
        facets=stored_events.facets,
        sizes=array("I", stored_events.sizes),
        counts=array("I", stored_events.counts),
    )
    block = Block(
        header, table, packed, rare=None, packed_marks=stored_rest.packed_marks, requests=stored_rest.requests
    )
    if not table.has_unknown_kinds:
        return block
    try:
        windows = list(_plain_windows(block, Facets().facets_of_rows(table.rows())))
    except (ValueError, LookupError) as why:
        raise Damaged(f"row {seq}, rest: {why}") from None
    return Block.from_windows(header.before, windows, FacetTable(), header.latest_before_ms)


def _unpack_rest(body: bytes) -> _Rest:
    encoded = decompress(body)
    # The decoder has to step over each facet to reach the marks. Searching for their start is much faster.
    marks_start = encoded.find(_ZSTD_MAGIC)
    is_only_match = marks_start >= 0 and marks_start == encoded.rfind(_ZSTD_MAGIC)
    if not (is_only_match and encoded.startswith(_ARRAY_OF_TWO)):
        return _decode_rest(encoded)
    packed_marks = encoded[marks_start:]
    facets_end = len(encoded) - len(_encode(packed_marks))
    return _Rest(msgspec.Raw(encoded[len(_ARRAY_OF_TWO) : facets_end]), packed_marks)


def to_plain_window(block: Block) -> Window:
    """Return the only window of ``block``, decompressed."""
    return next(_plain_windows(block, block.table.facets))


def _plain_windows(block: Block, facets: Sequence[Facet | None]) -> Iterator[Window]:
    unpacked = block.events.unpack()
    for index, marks in enumerate(block.marks()):
        start_ms, end_ms = block.bounds(index)
        draft = WindowDraft.from_stored(
            opened_ms=start_ms,
            length_ms=end_ms - start_ms,
            facets=[facets[facet_index] for facet_index in unpacked.facet_indexes(index)],
            fragments=split_events(unpacked.events_text(index)),
            marks=marks,
            requests=block.requests_of(index) + block.deliveries_of(index),
        )
        before = block.position(index - 1)
        yield Window(before.seq + 1, start_ms, block.origins[index], draft, before.total_events)
