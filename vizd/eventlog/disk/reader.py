"""Reads blocks and keyframes from the database.

``Reader`` does the blocking work on one connection. ``BlockCache`` is what the reactor calls: it runs readers in their
own threads, and keeps the blocks that were read last.
"""

import sqlite3
from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import NamedTuple

import msgspec

from vizd.eventlog.block import Block, BlockHeader
from vizd.eventlog.disk.errors import SQLITE_ERRORS
from vizd.eventlog.disk.rows import Damaged, EventsColumn, NeedsAllEvents, check_and_decode, decode_block, decode_kinds
from vizd.eventlog.disk.store import Store
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.eventlog.excerpts import UnpackedCache
from vizd.eventlog.keyframe import STATE

__all__ = ["READER_THREADS", "READ_AHEAD_BLOCKS", "BlockCache", "BlockRequest", "Reader"]

READER_THREADS = 2
"""As many as a small machine has cores. With more than one, a block that takes long does not delay all other reads."""
READ_AHEAD_BLOCKS = 12
"""A read also fetches up to this many following blocks, because a change of threads costs as much as a block."""
_MAX_AHEAD_BLOCK_BYTES = 128 << 10
"""Larger blocks, about four times the usual size, are not read ahead. This limits the memory."""
MAX_KEPT_AHEAD = 12 * READ_AHEAD_BLOCKS
"""With this many unused blocks, usually 8 MB, nothing is read ahead. Dropping some would have them read twice."""
ABANDONED_AFTER = 200 * READ_AHEAD_BLOCKS
"""An unused block is dropped after this many requests. By then, each of 200 readers has reached its blocks."""

_SELECT_BLOCK = {
    "whole": "SELECT rest, whole FROM blocks WHERE seq = ?",
    "rare": "SELECT rest, rare FROM blocks WHERE seq = ?",
}
_decode_pieces = msgspec.msgpack.Decoder(list[bytes]).decode

BlockRequest = tuple[BlockHeader, EventsColumn]
_BlockKey = tuple[int, EventsColumn]


class _BlockAhead(NamedTuple):
    """A block that was read ahead, and the number of the request at which it counts as abandoned."""

    block: Block
    abandoned_at: int


def _key_of(header: BlockHeader, column: EventsColumn) -> _BlockKey:
    return header.before.seq, column


class Reader:
    """Reads blocks and keyframes over one connection. Only one thread at a time may use it.

    Any error of SQLite is raised as ``Damaged``, also an I/O error. It affects only that read, and causes no repair.
    """

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def read_block(self, header: BlockHeader, column: EventsColumn) -> Block | None:
        """Return the block of ``header`` with the events of ``column``; ``None`` if its row has been deleted.

        :raises Damaged: the row is damaged.
        """
        row = self._fetch_row(_SELECT_BLOCK[column], header.before.seq + 1)
        if row is None:
            return None
        rest, events = row
        try:
            return decode_block(header, rest, events, column)
        except NeedsAllEvents:
            return self.read_block(header, "whole")

    def read_blocks(self, first: BlockRequest, following: Iterable[BlockRequest]) -> dict[_BlockKey, Block]:
        """Return those of the blocks that exist. Damage in a following one is reported when it is the first.

        :raises Damaged: the first row is damaged.
        """
        blocks = {_key_of(*first): self.read_block(*first)}
        for request in following:
            with suppress(Damaged):
                blocks[_key_of(*request)] = self.read_block(*request)
        return {key: block for key, block in blocks.items() if block is not None}

    def read_kinds(self, headers: Iterable[BlockHeader]) -> dict[BlockHeader, int]:
        """Return the kind mask of each block that exists and is not damaged."""
        masks = {}
        for header in headers:
            seq = header.before.seq + 1
            # The damage is reported when a reader needs the events of this block.
            with suppress(Damaged):
                row = self._fetch_row("SELECT rest FROM blocks WHERE seq = ?", seq)
                if row is not None:
                    masks[header] = decode_kinds(seq, rest=row[0])
        return masks

    def read_keyframe(self, seq: int, part: str) -> list[bytes] | None:
        """Return the compressed pieces of a part of the keyframe after the window ``seq``; ``None`` if there are none.

        :raises Damaged: the row is damaged.
        """
        row = self._fetch_row("SELECT pieces FROM keyframes WHERE seq = ? AND part = ?", seq, part)
        if row is None:
            return None
        [pieces] = row
        return check_and_decode(pieces, seq, part, _decode_pieces)

    def keyframe_seqs(self, part: str, max_seq: int) -> list[int]:
        """Return the seqs up to ``max_seq`` of the keyframes with this part, in order.

        :raises Damaged: SQLite can't read them.
        """
        query = "SELECT seq FROM keyframes WHERE part = ? AND seq <= ? ORDER BY seq"
        try:
            return [seq for (seq,) in self._connection.execute(query, (part, max_seq))]
        except SQLITE_ERRORS as why:
            raise Damaged(f"list of keyframes: {why}") from None

    def _fetch_row(self, query: str, seq: int, *parameters: str) -> tuple[bytes | None, ...] | None:
        """Return the row of a query whose first parameter is ``seq``; ``None`` if there is none.

        :raises Damaged: SQLite can't read it.
        """
        try:
            row: tuple[bytes | None, ...] | None = self._connection.execute(query, (seq, *parameters)).fetchone()
        except SQLITE_ERRORS as why:
            raise Damaged(f"row {seq}: {why}") from None
        return row


