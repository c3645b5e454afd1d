"""Fill a page of the log from blocks and plain windows. As little as possible is decompressed."""

from array import array
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from itertools import compress
from typing import Any

from vizd.eventlog.block import Block, BlockHeader, PackedEvents, UnpackedEvents
from vizd.eventlog.window import PageLimits, Position, Window, WindowContents, count_by_type, split_events
from vizd.events.facet import Facet

__all__ = ["PageBuilder", "SealedWindow", "UnpackedCache"]


class UnpackedCache:
    """A cache of the last decompressed blocks, because readers request the windows of a block one after the other.

    :cvar MAX_KEPT: the number of blocks: one for each history that is read at the same time, and some for live readers
        that are behind.
    """

    MAX_KEPT = 12

    def __init__(self) -> None:
        self._kept: OrderedDict[int, tuple[PackedEvents, UnpackedEvents]] = OrderedDict()

    def unpack(self, packed: PackedEvents) -> UnpackedEvents:
        """Return ``packed.unpack()`` from the cache."""
        kept = self._kept.get(id(packed))
        unpacked = packed.unpack() if kept is None else kept[1]
        self.add(packed, unpacked)
        return unpacked

    def add(self, packed: PackedEvents, unpacked: UnpackedEvents) -> None:
        """Add ``unpacked``, the result of ``packed.unpack()``, to the cache."""
        self._kept.pop(id(packed), None)
        if len(self._kept) >= self.MAX_KEPT:
            self._kept.popitem(last=False)
        self._kept[id(packed)] = (packed, unpacked)


class SealedWindow(Window):
    """A window of a block, with the interface of ``Window``.

    If it was read for a reader of rare types, ``facets`` and ``fragments`` contain only the rare events.
    """

    __slots__ = ("_block", "_index", "_packed", "_unpacker")

    def __init__(self, block: Block, index: int, packed: PackedEvents, unpacker: UnpackedCache) -> None:
        """
        :param index: the index of the window in the block.
        :param packed: ``block.all`` or ``block.rare``.
        """
        self._block = block
        self._joined = None
        self._index = index
        self._packed = packed
        self._unpacker = unpacker
        self.position = block.position(index)
        self.seq = self.position.seq
        self.start_ms, self.end_ms = block.bounds(index)
        self.origin = block.origins[index]
        self.counts = tuple(block.counts(index))
        self.types = sum(1 << each for each, count in enumerate(self.counts) if count)
        self.memory_bytes = packed.sizes[index]

    @property
    def _unpacked(self) -> UnpackedEvents:
        return self._unpacker.unpack(self._packed)

    def __getattr__(self, name: str) -> Any:
        """Compute a slot when it is first read."""
        match name:
            case "fragments":
                self.fragments = split_events(self._unpacked.events_text(self._index))
            case "facets":
                self.facets = list(map(self._block.table.facets.__getitem__, self._unpacked.facet_indexes(self._index)))
            case "marks":
                self.marks = tuple(self._block.marks_of(self._index))
            case _:
                return super().__getattr__(name)
        return getattr(self, name)

    def _passing_indexes(self, indexes: "array[int]", matches: Mapping[Facet, bool]) -> set[int]:
        """Return the indexes whose facets pass. Each facet is looked up once."""
        facets = self._block.table.facets
        return {index for index in set(indexes) if matches[facets[index]]}

    def _counts_of(self, indexes: Iterable[int]) -> Sequence[int]:
        facets = self._block.table.facets
        return count_by_type((facets[index], number) for index, number in Counter(indexes).items())

    def select_events(self, matches: Mapping[Facet, bool]) -> tuple[Sequence[bytes], Sequence[int]]:
        """See ``Window``. The events are selected by the index of their facet."""
        unpacked = self._unpacked
        indexes = unpacked.facet_indexes(self._index)
        passing = self._passing_indexes(indexes, matches)
        if not passing:
            return [], count_by_type(())
        passes = list(map(passing.__contains__, indexes))
        events = split_events(unpacked.events_text(self._index))
        return list(compress(events, passes)), self._counts_of(compress(indexes, passes))

    def count_events(self, matches: Mapping[Facet, bool]) -> Sequence[int]:
        indexes = self._unpacked.facet_indexes(self._index)
        return self._counts_of(filter(self._passing_indexes(indexes, matches).__contains__, indexes))

    @property
    def chunks(self) -> list[bytes]:
        """See ``Window``. All events are in one chunk."""
        text = self._unpacked.events_text(self._index)
        return [text] if text else []


SCANNED_PER_BLOCK = 100
"""Checking a block counts as this many windows: checking its nodes or shards takes about 70 us."""


class _WindowOutline:
    """What a window contains, without decompression: its own types, and the nodes and shards of its whole block."""

    def __init__(self, block: Block) -> None:
        self._block = block
        self.types = 0

    @cached_property
    def nodes(self) -> frozenset[int]:
        return self._block.everything.nodes

    @cached_property
    def shards(self) -> frozenset[int | None]:
        return self._block.everything.shards


class PageBuilder:
    """Fill a page until it is full or the range ends."""

    def __init__(
        self, position: Position, stop_seq: int, wanted: Callable[[WindowContents], bool], limits: PageLimits
    ) -> None:
        self.position = position
        self.windows: list[Window] = []
        self._stop_seq = stop_seq
        self._wanted = wanted
        self._room_windows = limits.windows
        self._room_scanned = limits.scanned
        self._room_bytes = limits.memory_bytes

    @property
    def has_more(self) -> bool:
        """Whether there are windows to read and the page is not full."""
        return (
            self.position.seq < self._stop_seq
            and self._room_windows > 0
            and self._room_scanned > 0
            and self._room_bytes > 0
        )

    def add_window(self, window: Window, summary: WindowContents | None = None) -> None:
        """Add the next window if the reader wants it.

        :param summary: what is known of the window without decompressing it.
        """
        self.position = window.position
        self._room_scanned -= 1
        if self._wanted(summary or window):
            self.windows.append(window)
            self._room_windows -= 1
            self._room_bytes -= window.memory_bytes

    def enter_block(self, head: BlockHeader) -> bool:
        """Return whether the reader wants anything of the next block. If not, continue after the block."""
        self._room_scanned -= SCANNED_PER_BLOCK
        if self._wanted(head.everything):
            return True
        self.position = head.position(self._end_index(head) - 1)
        return False

    def wants_common(self, head: BlockHeader) -> bool:
        """Return whether the reader wants events of the block that are not rare."""
        return self._wanted(head.common)

    def _end_index(self, head: BlockHeader) -> int:
        """Return the index of the first window in the block that is after the range."""
        return min(len(head), self._stop_seq - head.before.seq)

    def add_block(self, block: Block, packed: PackedEvents, unpacker: UnpackedCache) -> None:
        """Add the wanted windows of the next block, from ``position`` on.

        :param packed: the events of the block, or only the rare ones if the reader wants no others.
        """
        glance = _WindowOutline(block)
        for index in range(self.position.seq - block.before.seq, self._end_index(block)):
            window = SealedWindow(block, index, packed, unpacker)
            glance.types = window.types
            self.add_window(window, glance)
            if not self.has_more:
                return
