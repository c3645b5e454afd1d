"""Blocks: about a second of windows, compressed.

    events    the JSON of all events in one zstd frame, separated by commas. Clients receive parts of it unchanged
    facets    the facet of each event as an index into the segment's table, in a second frame
    rare      both again for the rare events only: a reader of elections does not decompress thousands of fsyncs
    marks     of all windows

The bounds and counts of each window, and the set of facets in the block, are not compressed. So a reader can skip
windows without decompressing anything.

Headers are small and stay in memory, wherever their blocks are stored.
"""

from array import array
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from itertools import accumulate, chain
from itertools import compress as compress_by

import msgspec

from vizd.eventlog.window import Position, PublisherMark, Window, WindowContents, known_counts
from vizd.eventlog.zstd import compress, decompress
from vizd.events.facet import Facet, kinds_of_types

__all__ = ["Block", "FacetTable", "PackedEvents", "UnpackedEvents", "BlockHeader"]


class BlockHeader:
    """The header of consecutive windows. Immutable.

    :ivar before: the position before the first window.
    :ivar after: the position after the last window.
    :ivar latest_before_ms: the latest end of all earlier windows.
    :ivar latest_ms: the latest end of all windows up to the last one. After a step of the clock, an earlier window may
        have it.
    :ivar origins: ``origin`` of each window.
    :ivar starts: ``start_ms`` of each window.
    :ivar ends: ``end_ms`` of each window.
    :ivar counts_by_type: the number of events of each type, for one window after the other. A stored block has
        the types of the version that wrote it.
    :ivar everything: the summary of all events.
    :ivar common: the summary of the events that are not rare.
    :ivar memory_bytes: the estimated size of the block, where it is stored.
    """

    __slots__ = (
        "after",
        "before",
        "common",
        "counts_by_type",
        "ends",
        "everything",
        "latest_before_ms",
        "latest_ms",
        "memory_bytes",
        "origins",
        "starts",
    )

    def __init__(
        self,
        before: Position,
        latest_before_ms: int,
        origins: Sequence[str],
        starts: "array[int]",
        ends: "array[int]",
        counts_by_type: "array[int]",
        everything: WindowContents,
        common: WindowContents,
        memory_bytes: int,
    ) -> None:
        """For the parameters see the attributes."""
        self.before = before
        self.latest_before_ms = latest_before_ms
        self.latest_ms = max(latest_before_ms, *ends)
        self.origins = origins
        self.starts = starts
        self.ends = ends
        self.counts_by_type = counts_by_type
        self.everything = everything
        self.common = common
        self.memory_bytes = memory_bytes
        self.after = Position(before.seq + len(starts), before.total_events + sum(counts_by_type), ends[-1])

    def __len__(self) -> int:
        return len(self.starts)

    @property
    def _width(self) -> int:
        """The number of counts of one window."""
        return len(self.counts_by_type) // len(self.starts)

    def bounds(self, window: int) -> tuple[int, int]:
        """Return ``start_ms`` and ``end_ms`` of the window with this index."""
        return self.starts[window], self.ends[window]

    def counts(self, window: int) -> Sequence[int]:
        """Return the number of events of each type in the window with this index."""
        width = self._width
        return known_counts(self.counts_by_type[window * width : (window + 1) * width])

    def position(self, window: int) -> Position:
        """Return the position after the window with this index; -1: the position before the first window."""
        if window < 0:
            return self.before
        events = sum(self.counts_by_type[: (window + 1) * self._width])
        return Position(self.before.seq + window + 1, self.before.total_events + events, self.ends[window])


RARE_SHARE = 0.05
"""Types that together have at most this share of a block's events are also stored separately. This needs a twentieth
more bytes and makes reading them twenty times faster.
"""
_BLOCK_OVERHEAD_BYTES = 2_500
"""The objects of a block: measured as about 2,300."""
_FACET_BYTES = 400
"""A facet and its entries in a table."""

_ONE = ord("1")
_BITS = bytes.maketrans(b"01", bytes([0, 1]))
_encode_marks = msgspec.msgpack.Encoder().encode
_decode_marks = msgspec.msgpack.Decoder(list[list[PublisherMark]]).decode
_split_marks = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_decode_window_marks = msgspec.msgpack.Decoder(list[PublisherMark]).decode


