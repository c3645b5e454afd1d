"""The reader threads' part of the log on disk."""

import sqlite3

import msgspec

from vizd.eventlog.block import Block, UnpackedEvents
from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.disk.rows import Damaged, block_of, check_and_decode
from vizd.events.facet import Facets

__all__ = ["Reader"]

_BLOCK = {column: f"SELECT rest, {column} FROM blocks WHERE seq = ?" for column in ("whole", "rare")}  # noqa: S608
_decode_pieces = msgspec.msgpack.Decoder(list[bytes]).decode


class Reader:
    """Read blocks and keyframes over one connection. All methods are called in one thread."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        self._facets = Facets()

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def read_block(self, head: BlockHead, column: str) -> tuple[Block, UnpackedEvents] | None:
        """Return the block of ``head`` and its decompressed events; ``None`` if the row has been deleted.

        :param column: ``whole`` or ``rare``.
        :raises Damaged: the row is damaged.
        """
        seq = head.before.seq + 1
        found = self._fetch(_BLOCK[column], seq)
        if found is None:
            return None
        rest, events = found
        block = block_of(head, rest, events, column, self._facets)
        unpacked = block.all.unpack()
        unpacked.unpack_all()
        return block, unpacked

    def read_keyframe(self, seq: int, part: str) -> list[bytes] | None:
        """Return the compressed pieces of the keyframe after the window ``seq``; ``None`` if there are none.

        :raises Damaged: the row is damaged.
        """
        found = self._fetch("SELECT pieces FROM keyframes WHERE seq = ? AND part = ?", seq, part)
        return None if found is None else check_and_decode(found[0], seq, part, _decode_pieces)

    def keyframe_seqs(self, part: str, seq: int) -> list[int]:
        """Return the seqs of all keyframes with this part up to ``seq``, in order. The list is empty if they can't be
        read.
        """
        query = "SELECT seq FROM keyframes WHERE part = ? AND seq <= ? ORDER BY seq"
        try:
            return [found for (found,) in self._connection.execute(query, (part, seq))]
        except (sqlite3.Error, UnicodeDecodeError):
            return []

    def _fetch(self, query: str, seq: int, *others: str) -> tuple[bytes | None, ...] | None:
        try:
            found: tuple[bytes | None, ...] | None = self._connection.execute(query, (seq, *others)).fetchone()
        except (sqlite3.Error, UnicodeDecodeError) as why:
            raise Damaged(f"row {seq}: {why}") from None
        return found
