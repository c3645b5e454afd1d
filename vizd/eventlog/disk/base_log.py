"""The reading half of the log on disk. ``TrimmingDiskLog`` and ``DiskLog`` add the writing half.

The headers of all blocks and the newest windows are in memory. Blocks and keyframes are read from the database in other
threads, so the log can be trimmed while a read waits. A reader receives a gap for what is trimmed or damaged.
"""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from operator import attrgetter

from twisted.logger import Logger

from vizd.eventlog.base_log import BaseLog
from vizd.eventlog.block import BlockHeader
from vizd.eventlog.disk.contents import Contents, LostBlocks
from vizd.eventlog.disk.reader import READ_AHEAD_BLOCKS, BlockCache, BlockRequest, Reader
from vizd.eventlog.disk.restored_history import RestoredHistory
from vizd.eventlog.disk.rows import Damaged, EventsColumn
from vizd.eventlog.disk.store import Store
from vizd.eventlog.excerpts import ExcerptBuilder
from vizd.eventlog.keyframe import BEGINNING, Keyframe
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import Excerpt, ExcerptLimits, Gap, Position, WindowContents

__all__ = ["BaseDiskLog", "StoredKeyframe"]

_logger = Logger("vizd.log")


class StoredKeyframe(Keyframe):
    """Stands for a keyframe in the database. Its pieces are not in memory, and ``memory_bytes`` is its size on disk."""

    def __init__(self, position: Position, size_bytes: int) -> None:
        super().__init__(position, ())
        self.memory_bytes = size_bytes
        self.is_made = True


