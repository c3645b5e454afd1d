"""Reads blocks and keyframes from the database.

``Reader`` does the blocking work on one connection. ``BlockCache`` is what the reactor calls: it runs readers in their
own threads, and keeps the blocks that were read last.
"""

import sqlite3
from collections import OrderedDict
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple, TypeVar

import msgspec

from vizd.eventlog.block import Block, BlockHeader, UnpackedEvents
from vizd.eventlog.disk.errors import SQLITE_ERRORS
from vizd.eventlog.disk.rows import Damaged, EventsColumn, check_and_decode, decode_block
from vizd.eventlog.disk.store import Store
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.pages import UnpackedCache
from vizd.events.facet import Facets

__all__ = ["READER_THREADS", "BlockCache", "LoadedBlock", "Reader"]

READER_THREADS = 2
"""As many as a small machine has cores. With more than one, a block that takes long does not delay all other reads."""

_SELECT_BLOCK = {
    "whole": "SELECT rest, whole FROM blocks WHERE seq = ?",
    "rare": "SELECT rest, rare FROM blocks WHERE seq = ?",
}
_decode_pieces = msgspec.msgpack.Decoder(list[bytes]).decode

T = TypeVar("T")


class LoadedBlock(NamedTuple):
    """A block from the database, and its decompressed events."""

    block: Block
    unpacked: UnpackedEvents


class Reader:
    """Reads blocks and keyframes over one connection. Only one thread at a time may use it.

    Any error of SQLite is raised as ``Damaged``, also an I/O error. It affects only that read, and causes no repair.
    """

    def __init__(self, connection: sqlite3.Connection, facets: Facets | None = None) -> None:
        """:param facets: may be shared between threads without a lock: at worst, two of them create the same facet."""
        self._connection = connection
        self._facets = Facets() if facets is None else facets

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def read_block(self, header: BlockHeader, column: EventsColumn) -> LoadedBlock | None:
        """Return the block of ``header`` with the events of ``column``; ``None`` if its row has been deleted.

        :raises Damaged: the row is damaged.
        """
        row = self._fetch_row(_SELECT_BLOCK[column], header.before.seq + 1)
        if row is None:
            return None
        rest, events = row
        block = decode_block(header, rest, events, column, self._facets)
        unpacked = block.events.unpack()
        unpacked.unpack_all()
        return LoadedBlock(block, unpacked)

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
        facets = Facets()
        self._readers = [(thread, Reader(store.connect_to_read(), facets)) for thread in threads]
        self._request_count = 0
        self._blocks: OrderedDict[tuple[int, EventsColumn], Block] = OrderedDict()
        self.unpacker = UnpackedCache()

    def close(self) -> None:
        """Close the connections after all requests are finished."""
        for thread, reader in self._readers:
            thread.stop()
            reader.close()

    async def read_block(self, header: BlockHeader, column: EventsColumn) -> Block | None:
        """Return the block of ``header`` with the events of ``column``; ``None`` if its row has been deleted.

        :raises Damaged: the row is damaged.
        """
        key = (header.before.seq, column)
        # A block that is found is put back at the end, so the least recently used one is dropped.
        block = self._blocks.pop(key, None)
        if block is None:
            loaded = await self._run_in_thread(lambda reader: reader.read_block(header, column))
            if loaded is None:
                return None
            block = loaded.block
            self.unpacker.add(block.events, loaded.unpacked)
        self._blocks[key] = block
        if len(self._blocks) > UnpackedCache.MAX_KEPT:
            self._blocks.popitem(last=False)
        return block

    async def read_keyframe(self, seq: int) -> list[bytes] | None:
        """Return the compressed pieces of the state after the window ``seq``; ``None`` if there are none.

        :raises Damaged: the row is damaged.
        """
        return await self._run_in_thread(lambda reader: reader.read_keyframe(seq, STATE))

    async def _run_in_thread(self, read: Callable[[Reader], T]) -> T:
        """Call ``read`` in the next thread, round-robin."""
        self._request_count += 1
        thread, reader = self._readers[self._request_count % len(self._readers)]
        return await thread.run(partial(read, reader))
