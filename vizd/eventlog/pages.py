"""Fill a page of the log from blocks and plain windows. As little as possible is decompressed."""

from collections.abc import Callable
from functools import cached_property

from vizd.eventlog.block import Block, PackedEvents
from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.sealed_window import SealedWindow, UnpackedCache
from vizd.eventlog.window import PageLimits, Position, Summary, Window

__all__ = ["PageBuilder"]

SCANNED_PER_BLOCK = 100
"""Checking a block counts as this many windows: checking its nodes or shards takes about 70 us."""


class _WindowOutline:
    """The ``Summary`` of a window without decompression: its own types, and the nodes and shards of its whole block."""

    def __init__(self, block: Block) -> None:
        self._block = block
        self.types = 0

    @cached_property
    def nodes(self) -> frozenset[int]:
        """See ``Summary``."""
        return self._block.everything.nodes

    @cached_property
    def shards(self) -> frozenset[int | None]:
        """See ``Summary``."""
        return self._block.everything.shards


class PageBuilder:
    """Fill a page until it is full or the range ends."""

    def __init__(
        self, position: Position, stop_seq: int, wanted: Callable[[Summary], bool], limits: PageLimits
    ) -> None:
        self.position = position
        self.windows: list[Window] = []
        self._stop_seq = stop_seq
        self._wanted = wanted
        self._room_windows = limits.windows
        self._room_scanned = limits.scanned
        self._room_bytes = limits.memory_bytes

    @property
    def has_more(self) -> bool:
        """Whether there are windows to read and the page is not full."""
        return (
            self.position.seq < self._stop_seq
            and self._room_windows > 0
            and self._room_scanned > 0
            and self._room_bytes > 0
        )

    def add_window(self, window: Window, summary: Summary | None = None) -> None:
        """Add the next window if the reader wants it.

        :param summary: what is known of the window without decompressing it.
        """
        self.position = window.position
        self._room_scanned -= 1
        if self._wanted(summary or window):
            self.windows.append(window)
            self._room_windows -= 1
            self._room_bytes -= window.memory_bytes

    def enter_block(self, head: BlockHead) -> bool:
        """Return whether the reader wants anything of the next block. If not, continue after the block."""
        self._room_scanned -= SCANNED_PER_BLOCK
        if self._wanted(head.everything):
            return True
        self.position = head.position(self._end_index(head) - 1)
        return False

    def wants_common(self, head: BlockHead) -> bool:
        """Return whether the reader wants events of the block that are not rare."""
        return self._wanted(head.common)

    def _end_index(self, head: BlockHead) -> int:
        """Return the index of the first window in the block that is after the range."""
        return min(len(head), self._stop_seq - head.before.seq)

    def add_block(self, block: Block, packed: PackedEvents, unpacker: UnpackedCache) -> None:
        """Add the wanted windows of the next block, from ``position`` on.

        :param packed: the events of the block, or only the rare ones if the reader wants no others.
        """
        glance = _WindowOutline(block)
        for index in range(self.position.seq - block.before.seq, self._end_index(block)):
            window = SealedWindow(block, index, packed, unpacker)
            glance.types = window.types
            self.add_window(window, glance)
            if not self.has_more:
                return
