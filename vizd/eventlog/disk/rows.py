"""Convert blocks and keyframes to rows of the database and back.

    head      the data to skip the block or to find a time in it; all headers are read at the start
    rest      the facets that occur, and the marks
    rare      the rare events, if there are any; read instead of ``whole`` for readers that want no others
    whole     all events

Each column begins with a CRC-32 of its data, its row and its name. So damaged data, and data that was written to
another place, is detected.
"""

from array import array
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Generic, TypeVar
from zlib import crc32

import msgspec

from vizd.eventlog.block import Block, BlockHeader, FacetTable, PackedEvents
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.window import Position, Window, WindowContents, WindowDraft, split_events
from vizd.eventlog.zstd import compress, decompress
from vizd.events.catalogue import TYPES
from vizd.events.facet import FacetRow, Facets

__all__ = [
    "Damaged",
    "Row",
    "StoredSummary",
    "block_of",
    "head_of",
    "check_and_decode",
    "encode_row",
    "add_checksum",
    "window_of",
    "StoredKeyframe",
]

_CRC_BYTES = 4
_HEAD_BYTES = 1_000
"""The objects and arrays of a header in memory, without their content: measured as about 900."""
_WINDOW_BYTES = 24 + 4 * len(TYPES)
"""The content of these arrays for one window."""

_MAX_SHARDS = 100
"""A header lists this many shards at most. With 1,024 shards, each block has other ones: the sets of a day would take
8 GB, and few blocks could be skipped with them."""
_MAX_SHARDS_BYTES = 3 + 5 * _MAX_SHARDS
"""Earlier versions stored all shards. A longer list than this is not decoded."""
_ANY_SHARD = frozenset([None])
"""Every filter for shards passes events without one, so no reader skips a block with this set because of its shards."""

T = TypeVar("T")


class Damaged(ValueError):
    """Stored data is damaged."""


class StoredSummary(msgspec.Struct, frozen=True, array_like=True):
    """All values of a ``WindowContents``."""

    types: int
    nodes: frozenset[int]
    shards: frozenset[int | None]

    @classmethod
    def of(cls, summary: WindowContents) -> "StoredSummary":
        """Return the values of ``summary`` for a header."""
        shards = summary.shards
        return cls(summary.types, summary.nodes, shards if len(shards) <= _MAX_SHARDS else _ANY_SHARD)


class _UnreadSummary(msgspec.Struct, array_like=True):
    """A ``StoredSummary`` whose shards are not decoded yet."""

    types: int
    nodes: frozenset[int]
    shards: msgspec.Raw


@lru_cache(maxsize=256)
def _summary_of(stored: bytes) -> StoredSummary:
    """Return the summary for a header in memory. Headers share them: the blocks of a cluster have only a few."""
    found = _decode_summary(stored)
    shards = _ANY_SHARD if len(found.shards) > _MAX_SHARDS_BYTES else _decode_shards(found.shards)
    summary: StoredSummary = _shared(StoredSummary(found.types, found.nodes, shards))
    return summary


@lru_cache(maxsize=256)
def _shared(value: Hashable) -> Any:
    """Return an equal object that is in use already, or ``value``."""
    return value


class _Head(msgspec.Struct, Generic[T], array_like=True):
    """See ``BlockHeader``. ``origins`` has one item if all windows have the same origin."""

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
    """The facets of the events, and the marks."""

    facets: list[FacetRow]
    packed_marks: bytes


class _Events(msgspec.Struct, array_like=True):
    """See ``PackedEvents``."""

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
_decode_head = msgspec.msgpack.Decoder(_Head[msgspec.Raw]).decode
_decode_summary = msgspec.msgpack.Decoder(_UnreadSummary).decode
_decode_shards = msgspec.msgpack.Decoder(frozenset[int | None]).decode
_decode_rest = msgspec.msgpack.Decoder(_Rest).decode
_decode_events = msgspec.msgpack.Decoder(_Events).decode


def add_checksum(body: bytes, seq: int, column: str) -> bytes:
    """Return ``body`` after a checksum that includes its row and column."""
    return crc32(body, crc32(f"{column} {seq}".encode())).to_bytes(_CRC_BYTES, "big") + body


