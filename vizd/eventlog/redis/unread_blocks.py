"""The history from before the start of this daemon, as it is in the stream.

It is available immediately. Its blocks are converted to ordinary ones later, one after the other, or when a reader
needs them.
"""

from array import array
from collections import deque
from collections.abc import Mapping, Sequence
from functools import cached_property

from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Position, Window
from vizd.events.catalogue import TYPES

__all__ = ["UnreadHistory", "UnreadBlock"]

BLOCK_WINDOWS = 20
BLOCK_EVENTS = 1_000
BLOCK_WINDOWS_QUIET = 200
BLOCK_EVENTS_BUSY = 4_000
"""A block has BLOCK_WINDOWS windows and BLOCK_EVENTS events, or BLOCK_WINDOWS_QUIET windows, or BLOCK_EVENTS_BUSY
events. Decompressing and sealing it takes some milliseconds.
"""
_WINDOW_BYTES = 33 + 8 + 8 + 8 + 8 + 4 * len(TYPES)
"""A window without its compressed content: the overhead of this object, two pointers, and the values in arrays."""


class _LazyBlock:
    """The windows of a block as they are in the stream. The first access to ``block`` converts them."""

    def __init__(self, stored: Sequence[StoredEntry], table: FacetTable, decoder: EntryDecoder) -> None:
        self.before = stored[0].before
        self.origins = [each.origin for each in stored]
        self.starts = array("Q", [each.start_ms for each in stored])
        self.ends = array("Q", [each.end_ms for each in stored])
        self._packed = [each.packed for each in stored]
        self._table = table
        self._decoder = decoder

    @cached_property
    def block(self) -> Block:
        windows: list[Window] = []
        before = self.before
        for bounds in zip(self.starts, self.ends, self.origins, self._packed, strict=True):
            start_ms, end_ms, origin, packed = bounds
            stored = StoredEntry(before, start_ms, end_ms, origin, 0, (), packed)
            windows.append(stored.make_window(self._decoder.decode_draft(stored)))
            before = windows[-1].position
        self._packed.clear()
        return Block(self.before, windows, self._table, self.before.end_ms or 0)


class _Summary:
    """The types are known, nodes and shards need the converted block."""

    __slots__ = ("_lazy_block", "types")

    def __init__(self, types: int, lazy_block: _LazyBlock) -> None:
        self.types = types
        self._lazy_block = lazy_block

    @property
    def nodes(self) -> frozenset[int]:
        """See ``Summary``."""
        return self._lazy_block.block.everything.nodes

    @property
    def shards(self) -> frozenset[int | None]:
        """See ``Summary``."""
        return self._lazy_block.block.everything.shards


class UnreadBlock(BlockHead):
    """A block whose windows are still as they are in the stream."""

    __slots__ = ("_lazy_block",)

    def __init__(self, stored: Sequence[StoredEntry], table: FacetTable, decoder: EntryDecoder) -> None:
        """:param table: the facets of the segment."""
        lazy_block = self._lazy_block = _LazyBlock(stored, table, decoder)
        width = max(len(each.counts) for each in stored)  # Daemons of several versions may have written them.
        counts = array("I", [count for each in stored for count in (*each.counts, *[0] * (width - len(each.counts)))])
        types = sum(1 << index for index in range(width) if any(counts[index::width]))
        summary = _Summary(types, lazy_block)
        super().__init__(
            lazy_block.before, lazy_block.before.end_ms or 0, lazy_block.origins, lazy_block.starts, lazy_block.ends,
            counts, summary, summary, sum(len(each.packed) + _WINDOW_BYTES for each in stored),
        )  # fmt: skip

    @property
    def block(self) -> Block:
        """The ordinary block."""
        return self._lazy_block.block


class UnreadHistory:
    """Group the windows of the stream into blocks and segments.

    :ivar segments: of consecutive blocks.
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
        self._gathered: list[StoredEntry] = []
        self._events = 0
        self._began_ms = 0

    def add_entry(self, stored: StoredEntry) -> None:
        """Add the next window. If windows before it are missing, drop all earlier ones."""
        before = stored.before
        if before.seq != self.end_position.seq:
            self.segments.clear()
            self._gathered.clear()
            self._events = 0
        if not self.segments or before.seq in self._keyframes or stored.end_ms - self._began_ms > Segment.MAX_AGE_MS:
            self.finish_block()
            self._began_ms = stored.start_ms
            self.segments.append(Segment(self._keyframes.get(before.seq)))
        self._gathered.append(stored)
        events = sum(stored.counts)
        self._events += events
        self.end_position = Position(before.seq + 1, before.total_events + events, stored.end_ms)
        count = len(self._gathered)
        if (
            (count >= BLOCK_WINDOWS and self._events >= BLOCK_EVENTS)
            or count >= BLOCK_WINDOWS_QUIET
            or self._events >= BLOCK_EVENTS_BUSY
        ):
            self.finish_block()

    def finish_block(self) -> None:
        """Make a block of the windows since the last one."""
        if self._gathered:
            segment = self.segments[-1]
            segment.add_block(UnreadBlock(self._gathered, segment.table, self._decoder))
            self._gathered, self._events = [], 0
            while len(self.segments) > 1 and sum(each.memory_bytes for each in self.segments) > self._max_bytes:
                self.segments.popleft()
