"""What a daemon reads at its start to restore its state: the newest keyframe and the windows after it."""

from collections.abc import Iterator, Sequence
from itertools import repeat

from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.disk.contents import LostBlocks
from vizd.eventlog.disk.reader import Reader
from vizd.eventlog.disk.rows import Damaged
from vizd.eventlog.sealed_window import SealedWindow, UnpackedCache
from vizd.eventlog.window import Position, Window
from vizd.eventlog.zstd import decompress

__all__ = ["RestoredHistory"]


class RestoredHistory:
    """The stored history, before the log is written again.

    :ivar position: the position of the newest keyframe; the oldest position of the log if there is none.
    """

    def __init__(self, reader: Reader, position: Position, heads: Sequence[BlockHead], plain: Sequence[Window]) -> None:
        """
        :param heads: of the blocks after ``position``.
        :param plain: the windows after these blocks.
        """
        self.position = position
        self._reader = reader
        self._heads = heads
        self._plain = plain

    def newest_pieces(self, part: str) -> Iterator[bytes]:
        """Yield the pieces of this part of the newest keyframe.

        :raises Damaged: they can't be read.
        """
        return self._pieces(self.position.seq, part)

    def pieces_by_keyframe(self, part: str) -> Iterator[Iterator[bytes]]:
        """Yield the pieces of this part for each keyframe that still has it, the oldest first. The newest keyframe is
        included.
        """
        return map(self._pieces, self._reader.keyframe_seqs(part, self.position.seq), repeat(part))

    def _pieces(self, seq: int, part: str) -> Iterator[bytes]:
        """Read the keyframe when the first piece is requested, so that a damaged one does not affect the others."""
        yield from map(decompress, self._reader.read_keyframe(seq, part) or ())

    def windows(self) -> Iterator[Window]:
        """Yield the windows after the keyframe, without damaged ones."""
        unpacker = UnpackedCache()
        for head in self._heads:
            try:
                found = None if isinstance(head, LostBlocks) else self._reader.read_block(head, "whole")
            except Damaged:
                continue  # Clients that read this block receive a gap.
            if found is not None:
                block, unpacked = found
                unpacker.add(block.all, unpacked)
                for index in range(max(0, self.position.seq - head.before.seq), len(head)):
                    yield SealedWindow(block, index, block.all, unpacker)
        yield from (window for window in self._plain if window.seq > self.position.seq)
