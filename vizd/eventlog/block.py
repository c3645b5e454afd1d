"""A block: consecutive windows, usually a second, compressed. Logs keep all but their newest windows in this form.

    events    the JSON of all events in one zstd frame, separated by commas. Clients receive parts of it unchanged
    facets    what filters test of each event, as an index into a ``FacetTable``, in a second frame
    rare      both again for the rare events only: a reader of elections does not decompress thousands of fsyncs
    marks     what happened to the streams of the publishers, for all windows

The header of a block has the bounds and counts of each window, and says which facets occur. It is small, is not
compressed, and stays in memory wherever the block is stored. So a reader skips windows without decompressing anything.

A ``Block`` is a ``BlockHeader`` with the marks and one or two ``PackedEvents``, each of which holds events and their
facets. A reader decompresses these through ``UnpackedEvents``.
"""

import itertools
from array import array
from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from itertools import accumulate, chain
from typing import Protocol

import msgspec

from vizd.eventlog.deliveries import NotifierRecord
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.requests import OperatorRequest, decode_carried, decode_requests, encode_requests
from vizd.eventlog.window import Position, Window, WindowContents, kind_mask_of, known_counts, type_mask
from vizd.eventlog.zstd import compress, decompress
from vizd.events.facet import Facet, kind_mask_of_types, kinds_of_types
from vizd.events.json_layout import EVENT_START, split_events

__all__ = ["WINDOW_HEADER_BYTES", "Block", "BlockHeader", "FacetTable", "PackedEvents", "UnpackedEvents"]

RARE_SHARE = 0.05
"""The least frequent types of a block are *rare*, as long as they together have at most this share of its events.

They are stored a second time. A greater share would cost more bytes, and their readers would decompress more.
"""
WINDOW_HEADER_BYTES = 3 * 8
"""The size of one window in a header, without its counts: its start, its end and the pointer to its origin."""
_BLOCK_OVERHEAD_BYTES = 2_500
"""The size of the Python objects of a block, without their data: measured as about 2,300."""
_FACET_BYTES = 400
"""The size of a facet and its entries in a ``FacetTable``."""
_SUMMARY_BYTES = 140
"""The size of a ``FacetSummary`` without its mask."""

_SEARCH_COST = 20
"""Finding one event in a text takes about as long as splitting off this many."""
_MAX_SEARCHED_FACETS = 6
"""With more facets, one lookup for each event of a block is faster than one search for each facet."""

_DIGIT_ONE = ord("1")
_DIGIT_VALUES = bytes.maketrans(b"01", bytes([0, 1]))
"""Translates binary digits to bytes that are false and true."""

_encode_marks = msgspec.msgpack.Encoder().encode
_decode_marks = msgspec.msgpack.Decoder(list[list[PublisherMark]]).decode
_split_marks = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_decode_window_marks = msgspec.msgpack.Decoder(list[PublisherMark]).decode