class BaseDiskLog(BaseLog):
    """The reading methods of ``ILog``. The subclass opens the store and the block cache."""

    _store: Store
    _block_cache: BlockCache

    # Continuing a stored log.

    def _restore_contents(self, contents: Contents) -> None:
        """Continue with the blocks, windows and keyframes that the database has."""
        self._restore(_group_into_segments(contents), contents.windows, contents.tail, contents.trimmed_latest_ms)
        if self.head.seq:
            self._restore_boundaries(contents.keyframe_bytes)

    def _restore_boundaries(self, keyframe_bytes: dict[int, int]) -> None:
        """Continue with the keyframes among the plain windows, whose segments have not started yet.

        :param keyframe_bytes: the size of each stored keyframe, by the seq of its position.
        """
        positions = [self.tail, *(window.position for window in self._plain)]
        pending: list[Keyframe] = [
            StoredKeyframe(position, keyframe_bytes[position.seq])
            for position in positions
            if position.seq in keyframe_bytes
        ]
        keyframes = [segment.keyframe for segment in self._segments if segment.keyframe] + pending
        newest_ms = keyframes[-1].position.end_ms if keyframes else None
        if not self.tail.seq:
            # Nothing is sealed, so the first segment has not started either.
            pending.insert(0, BEGINNING)
        self._boundaries.restore(pending, newest_ms)

    @contextmanager
    def open_restored_history(self) -> Iterator[RestoredHistory]:
        """Provide the newest keyframe and the later windows, for the folds. Call this before ``start``."""
        # The empty keyframe at the start of the log is not stored.
        positions = (keyframe.position for keyframe in self._keyframes_before(self.head) if keyframe.position.seq)
        keyframe_position = next(positions, None)
        has_keyframe = keyframe_position is not None
        position = keyframe_position or self.oldest
        headers = self._headers[self._block_index(position.seq + 1) :]
        with closing(self._store.connect_to_read()) as connection:
            yield RestoredHistory(Reader(connection), position, headers, self._plain, has_keyframe=has_keyframe)

    # Reading.

    async def read_keyframe(self, position: Position) -> Keyframe:
        """Return the newest keyframe at or before ``position`` that is neither damaged nor deleted in the meantime."""
        # A list, because segments can be added and trimmed while a read waits.
        for keyframe in list(self._keyframes_before(position)):
            if keyframe.position.seq < self.oldest.seq:
                break
            if not isinstance(keyframe, StoredKeyframe):
                return keyframe
            try:
                packed = await self._block_cache.read_keyframe(keyframe.position.seq)
            except Damaged as why:
                _logger.error("a keyframe is damaged: {why}", why=why)
                continue
            if packed is not None:
                return Keyframe.from_packed(keyframe.position, packed)
        return self._first_keyframe(position)

    async def read_excerpt(
        self,
        position: Position,
        stop: Position,
        wanted: Callable[[WindowContents], bool],
        limits: ExcerptLimits = ExcerptLimits(),  # noqa: B008 -- frozen
    ) -> Excerpt:
        gap, start = self._skip_trimmed(position, stop)
        stop_seq = min(stop.seq, self.head.seq)
        excerpt = ExcerptBuilder(start, stop_seq, wanted, limits)
        damaged = await self._fill_excerpt(excerpt)

        # A gap can only be at the start of an excerpt. So an excerpt that has advanced ends before a damaged block.
        has_advanced = gap is not None or excerpt.position.seq > start.seq
        if has_advanced or start.seq >= stop_seq:
            return Excerpt(gap, excerpt.windows, excerpt.position)
        if damaged is None:
            # The windows were trimmed during the read. The next attempt reports that.
            return await self.read_excerpt(position, stop, wanted, limits)
        gap_end = min(damaged.after, stop, key=attrgetter("seq"))
        gap = Gap.between(position, gap_end, self._next_start_ms(gap_end), "corrupt")
        return Excerpt(gap, [], gap_end)

    async def _fill_excerpt(self, excerpt: ExcerptBuilder) -> BlockHeader | None:
        """Fill ``excerpt`` until it is full, its range ends, or the next block is trimmed or damaged.

        :returns: that block, if it is damaged.
        """
        while excerpt.has_more and excerpt.position.seq < self.tail.seq:
            if excerpt.position.seq < self.oldest.seq:
                return None
            index = self._block_index(excerpt.position.seq + 1)
            header = self._headers[index]
            if isinstance(header, LostBlocks):
                return header
            if not excerpt.enter_block(header):
                continue
            following = self._wanted_after(index, excerpt)
            try:
                block = await self._block_cache.read_block(header, _needed_column(header, excerpt), following)
            except Damaged as why:
                _logger.error("history is damaged: {why}", why=why)
                return header
            if block is None:
                # A row that is missing although it was not trimmed counts as damaged.
                is_trimmed = header.before.seq < self.oldest.seq
                return None if is_trimmed else header
            excerpt.add_block(block, block.events, self._block_cache.unpacker)
            excerpt.count_stored_facets(header)
        excerpt.add_plain_windows(self._plain, self.tail)
        return None

    def _wanted_after(self, index: int, excerpt: ExcerptBuilder) -> Iterator[BlockRequest]:
        """Yield the blocks soon after the one with this index that the reader of ``excerpt`` wants."""
        for header in self._headers[index + 1 : index + 1 + READ_AHEAD_BLOCKS]:
            if not isinstance(header, LostBlocks) and excerpt.wants_block(header):
                yield header, _needed_column(header, excerpt)

    def _next_start_ms(self, position: Position) -> int | None:
        """Return the start of the window after ``position``.

        Return ``position.end_ms`` if there is no such window yet, or if ``position`` is inside a block.
        """
        index = self._block_index(position.seq + 1)
        if index == len(self._headers):
            window = self.window_after(position)
            if window is not None:
                return window.start_ms
        elif self._headers[index].before.seq == position.seq:
            return self._headers[index].starts[0]
        return position.end_ms


def _group_into_segments(contents: Contents) -> list[Segment]:
    """Return the stored blocks in segments. Each stored keyframe starts one."""
    segments: list[Segment] = []
    for header in contents.headers:
        seq = header.before.seq
        if seq in contents.keyframe_bytes:
            segments.append(Segment(StoredKeyframe(header.before, contents.keyframe_bytes[seq])))
        elif not segments:
            # Without a keyframe, the state is only known at the very start of the log.
            keyframe = BEGINNING if seq == 0 else None
            segments.append(Segment(keyframe))
        segments[-1].add_block(header)
    return segments


def _needed_column(header: BlockHeader, excerpt: ExcerptBuilder) -> EventsColumn:
    """Return the smallest column of a block that has all events that the reader of ``excerpt`` wants."""
    has_rare_events = header.everything.types != header.common.types
    if has_rare_events and not excerpt.wants_common(header):
        return "rare"
    return "whole"
