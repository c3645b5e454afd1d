"""A segment: consecutive blocks that are trimmed as a whole. It starts with a keyframe, the saved state at that point.

The keyframe can only be made at the head of the log, because only the state there is known. So the boundary of a
segment is set at the head. The segment itself starts some seconds later, when the windows before the boundary have been
sealed into blocks.
"""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any

from vizd.eventlog.block import BlockHeader, FacetTable
from vizd.eventlog.keyframe import BEGINNING, Keyframe
from vizd.eventlog.window import Position

__all__ = ["Segment", "SegmentBoundaries"]

PIECES_PER_APPEND = 4
"""Pieces of a keyframe that are made with each append. Making and compressing them takes well under 1 ms."""
URGENT_PIECES = 32
"""Pieces that one call of ``make_urgent_keyframe`` makes: all of a small cluster, in a few milliseconds."""


class Segment:
    """About a minute of the log.

    :ivar keyframe: the state at the start of the segment; ``None`` if it is not known.
    :ivar table: the facets of its blocks.
    :ivar blocks: in order; at least one when the segment is in use.
    :cvar MAX_AGE_MS: the next segment starts after this time. A longer one would save keyframes, but the state at a
        position would be computed from more windows.
    :cvar MIN_BLOCKS_RATIO: the next segment starts earlier if the blocks are this many times as large as the keyframe
        and the table. With a lower ratio, keyframes and tables would fill the log.
    :cvar ASSUMED_OWN_BYTES: stands for their size if there are none, as in the first segment on disk. It is that of a
        cluster with 1,024 shards.
    """

    MAX_AGE_MS = 60_000
    MIN_BLOCKS_RATIO = 4
    ASSUMED_OWN_BYTES = 200_000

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
        """The estimated size of the keyframe and the table."""
        if self.keyframe is None:
            return self.table.memory_bytes
        return self.table.memory_bytes + self.keyframe.memory_bytes

    @property
    def memory_bytes(self) -> int:
        """The estimated size."""
        return self._blocks_bytes + self.own_bytes

    def is_full(self, max_bytes: int) -> bool:
        """Return whether the size of this segment requires a new one.

        :param max_bytes: the maximum size of a segment.
        """
        if self.memory_bytes >= max_bytes:
            return True
        own_bytes = self.own_bytes or self.ASSUMED_OWN_BYTES
        return self._blocks_bytes >= self.MIN_BLOCKS_RATIO * own_bytes


class SegmentBoundaries:
    """Decides where segments start, and makes their keyframes.

    :ivar pending_keyframes: the keyframes at the boundaries that sealing has not reached yet, in order.
    :ivar unfinished: the newest keyframe, while its pieces are being made.
    :ivar has_keyframe_failed: the last attempt to make a keyframe has ended with an error.
    """

    def __init__(
        self,
        keyframe: Callable[[], Iterable[Any]],
        max_segment_bytes: int,
        create_keyframe: Callable[[Position, Iterable[Any]], Keyframe] = Keyframe,
    ) -> None:
        """
        :param keyframe: returns the pieces of a keyframe. It is called when the folds have processed the whole log.
            If a piece raises an error, the keyframe is left out. Logging that error is the task of the iterator.
        :param max_segment_bytes: the size at which a segment is full.
        :param create_keyframe: is called with the head and the pieces.
        """
        self._keyframe_pieces = keyframe
        self._create_keyframe = create_keyframe
        self._max_segment_bytes = max_segment_bytes
        self.pending_keyframes = deque([BEGINNING])
        self.unfinished: Keyframe | None = None
        self.has_keyframe_failed = False
        self._newest_boundary_ms: int | None = None

    @property
    def memory_bytes(self) -> int:
        """The estimated size of ``pending_keyframes``."""
        return sum(keyframe.memory_bytes for keyframe in self.pending_keyframes)

    def restore(self, keyframes: Iterable[Keyframe], newest_ms: int | None) -> None:
        """Continue with a stored log.

        :param keyframes: become ``pending_keyframes``.
        :param newest_ms: the end of the window before the newest boundary.
        """
        self.pending_keyframes = deque(keyframes)
        self._newest_boundary_ms = newest_ms

    def update_at_head(self, head: Position, current: Segment | None, gap_ms: int = 0) -> None:
        """Continue an unfinished keyframe, and set a boundary at ``head`` if it is time. Call this before each append.

        :param current: the segment that is being filled; ``None`` if there is none.
        :param gap_ms: the time from ``head`` to the next window.
        """
        self._continue_keyframe(PIECES_PER_APPEND)
        if head.end_ms is None:
            # The log is empty, and ``BEGINNING`` is its boundary.
            return
        if self.unfinished is not None:
            # One keyframe at a time: otherwise those of a large state would accumulate.
            return
        if self._newest_boundary_ms is None:
            self._newest_boundary_ms = head.end_ms
        if self._is_boundary_due(current, head.end_ms - self._newest_boundary_ms, gap_ms):
            self._set_boundary(head)

    def make_urgent_keyframe(self, head: Position) -> None:
        """Continue the unfinished keyframe, or else start one at ``head``, without waiting for an append.

        The folds must have processed the whole log.
        """
        has_boundary = any(keyframe.position.seq == head.seq for keyframe in self.pending_keyframes)
        if self.unfinished is None and not has_boundary:
            self._set_boundary(head)
        self._continue_keyframe(URGENT_PIECES)

    def _set_boundary(self, head: Position) -> None:
        self._newest_boundary_ms = head.end_ms
        self.unfinished = self._create_keyframe(head, self._keyframe_pieces())
        self.pending_keyframes.append(self.unfinished)

    def _continue_keyframe(self, piece_count: int) -> None:
        if self.unfinished is None:
            return
        try:
            has_more = self.unfinished.make_pieces(piece_count)
        except ValueError:
            # The iterator of the pieces has logged the error. Readers skip the keyframe, which now has ``has_failed``.
            has_more = False
        if not has_more:
            self.has_keyframe_failed = self.unfinished.has_failed
            self.unfinished = None

    def _is_boundary_due(self, current: Segment | None, age_ms: int, gap_ms: int) -> bool:
        """Return whether a segment should start at the head.

        :param age_ms: the time from the newest boundary to the head.
        :param gap_ms: the time from the head to the next window.
        """
        if age_ms >= Segment.MAX_AGE_MS:
            return True
        # A segment across a long stop would keep the windows before the stop for as long as those after it.
        if age_ms > 0 and gap_ms >= Segment.MAX_AGE_MS:
            return True
        # A pending boundary already ends the current segment.
        if self.pending_keyframes or current is None:
            return False
        return current.is_full(self._max_segment_bytes)

    def windows_to_next(self, tail: Position) -> int | None:
        """Return the number of windows from ``tail`` to the next boundary after it; ``None`` if there is none."""
        for keyframe in self.pending_keyframes:
            if keyframe.position.seq > tail.seq:
                return keyframe.position.seq - tail.seq
        return None

    def start_segment(self, tail: Position) -> Segment | None:
        """If there is a boundary at ``tail``, move its keyframe into a new segment and return that; else ``None``."""
        self.drop_before(tail)
        pending = self.pending_keyframes
        if pending and pending[0].position.seq == tail.seq:
            return Segment(pending.popleft())
        return None

    def drop_before(self, tail: Position) -> None:
        """Drop the boundaries before ``tail``. The windows after them were trimmed before they were sealed."""
        pending = self.pending_keyframes
        while pending and pending[0].position.seq < tail.seq:
            pending.popleft()
