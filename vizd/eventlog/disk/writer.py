"""The writer thread's part of the log on disk: it writes all changes of a batch in one transaction."""

import sqlite3
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import msgspec

from vizd.eventlog.block import Block, BlockHeader, FacetTable
from vizd.eventlog.disk.free_space import FreeSpace
from vizd.eventlog.disk.rows import Row, add_checksum, encode_row, head_of
from vizd.eventlog.keyframe import MultipartKeyframe
from vizd.eventlog.window import Position, Window

__all__ = ["Entry", "LogWriter", "WriteBatch", "WriteResult"]

MAX_TRIMMED_ROWS = 8
"""Rows that one transaction deletes: about a megabyte, which takes 2 ms. A segment of a minute is deleted in eight
transactions.
"""

_INSERT = "INSERT INTO blocks (seq, is_sealed, head, rest, rare, whole) VALUES (?, ?, ?, ?, ?, ?)"
_TRIM = "DELETE FROM {0} WHERE seq IN (SELECT seq FROM {0} WHERE seq <= ? ORDER BY seq LIMIT ?)"
_OUTDATED = "DELETE FROM keyframes WHERE part = ? AND seq < ? AND end_ms <= ?"
_encode = msgspec.msgpack.Encoder().encode


@dataclass(frozen=True, slots=True)
class Entry:
    """A window to be written, and its place in the log.

    :ivar before: the position before the window.
    :ivar latest_before_ms: the latest end of all earlier windows.
    """

    before: Position
    latest_before_ms: int
    window: Window


@dataclass(frozen=True, slots=True)
class WriteBatch:
    """The changes of one transaction.

    :ivar entries: windows to add.
    :ivar sealed: windows to combine into one block, which replaces their rows.
    :ivar keyframe: a complete keyframe to add.
    :ivar trim_seq: windows up to this seq are deleted, a limited number of rows in each transaction.
    :ivar is_fully_trimmed: nothing more can be trimmed, however little space is free.
    """

    entries: Sequence[Entry] = ()
    sealed: Sequence[Window] = ()
    sealed_before: Position | None = None
    sealed_latest_before_ms: int = 0
    keyframe: MultipartKeyframe | None = None
    trim_seq: int = 0
    is_fully_trimmed: bool = False


@dataclass(frozen=True, slots=True)
class WriteResult:
    """The result of a batch.

    :ivar head: the header of the new block.
    :ivar keyframe_bytes: the size of the keyframe, without parts that the next keyframe replaces.
    :ivar is_trimmed: nothing is left to delete.
    :ivar is_short: the free space was checked and is too small.
    """

    head: BlockHeader | None
    keyframe_bytes: int
    is_trimmed: bool
    is_short: bool


class LogWriter:
    """Write batches to the database. All methods are called in the writer thread."""

    def __init__(
        self, connection: sqlite3.Connection, part_retention_ms: Mapping[str, int | None], free_space: FreeSpace
    ) -> None:
        """:param part_retention_ms: how long the parts of a keyframe are kept, see ``DiskLog``."""
        self._connection = connection
        self._part_retention_ms = part_retention_ms
        self._free_space = free_space

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def write(self, batch: WriteBatch) -> WriteResult:
        """Write ``batch`` in one transaction. After an error, nothing of it is stored.

        :raises sqlite3.Error: the transaction failed.
        :raises NoFreeSpace: there is too little free space.
        """
        has_looked = self._free_space.check(self._connection)
        if self._free_space.is_short and batch.is_fully_trimmed:
            raise self._free_space.make_error()
        rows = [self._row_of(entry) for entry in batch.entries]
        block = None
        if batch.sealed_before is not None:
            block = encode_row(Block(batch.sealed_before, batch.sealed, FacetTable(), batch.sealed_latest_before_ms))
        execute = self._connection.execute
        execute("BEGIN IMMEDIATE")
        try:
            for row in rows:
                execute(_INSERT, (row.seq, False, row.head, row.rest, row.rare, row.whole))
            if block is not None:
                execute("DELETE FROM blocks WHERE seq BETWEEN ? AND ?", (block.seq, batch.sealed[-1].seq))
                execute(_INSERT, (block.seq, True, block.head, block.rest, block.rare, block.whole))
            keyframe_bytes = self._write_keyframe(batch.keyframe) if batch.keyframe else 0
            is_trimmed = self._trim(batch.trim_seq)
            self._free_space.release_pages(self._connection)
            execute("COMMIT")
        except BaseException:
            if self._connection.in_transaction:
                execute("ROLLBACK")
            raise
        head = head_of(block.seq, block.head) if block else None
        return WriteResult(head, keyframe_bytes, is_trimmed, has_looked and self._free_space.is_short)

    def _row_of(self, entry: Entry) -> Row:
        return encode_row(Block(entry.before, [entry.window], FacetTable(), entry.latest_before_ms))

    def _write_keyframe(self, keyframe: MultipartKeyframe) -> int:
        """Add ``keyframe``, and delete the parts of earlier ones that it makes useless. Return the size of the parts
        that are kept longer than until the next keyframe.
        """
        seq, end_ms = keyframe.position.seq, keyframe.position.end_ms or 0
        kept_bytes = 0
        for part, packed in keyframe.parts.items():
            pieces = add_checksum(_encode(packed), seq, part)
            self._connection.execute("INSERT INTO keyframes VALUES (?, ?, ?, ?)", (seq, part, end_ms, pieces))
            kept_bytes += len(pieces) if self._part_retention_ms.get(part) != 0 else 0
        for part, use_ms in self._part_retention_ms.items():
            if use_ms is not None:
                self._connection.execute(_OUTDATED, (part, seq, end_ms - use_ms))
        return kept_bytes

    def _trim(self, seq: int) -> bool:
        """Delete some rows up to the window ``seq``. Return whether nothing is left to delete."""
        if not seq:
            return True
        # The keyframe at ``seq`` belongs to the oldest segment that is kept. Earlier ones are deleted.
        self._connection.execute(_TRIM.format("keyframes"), (seq - 1, MAX_TRIMMED_ROWS))
        return self._connection.execute(_TRIM.format("blocks"), (seq, MAX_TRIMMED_ROWS)).rowcount < MAX_TRIMMED_ROWS
