"""An incident file as a read-only log, so that the daemon's own endpoints and sessions can serve it.

A log consists of blocks of consecutive windows. Those of a file stay compressed in memory, and only their headers are
decoded. A window is converted when it is read, so opening a file costs nothing per event.
"""

from array import array
from bisect import bisect_right, insort
from collections.abc import Callable, Iterable, Iterator
from functools import cache, lru_cache
from typing import Any

import msgspec
from zope.interface import implementer

from vizd.eventlog.base_log import BaseLog
from vizd.eventlog.block import BlockHeader
from vizd.eventlog.disk.rows import StoredSummary
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.segment import Segment, SegmentBoundaries
from vizd.eventlog.window import (
    Gap,
    Page,
    PageLimits,
    Position,
    PublisherMark,
    Window,
    WindowContents,
    WindowDraft,
    known_counts,
)
from vizd.events.facet import Facet, FacetRow, Facets
from vizd.incident_file.chunks import PackedChunk
from vizd.incident_file.stored import Index

__all__ = ["FileLog", "PackedBlock", "Unpack"]

_WindowAt = Callable[[int], Window]
"""Returns the window with this index in one block. It raises ``ValueError`` if the window is damaged."""
Unpack = Callable[[], _WindowAt]
"""Decompresses one block. It raises ``ValueError`` if the block is damaged."""
_Wanted = Callable[[WindowContents], bool]
"""Returns whether a reader wants the windows that may have these contents."""

_KEPT_BLOCKS = 4
"""The number of blocks that stay unpacked, for readers that continue in the same block."""
_MAX_CHUNKS = 2
"""The events of one block are in at most so many chunks, because an export ends a block when a chunk is full."""
_SCANNED_PER_BLOCK = 500
"""For ``PageLimits.scanned``, a block counts as so many windows, because unpacking it takes about a millisecond."""
_WINDOW_BYTES = 100
"""The memory for a window in the header of its block."""
_SUBJECT_BYTES = 70
"""The memory for a node or a shard in the summary of a block."""
_POSITION_LIMIT = 2**62
"""The numbers of a position are below this, so that they still fit into 64 bits when those of a file are added."""


class _Events(msgspec.Struct):
    """An item of a ``windows`` chunk. A gap has neither field."""

    window_start: int | None = None
    events: list[msgspec.Raw] = []


_decode_event = msgspec.msgpack.Decoder(dict[str, Any]).decode
_encode_json = msgspec.json.Encoder().encode


class PackedBlock:
    """Consecutive windows in a file: an ``index`` chunk, and the ``windows`` chunks after it that have their events.

    :ivar chunks: the ``windows`` chunks. The loader appends them until ``is_complete``.
    """

    def __init__(self, index: Index, packed_index: PackedChunk, facets: Facets) -> None:
        """:param facets: shared by all blocks of the file. A facet is the kind and the subject of an event."""
        self.chunks: list[PackedChunk] = []
        self._index: Index | None = index
        self._event_count = sum(sum(counts) for counts in index.counts)
        self._packed_index = packed_index
        self._facets = facets

    @property
    def is_complete(self) -> bool:
        """Whether the chunks have all events of the index, or no further chunk can belong to it."""
        event_count = sum(chunk.head.events for chunk in self.chunks)
        return event_count >= self._event_count or len(self.chunks) >= _MAX_CHUNKS

    @property
    def packed_bytes(self) -> int:
        """The size of the chunks."""
        return sum(len(chunk.body) for chunk in (self._packed_index, *self.chunks))

    def make_header(self, latest_before_ms: int) -> BlockHeader:
        """Return the header of the block. Call it only once: it releases the unpacked index.

        :param latest_before_ms: the latest end of all earlier windows.
        :raises ValueError: the index is not consistent.
        """
        index = self._index
        self._index = None
        if index is None or not len(index.starts) == len(index.ends) == len(index.counts):
            raise ValueError("the index is not consistent")
        if index.starts != sorted(set(index.starts)):
            raise ValueError("its windows are not in order")
        summary = index.summary
        subject_count = len(summary.nodes | summary.shards)
        return BlockHeader(
            before=index.before,
            latest_before_ms=latest_before_ms,
            origins=(),
            starts=array("Q", index.starts),
            ends=array("Q", index.ends),
            counts_by_type=array("I", [count for counts in index.counts for count in known_counts(counts)]),
            everything=summary,
            common=summary,
            memory_bytes=self.packed_bytes + _WINDOW_BYTES * len(index.starts) + _SUBJECT_BYTES * subject_count,
        )

    def unpack(self, header: BlockHeader) -> _WindowAt:
        """Decompress the chunks, and return the function that converts one window.

        :param header: the result of ``make_header``.
        :raises ValueError: a chunk is damaged.
        """
        index = self._packed_index.items(Index)[0]
        return _UnpackedBlock(header, index, self.chunks, self._facets).window


