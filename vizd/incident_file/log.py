"""An incident file as a read-only log.

Its chunks stay compressed in memory. A window is converted when it is read, so opening a file costs nothing per event.
"""

from array import array
from bisect import bisect_right, insort
from collections.abc import Callable, Iterator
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
from vizd.events.facet import FacetRow, Facets
from vizd.incident_file.chunks import PackedChunk
from vizd.incident_file.stored import Index

__all__ = ["FileLog", "PackedBlock", "Unpack"]

Unpack = Callable[[], Callable[[int], Window]]
"""Unpacks a block, and returns a function from an index in the block to the window. Both can raise ``ValueError``."""

_KEPT_BLOCKS = 4
"""Unpacked blocks, for readers that continue in the same block."""
_MAX_CHUNKS = 2
"""Of the events of a block. The writer ends a block where it ends a chunk."""
_SCANNED_PER_BLOCK = 500
"""Unpacking a block takes about a millisecond, so a page unpacks no more than four."""
_WINDOW_BYTES, _SUBJECT_BYTES = 100, 70
"""The memory for a window in the header of its block, and for a node or shard in the summary."""


class _Events(msgspec.Struct):
    """An item of a ``windows`` chunk. A gap has neither field."""

    window_start: int | None = None
    events: list[msgspec.Raw] = []


_decode_event = msgspec.msgpack.Decoder(dict[str, Any]).decode
_encode_json = msgspec.json.Encoder().encode