class BlockHeader:
    """What is known about consecutive windows without decompressing them.

    It is immutable, except that the log on disk adds the kinds to ``everything`` and ``common`` when it learns them.

    :ivar before: the position before the first window.
    :ivar after: the position after the last window.
    :ivar latest_before_ms: the latest end of all earlier windows.
    :ivar latest_ms: the latest end of all windows up to the last one. After a step of the clock, an earlier window may
        have it.
    :ivar origins: ``origin`` of each window.
    :ivar starts: ``start_ms`` of each window.
    :ivar ends: ``end_ms`` of each window.
    :ivar counts_by_type: the number of events of each type in the first window, then in the second, and so on. A block
        that another version has stored can have fewer or more types.
    :ivar everything: the kinds, nodes and shards of all events.
    :ivar common: the kinds, nodes and shards of the events that are not rare.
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
        starts: array[int],
        ends: array[int],
        counts_by_type: array[int],
        everything: WindowContents,
        common: WindowContents,
        memory_bytes: int,
    ) -> None:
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
        """Return the number of windows."""
        return len(self.starts)

    @property
    def needs_conversion(self) -> bool:
        """Whether checking or reading it can take many milliseconds. A reader has to yield after one such block."""
        return False

    @property
    def _counts_per_window(self) -> int:
        return len(self.counts_by_type) // len(self.starts)

    def bounds(self, index: int) -> tuple[int, int]:
        """Return ``start_ms`` and ``end_ms`` of the window with this index."""
        return self.starts[index], self.ends[index]

    def counts(self, index: int) -> Sequence[int]:
        """Return the number of events of each type in the window with this index."""
        width = self._counts_per_window
        return known_counts(self.counts_by_type[index * width : (index + 1) * width])

    def position(self, index: int) -> Position:
        """Return the position after the window with this index; -1: the position before the first window."""
        if index < 0:
            return self.before
        windows = index + 1
        events = sum(self.counts_by_type[: windows * self._counts_per_window])
        return Position(self.before.seq + windows, self.before.total_events + events, self.ends[index])


class BlockFacets(Protocol):
    """The facets to which the events of a block refer by index."""

    @property
    def facets(self) -> list[Facet]:
        """All of them, by index."""

    def facets_of_shards(self, shards: frozenset[int]) -> dict[int, Facet]:
        """Return those with one of these shards or without a shard, by index."""


class FacetTable(dict[Facet, int]):
    """The facets of a segment. ``table[facet]`` returns the index of a facet and adds it if it is new.

    Facets with equal fields have the same index. The table is a dict because there is a lookup for each event.

    :ivar facets: by index.
    """

    def __init__(self) -> None:
        self.facets: list[Facet] = []
        self._by_fields: dict[tuple[object, ...], int] = {}
        self._last_search: tuple[frozenset[int], int] | None = None
        self._last_found: dict[int, Facet] = {}

    def facets_of_shards(self, shards: frozenset[int]) -> dict[int, Facet]:
        """Return the result of ``BlockFacets``. It is kept, because a reader asks again for each block."""
        search = (shards, len(self.facets))
        if search != self._last_search:
            wanted = {*shards, None}
            self._last_found = {index: facet for index, facet in enumerate(self.facets) if facet.shard in wanted}
            self._last_search = search
        return self._last_found

    def __missing__(self, facet: Facet) -> int:
        # Facets are compared by identity, so the table may have another object with the same fields.
        fields = (facet.kind, facet.nodes, facet.shard)
        index = self._by_fields.setdefault(fields, len(self.facets))
        if index == len(self.facets):
            self.facets.append(facet)
        self[facet] = index
        return index

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        return _FACET_BYTES * len(self)


class FacetSummary:
    """The ``WindowContents`` of a block, as a bit mask of its facets."""

    __slots__ = ("_mask", "_table", "kind_mask", "types")

    def __init__(self, indexes: Iterable[int], types: int, block_kinds: int, table: FacetTable) -> None:
        """
        :param indexes: of the facets in ``table``; they may repeat.
        :param types: the types of these facets, as in ``WindowContents.types``.
        :param block_kinds: the kind mask of the whole block.
        """
        self._table = table
        self.types = types
        self.kind_mask = block_kinds & kind_mask_of_types(types)
        # The mask is built as binary digits, the lowest first, because setting a bit of an int would copy the whole
        # int. There is one digit too many, because ``int`` rejects an empty text.
        digits = bytearray(b"0" * (len(table.facets) + 1))
        for index in indexes:
            digits[index] = _DIGIT_ONE
        self._mask = int(digits[::-1], 2)

    def without(self, other: FacetSummary) -> FacetSummary:
        """Return the summary without some types.

        :param other: the summary of all events of these types.
        """
        rest = FacetSummary((), self.types & ~other.types, self.kind_mask, self._table)
        rest._mask = self._mask & ~other._mask
        return rest

    def facets(self) -> Iterable[Facet]:
        """Return the facets that occur."""
        # The mask is read as binary digits, the lowest first, because each shift would copy the whole int.
        digits = f"{self._mask:b}"[::-1]
        occurs = digits.encode().translate(_DIGIT_VALUES)
        return itertools.compress(self._table.facets, occurs)

    @property
    def nodes(self) -> frozenset[int]:
        return _nodes_of(self)

    @property
    def shards(self) -> frozenset[int | None]:
        return _shards_of(self)

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        return _SUMMARY_BYTES + self._mask.bit_length() // 8


# These sets are too large to keep with each block. A few are cached, because many readers check the same blocks.


@lru_cache(maxsize=32)
def _nodes_of(summary: FacetSummary) -> frozenset[int]:
    return frozenset[int]().union(*{facet.nodes for facet in summary.facets()})


@lru_cache(maxsize=32)
def _shards_of(summary: FacetSummary) -> frozenset[int | None]:
    return frozenset([facet.shard for facet in summary.facets()])


class UnpackedEvents:
    """The events of a block. Their JSON and their facets are each decompressed when they are first needed."""

    def __init__(self, packed: PackedEvents) -> None:
        self._packed = packed
        # Where in ``_text`` and in ``_facets`` each window starts, and where the last one ends.
        self._text_offsets = list(accumulate(packed.sizes, initial=0))
        self._facet_offsets = list(accumulate(packed.counts, initial=0))
        self._searched_shards: frozenset[int] | None = None
        self._found: list[dict[int, Facet]] = []

    @cached_property
    def _text(self) -> bytes:
        return decompress(self._packed.events)

    @cached_property
    def _facets(self) -> array[int]:
        indexes = array("I")
        indexes.frombytes(decompress(self._packed.facets))
        return indexes

    def events_text(self, index: int) -> bytes:
        """Return the events of the window with this index, separated by commas."""
        start = self._text_offsets[index]
        # Without the comma after the last event. An empty window has none.
        end = max(start, self._text_offsets[index + 1] - 1)
        return self._text[start:end]

    def events_at(self, index: int, event_indexes: Sequence[int]) -> list[bytes]:
        """Return some events of the window with this index. If they are few, its text is not split."""
        count = self._packed.counts[index]
        if len(event_indexes) * _SEARCH_COST >= count:
            events = split_events(self.events_text(index))
            return list(map(events.__getitem__, event_indexes))
        text = self._text
        window_end = self._text_offsets[index + 1]
        average_bytes = self._packed.sizes[index] // count
        events = []
        # The event ``current`` begins at ``start``.
        current = 0
        start = self._text_offsets[index]
        for wanted in event_indexes:
            # Jump to about the right place, count the events on the way, and go the rest one by one.
            estimate = start + max(0, wanted - current) * average_bytes
            near = text.rfind(EVENT_START, start, estimate + len(EVENT_START))
            if 0 < window_end - near < near - start:
                # The end of the window is closer.
                current = count - text.count(EVENT_START, near, window_end)
            else:
                current += text.count(EVENT_START, start, near)
            start = near
            for _ in range(current, wanted):
                start = text.find(EVENT_START, start + 1)
            for _ in range(wanted, current):
                start = text.rfind(EVENT_START, 0, start)
            current = wanted
            end = window_end if wanted == count - 1 else text.find(EVENT_START, start + 1)
            events.append(text[start : end - 1])
        return events

    def find_shards(self, shards: frozenset[int], table: BlockFacets) -> list[dict[int, Facet]]:
        """Return for each window its events with these shards or without a shard: their facets by their indexes."""
        if shards != self._searched_shards:
            facets = table.facets_of_shards(shards)
            self._found = [{} for _ in self._packed.counts]
            for offset in self._offsets_of(facets):
                index = bisect_right(self._facet_offsets, offset) - 1
                self._found[index][offset - self._facet_offsets[index]] = facets[self._facets[offset]]
            self._searched_shards = shards
        return self._found

    def _offsets_of(self, facet_indexes: Collection[int]) -> Iterable[int]:
        """Return where ``_facets`` has one of these values, in order."""
        if len(facet_indexes) > _MAX_SEARCHED_FACETS:
            return itertools.compress(itertools.count(), map(facet_indexes.__contains__, self._facets))
        encoded = self._facets.tobytes()
        offsets = []
        for facet_index in facet_indexes:
            pattern = array("I", [facet_index]).tobytes()
            start = -1
            while (start := encoded.find(pattern, start + 1)) >= 0:
                # Other matches consist of parts of two numbers.
                if start % len(pattern) == 0:
                    offsets.append(start // len(pattern))
        return sorted(offsets)

    def facet_indexes(self, index: int) -> array[int]:
        """Return for each event of the window with this index where its facet is in the table."""
        return self._facets[self._facet_offsets[index] : self._facet_offsets[index + 1]]


@dataclass(frozen=True, slots=True)
class PackedEvents:
    """Compressed events of a block.

    :ivar events: the JSON of all events, with a comma after each, compressed.
    :ivar facets: for each event, the index of its facet in the table, compressed.
    :ivar sizes: how many bytes of the decompressed ``events`` belong to each window.
    :ivar counts: the number of events in each window.
    """

    events: bytes
    facets: bytes
    sizes: array[int]
    counts: array[int]

    @classmethod
    def pack(cls, events: Sequence[Sequence[bytes]], facets: Sequence[Sequence[int]]) -> PackedEvents:
        """Compress events.

        :param events: the events of each window, as in ``Window.chunks``.
        :param facets: for each window, the index of each event's facet.
        """
        # The empty item adds the comma after the last event.
        texts = [b",".join([*chunks, b""]) for chunks in events]
        # An array is made much faster from a list than from an iterator.
        indexes = array("I", list(chain.from_iterable(facets)))
        return cls(
            events=compress(b"".join(texts)),
            facets=compress(indexes.tobytes()),
            sizes=array("I", map(len, texts)),
            counts=array("I", map(len, facets)),
        )

    def unpack(self) -> UnpackedEvents:
        """Return the events, which are decompressed when they are needed."""
        return UnpackedEvents(self)

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        arrays_bytes = self.sizes.itemsize * (len(self.sizes) + len(self.counts))
        return len(self.events) + len(self.facets) + arrays_bytes


class Block(BlockHeader):
    """Consecutive windows, compressed. Immutable.

    :ivar table: the facets of the block. In memory, the blocks of one segment share it.
    :ivar events: all events; only the rare ones if the block was read from disk for a reader that needs no others.
    :ivar rare: a second copy of the events of rare types; ``None`` if there is none.
    :ivar packed_marks: the compressed marks.
    :ivar requests: the encoded requests of operators, by the index of each window that has some.
    """

    __slots__ = ("events", "packed_marks", "rare", "requests", "table")

    def __init__(
        self,
        header: BlockHeader,
        table: BlockFacets,
        events: PackedEvents,
        rare: PackedEvents | None,
        packed_marks: bytes,
        requests: Mapping[int, list[bytes]],
    ) -> None:
        """Combine parts that are already compressed. ``from_windows`` makes them."""
        super().__init__(
            before=header.before,
            latest_before_ms=header.latest_before_ms,
            origins=header.origins,
            starts=header.starts,
            ends=header.ends,
            counts_by_type=header.counts_by_type,
            everything=header.everything,
            common=header.common,
            memory_bytes=header.memory_bytes,
        )
        self.table = table
        self.events = events
        self.rare = rare
        self.packed_marks = packed_marks
        self.requests = requests

    @classmethod
    def from_windows(
        cls, before: Position, windows: Sequence[Window], table: FacetTable, latest_before_ms: int = 0
    ) -> Block:
        """Compress ``windows``, and add their facets to ``table``.

        :param before: the position before the first window.
        :param latest_before_ms: the latest end of all earlier windows.
        """
        packed_marks = compress(_encode_marks([window.marks for window in windows]))
        facet_indexes = [list(map(table.__getitem__, window.facets)) for window in windows]
        events = PackedEvents.pack([window.chunks for window in windows], facet_indexes)
        carried = ((*window.requests, *window.deliveries) for window in windows)
        requests = {index: encode_requests(each) for index, each in enumerate(carried) if each}
        requests_bytes = sum(map(len, chain.from_iterable(requests.values())))
        packed_bytes = len(packed_marks) + requests_bytes + events.memory_bytes

        window_counts = [window.counts for window in windows]
        total_counts = [sum(counts) for counts in zip(*window_counts, strict=True)]
        kind_mask = kind_mask_of(b"".join(window.kinds for window in windows))
        everything = FacetSummary(chain.from_iterable(facet_indexes), type_mask(total_counts), kind_mask, table)

        rare = None
        common = everything
        rare_types = _rare_types(total_counts)
        if rare_types:
            rare_events, rare_indexes = _select_types(windows, facet_indexes, rare_types)
            rare = PackedEvents.pack(rare_events, rare_indexes)
            packed_bytes += rare.memory_bytes
            rare_summary = FacetSummary(chain.from_iterable(rare_indexes), rare_types, kind_mask, table)
            common = everything.without(rare_summary)

        if any(window.skipped for window in windows):
            # Positions are sums of these counts. Readers ignore a further column, like that of an unknown type.
            window_counts = [(*window.counts, window.skipped) for window in windows]
        counts_by_type = array("I", chain.from_iterable(window_counts))
        header_bytes = (
            counts_by_type.itemsize * len(counts_by_type)
            + WINDOW_HEADER_BYTES * len(windows)
            + everything.memory_bytes
            + common.memory_bytes
        )
        header = BlockHeader(
            before=before,
            latest_before_ms=latest_before_ms,
            origins=tuple(window.origin for window in windows),
            starts=array("Q", [window.start_ms for window in windows]),
            ends=array("Q", [window.end_ms for window in windows]),
            counts_by_type=counts_by_type,
            everything=everything,
            common=common,
            memory_bytes=header_bytes + packed_bytes + _BLOCK_OVERHEAD_BYTES,
        )
        return cls(header, table, events, rare, packed_marks, requests)

    def marks(self) -> list[list[PublisherMark]]:
        """Return the marks of each window."""
        return _decode_marks(decompress(self.packed_marks))

    def marks_of(self, index: int) -> list[PublisherMark]:
        """Return the marks of the window with this index. Those of the others are not decoded."""
        return _decode_window_marks(_marks_by_window(self.packed_marks)[index])

    def requests_of(self, index: int) -> tuple[OperatorRequest, ...]:
        """Return the requests of the window with this index."""
        return decode_requests(self.requests.get(index, ()))

    def deliveries_of(self, index: int) -> tuple[NotifierRecord, ...]:
        """Return the notifier's records in the window with this index. They are stored among its requests."""
        return tuple(each for each in decode_carried(self.requests.get(index, ())) if isinstance(each, NotifierRecord))