class _UnpackedBlock:
    """A block that has been decompressed. Its windows and facets are decoded only when they are read."""

    def __init__(self, header: BlockHeader, index: Index, chunks: Iterable[PackedChunk], facets: Facets) -> None:
        self._header = header
        self._facet_indexes = _split_list(index.indexes)
        self._marks = _split_list(index.marks)
        self._events_by_start = {item.window_start: item.events for chunk in chunks for item in chunk.items(_Events)}
        facet_rows = _split_list(index.facets)

        @cache
        def facet_at(facet_index: int) -> Facet:
            return facets[msgspec.msgpack.decode(facet_rows[facet_index], type=FacetRow)]

        self._facet_at = facet_at

    def window(self, index: int) -> Window:
        """Return the window with this index in the block.

        :raises ValueError: it is damaged.
        """
        try:
            draft = self._draft(index)
        except (LookupError, TypeError, RecursionError) as error:
            raise ValueError(f"a window cannot be read: {error!r}") from None
        before = self._header.position(index - 1)
        window = Window(before.seq + 1, draft.opened_ms, origin="", draft=draft, events_before=before.total_events)
        if window.position != self._header.position(index) or len(draft.facets) != len(draft.fragments):
            raise ValueError("a window differs from its index")
        return window

    def _draft(self, index: int) -> WindowDraft:
        start_ms, end_ms = self._header.bounds(index)
        facet_indexes = msgspec.msgpack.decode(self._facet_indexes[index], type=list[int])
        packed_events = self._events_by_start.get(start_ms, ())
        # This runs for each event that is read, so it has no loop in Python.
        return WindowDraft(
            opened_ms=start_ms,
            length_ms=end_ms - start_ms,
            facets=list(map(self._facet_at, facet_indexes)),
            fragments=list(map(_encode_json, map(_decode_event, packed_events))),
            marks=msgspec.msgpack.decode(self._marks[index], type=list[PublisherMark]),
        )


def _split_list(packed: msgspec.Raw) -> list[msgspec.Raw]:
    """Return the items of a list in MessagePack, without decoding them."""
    return msgspec.msgpack.decode(packed, type=list[msgspec.Raw])


class _GrowingPage:
    """The windows that have been read for a page, and the position that reading has reached.

    :ivar scan_room: what is left of ``PageLimits.scanned``.
    """

    def __init__(self, position: Position, limits: PageLimits) -> None:
        self.position = position
        self.windows: list[Window] = []
        self.scan_room = limits.scanned
        self._room_bytes = limits.memory_bytes
        self._max_windows = limits.windows

    @property
    def is_full(self) -> bool:
        return self._room_bytes <= 0 or len(self.windows) >= self._max_windows

    def add(self, window: Window) -> None:
        self.windows.append(window)
        self.position = window.position
        self._room_bytes -= window.memory_bytes


