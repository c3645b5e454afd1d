"""Writes the changes of the log on disk to the database. This code runs in the writer thread.

The reactor collects the changes in a ``WriteBatch``. ``LogWriter`` stores it in one transaction, and returns a
``WriteResult``, with which the reactor updates the log in memory. Each new window first gets a row of its own. Later,
the rows of consecutive windows are *sealed*: one row with a block replaces them.
"""

import sqlite3
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

import msgspec

from vizd.eventlog.block import Block, BlockHeader, FacetTable
from vizd.eventlog.disk.free_space import FreeSpace
from vizd.eventlog.disk.rows import Row, add_checksum, add_kinds, decode_header, encode_row
from vizd.eventlog.keyframe import MultipartKeyframe
from vizd.eventlog.window import Position, Window

__all__ = ["Entry", "LogWriter", "Sealing", "WriteBatch", "WriteResult"]

MAX_TRIMMED_ROWS = 8
"""Blocks that one transaction deletes: about a megabyte, which takes 2 ms. A whole segment would delay the commit."""

_INSERT_BLOCK = "INSERT INTO blocks (seq, is_sealed, head, rest, rare, whole) VALUES (?, ?, ?, ?, ?, ?)"
_INSERT_PART = "INSERT INTO keyframes VALUES (?, ?, ?, ?)"
_DELETE_WINDOWS = "DELETE FROM blocks WHERE seq BETWEEN ? AND ?"
_DELETE_OLDEST = "DELETE FROM {table} WHERE seq IN (SELECT seq FROM {table} WHERE seq <= ? ORDER BY seq LIMIT ?)"
_DELETE_EXPIRED_PARTS = "DELETE FROM keyframes WHERE part = ? AND seq < ? AND end_ms <= ?"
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
class Sealing:
    """Stored windows to combine into one block, which replaces their rows.

    :ivar before: the position before the first window.
    :ivar latest_before_ms: the latest end of all earlier windows.
    """

    before: Position
    latest_before_ms: int
    windows: Sequence[Window]

    @property
    def plain_bytes(self) -> int:
        """The memory that the windows take until they are sealed."""
        return sum(window.memory_bytes for window in self.windows)


@dataclass(frozen=True, slots=True)
class WriteBatch:
    """The changes of one transaction.

    :ivar entries: windows to add.
    :ivar sealing: a block to add.
    :ivar keyframe: a keyframe to add. All its pieces are made.
    :ivar trim_seq: windows up to this seq are deleted, up to ``MAX_TRIMMED_ROWS`` rows at a time; 0: none.
    :ivar trimmable_bytes: the estimated space that further trimming can free.
    """

    entries: Sequence[Entry] = ()
    sealing: Sealing | None = None
    keyframe: MultipartKeyframe | None = None
    trim_seq: int = 0
    trimmable_bytes: int = 0


@dataclass(frozen=True, slots=True)
class WriteResult:
    """The result of a batch.

    :ivar header: of the new block; ``None`` if nothing was sealed.
    :ivar keyframe_bytes: the size of the keyframe, without parts that the next keyframe replaces.
    :ivar has_deleted_all: all blocks up to ``trim_seq`` of the batch are deleted.
    :ivar missing_bytes: ``FreeSpace.missing_bytes`` if it was measured for this batch; else 0.
    """

    header: BlockHeader | None
    keyframe_bytes: int
    has_deleted_all: bool
    missing_bytes: int


