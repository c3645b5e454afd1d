"""The part of the log on disk that restores and reads the stored windows."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from operator import attrgetter

from twisted.logger import Logger

from vizd.eventlog.base import BaseLog
from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.disk.block_cache import BlockCache
from vizd.eventlog.disk.contents import Contents, LostBlocks
from vizd.eventlog.disk.keyframes import StoredKeyframe
from vizd.eventlog.disk.reader import Reader
from vizd.eventlog.disk.restored_history import RestoredHistory
from vizd.eventlog.disk.rows import Damaged
from vizd.eventlog.disk.store import Store
from vizd.eventlog.keyframe import BEGINNING, Keyframe
from vizd.eventlog.pages import PageBuilder
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import Gap, Page, PageLimits, Position, Summary

__all__ = ["BaseDiskLog"]

_logger = Logger("vizd.log")

_seq = attrgetter("seq")


class BaseDiskLog(BaseLog):
    """The reading methods of ``ILog``. A subclass opens the store and the block cache."""

    _store: Store
    _block_cache: BlockCache

    def _restore_contents(self, contents: Contents) -> None:
        sizes = dict(contents.keyframes)
        segments: list[Segment] = []
        for head in contents.heads:
            if head.before.seq in sizes:
                segments.append(Segment(StoredKeyframe(head.before, sizes[head.before.seq])))
            elif not segments:
                segments.append(Segment(None if head.before.seq else BEGINNING))
            segments[-1].add_block(head)
        first = contents.heads[0].latest_before_ms if contents.heads else contents.latest_before_ms
        self._restore(segments, contents.windows, contents.before, first)
        if self.head.seq:
            places = [self.tail, *(window.position for window in self._plain)]
            ahead: list[Keyframe] = [StoredKeyframe(place, sizes[place.seq]) for place in places if place.seq in sizes]
            drawn = [segment.keyframe for segment in segments if segment.keyframe] + ahead
            if not self.tail.seq:
                ahead[:0] = [BEGINNING]
            self._boundaries.restore(ahead, drawn[-1].position.end_ms if drawn else None)

    @contextmanager
    def open_restored_history(self) -> Iterator[RestoredHistory]:
        """Provide the stored history from the newest keyframe on, which the folds have to process. Call this before
        ``start``.
        """
        made = (keyframe.position for keyframe in self._keyframes_before(self.head) if keyframe.position.seq)
        position = next(made, self.oldest)
        with closing(self._store.connect_to_read()) as connection:
            heads = self._heads[self._block_index(position.seq + 1) :]
            yield RestoredHistory(Reader(connection), position, heads, self._plain)

    def _replace_keyframe(self, keyframe: Keyframe, stored: Keyframe) -> None:
        """Replace ``keyframe`` by ``stored``, because it is in the database now."""
        for segment in self._segments:
            if segment.keyframe is keyframe:
                segment.keyframe = stored
        ahead = self._boundaries.pending_keyframes
        for index, each in enumerate(ahead):
            if each is keyframe:
                ahead[index] = stored

    async def read_keyframe(self, position: Position) -> Keyframe:
        """See ``ILog``."""
        for keyframe in self._keyframes_before(position):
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

    async def read_page(
        self,
        position: Position,
        stop: Position,
        wanted: Callable[[Summary], bool],
        limits: PageLimits = PageLimits(),  # noqa: B008 -- frozen
    ) -> Page:
        """See ``ILog``."""
        gap, begin = self._skip_trimmed(position, stop)
        end_seq = min(stop.seq, self.head.seq)
        page = PageBuilder(begin, end_seq, wanted, limits)
        damaged = await self._fill_page(page)
        if gap or page.position.seq > begin.seq or begin.seq >= end_seq:
            return Page(gap, page.windows, page.position)
        if damaged is None:  # The windows were trimmed during the read.
            return await self.read_page(position, stop, wanted, limits)
        behind = min(damaged.behind, stop, key=_seq)
        return Page(Gap.between(position, behind, self._next_start_ms(behind), "corrupt"), [], behind)

    async def _fill_page(self, page: PageBuilder) -> BlockHead | None:
        """Fill ``page`` until it is full or the range ends. Return a block that can't be read, if there is one."""
        while page.has_more and page.position.seq < self.tail.seq:
            if page.position.seq < self.oldest.seq:
                return None
            head = self._heads[self._block_index(page.position.seq + 1)]
            if isinstance(head, LostBlocks):
                return head
            if not page.enter_block(head):
                continue
            has_rare = head.everything.types != head.common.types
            try:
                block = await self._block_cache.read_block(
                    head, "rare" if has_rare and not page.wants_common(head) else "whole"
                )
            except Damaged as why:
                _logger.error("history is damaged: {why}", why=why)
                return head
            if block is None:
                return head if head.before.seq >= self.oldest.seq else None
            page.add_block(block, block.all, self._block_cache.unpacker)
        while page.has_more:
            page.add_window(self._plain[page.position.seq - self.tail.seq])
        return None

    def _next_start_ms(self, position: Position) -> int | None:
        """Return the start of the window after ``position``. If there is none yet, or if it is inside a block, return
        the end of the window before ``position``.
        """
        at = self._block_index(position.seq + 1)
        if at < len(self._heads) and self._heads[at].before.seq == position.seq:
            return self._heads[at].starts[0]
        window = self.window_after(position) if at == len(self._heads) else None
        return position.end_ms if window is None else window.start_ms
