"""An incident file as a read-only log, so that the daemon's own endpoints and sessions can serve it.

A log consists of blocks of consecutive windows. Those of a file stay compressed in memory, and only their headers are
decoded. ``blocks`` converts a window when it is read, so opening a file costs nothing per event.
"""

from bisect import bisect_right, insort
from collections.abc import Callable, Iterator
from functools import lru_cache, reduce
from itertools import pairwise
from operator import or_

import msgspec
from zope.interface import implementer

from vizd.eventlog.base_log import BaseLog
from vizd.eventlog.block import BlockHeader
from vizd.eventlog.disk.rows import StoredSummary
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.segment import Segment, SegmentBoundaries
from vizd.eventlog.window import Excerpt, ExcerptLimits, Gap, Position, Window, WindowContents, WindowDraft
from vizd.incident_file.blocks import Unpack, WindowAt

__all__ = ["FileLog"]

_Wanted = Callable[[WindowContents], bool]
"""Returns whether a reader wants the windows that may have these contents."""

_KEPT_BLOCKS = 4
"""The number of blocks that stay unpacked, for readers that continue in the same block."""
_SCANNED_PER_BLOCK = 500
"""For ``ExcerptLimits.scanned``, a block counts as so many windows, because unpacking it takes about a millisecond."""
_POSITION_LIMIT = 2**62
"""The numbers of a position are below this, so that they still fit into 64 bits when those of a file are added."""


class _GrowingExcerpt:
    """The windows that have been read for an excerpt, and the position that reading has reached.

    :ivar scan_room: what is left of ``ExcerptLimits.scanned``.
    """

    def __init__(self, position: Position, limits: ExcerptLimits) -> None:
        self.position = position
        self.windows: list[Window] = []
        self.scan_room = limits.scanned
        self.needs_events = limits.needs_events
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

    def _unpack(self, block: int) -> WindowAt:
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

    @property
    def types(self) -> int:
        """The types of all its events, as a bit mask of their indexes."""
        return reduce(or_, (header.everything.types for header in self._headers), 0)

    def running_times(self, max_step_ms: int) -> list[tuple[int, int]]:
        """Return the start and the end of each time in which a window has ended at least every ``max_step_ms``."""
        times = []
        start_ms = self.oldest_start_ms or 0
        seq = self.oldest.seq
        for header in self._headers:
            # Where the file is damaged, its verdicts still cover the time of the missing windows.
            follows_previous = header.before.seq == seq and seq > self.oldest.seq
            ends_ms = [header.before.end_ms or 0, *header.ends] if follows_previous else header.ends
            for earlier_ms, later_ms in pairwise(ends_ms):
                if later_ms - earlier_ms > max_step_ms:
                    times.append((start_ms, earlier_ms))
                    start_ms = later_ms
            seq = header.after.seq
        return [*times, (start_ms, self.latest_ms)]

    def times_with_events(self) -> Iterator[tuple[int, int]]:
        """Yield the start and the end of each window that has events, without unpacking any."""
        for header in self._headers:
            for index in range(len(header)):
                if any(header.counts(index)):
                    yield header.bounds(index)

    def add_keyframe(self, keyframe: Keyframe) -> None:
        """Add the state at a position."""
        insort(self._keyframes, keyframe, key=_seq_of)

    def windows(self, position: Position, stop: Position, limits: ExcerptLimits | None = None) -> Iterator[Window]:
        """Yield the readable windows between two positions."""
        while position.seq < min(stop.seq, self.head.seq):
            excerpt = self._read_excerpt(position, stop, wanted=lambda _: True, limits=limits or ExcerptLimits())
            yield from excerpt.windows
            position = excerpt.position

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

    async def read_excerpt(
        self,
        position: Position,
        stop: Position,
        wanted: _Wanted,
        limits: ExcerptLimits = ExcerptLimits(),  # noqa: B008 -- frozen
    ) -> Excerpt:
        return self._read_excerpt(position, stop, wanted, limits)

    def _read_excerpt(self, position: Position, stop: Position, wanted: _Wanted, limits: ExcerptLimits) -> Excerpt:
        gap, start = self._skip_trimmed(position, stop)
        stop_seq = min(stop.seq, self.head.seq)
        excerpt = _GrowingExcerpt(start, limits)
        while excerpt.position.seq < stop_seq and excerpt.scan_room > 0 and not excerpt.is_full:
            block = self._block_index(excerpt.position.seq + 1)
            unreadable_until = self._try_block(excerpt, block, stop_seq, wanted)
            if unreadable_until is not None:
                # An excerpt can have a gap only at its start. Otherwise it ends here, and the next excerpt has the gap.
                if gap is None and excerpt.position.seq == start.seq:
                    return _gap_excerpt(start, unreadable_until, stop, self._headers[block])
                break
        return Excerpt(gap, excerpt.windows, excerpt.position)

    def _try_block(self, excerpt: _GrowingExcerpt, block: int, stop_seq: int, wanted: _Wanted) -> Position | None:
        """Add the wanted windows of a block to an excerpt.

        :return: ``None``; or, if windows are missing or damaged, the position at which reading can go on.
        """
        header = self._headers[block]
        are_windows_missing = excerpt.position.seq < header.before.seq
        if are_windows_missing:
            return header.before
        try:
            self._read_block(excerpt, block, stop_seq, wanted)
        except ValueError, msgspec.MsgspecError:
            return header.after
        return None

    def _read_block(self, excerpt: _GrowingExcerpt, block: int, stop_seq: int, wanted: _Wanted) -> None:
        """Add the wanted windows of a block to an excerpt, from its position on, until it is full.

        :raises ValueError: a window is damaged. The excerpt keeps those before it.
        """
        header = self._headers[block]
        first_index = excerpt.position.seq - header.before.seq
        end_index = min(len(header), stop_seq - header.before.seq)
        excerpt.scan_room -= _SCANNED_PER_BLOCK
        if wanted(header.everything):
            for index in range(first_index, end_index):
                if wanted(_summary_of(header, index)):
                    # A block is unpacked only for a window that is wanted.
                    window_at = self._unpack_cached(block)
                    excerpt.add(window_at(index, excerpt.needs_events))
                    if excerpt.is_full:
                        return
        excerpt.position = header.position(end_index - 1)


def _summary_of(header: BlockHeader, index: int) -> StoredSummary:
    """Return what a window may contain, without unpacking it: its own types, and the subjects of its whole block."""
    type_bits = sum(1 << type_index for type_index, count in enumerate(header.counts(index)) if count)
    return StoredSummary(type_bits, header.everything.nodes, header.everything.shards)


def _gap_excerpt(start: Position, unreadable_until: Position, stop: Position, header: BlockHeader) -> Excerpt:
    """Return an excerpt that only has the gap for windows that are missing before a block, or damaged in it."""
    end = stop if stop.seq < unreadable_until.seq else unreadable_until
    # Missing windows last until the block starts. Any other gap ends with its last window.
    to_ms = header.starts[0] if end == header.before else end.end_ms
    return Excerpt(Gap.between(start, end, to_ms, "corrupt"), [], end)


def _check_position(position: Position) -> None:
    numbers = (position.seq, position.total_events, position.end_ms or 0)
    if not all(0 <= number < _POSITION_LIMIT for number in numbers):
        raise ValueError("a position is invalid")


def _seq_of(keyframe: Keyframe) -> int:
    return keyframe.position.seq