class PackedBlock:
    """An ``index`` chunk with the ``windows`` chunks after it.

    :ivar chunks: the ``windows`` chunks.
    """

    def __init__(self, index: Index, packed_index: PackedChunk, facets: Facets) -> None:
        self.chunks: list[PackedChunk] = []
        self._index: Index | None = index
        self._events = sum(map(sum, index.counts))
        self._packed_index = packed_index
        self._facets = facets

    @property
    def is_complete(self) -> bool:
        """Whether the chunks have all events of the index."""
        return len(self.chunks) >= _MAX_CHUNKS or sum(each.head.events for each in self.chunks) >= self._events

    @property
    def packed_bytes(self) -> int:
        """The size of the chunks."""
        return sum(len(each.body) for each in (self._packed_index, *self.chunks))

    def make_head(self, latest_before_ms: int) -> BlockHeader:
        """Return the header of the block, and release the unpacked index.

        :raises ValueError: the index is not consistent.
        """
        index, self._index = self._index, None
        if index is None or not len(index.starts) == len(index.ends) == len(index.counts):
            raise ValueError("the index is not consistent")
        starts, ends, summary = array("Q", index.starts), array("Q", index.ends), index.summary
        if index.starts != sorted(set(starts)):
            raise ValueError("its windows are not in order")
        counts = array("I", [count for each in index.counts for count in known_counts(each)])
        size = self.packed_bytes + _WINDOW_BYTES * len(starts) + _SUBJECT_BYTES * len(summary.nodes | summary.shards)
        return BlockHeader(index.before, latest_before_ms, (), starts, ends, counts, summary, summary, size)

    def unpack(self, head: BlockHeader) -> Callable[[int], Window]:
        """See ``Unpack``."""
        index = self._packed_index.items(Index)[0]
        rows = msgspec.msgpack.decode(index.facets, type=list[msgspec.Raw])
        indexes, marks = (msgspec.msgpack.decode(each, type=list[msgspec.Raw]) for each in (index.indexes, index.marks))
        events = {each.window_start: each.events for chunk in self.chunks for each in chunk.items(_Events)}

        @cache
        def facet(at: int) -> Any:
            return self._facets[msgspec.msgpack.decode(rows[at], type=FacetRow)]

        def window(at: int) -> Window:
            start_ms, end_ms = head.bounds(at)
            try:
                draft = WindowDraft(
                    start_ms,
                    end_ms - start_ms,
                    list(map(facet, msgspec.msgpack.decode(indexes[at], type=list[int]))),
                    list(map(_encode_json, map(_decode_event, events.get(start_ms, ())))),
                    msgspec.msgpack.decode(marks[at], type=list[PublisherMark]),
                )
            except (LookupError, TypeError, RecursionError) as why:
                raise ValueError(f"a window cannot be read: {why!r}") from None
            before = head.position(at - 1)
            made = Window(before.seq + 1, start_ms, "", draft, before.total_events)
            if made.position != head.position(at) or len(draft.facets) != len(draft.fragments):
                raise ValueError("a window differs from its index")
            return made

        return window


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
        super().__init__("", 0, 0, epoch, lambda size: SegmentBoundaries(tuple, size))
        self._restore([Segment()], [], before, before.end_ms or 0)
        self._unpack: list[Unpack] = []
        self._keyframes: list[Keyframe] = []
        self._unpacked = lru_cache(_KEPT_BLOCKS)(lambda at: self._unpack[at]())

    # Loading.

    @property
    def latest_ms(self) -> int:
        """The latest end of all windows."""
        return self._latest_sealed_ms()

    def add_block(self, head: BlockHeader, unpack: Unpack) -> None:
        """Add the next windows. Windows before them may be missing.

        :raises ValueError: they are not after those of the log.
        """
        _check_position(head.before)
        if head.before.seq < self.head.seq or head.starts[0] <= (self._newest_start_ms() or -1):
            raise ValueError("its windows are not in order")
        self._add_block(head)
        self._unpack.append(unpack)
        self.head = self.tail
        with_events = (at for at in reversed(range(len(head))) if any(head.counts(at)))
        self.newest_event_ms = next((head.ends[at] for at in with_events), self.newest_event_ms)

    def add_keyframe(self, keyframe: Keyframe) -> None:
        """Add the state at a position."""
        insort(self._keyframes, keyframe, key=_seq_of)

    def windows(self, position: Position, stop: Position) -> Iterator[Window]:
        """Yield the readable windows between two positions."""
        while position.seq < min(stop.seq, self.head.seq):
            page = self._read_page(position, stop, lambda _: True, PageLimits())
            yield from page.windows
            position = page.position

    def keyframe_before(self, position: Position) -> Keyframe:
        """See ``read_keyframe``."""
        at = bisect_right(self._keyframes, position.seq, key=_seq_of)
        return self._keyframes[at - 1] if at else self._first_keyframe(position)

    # ``ILog``.

    def start(self) -> None:
        """See ``ILog``."""

    async def flush(self) -> None:
        """See ``ILog``."""

    async def close(self) -> None:
        """See ``ILog``."""

    def append(self, draft: WindowDraft) -> None:
        raise TypeError("the log of a file is read-only")

    @property
    def memory_bytes(self) -> int:
        return super().memory_bytes + sum(each.memory_bytes for each in self._keyframes)

    def position_after(self, seq: int) -> Position | None:
        at = self._block_index(seq)
        is_missing = seq > self.oldest.seq and at < len(self._headers) and seq < self._headers[at].before.seq
        return None if is_missing else super().position_after(seq)

    def next_keyframe_position(self, position: Position) -> Position | None:
        at = bisect_right(self._keyframes, position.seq, key=_seq_of)
        return self._keyframes[at].position if at < len(self._keyframes) else None

    async def read_keyframe(self, position: Position) -> Keyframe:
        return self.keyframe_before(position)

    async def read_page(
        self,
        position: Position,
        stop: Position,
        wanted: Callable[[WindowContents], bool],
        limits: PageLimits = PageLimits(),  # noqa: B008 -- frozen
    ) -> Page:
        return self._read_page(position, stop, wanted, limits)

    def _read_page(
        self, position: Position, stop: Position, wanted: Callable[[WindowContents], bool], limits: PageLimits
    ) -> Page:
        gap, position = self._skip_trimmed(position, stop)
        begin, stop_seq, windows = position, min(stop.seq, self.head.seq), list[Window]()
        room_scanned, room_bytes = limits.scanned, limits.memory_bytes
        while position.seq < stop_seq and min(room_scanned, room_bytes, limits.windows - len(windows)) > 0:
            at = self._block_index(position.seq + 1)
            head = self._headers[at]
            first, behind = position.seq - head.before.seq, min(len(head), stop_seq - head.before.seq)
            try:
                if first < 0:
                    raise ValueError("windows are missing")
                room_scanned -= _SCANNED_PER_BLOCK
                index = behind - 1
                for index in range(first, behind) if wanted(head.everything) else ():
                    types = sum(1 << bit for bit, count in enumerate(head.counts(index)) if count)
                    if wanted(StoredSummary(types, head.everything.nodes, head.everything.shards)):
                        windows.append(self._unpacked(at)(index))
                        position, room_bytes = windows[-1].position, room_bytes - windows[-1].memory_bytes
                        if room_bytes <= 0 or len(windows) >= limits.windows:
                            break
                position = head.position(index)
            except (ValueError, msgspec.MsgspecError):
                if gap or position.seq > begin.seq:  # A gap is at the beginning of a page.
                    break
                after = min(head.before if first < 0 else head.after, stop, key=lambda each: each.seq)
                to_ms = head.starts[0] if after == head.before else after.end_ms
                return Page(Gap.between(position, after, to_ms, "corrupt"), [], after)
        return Page(gap, windows, position)


def _check_position(position: Position) -> None:
    if not all(0 <= each < 2**62 for each in (position.seq, position.total_events, position.end_ms or 0)):
        raise ValueError("a position is invalid")


def _seq_of(keyframe: Keyframe) -> int:
    return keyframe.position.seq
