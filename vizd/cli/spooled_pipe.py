"""Writes a download to a pipe without waiting for its reader.

The daemon closes a connection from which nothing is read for a minute, and an incident file can't be resumed.
"""

import asyncio
import os
import select
import tempfile
from contextlib import suppress
from typing import BinaryIO

from vizd.util.waiting_write import write_all

__all__ = ["SpooledPipe"]


class SpooledPipe:
    """Keeps what the reader has not taken yet in a temporary file, which is at most as large as the download."""

    def __init__(self, pipe: BinaryIO) -> None:
        self._pipe = pipe
        self._spool: BinaryIO | None = None
        self._sent_bytes = 0
        """How much of the spool is in the pipe already."""

    def write(self, data: bytes) -> None:
        """Append to the spool, and send as much as the pipe takes at once."""
        spooled_bytes = 0
        with suppress(OSError):
            self._spool = self._spool or tempfile.TemporaryFile(buffering=0)  # noqa: SIM115 -- see ``_send_piece``
            spooled_bytes = self._spool.write(data)
        # If the disk is full or read-only, as in a container, the download has to wait for the reader.
        unspooled = data[spooled_bytes:]
        while self._spool and (unspooled or self._has_room()):
            self._send_piece(self._spool)
        write_all(self._pipe.fileno(), unspooled)

    async def drain(self) -> None:
        """Send the rest, however long the reader takes."""
        while self._spool:
            self._send_piece(self._spool)
            await asyncio.sleep(0)  # Lets Ctrl-C cancel the task.

    def _has_room(self) -> bool:
        """Return whether the pipe takes ``PIPE_BUF`` bytes without blocking."""
        _, writable, _ = select.select([], [self._pipe], [], 0)
        return bool(writable)

    def _send_piece(self, spool: BinaryIO) -> None:
        """Send the next bytes of the spool, and delete it after the last ones."""
        piece = os.pread(spool.fileno(), select.PIPE_BUF, self._sent_bytes)
        write_all(self._pipe.fileno(), piece)
        self._sent_bytes += len(piece)
        if self._sent_bytes == spool.tell():
            spool.close()
            self._spool = None
            self._sent_bytes = 0