class LogWriter:
    """Writes batches to the database. ``write`` is called in the writer thread, and ``close`` after that has ended."""

    def __init__(
        self, connection: sqlite3.Connection, part_retention_ms: Mapping[str, int | None], free_space: FreeSpace
    ) -> None:
        """
        :param part_retention_ms: how long each part of a keyframe is kept. 0: until the next keyframe; ``None``, or no
            entry: as long as the windows after the keyframe.
        """
        self._connection = connection
        self._part_retention_ms = part_retention_ms
        self._free_space = free_space

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def write(self, batch: WriteBatch) -> WriteResult:
        """Write ``batch`` in one transaction. After an error, nothing of it is stored.

        :raises sqlite3.Error: the transaction failed.
        :raises OSError: the free space can't be measured.
        :raises NoFreeSpace: there is too little free space, and trimming can't free enough.
        """
        was_measured = self._free_space.measure_if_due(self._connection)
        # Rows that are already trimmed are deleted in any case, which may free enough.
        if self._free_space.missing_bytes > batch.trimmable_bytes and not batch.trim_seq:
            raise self._free_space.make_error()

        with self._transaction():
            for entry in batch.entries:
                self._write_window(entry)
            header = self._write_block(batch.sealing) if batch.sealing else None
            keyframe_bytes = self._write_keyframe(batch.keyframe) if batch.keyframe else 0
            has_deleted_all = self._trim(batch.trim_seq)
            self._free_space.release_pages(self._connection)
            if batch.trim_seq and self._free_space.missing_bytes:
                # Otherwise one more segment would be trimmed for the space that has just become free.
                self._free_space.measure(self._connection)
                was_measured = True

        return WriteResult(
            header=header,
            keyframe_bytes=keyframe_bytes,
            has_deleted_all=has_deleted_all,
            missing_bytes=self._free_space.missing_bytes if was_measured else 0,
        )

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        self._connection.execute("BEGIN IMMEDIATE")
        try:
            yield
            self._connection.execute("COMMIT")
        except BaseException:
            # After some errors, such as a full disk, SQLite has already rolled back.
            if self._connection.in_transaction:
                self._connection.execute("ROLLBACK")
            raise

    def _write_window(self, entry: Entry) -> None:
        # A window is stored as a block of one, so that there is only one format.
        row = encode_row(_compress(entry.before, [entry.window], entry.latest_before_ms))
        self._insert(row, is_sealed=False)

    def _write_block(self, sealing: Sealing) -> BlockHeader:
        """Replace the rows of some windows by one block, and return its header."""
        block = _compress(sealing.before, sealing.windows, sealing.latest_before_ms)
        row = encode_row(block)
        self._connection.execute(_DELETE_WINDOWS, (row.seq, sealing.windows[-1].seq))
        self._insert(row, is_sealed=True)
        # The header is decoded from the row, because the ``Block`` would keep its events in memory.
        header = decode_header(row.seq, row.head)
        add_kinds(header, block.everything.kind_mask)
        return header

    def _insert(self, row: Row, *, is_sealed: bool) -> None:
        self._connection.execute(_INSERT_BLOCK, (row.seq, is_sealed, row.head, row.rest, row.rare, row.whole))

    def _write_keyframe(self, keyframe: MultipartKeyframe) -> int:
        """Add ``keyframe``, and delete the parts of earlier ones that have expired.

        :returns: the size of the parts that are kept longer than until the next keyframe.
        """
        seq = keyframe.position.seq
        end_ms = keyframe.position.end_ms or 0
        kept_bytes = 0
        for part, packed in keyframe.parts.items():
            pieces = add_checksum(_encode(packed), seq, part)
            self._connection.execute(_INSERT_PART, (seq, part, end_ms, pieces))
            if self._part_retention_ms.get(part) != 0:
                kept_bytes += len(pieces)
        for part, retention_ms in self._part_retention_ms.items():
            if retention_ms is not None:
                self._connection.execute(_DELETE_EXPIRED_PARTS, (part, seq, end_ms - retention_ms))
        return kept_bytes

    def _trim(self, seq: int) -> bool:
        """Delete some blocks and keyframes up to the window ``seq``. Return whether no such block is left.

        Keyframes that are left are deleted by later calls.
        """
        if not seq:
            return True
        # The keyframe at ``seq`` belongs to the oldest segment that is kept. Earlier ones are deleted.
        self._connection.execute(_DELETE_OLDEST.format(table="keyframes"), (seq - 1, MAX_TRIMMED_ROWS))
        deleted = self._connection.execute(_DELETE_OLDEST.format(table="blocks"), (seq, MAX_TRIMMED_ROWS))
        return deleted.rowcount < MAX_TRIMMED_ROWS


def _compress(before: Position, windows: Sequence[Window], latest_before_ms: int) -> Block:
    """Return consecutive windows as a block with its own table of facets, so its row can be read without others."""
    return Block.from_windows(before, windows, FacetTable(), latest_before_ms)