@implementer(ILog)
class FileLog(BaseLog):
    """``ILog`` for a file. Windows that are missing or unreadable are a gap with the reason ``corrupt``."""

    can_append = False

    def __init__(self, epoch: bytes, before: Position) -> None:
        """
        :param before: the position before the first window.
        :raises ValueError: it is invalid.
        """
        _check_position(before)
        # Nothing is appended or trimmed, so this log needs no limits, and has one segment without a keyframe.
        super().__init__(
            origin="",
            max_age_ms=0,
            max_bytes=0,
            epoch=epoch,
            create_boundaries=lambda size: SegmentBoundaries(keyframe=lambda: (), max_segment_bytes=size),
        )
        self._restore([Segment()], plain=[], before=before, latest_before_ms=before.end_ms or 0)
        self._unpackers: list[Unpack] = []
        """One for each block, in the order of ``_headers``."""
        self._keyframes: list[Keyframe] = []
        self._unpack_cached = lru_cache(_KEPT_BLOCKS)(self._unpack)

    def _unpack(self, block: int) -> _WindowAt:
        return self._unpackers[block]()

    # Loading.

    @property
    def latest_ms(self) -> int:
        """The latest end of all windows."""
        return self._latest_sealed_ms()

    def add_block(self, header: BlockHeader, unpack: Unpack) -> None:
        """Add the next windows. Windows before them may be missing.

        :raises ValueError: their position is invalid, or they are not after those of the log.
        """
        _check_position(header.before)
        if header.before.seq < self.head.seq or header.starts[0] <= (self._newest_start_ms() or -1):
            raise ValueError("its windows are not in order")
        self._add_block(header)
        self._unpackers.append(unpack)
        self.head = self.tail
        for index in reversed(range(len(header))):
            if any(header.counts(index)):
                self.newest_event_ms = header.ends[index]
                break

    def add_keyframe(self, keyframe: Keyframe) -> None:
        """Add the state at a position."""
        insort(self._keyframes, keyframe, key=_seq_of)

    def windows(self, position: Position, stop: Position) -> Iterator[Window]:
        """Yield the readable windows between two positions."""
        while position.seq < min(stop.seq, self.head.seq):
            page = self._read_page(position, stop, wanted=lambda _: True, limits=PageLimits())
            yield from page.windows
            position = page.position

    def keyframe_before(self, position: Position) -> Keyframe:
        """Return the last keyframe at or before a position, as ``read_keyframe`` does."""
        count = self._count_keyframes_until(position)
        if count == 0:
            return self._first_keyframe(position)
        return self._keyframes[count - 1]

    def _count_keyframes_until(self, position: Position) -> int:
        return bisect_right(self._keyframes, position.seq, key=_seq_of)

    # ``ILog``.

    def start(self) -> None:
        """Do nothing: the file has been loaded."""

    async def flush(self) -> None:
        """Do nothing: nothing is written."""

    async def close(self) -> None:
        """Do nothing: the file is in memory."""

    def append(self, draft: WindowDraft) -> None:
        raise TypeError("the log of a file is read-only")

    @property
    def memory_bytes(self) -> int:
        return super().memory_bytes + sum(keyframe.memory_bytes for keyframe in self._keyframes)

    def position_after(self, seq: int) -> Position | None:
        # Unlike other logs, a damaged file can lack windows between two blocks.
        block = self._block_index(seq)
        is_between_blocks = block < len(self._headers) and seq < self._headers[block].before.seq
        if is_between_blocks and seq > self.oldest.seq:
            return None
        return super().position_after(seq)

    def next_keyframe_position(self, position: Position) -> Position | None:
        count = self._count_keyframes_until(position)
        if count == len(self._keyframes):
            return None
        return self._keyframes[count].position

    async def read_keyframe(self, position: Position) -> Keyframe:
        return self.keyframe_before(position)

    async def read_page(
        self,
        position: Position,
        stop: Position,
        wanted: _Wanted,
        limits: PageLimits = PageLimits(),  # noqa: B008 -- frozen
    ) -> Page:
        return self._read_page(position, stop, wanted, limits)

    def _read_page(self, position: Position, stop: Position, wanted: _Wanted, limits: PageLimits) -> Page:
        gap, start = self._skip_trimmed(position, stop)
        stop_seq = min(stop.seq, self.head.seq)
        page = _GrowingPage(start, limits)
        while page.position.seq < stop_seq and page.scan_room > 0 and not page.is_full:
            block = self._block_index(page.position.seq + 1)
            unreadable_until = self._try_block(page, block, stop_seq, wanted)
            if unreadable_until is not None:
                # A page can have a gap only at its start. Otherwise it ends here, and the next page has the gap.
                if gap is None and page.position.seq == start.seq:
                    return _gap_page(start, unreadable_until, stop, self._headers[block])
                break
        return Page(gap, page.windows, page.position)

    def _try_block(self, page: _GrowingPage, block: int, stop_seq: int, wanted: _Wanted) -> Position | None:
        """Add the wanted windows of a block to a page.

        :return: ``None``; or, if windows are missing or damaged, the position at which reading can go on.
        """
        header = self._headers[block]
        are_windows_missing = page.position.seq < header.before.seq
        if are_windows_missing:
            return header.before
        try:
            self._read_block(page, block, stop_seq, wanted)
        except (ValueError, msgspec.MsgspecError):
            return header.after
        return None

    def _read_block(self, page: _GrowingPage, block: int, stop_seq: int, wanted: _Wanted) -> None:
        """Add the wanted windows of a block to a page, from its position on, until it is full.

        :raises ValueError: a window is damaged. The page keeps those before it.
        """
        header = self._headers[block]
        first_index = page.position.seq - header.before.seq
        end_index = min(len(header), stop_seq - header.before.seq)
        page.scan_room -= _SCANNED_PER_BLOCK
        if wanted(header.everything):
            for index in range(first_index, end_index):
                if wanted(_summary_of(header, index)):
                    # A block is unpacked only for a window that is wanted.
                    window_at = self._unpack_cached(block)
                    page.add(window_at(index))
                    if page.is_full:
                        return
        page.position = header.position(end_index - 1)


def _summary_of(header: BlockHeader, index: int) -> StoredSummary:
    """Return what a window may contain, without unpacking it: its own types, and the subjects of its whole block."""
    type_bits = sum(1 << type_index for type_index, count in enumerate(header.counts(index)) if count)
    return StoredSummary(type_bits, header.everything.nodes, header.everything.shards)


def _gap_page(start: Position, unreadable_until: Position, stop: Position, header: BlockHeader) -> Page:
    """Return a page that only has the gap for windows that are missing before a block, or damaged in it."""
    end = stop if stop.seq < unreadable_until.seq else unreadable_until
    # Missing windows last until the block starts. Any other gap ends with its last window.
    to_ms = header.starts[0] if end == header.before else end.end_ms
    return Page(Gap.between(start, end, to_ms, "corrupt"), [], end)


def _check_position(position: Position) -> None:
    numbers = (position.seq, position.total_events, position.end_ms or 0)
    if not all(0 <= number < _POSITION_LIMIT for number in numbers):
        raise ValueError("a position is invalid")


def _seq_of(keyframe: Keyframe) -> int:
    return keyframe.position.seq