class BlockCache:
    """Reads blocks in threads, each with its own connection, and keeps the ones that were used last.

    A client waits for a block before it requests the next one. So there are never more requests than clients.

    :ivar unpacker: the decompressed events of the blocks.
    """

    def __init__(self, store: Store, threads: Sequence[IWorkerThread]) -> None:
        self._readers = [(thread, Reader(store.connect_to_read())) for thread in threads]
        self._request_count = 0
        self._blocks: OrderedDict[_BlockKey, Block] = OrderedDict()
        self._block_requests = 0
        self._ahead: OrderedDict[_BlockKey, _BlockAhead] = OrderedDict()
        """The blocks that were read ahead, and have not been used yet, the oldest first."""
        self._reserved_ahead = 0
        """The number of blocks that threads are reading ahead."""
        self.unpacker = UnpackedCache()

    def close(self) -> None:
        """Close the connections after all requests are finished."""
        for thread, reader in self._readers:
            thread.stop()
            reader.close()

    async def read_block(
        self, header: BlockHeader, column: EventsColumn, following: Iterable[BlockRequest]
    ) -> Block | None:
        """Return the block of ``header`` with the events of ``column``; ``None`` if its row has been deleted.

        :param following: what the caller will request next. It is only evaluated if the database has to be read.
        :raises Damaged: the row is damaged.
        """
        key = _key_of(header, column)
        self._block_requests += 1
        ahead = self._ahead.pop(key, None)
        # A block that is found is put back at the end, so the least recently used one is dropped.
        block = self._blocks.pop(key, ahead.block if ahead else None)
        if block is None:
            block = await self._read_with_following((header, column), following)
            if block is None:
                return None
        self._blocks[key] = block
        if len(self._blocks) > UnpackedCache.MAX_KEPT:
            self._blocks.popitem(last=False)
        return block

    async def _read_with_following(self, first: BlockRequest, following: Iterable[BlockRequest]) -> Block | None:
        """Return the first block from the database, and read as many others ahead as there is room for."""
        while self._ahead and next(iter(self._ahead.values())).abandoned_at <= self._block_requests:
            self._ahead.popitem(last=False)
        room = MAX_KEPT_AHEAD - len(self._ahead) - self._reserved_ahead
        requests = list(islice(filter(self._is_worth_reading_ahead, following), room))
        self._reserved_ahead += len(requests)
        try:
            blocks = await self._run_in_thread(lambda reader: reader.read_blocks(first, requests))
        finally:
            self._reserved_ahead -= len(requests)
        first_block = blocks.pop(_key_of(*first), None)
        for key, block in blocks.items():
            self._ahead.setdefault(key, _BlockAhead(block, self._block_requests + ABANDONED_AFTER))
        return first_block

    def _is_worth_reading_ahead(self, request: BlockRequest) -> bool:
        header, column = request
        return header.memory_bytes <= _MAX_AHEAD_BLOCK_BYTES and _key_of(header, column) not in self._ahead

    async def read_kinds(self, headers: Sequence[BlockHeader]) -> dict[BlockHeader, int]:
        """Return the result of ``Reader.read_kinds``."""
        return await self._run_in_thread(lambda reader: reader.read_kinds(headers))

    async def read_keyframe(self, seq: int) -> list[bytes] | None:
        """Return the compressed pieces of the state after the window ``seq``; ``None`` if there are none.

        :raises Damaged: the row is damaged.
        """
        return await self._run_in_thread(lambda reader: reader.read_keyframe(seq, STATE))

    async def _run_in_thread[T](self, read: Callable[[Reader], T]) -> T:
        """Call ``read`` in the next thread, round-robin."""
        self._request_count += 1
        thread, reader = self._readers[self._request_count % len(self._readers)]
        return await thread.run(partial(read, reader))