class FacetTable(dict[Facet, int]):
    """The facets of a segment. ``table[facet]`` returns the index of a facet and adds it if it is new.

    Equal facets have the same index. The table is a dict because it is used once for each event.

    :ivar facets: by index.
    """

    def __init__(self) -> None:
        self.facets: list[Facet] = []
        self._by_value: dict[tuple[object, ...], int] = {}

    def __missing__(self, facet: Facet) -> int:
        index = self[facet] = self._by_value.setdefault((facet.kind, facet.nodes, facet.shard), len(self.facets))
        if index == len(self.facets):
            self.facets.append(facet)
        return index

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        return _FACET_BYTES * len(self)


class FacetSummary:
    """The ``WindowContents`` of a block, as a bit mask of its facets."""

    __slots__ = ("_mask", "_table", "types")

    def __init__(self, indexes: Iterable[int], types: int, table: FacetTable) -> None:
        """:param indexes: of the facets in ``table``; they may repeat."""
        self._table = table
        self.types = types
        digits = bytearray(b"0" * (len(table.facets) + 1))  # Setting each bit of a number would copy all others.
        for index in indexes:
            digits[index] = _ONE
        self._mask = int(digits[::-1], 2)

    def without(self, other: "FacetSummary") -> "FacetSummary":
        """Return the summary without some types. :param other: the summary of all events of these types."""
        rest = FacetSummary((), self.types & ~other.types, self._table)
        rest._mask = self._mask & ~other._mask
        return rest

    def facets(self) -> Iterable[Facet]:
        """Return the facets that occur."""
        bits = f"{self._mask:b}"[::-1].encode().translate(_BITS)  # Each shift would copy the whole mask.
        return compress_by(self._table.facets, bits)

    @property
    def nodes(self) -> frozenset[int]:
        return _nodes_and_shards(self)[0]

    @property
    def shards(self) -> frozenset[int | None]:
        return _nodes_and_shards(self)[1]

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        return 100 + self._mask.bit_length() // 8


@lru_cache(maxsize=32)
def _nodes_and_shards(summary: FacetSummary) -> tuple[frozenset[int], frozenset[int | None]]:
    """Many readers can check the same blocks. The sets are too large to keep them with each block."""
    facets = list(summary.facets())
    return frozenset().union(*{facet.nodes for facet in facets}), frozenset({facet.shard for facet in facets})


class UnpackedEvents:
    """Events of a block, which are decompressed when they are first needed."""

    def __init__(self, packed: "PackedEvents") -> None:
        self._packed = packed

    @cached_property
    def _text(self) -> bytes:
        return decompress(self._packed.events)

    @cached_property
    def _text_ends(self) -> Sequence[int]:
        """The offsets in ``_text`` at which the events of each window begin, and the end of the last one."""
        return list(accumulate(self._packed.sizes, initial=0))

    @cached_property
    def _facets(self) -> "array[int]":
        indexes = array("I")
        indexes.frombytes(decompress(self._packed.facets))
        return indexes

    @cached_property
    def _facet_ends(self) -> Sequence[int]:
        return list(accumulate(self._packed.counts, initial=0))

    def unpack_all(self) -> None:
        """Decompress everything now, so that later calls do not block their thread."""
        _ = self._text, self._facets

    def events_text(self, window: int) -> bytes:
        """Return the events of the window with this index, separated by commas."""
        return self._text[self._text_ends[window] : max(self._text_ends[window], self._text_ends[window + 1] - 1)]

    def facet_indexes(self, window: int) -> "array[int]":
        """Return the facet indexes of these events."""
        return self._facets[self._facet_ends[window] : self._facet_ends[window + 1]]


