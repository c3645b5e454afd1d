"""Segments: sequences of blocks that are trimmed as a whole. Each begins with a keyframe.

A boundary is set at the head, because the folds know only the state there. The segment begins some seconds later, when
the windows before the boundary have been sealed.
"""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any

from vizd.eventlog.block import BlockHeader, FacetTable
from vizd.eventlog.keyframe import BEGINNING, Keyframe
from vizd.eventlog.window import Position

__all__ = ["Segment", "SegmentBoundaries"]


class Segment:
    """About a minute of the log.

    :ivar keyframe: the state of the folds at the start of the segment; ``None`` if it is not known.
    :ivar table: the facets of its blocks.
    :ivar blocks: in order; at least one when the segment is in use.
    :cvar MAX_AGE_MS: the next segment begins after this time.
    :cvar MIN_BLOCKS_RATIO: the next segment also begins when the blocks are this many times as large as the keyframe
        and the table. With shorter segments, keyframes and tables would fill the log.
    """

    MAX_AGE_MS = 60_000
    MIN_BLOCKS_RATIO = 4

    def __init__(self, keyframe: Keyframe | None = None) -> None:
        self.keyframe = keyframe
        self.table = FacetTable()
        self.blocks: list[BlockHeader] = []
        self._blocks_bytes = 0

    def add_block(self, block: BlockHeader) -> None:
        """Append a block."""
        self.blocks.append(block)
        self._blocks_bytes += block.memory_bytes

    def replace_block(self, index: int, block: BlockHeader) -> None:
        """Replace a block by another one with the same windows."""
        self._blocks_bytes += block.memory_bytes - self.blocks[index].memory_bytes
        self.blocks[index] = block

    @property
    def own_bytes(self) -> int:
        """The estimated size without the blocks."""
        return self.table.memory_bytes + (self.keyframe.memory_bytes if self.keyframe else 0)

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        return self._blocks_bytes + self.own_bytes

    def is_full(self, max_bytes: int) -> bool:
        """Return whether the size of this segment requires a new one.

        :param max_bytes: the maximum size of a segment.
        """
        own_bytes = self.own_bytes
        return (
            self._blocks_bytes + own_bytes >= max_bytes or 0 < self.MIN_BLOCKS_RATIO * own_bytes <= self._blocks_bytes
        )


PIECES_PER_APPEND = 4
"""Pieces of a keyframe. They are made and compressed in well under 1 ms."""


class SegmentBoundaries:
    """The boundaries that sealing has not reached yet."""

    def __init__(
        self,
        keyframe: Callable[[], Iterable[Any]],
        max_segment_bytes: int,
        kind: Callable[[Position, Iterable[Any]], Keyframe] = Keyframe,
    ) -> None:
        """
        :param keyframe: returns the pieces of the folds' state. It is called when this is the state at the head.
        :param max_segment_bytes: the size at which a segment is full.
        :param kind: the class of the keyframes.
        """
        self._keyframe = keyframe
        self._kind = kind
        self._max_segment_bytes = max_segment_bytes
        self._ahead = deque([BEGINNING])
        self._unfinished: deque[Keyframe] = deque()
        self._newest_ms: int | None = None

    @property
    def memory_bytes(self) -> int:
        """The estimated size of ``pending_keyframes``."""
        return sum(keyframe.memory_bytes for keyframe in self._ahead)

    @property
    def pending_keyframes(self) -> deque[Keyframe]:
        """The keyframes at the boundaries that sealing has not reached yet, in order."""
        return self._ahead

    def restore(self, keyframes: Iterable[Keyframe], newest_ms: int | None) -> None:
        """Continue with a stored log.

        :param keyframes: see ``pending_keyframes``.
        :param newest_ms: the end of the window before the newest boundary.
        """
        self._ahead = deque(keyframes)
        self._newest_ms = newest_ms

    def update_at_head(self, head: Position, current: Segment | None, gap_ms: int = 0) -> None:
        """Continue unfinished keyframes, and set a boundary at ``head`` if it is time. Call this before each append.

        :param current: the segment that is being filled; ``None`` if there is none.
        :param gap_ms: the time from ``head`` to the next window.
        """
        for _ in range(PIECES_PER_APPEND):
            if self._unfinished and not self._make_piece(self._unfinished[0]):
                self._unfinished.popleft()
        if head.end_ms is None or self._unfinished:  # Keyframes of a large state would accumulate.
            return
        if self._newest_ms is None:
            self._newest_ms = head.end_ms
        is_full = not self._ahead and current is not None and current.is_full(self._max_segment_bytes)
        # A segment across a long stop would keep the windows before the stop for as long as those after it.
        is_before_gap = gap_ms >= Segment.MAX_AGE_MS and head.end_ms > self._newest_ms
        if is_full or is_before_gap or head.end_ms - self._newest_ms >= Segment.MAX_AGE_MS:
            self._newest_ms = head.end_ms
            keyframe = self._kind(head, self._keyframe())
            self._ahead.append(keyframe)
            self._unfinished.append(keyframe)

    @staticmethod
    def _make_piece(keyframe: Keyframe) -> bool:
        """Make one piece. Return whether there may be more. The log continues without a keyframe that can't be made."""
        try:
            return keyframe.make_pieces(1)
        except ValueError:
            return False

    def windows_to_next(self, tail: Position) -> int | None:
        """Return the number of windows from ``tail`` to the next boundary after it; ``None`` if there is none."""
        for keyframe in self._ahead:
            if keyframe.position.seq > tail.seq:
                return keyframe.position.seq - tail.seq
        return None

    def begin_segment(self, tail: Position) -> Segment | None:
        """Return a new segment if there is a boundary at ``tail``, otherwise ``None``."""
        while self._ahead and self._ahead[0].position.seq < tail.seq:  # Trimmed before it was sealed.
            self._ahead.popleft()
        if self._ahead and self._ahead[0].position.seq == tail.seq:
            return Segment(self._ahead.popleft())
        return None