@lru_cache(maxsize=2)
def _marks_by_window(packed: bytes) -> list[msgspec.Raw]:
    """Return the encoded marks of each window. Cached, because a reader requests one window after the other."""
    return _split_marks(decompress(packed))


def _rare_types(counts: Sequence[int]) -> int:
    """Return the least frequent types, as many as fit into ``RARE_SHARE``, as a bit mask.

    :param counts: the number of events of each type.
    """
    room = int(sum(counts) * RARE_SHARE)
    rarest_first = sorted((count, type_index) for type_index, count in enumerate(counts) if count)
    mask = 0
    for count, type_index in rarest_first:
        room -= count
        if room < 0:
            break
        mask |= 1 << type_index
    return mask


def _select_types(
    windows: Sequence[Window], facet_indexes: Sequence[Sequence[int]], types: int
) -> tuple[list[list[bytes]], list[list[int]]]:
    """Return the arguments of ``PackedEvents.pack`` for only the events of some types.

    :param facet_indexes: for each window, the index of each event's facet.
    :param types: a bit mask, as in ``WindowContents.types``.
    """
    kinds = kinds_of_types(types)
    selected_events = []
    selected_facets = []
    for window, window_facets in zip(windows, facet_indexes, strict=True):
        event_indexes = window.indexes_of(kinds)
        selected_events.append(window.fragments_at(event_indexes))
        selected_facets.append([window_facets[index] for index in event_indexes])
    return selected_events, selected_facets
