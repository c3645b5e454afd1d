"""Windows of a block. Their bounds are available immediately, their events are decompressed when they are needed."""

from array import array
from collections import Counter, OrderedDict
from collections.abc import Iterable, Mapping, Sequence
from itertools import compress
from typing import Any

from vizd.eventlog.block import Block, PackedEvents, UnpackedEvents
from vizd.eventlog.window import Window, count_by_type, split_events
from vizd.events.facet import Facet

__all__ = ["SealedWindow", "UnpackedCache"]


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
                facets = self._block.table.facets
                self.facets = [facets[index] for index in self._unpacked.facet_indexes(self._index)]
            case "nodes":
                self.nodes = frozenset(node for facet in set(self.facets) for node in facet.nodes)
            case "shards":
                self.shards = frozenset(facet.shard for facet in set(self.facets))
            case "marks":
                self.marks = tuple(self._block.marks()[self._index])
            case _:
                raise AttributeError(name)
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
        """See ``Window``."""
        indexes = self._unpacked.facet_indexes(self._index)
        return self._counts_of(filter(self._passing_indexes(indexes, matches).__contains__, indexes))

    @property
    def chunks(self) -> list[bytes]:
        """See ``Window``. All events are in one chunk."""
        text = self._unpacked.events_text(self._index)
        return [text] if text else []
