"""What a daemon reads from its data directory to continue after a restart: the newest keyframe, and the later windows.

A keyframe is the saved content of the folds, which compute the state, the verdicts and so on from the windows. The
folds restore the keyframe and then process the later windows, before anything is appended to the log.
"""

from collections.abc import Iterator, Sequence

from twisted.logger import Logger

from vizd.eventlog.block import BlockHeader
from vizd.eventlog.disk.contents import LostBlocks
from vizd.eventlog.disk.reader import Reader
from vizd.eventlog.disk.rows import Damaged
from vizd.eventlog.excerpts import SealedWindow, UnpackedCache
from vizd.eventlog.window import Position, Window
from vizd.eventlog.zstd import decompress

__all__ = ["RestoredHistory"]

_logger = Logger("vizd.log")


class RestoredHistory:
    """The stored log from its newest keyframe on. It is read in the caller's thread.

    :ivar position: the position of the newest keyframe; the oldest position of the log if there is none.
    :ivar has_keyframe: there is one.
    """

    def __init__(
        self,
        reader: Reader,
        position: Position,
        headers: Sequence[BlockHeader],
        plain: Sequence[Window],
        *,
        has_keyframe: bool,
    ) -> None:
        """
        :param headers: of the blocks after ``position``.
        :param plain: the windows after these blocks.
        """
        self.position = position
        self.has_keyframe = has_keyframe
        self._reader = reader
        self._headers = headers
        self._plain = plain

    def newest_pieces(self, part: str) -> Iterator[bytes]:
        """Return the pieces of this part of the newest keyframe. Iterating raises ``Damaged`` if they are damaged."""
        return self._pieces(self.position.seq, part)

    def pieces_by_keyframe(self, part: str) -> Iterator[Iterator[bytes]]:
        """Return the pieces of this part for each keyframe that still has it, from the oldest to the newest."""
        try:
            seqs = self._reader.keyframe_seqs(part, self.position.seq)
        except Damaged as why:
            _logger.error("the part {part} of all keyframes is left out: {why}", part=part, why=why)
            seqs = []
        return (self._pieces(seq, part) for seq in seqs)

    def _pieces(self, seq: int, part: str) -> Iterator[bytes]:
        """Read the keyframe when the first piece is requested, so that a damaged one does not affect the others."""
        packed = self._reader.read_keyframe(seq, part)
        if packed is not None:
            yield from map(decompress, packed)

    def windows(self) -> Iterator[Window]:
        """Yield the windows after the keyframe. Damaged ones are skipped; clients that read them receive a gap."""
        unpacker = UnpackedCache()
        for header in self._headers:
            yield from self._sealed_windows(header, unpacker)
        for window in self._plain:
            if window.seq > self.position.seq:
                yield window

    def _sealed_windows(self, header: BlockHeader, unpacker: UnpackedCache) -> Iterator[Window]:
        """Yield the windows of a block that are after the keyframe; none if the block is damaged or missing."""
        if isinstance(header, LostBlocks):
            return
        try:
            block = self._reader.read_block(header, "whole")
        except Damaged as why:
            _logger.error("history is damaged: {why}", why=why)
            return
        if block is None:
            return
        first_index = max(0, self.position.seq - header.before.seq)
        for index in range(first_index, len(header)):
            yield SealedWindow(block, index, block.events, unpacker)
