"""The history from before a daemon's start, kept in the form in which it came from the stream.

A daemon that joins a shared log has to process only the windows after the newest keyframe. Converting all earlier ones
to blocks would delay its start. So they are only grouped, and get headers, which makes them available immediately. Each
group is converted when a reader needs it. ``RedisLog`` converts the others over time, one after each read.
"""

from array import array
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from vizd.eventlog.base_log import BLOCK_EVENTS, BLOCK_WINDOWS, BLOCK_WINDOWS_QUIET
from vizd.eventlog.block import WINDOW_HEADER_BYTES, Block, BlockHeader, FacetTable
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Position, Window, type_mask
from vizd.events.catalogue import TYPES

__all__ = ["BlockPlace", "UnreadBlock", "UnreadHistory", "block_places"]

BLOCK_EVENTS_BUSY = 4_000
"""A block is full with this many events, so that converting it takes only some milliseconds.

This replaces ``base_log.BLOCK_BYTES``, because the size of the windows is not known before they are decompressed.
"""
_WINDOW_BYTES = 33 + 8 + WINDOW_HEADER_BYTES + 4 * len(TYPES)
"""The memory of a window beside its content: a ``bytes`` object, the pointer to it, and its values in the header."""


class _LazyBlock:
    """The windows of a block as they are in the stream. The first access to ``block`` converts them.

    It keeps columns and not the entries, whose objects would take more memory.
    """

    def __init__(self, entries: Sequence[StoredEntry], table: FacetTable, decoder: EntryDecoder) -> None:
        self.before = entries[0].before
        self.origins = [entry.origin for entry in entries]
        self.starts = array("Q", [entry.start_ms for entry in entries])
        self.ends = array("Q", [entry.end_ms for entry in entries])
        self._packed = [entry.packed for entry in entries]
        self._table = table
        self._decoder = decoder

    @property
    def is_converted(self) -> bool:
        return not self._packed

    @cached_property
    def block(self) -> Block:
        windows: list[Window] = []
        position = self.before
        for start_ms, end_ms, origin, packed in zip(self.starts, self.ends, self.origins, self._packed, strict=True):
            # Making the window needs neither the number nor the counts.
            entry = StoredEntry(position, start_ms, end_ms, origin, number=0, counts=(), packed=packed)
            window = entry.make_window(self._decoder.decode_draft(entry))
            windows.append(window)
            position = window.position
        # The block is cached, so this memory can be released.
        self._packed.clear()
        return Block.from_windows(self.before, windows, self._table, latest_before_ms=self.before.end_ms or 0)


class _LazyContents:
    """The ``WindowContents`` of an unread block. Its types are known; asking for anything else converts the block."""

    __slots__ = ("_lazy_block", "types")

    def __init__(self, types: int, lazy_block: _LazyBlock) -> None:
        self.types = types
        self._lazy_block = lazy_block

    @property
    def kind_mask(self) -> int:
        return self._lazy_block.block.everything.kind_mask

    @property
    def nodes(self) -> frozenset[int]:
        return self._lazy_block.block.everything.nodes

    @property
    def shards(self) -> frozenset[int | None]:
        return self._lazy_block.block.everything.shards


class UnreadBlock(BlockHeader):
    """The header of a block whose windows are still as they are in the stream."""

    __slots__ = ("_lazy_block",)

    def __init__(self, entries: Sequence[StoredEntry], table: FacetTable, decoder: EntryDecoder) -> None:
        """:param table: the facets of the segment."""
        lazy_block = _LazyBlock(entries, table, decoder)
        self._lazy_block = lazy_block

        # Daemons of several versions may have written the entries, and newer ones know more types.
        type_count = max(len(entry.counts) for entry in entries)
        counts = array("I")
        for entry in entries:
            counts.extend(entry.counts)
            counts.extend([0] * (type_count - len(entry.counts)))
        total_counts = [sum(counts[type_index::type_count]) for type_index in range(type_count)]
        contents = _LazyContents(type_mask(total_counts), lazy_block)

        super().__init__(
            before=lazy_block.before,
            latest_before_ms=lazy_block.before.end_ms or 0,
            origins=lazy_block.origins,
            starts=lazy_block.starts,
            ends=lazy_block.ends,
            counts_by_type=counts,
            everything=contents,
            common=contents,
            memory_bytes=sum(len(entry.packed) + _WINDOW_BYTES for entry in entries),
        )

    @property
    def needs_conversion(self) -> bool:
        return not self._lazy_block.is_converted

    @property
    def block(self) -> Block:
        """The same windows as an ordinary block. The first access converts them."""
        return self._lazy_block.block


class BlockPlace(NamedTuple):
    """A block is ``segment.blocks[block_index]``."""

    segment: Segment
    block_index: int


def block_places(segments: Iterable[Segment]) -> list[BlockPlace]:
    """Return the places of all blocks of these segments, the oldest first."""
    return [BlockPlace(segment, index) for segment in segments for index in range(len(segment.blocks))]


class UnreadHistory:
    """Groups the entries of the stream into unread blocks, and these into segments.

    :ivar segments: the result, without holes. It is complete after ``finish_block``.
    :ivar end_position: the position after the last window that was added.
    """

    def __init__(self, keyframes: Mapping[int, Keyframe], max_bytes: int, decoder: EntryDecoder) -> None:
        """
        :param keyframes: the known keyframes, by the seq of the window before them.
        :param max_bytes: the size above which the oldest segments are dropped.
        """
        self.segments: deque[Segment] = deque()
        self.end_position = START
        self._keyframes = keyframes
        self._max_bytes = max_bytes
        self._decoder = decoder
        self._segment_start_ms = 0
        self._block_entries: list[StoredEntry] = []
        self._block_events = 0

    def add_entry(self, entry: StoredEntry) -> None:
        """Add the next window. If windows before it are missing, drop all earlier ones."""
        before = entry.before
        if before.seq != self.end_position.seq:
            self.segments.clear()
            self._clear_block()

        is_segment_over = entry.end_ms - self._segment_start_ms > Segment.MAX_AGE_MS
        if not self.segments or before.seq in self._keyframes or is_segment_over:
            self.finish_block()
            self._segment_start_ms = entry.start_ms
            self.segments.append(Segment(self._keyframes.get(before.seq)))

        events = sum(entry.counts)
        self._block_entries.append(entry)
        self._block_events += events
        self.end_position = Position(before.seq + 1, before.total_events + events, entry.end_ms)
        if self._is_block_full():
            self.finish_block()

    def _is_block_full(self) -> bool:
        windows = len(self._block_entries)
        return (
            (windows >= BLOCK_WINDOWS and self._block_events >= BLOCK_EVENTS)
            or windows >= BLOCK_WINDOWS_QUIET
            or self._block_events >= BLOCK_EVENTS_BUSY
        )

    def finish_block(self) -> None:
        """Make a block of the windows that have none yet. Drop the oldest segments while the history is too large."""
        if not self._block_entries:
            return
        newest = self.segments[-1]
        newest.add_block(UnreadBlock(self._block_entries, newest.table, self._decoder))
        self._clear_block()
        while len(self.segments) > 1 and sum(segment.memory_bytes for segment in self.segments) > self._max_bytes:
            self.segments.popleft()

    def _clear_block(self) -> None:
        self._block_entries = []
        self._block_events = 0
