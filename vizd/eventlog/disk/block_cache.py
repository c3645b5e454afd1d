"""Read blocks and keyframes from the database, for readers that wait for them."""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from vizd.eventlog.block import Block
from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.disk.reader import Reader
from vizd.eventlog.disk.store import Store
from vizd.eventlog.disk.worker_thread import IWorkerThread
from vizd.eventlog.multipart_keyframe import STATE
from vizd.eventlog.sealed_window import UnpackedCache

__all__ = ["READER_THREADS", "BlockCache"]

READER_THREADS = 2
"""Threads: as many as a small machine has cores. A block that takes long does not delay all others."""

T = TypeVar("T")


class BlockCache:
    """Read blocks in threads, each with its own connection, and keep the newest ones for a while.

    A reader waits for a block before it requests the next one. So there are never more requests than readers.

    :ivar unpacker: the decompressed events of the blocks.
    """

    def __init__(self, store: Store, threads: Sequence[IWorkerThread]) -> None:
        self._readers = [(thread, Reader(store.connect_to_read())) for thread in threads]
        self._request_count = 0
        self._kept: OrderedDict[tuple[int, str], Block] = OrderedDict()
        self.unpacker = UnpackedCache()

    def close(self) -> None:
        """Close the connections after all requests are finished."""
        for thread, reader in self._readers:
            thread.stop()
            reader.close()

    async def read_block(self, head: BlockHead, column: str) -> Block | None:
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
