"""Fills the excerpts that ``ILog.read_excerpt`` returns, from compressed blocks and from plain windows.

As little as possible is decompressed. A block that the reader does not want is skipped by its header. The windows of
other blocks become ``SealedWindow`` objects, which decompress a part of the block only when the reader uses it.
"""

from array import array
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import compress

from vizd.eventlog.block import Block, BlockHeader, PackedEvents, UnpackedEvents
from vizd.eventlog.window import ExcerptLimits, Position, Window, WindowContents, count_by_type, type_mask
from vizd.events.facet import Facet, FacetMatches, kind_mask_of_types
from vizd.events.json_layout import split_events

__all__ = ["SCANNED_PER_BLOCK", "ExcerptBuilder", "SealedWindow", "UnpackedCache"]

SCANNED_PER_BLOCK = 100
"""For ``ExcerptLimits.scanned``, a block counts as this many windows, because checking it can take about 70 us."""
_EVENTS_PER_SCANNED = 5
"""For ``ExcerptLimits.scanned``, the stored facets of this many events count as one window."""
MAX_SEARCHED_SHARDS = 8
"""The events of up to this many shards are searched for. With more, testing all facets is faster."""


class UnpackedCache:
    """A cache of the last decompressed blocks, because readers request the windows of a block one after the other.

    :cvar MAX_KEPT: the number of blocks: a few more than excerpts are read at the same time. Most excerpts end with a
        block, so a reader that waits for its next excerpt needs none.
    """

    MAX_KEPT = 12

    def __init__(self) -> None:
        self._kept: OrderedDict[int, UnpackedEvents] = OrderedDict()
        """By the ``id`` of the packed events. The value refers to them, so no other object can get this id."""

    def unpack(self, packed: PackedEvents) -> UnpackedEvents:
        """Return ``packed.unpack()``, from the cache if it is there."""
        # An entry that exists already moves to the end, so the least recently used one is dropped.
        unpacked = self._kept.pop(id(packed), None) or packed.unpack()
        if len(self._kept) >= self.MAX_KEPT:
            self._kept.popitem(last=False)
        self._kept[id(packed)] = unpacked
        return unpacked


class SealedWindow(Window):
    """A window of a block, with the interface of ``Window``.

    If it was read for a reader of rare types, ``facets`` and ``fragments`` contain only the rare events, while
    ``counts`` and ``types`` describe all events. ``memory_bytes`` is only the size of the JSON in ``fragments``.
    """

    __slots__ = ("_block", "_index", "_packed", "_unpacker")

    def __init__(self, block: Block, index: int, packed: PackedEvents, unpacker: UnpackedCache) -> None:
        """
        :param index: the index of the window in the block.
        :param packed: ``block.events`` or ``block.rare``.
        """
        # ``Window.__init__`` is not called: it needs the events. ``_fill_slot`` computes their slots on demand.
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
        self.types = type_mask(self.counts)
        self.memory_bytes = packed.sizes[index]

    @property
    def _unpacked(self) -> UnpackedEvents:
        return self._unpacker.unpack(self._packed)

    def _fill_slot(self, name: str) -> None:
        match name:
            case "fragments":
                self.fragments = split_events(self._unpacked.events_text(self._index))
            case "facets":
                indexes = self._unpacked.facet_indexes(self._index)
                self.facets = list(map(self._block.table.facets.__getitem__, indexes))
            case "kinds":
                self.kinds = bytes([facet.kind_index for facet in self.facets])
            case "skipped":
                before = self._block.position(self._index - 1)
                self.skipped = self.position.total_events - before.total_events - sum(self.counts)
            case "marks":
                self.marks = tuple(self._block.marks_of(self._index))
            case "requests":
                self.requests = self._block.requests_of(self._index)
            case "deliveries":
                self.deliveries = self._block.deliveries_of(self._index)
            case "roll_calls":
                self.roll_calls = ()
            case _:
                super()._fill_slot(name)

    def fragments_at(self, indexes: Sequence[int]) -> list[bytes]:
        return self._unpacked.events_at(self._index, indexes) if indexes else []

    def _passing_indexes(self, indexes: array[int], matches: Mapping[Facet, bool]) -> set[int]:
        """Return those of the facet ``indexes`` that pass a filter. Each facet is looked up once."""
        facets = self._block.table.facets
        return {index for index in set(indexes) if matches[facets[index]]}

    def _counts_of(self, indexes: Iterable[int]) -> Sequence[int]:
        """Return the number of events by type, from the index of each event's facet."""
        facets = self._block.table.facets
        return count_by_type((facets[index], number) for index, number in Counter(indexes).items())

    def _search_shards(self, matches: Mapping[Facet, bool]) -> dict[int, Facet] | None:
        """Return the facets of the passing events by their indexes; ``None`` if the filter names no or many shards."""
        if not (isinstance(matches, FacetMatches) and 0 < len(matches.shards) <= MAX_SEARCHED_SHARDS):
            return None
        candidates = self._unpacked.find_shards(matches.shards, self._block.table)[self._index]
        return {index: facet for index, facet in candidates.items() if matches[facet]}

    def select_events(self, matches: Mapping[Facet, bool]) -> tuple[Sequence[bytes], Sequence[int]]:
        """Select the events by the indexes of their facets. If none passes, their JSON is not decompressed."""
        unpacked = self._unpacked
        searched = self._search_shards(matches)
        if searched is not None:
            return self.fragments_at(list(searched)), count_by_type((facet, 1) for facet in searched.values())
        indexes = unpacked.facet_indexes(self._index)
        passing = self._passing_indexes(indexes, matches)
        if not passing:
            return [], count_by_type(())
        passes = list(map(passing.__contains__, indexes))
        events = split_events(unpacked.events_text(self._index))
        return list(compress(events, passes)), self._counts_of(compress(indexes, passes))

    def count_events(self, matches: Mapping[Facet, bool]) -> Sequence[int]:
        searched = self._search_shards(matches)
        if searched is not None:
            return count_by_type((facet, 1) for facet in searched.values())
        indexes = self._unpacked.facet_indexes(self._index)
        passing = self._passing_indexes(indexes, matches)
        return self._counts_of(filter(passing.__contains__, indexes))

    @property
    def chunks(self) -> list[bytes]:
        """All events in one chunk; no chunk if there are none."""
        text = self._unpacked.events_text(self._index)
        return [text] if text else []


