"""The log in memory, limited by age and size."""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, cast

from zope.interface import implementer

from vizd.eventlog.base_log import BaseLog
from vizd.eventlog.block import Block, BlockHeader
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.pages import PageBuilder, UnpackedCache
from vizd.eventlog.segment import SegmentBoundaries
from vizd.eventlog.window import Page, PageLimits, Position, Window, WindowContents, WindowDraft, limit_marks

__all__ = ["MemoryLog"]

MAX_SEALED_PER_APPEND = 2
"""Blocks. This is enough for 200,000 events/s."""


@implementer(ILog)
class MemoryLog(BaseLog):
    """``ILog`` in memory. Windows are stored immediately, and are lost when the process ends."""

    can_append = True

    def __init__(
        self,
        origin: str,
        max_age_ms: int,
        max_bytes: int,
        epoch: bytes = bytes(8),
        keyframe: Callable[[], Iterable[Any]] = tuple,
        kind: Callable[[Position, Iterable[Any]], Keyframe] = Keyframe,
    ) -> None:
        """For the other parameters see ``BaseLog``.

        :param keyframe: returns the pieces of the state of all folds that listen. It is called between two appends.
        :param kind: the class of the keyframes.
        """
        super().__init__(origin, max_age_ms, max_bytes, epoch, partial(SegmentBoundaries, keyframe, kind=kind))
        self._unpacker = UnpackedCache()

    def start(self) -> None:
        """See ``ILog``."""

    async def flush(self) -> None:
        """See ``ILog``."""

    async def close(self) -> None:
        """See ``ILog``."""

    def append(self, draft: WindowDraft) -> None:
        self._append_window(self._make_window(limit_marks(draft), self.head, self._newest_start_ms()))

    def _append_window(self, window: Window) -> None:
        """Append, seal, trim and notify."""
        self._add_to_head(window)
        for _ in range(MAX_SEALED_PER_APPEND):
            self.seal_block()
        self._trim()
        self._notify_listeners(window)

    @property
    def has_unsealed_block(self) -> bool:
        return self._next_block_size() is not None

    def seal_block(self) -> None:
        """See ``ILog``: seal the oldest plain windows if they fill a block."""
        count = self._next_block_size()
        if count is not None:
            segment = self._next_segment()
            self._add_block(Block(self.tail, self._plain[:count], segment.table, self._latest_sealed_ms()))

    def _block(self, head: BlockHeader) -> Block:
        """Return the block with this header."""
        return cast(Block, head)

    async def read_keyframe(self, position: Position) -> Keyframe:
        for keyframe in self._keyframes_before(position):
            return keyframe
        return self._first_keyframe(position)

    async def read_page(
        self,
        position: Position,
        stop: Position,
        wanted: Callable[[WindowContents], bool],
        limits: PageLimits = PageLimits(),  # noqa: B008 -- frozen
    ) -> Page:
        gap, position = self._skip_trimmed(position, stop)
        page = PageBuilder(position, min(stop.seq, self.head.seq), wanted, limits)
        at = self._block_index(position.seq + 1)
        while page.has_more and page.position.seq < self.tail.seq:
            head = self._headers[at]
            if page.enter_block(head):
                block = self._block(head)
                packed = block.all if block.rare is None or page.wants_common(block) else block.rare
                page.add_block(block, packed, self._unpacker)
            at += 1
        while page.has_more:
            page.add_window(self._plain[page.position.seq - self.tail.seq])
        return Page(gap, page.windows, page.position)
