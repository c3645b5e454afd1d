"""The log in memory, limited by age and size. A daemon uses it if it has neither a data directory nor Redis.

The log in Redis is built on it, because each daemon also keeps the shared windows in its own memory.

Old windows make room for new ones, as in a ring buffer.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, cast

from zope.interface import implementer

from vizd.eventlog.base_log import BaseLog
from vizd.eventlog.block import Block, BlockHeader
from vizd.eventlog.excerpts import ExcerptBuilder, UnpackedCache
from vizd.eventlog.interfaces import EPOCH_BYTES, ILog
from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.segment import SegmentBoundaries
from vizd.eventlog.window import Excerpt, ExcerptLimits, Position, Window, WindowContents, WindowDraft

__all__ = ["MemoryLog"]

MAX_SEALED_PER_APPEND = 2
"""Blocks that one append may compress, so that it does not take long. This is enough for 200,000 events/s."""


@implementer(ILog)
class MemoryLog(BaseLog):
    """``ILog`` in memory. Windows are stored immediately, and are lost when the process ends."""

    can_append = True

    def __init__(
        self,
        origin: str,
        max_age_ms: int,
        max_bytes: int,
        epoch: bytes = bytes(EPOCH_BYTES),
        keyframe: Callable[[], Iterable[Any]] = tuple,
        create_keyframe: Callable[[Position, Iterable[Any]], Keyframe] = Keyframe,
    ) -> None:
        """
        :param origin: the name of this daemon, for the windows that it appends.
        :param max_age_ms: the age at which windows are trimmed.
        :param max_bytes: the size above which the oldest windows are trimmed.
        :param epoch: identifies the log. It must be random if clients receive positions.
        :param keyframe: returns the pieces of a keyframe at the head; by default none. It is called between two
            appends, so the listeners have processed all windows.
        :param create_keyframe: is called with the head and these pieces.
        """
        create_boundaries = partial(SegmentBoundaries, keyframe, create_keyframe=create_keyframe)
        super().__init__(origin, max_age_ms, max_bytes, epoch, create_boundaries)
        self._unpacker = UnpackedCache()

    def start(self) -> None:
        """Do nothing: the log is ready when it is created."""

    async def flush(self) -> None:
        """Do nothing: no window waits to be stored."""

    async def close(self) -> None:
        """Do nothing: the log has no resources but memory."""

    def append(self, draft: WindowDraft) -> None:
        window = self._make_window(draft.with_limited_marks(), self.head, self._newest_start_ms())
        self._append_window(window)

    def _append_window(self, window: Window) -> None:
        self._add_to_head(window)
        for _ in range(MAX_SEALED_PER_APPEND):
            self.seal_block()
        self._trim()
        self._notify_listeners(window)

    @property
    def has_unsealed_block(self) -> bool:
        return self._count_next_block() is not None

    def seal_block(self) -> None:
        """Compress the oldest plain windows, if they fill a block."""
        count = self._count_next_block()
        if count is not None:
            segment = self._prepare_segment()
            block = Block.from_windows(self.tail, self._plain[:count], segment.table, self._latest_sealed_ms())
            self._add_block(block)

    def _block(self, header: BlockHeader) -> Block:
        """Return the block with this header. The headers of this class are the blocks that ``seal_block`` has made."""
        return cast(Block, header)

    async def read_keyframe(self, position: Position) -> Keyframe:
        newest = next(self._keyframes_before(position), None)
        if newest is None:
            return self._first_keyframe(position)
        return newest

    async def read_excerpt(
        self,
        position: Position,
        stop: Position,
        wanted: Callable[[WindowContents], bool],
        limits: ExcerptLimits = ExcerptLimits(),  # noqa: B008 -- frozen
    ) -> Excerpt:
        gap, position = self._skip_trimmed(position, stop)
        excerpt = ExcerptBuilder(position, min(stop.seq, self.head.seq), wanted, limits)
        self._read_blocks(excerpt)
        excerpt.add_plain_windows(self._plain, self.tail)
        return Excerpt(gap, excerpt.windows, excerpt.position)

    def _read_blocks(self, excerpt: ExcerptBuilder) -> None:
        """Add sealed windows to ``excerpt``, until it is complete or has reached the tail."""
        index = self._block_index(excerpt.position.seq + 1)
        while excerpt.has_more and excerpt.position.seq < self.tail.seq:
            header = self._headers[index]
            index += 1
            if not excerpt.enter_block(header):
                continue
            block = self._block(header)
            if block.rare is None or excerpt.wants_common(block):
                excerpt.add_block(block, block.events, self._unpacker)
            else:
                excerpt.add_block(block, block.rare, self._unpacker)
