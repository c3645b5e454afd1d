"""Read blocks and keyframes from the database: in the reader threads, with a cache for the reactor."""

import sqlite3
from collections import OrderedDict
from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

import msgspec

from vizd.eventlog.block import Block, BlockHeader, UnpackedEvents
from vizd.eventlog.disk.rows import Damaged, block_of, check_and_decode
from vizd.eventlog.disk.store import Store
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.pages import UnpackedCache
from vizd.events.facet import Facets

__all__ = ["Reader", "READER_THREADS", "BlockCache"]

_BLOCK = {column: f"SELECT rest, {column} FROM blocks WHERE seq = ?" for column in ("whole", "rare")}  # noqa: S608
_decode_pieces = msgspec.msgpack.Decoder(list[bytes]).decode


class Reader:
    """Read blocks and keyframes over one connection. All methods are called in one thread."""

    def __init__(self, connection: sqlite3.Connection, facets: Facets | None = None) -> None:
        """:param facets: may be shared with other threads; at worst, two of them make equal facets."""
        self._connection = connection
        self._facets = Facets() if facets is None else facets

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def read_block(self, head: BlockHeader, column: str) -> tuple[Block, UnpackedEvents] | None:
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


READER_THREADS = 2
"""Threads: as many as a small machine has cores. A block that takes long does not delay all others."""

T = TypeVar("T")


class BlockCache:
    """Read blocks in threads, each with its own connection, and keep the newest ones for a while.

    A reader waits for a block before it requests the next one. So there are never more requests than readers.

    :ivar unpacker: the decompressed events of the blocks.
    """

    def __init__(self, store: Store, threads: Sequence[IWorkerThread]) -> None:
        facets = Facets()
        self._readers = [(thread, Reader(store.connect_to_read(), facets)) for thread in threads]
        self._request_count = 0
        self._kept: OrderedDict[tuple[int, str], Block] = OrderedDict()
        self.unpacker = UnpackedCache()

    def close(self) -> None:
        """Close the connections after all requests are finished."""
        for thread, reader in self._readers:
            thread.stop()
            reader.close()

    async def read_block(self, head: BlockHeader, column: str) -> Block | None:
        """Return the block of ``head``, see ``Reader``."""
        key = head.before.seq, column
        block = self._kept.pop(key, None)
        if block is None:
            found = await self._run_in_thread(lambda reader: reader.read_block(head, column))
            if found is None:
                return None
            block, unpacked = found
            self.unpacker.add(block.all, unpacked)
        self._kept[key] = block
        if len(self._kept) > UnpackedCache.MAX_KEPT:
            self._kept.popitem(last=False)
        return block

    async def read_keyframe(self, seq: int) -> list[bytes] | None:
        """Return the compressed pieces of the state, see ``Reader``."""
        return await self._run_in_thread(lambda reader: reader.read_keyframe(seq, STATE))

    async def _run_in_thread(self, read: Callable[[Reader], T]) -> T:
        self._request_count += 1
        thread, reader = self._readers[self._request_count % len(self._readers)]
        return await thread.run(partial(read, reader))