class _SealedContents:
    """The ``WindowContents`` of a sealed window, as far as they are known without decompression.

    :ivar types: the types of the window. The kinds, nodes and shards are those of its whole block.
    """

    def __init__(self, block: Block) -> None:
        self._block = block
        self.types = 0

    @property
    def kind_mask(self) -> int:
        return self._block.everything.kind_mask & kind_mask_of_types(self.types)

    @property
    def nodes(self) -> frozenset[int]:
        return self._block.everything.nodes

    @property
    def shards(self) -> frozenset[int | None]:
        return self._block.everything.shards


class ExcerptBuilder:
    """Collects the windows of one excerpt, until it is full or its range ends.

    :ivar windows: the wanted windows so far.
    :ivar position: after the last window that was added or skipped.
    """

    def __init__(
        self, position: Position, stop_seq: int, wanted: Callable[[WindowContents], bool], limits: ExcerptLimits
    ) -> None:
        """
        :param position: where the range starts.
        :param stop_seq: the seq of its last window.
        :param wanted: returns whether the reader wants any event of a window or block.
        """
        self.position = position
        self.windows: list[Window] = []
        self._stop_seq = stop_seq
        self._wanted = wanted
        self._room_windows = limits.windows
        self._room_scanned = limits.scanned
        self._room_bytes = limits.memory_bytes

    @property
    def has_more(self) -> bool:
        """Whether there are windows to read and the excerpt is not full."""
        return (
            self.position.seq < self._stop_seq
            and self._room_windows > 0
            and self._room_scanned > 0
            and self._room_bytes > 0
        )

    def add_plain_windows(self, plain: Sequence[Window], tail: Position) -> None:
        """Add the wanted windows of ``plain``, which are not compressed, from ``position`` on.

        :param tail: the position before ``plain``.
        """
        while self.has_more:
            window = plain[self.position.seq - tail.seq]
            self._add_window(window, contents=window)

    def _add_window(self, window: Window, contents: WindowContents) -> None:
        """Add the next window if the reader wants it.

        :param contents: what is known of the window without decompressing it.
        """
        self.position = window.position
        self._room_scanned -= 1
        if self._wanted(contents):
            self.windows.append(window)
            self._room_windows -= 1
            self._room_bytes -= window.memory_bytes

    def enter_block(self, header: BlockHeader) -> bool:
        """Return whether the reader wants anything of the next block. If not, move ``position`` past it."""
        self._room_scanned -= SCANNED_PER_BLOCK
        if header.needs_conversion:
            self._room_scanned = 0
        if self._wanted(header.everything):
            return True
        self.position = header.position(self._end_index(header) - 1)
        return False

    def count_stored_facets(self, header: BlockHeader) -> None:
        """Count the work of decoding the facets of a block from disk. A reader of only its rare events has it, too."""
        events = header.after.total_events - header.before.total_events
        self._room_scanned -= events // _EVENTS_PER_SCANNED

    def wants_block(self, header: BlockHeader) -> bool:
        """Return whether a later block is in the range, and the reader wants anything of it."""
        return header.before.seq < self._stop_seq and self._wanted(header.everything)

    def wants_common(self, header: BlockHeader) -> bool:
        """Return whether the reader wants events of the block that are not rare."""
        return self._wanted(header.common)

    def _end_index(self, header: BlockHeader) -> int:
        """Return the index of the first window in the block that is after the range."""
        return min(len(header), self._stop_seq - header.before.seq)

    def add_block(self, block: Block, packed: PackedEvents, unpacker: UnpackedCache) -> None:
        """Add the wanted windows of the next block, from ``position`` on.

        :param packed: the events of the block, or only the rare ones if the reader wants no others.
        """
        contents = _SealedContents(block)
        first_index = self.position.seq - block.before.seq
        for index in range(first_index, self._end_index(block)):
            window = SealedWindow(block, index, packed, unpacker)
            contents.types = window.types
            self._add_window(window, contents)
            if not self.has_more:
                return
        # The next block is probably like this one. If the excerpt ended inside of it, it would be decompressed twice
        # when there are more readers than ``UnpackedCache`` has blocks.
        if self._room_bytes < sum(packed.sizes):
            self._room_bytes = 0