@dataclass(frozen=True, slots=True)
class PackedEvents:
    """Compressed events of a block.

    :ivar sizes: the bytes of each window's events, with a comma after each event.
    :ivar counts: the number of events in each window.
    """

    events: bytes
    facets: bytes
    sizes: "array[int]"
    counts: "array[int]"

    @classmethod
    def pack(cls, events: Sequence[Sequence[bytes]], facets: Sequence[Sequence[int]]) -> "PackedEvents":
        """Compress events.

        :param events: the events of each window, as in ``Window.chunks``.
        :param facets: the indexes of their facets.
        """
        texts = [b",".join(window) + b"," if window else b"" for window in events]
        indexes = array("I", chain.from_iterable(facets))
        return cls(
            compress(b"".join(texts)),
            compress(indexes.tobytes()),
            array("I", map(len, texts)),
            array("I", map(len, facets)),
        )

    def unpack(self) -> UnpackedEvents:
        """Return the events, which are decompressed when they are needed."""
        return UnpackedEvents(self)

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        return len(self.events) + len(self.facets) + self.sizes.itemsize * 2 * len(self.sizes)


class Block(BlockHeader):
    """Consecutive windows, compressed. Immutable.

    :ivar table: the facets of the block; blocks of one segment share it.
    :ivar all: all events.
    :ivar rare: the events of rare types, which are also in ``all``; ``None`` if there are none.
    :ivar packed_marks: the compressed marks.
    """

    __slots__ = ("all", "packed_marks", "rare", "table")

    def __init__(
        self, before: Position, windows: Sequence[Window], table: FacetTable, latest_before_ms: int = 0
    ) -> None:
        """:param latest_before_ms: the latest end of all earlier windows."""
        self.table = table
        self.packed_marks = compress(_encode_marks([window.marks for window in windows]))
        indexes = [list(map(table.__getitem__, window.facets)) for window in windows]
        counts = list(map(sum, zip(*(window.counts for window in windows), strict=True)))
        types = sum(1 << index for index, count in enumerate(counts) if count)
        everything = common = FacetSummary(chain.from_iterable(indexes), types, table)
        self.all = PackedEvents.pack([window.chunks for window in windows], indexes)
        self.rare = None
        if rare_types := _rare_types(counts):
            places = [window.indexes_of(kinds_of_types(rare_types)) for window in windows]
            rare = [[window[at] for at in each] for window, each in zip(indexes, places, strict=True)]
            self.rare = PackedEvents.pack(list(map(Window.fragments_at, windows, places)), rare)
            common = everything.without(FacetSummary(chain.from_iterable(rare), rare_types, table))
        counts_by_type = array("I", [count for window in windows for count in window.counts])
        super().__init__(
            before,
            latest_before_ms,
            tuple(window.origin for window in windows),
            array("Q", [window.start_ms for window in windows]),
            array("Q", [window.end_ms for window in windows]),
            counts_by_type,
            everything,
            common,
            self.all.memory_bytes
            + (self.rare.memory_bytes if self.rare else 0)
            + len(self.packed_marks)
            + 4 * len(counts_by_type)
            + 24 * len(windows)
            + everything.memory_bytes
            + common.memory_bytes
            + _BLOCK_OVERHEAD_BYTES,
        )

    def marks(self) -> list[list[PublisherMark]]:
        """Return the marks of each window."""
        return _decode_marks(decompress(self.packed_marks))

    def marks_of(self, window: int) -> list[PublisherMark]:
        """Return the marks of the window with this index. Those of the others are not decoded."""
        return _decode_window_marks(_marks_by_window(self.packed_marks)[window])

    @classmethod
    def from_parts(cls, head: BlockHeader, table: FacetTable, events: "PackedEvents", packed_marks: bytes) -> "Block":
        """Return a block that was stored elsewhere.

        :param events: becomes ``all`` of the block. These are only the rare events if the reader needs no others.
        """
        block = cls.__new__(cls)
        BlockHeader.__init__(
            block, head.before, head.latest_before_ms, head.origins, head.starts, head.ends, head.counts_by_type,
            head.everything, head.common, head.memory_bytes,
        )  # fmt: skip
        block.table, block.all, block.rare, block.packed_marks = table, events, None, packed_marks
        return block


@lru_cache(maxsize=2)
def _marks_by_window(packed: bytes) -> list[msgspec.Raw]:
    """The result is cached, because readers request the windows of a block one after the other."""
    return _split_marks(decompress(packed))


def _rare_types(counts: Sequence[int]) -> int:
    """Return the types that are rare together, as a bit mask."""
    room = int(sum(counts) * RARE_SHARE)
    mask = 0
    for count, index in sorted((count, index) for index, count in enumerate(counts) if count):
        room -= count
        if room < 0:
            break
        mask |= 1 << index
    return mask
