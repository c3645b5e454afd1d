"""A sequence of blocks that is trimmed as a whole, with the keyframe for readers that begin there."""

from vizd.eventlog.block import FacetTable
from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.keyframe import Keyframe

__all__ = ["Segment"]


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
        self.blocks: list[BlockHead] = []
        self._blocks_bytes = 0

    def add_block(self, block: BlockHead) -> None:
        """Append a block."""
        self.blocks.append(block)
        self._blocks_bytes += block.memory_bytes

    def replace_block(self, index: int, block: BlockHead) -> None:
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