def check_and_decode(sealed: bytes | None, seq: int, column: str, decode: Callable[[bytes], T]) -> T:
    """Check and decode a column.

    :raises Damaged: the checksum is wrong, or the data can't be decoded.
    """
    if not isinstance(sealed, bytes):
        raise Damaged(f"row {seq}, {column}: {type(sealed).__name__} instead of bytes")
    body = sealed[_CRC_BYTES:]
    if add_checksum(body, seq, column)[:_CRC_BYTES] != sealed[:_CRC_BYTES]:
        raise Damaged(f"row {seq}, {column}: wrong checksum")
    try:
        return decode(body)
    except (msgspec.MsgspecError, ValueError, LookupError) as why:
        raise Damaged(f"row {seq}, {column}: {why}") from None


def encode_row(block: Block) -> Row:
    """Return ``block`` as a row."""
    seq = block.before.seq + 1
    table = [facet.to_row() for facet in block.table.facets]
    rest = add_checksum(compress(_encode(_Rest(table, block.packed_marks))), seq, "rest")
    rare = None if block.rare is None else add_checksum(_packed(block.rare), seq, "rare")
    whole = add_checksum(_packed(block.all), seq, "whole")
    head = _Head(
        block.before,
        block.latest_before_ms,
        tuple(block.origins if len(set(block.origins)) > 1 else block.origins[:1]),
        block.starts.tobytes(),
        block.ends.tobytes(),
        block.counts_by_type.tobytes(),
        StoredSummary.of(block.everything),
        StoredSummary.of(block.common),
        len(rest) + len(rare or b"") + len(whole) + _HEAD_BYTES + _WINDOW_BYTES * len(block),
    )
    return Row(seq, add_checksum(compress(_encode(head)), seq, "head"), rest, rare, whole)


def _packed(packed: PackedEvents) -> bytes:
    return _encode(_Events(packed.events, packed.facets, packed.sizes.tobytes(), packed.counts.tobytes()))


def head_of(seq: int, sealed: bytes | None) -> BlockHeader:
    """Return the header of the block in this row.

    :raises Damaged: the column is damaged.
    """
    return check_and_decode(sealed, seq, "head", _unpack_head)


def _unpack_head(body: bytes) -> BlockHeader:
    head = _decode_head(decompress(body))
    starts = array("Q", head.starts)
    return BlockHeader(
        head.before,
        head.latest_before_ms,
        head.origins if len(head.origins) > 1 else _shared(head.origins * len(starts)),
        starts,
        array("Q", head.ends),
        array("I", head.counts_by_type),
        _summary_of(bytes(head.everything)),
        _summary_of(bytes(head.common)),
        head.memory_bytes,
    )


def block_of(head: BlockHeader, rest: bytes | None, events: bytes | None, column: str, facets: Facets) -> Block:
    """Return the block with the events of ``column``.

    :param facets: are shared with other blocks.
    :raises Damaged: a column is damaged.
    """
    seq = head.before.seq + 1
    decoded = check_and_decode(rest, seq, "rest", lambda body: _decode_rest(decompress(body)))
    table = FacetTable()
    try:
        table.facets = facets.facets_of_rows(decoded.facets)
    except LookupError as why:
        raise Damaged(f"row {seq}, rest: unknown kind of event: {why}") from None
    packed = check_and_decode(events, seq, column, _decode_events)
    events_again = PackedEvents(packed.events, packed.facets, array("I", packed.sizes), array("I", packed.counts))
    return Block.from_parts(head, table, events_again, decoded.packed_marks)


def window_of(block: Block) -> Window:
    """Return the plain window of a block that has one window."""
    unpacked = block.all.unpack()
    facets = [block.table.facets[index] for index in unpacked.facet_indexes(0)]
    start_ms, end_ms = block.bounds(0)
    draft = WindowDraft(start_ms, end_ms - start_ms, facets, split_events(unpacked.events_text(0)), block.marks()[0])
    return Window(block.before.seq + 1, start_ms, block.origins[0], draft, block.before.total_events)


class StoredKeyframe(Keyframe):
    """A keyframe in the database. Its pieces are not in memory."""

    def __init__(self, position: Position, size_bytes: int) -> None:
        super().__init__(position, ())
        self.memory_bytes = size_bytes
        self.is_made = True
