"""Writes that wait for room, also if another process that shares the pipe or terminal has made it non-blocking.

A running Node.js does that to its output. The flag is not cleared here, because it belongs to that process too.
"""

import io
import os
import select
from typing import Any, TextIO

__all__ = ["waiting_stream", "write_all"]


def write_all(descriptor: int, data: bytes) -> None:
    """Write all of ``data``, however long the reader takes.

    :raises OSError: a write has failed, as when the reader has ended.
    """
    rest = memoryview(data)
    while rest:
        try:
            written_bytes = os.write(descriptor, rest)
        except BlockingIOError:
            select.select([], [descriptor], [])
        else:
            rest = rest[written_bytes:]


class _WaitingFile(io.FileIO):
    def write(self, data: Any, /) -> int:
        write_all(self.fileno(), data)
        return len(data)


def waiting_stream(stream: TextIO) -> TextIO:
    """Return a stream that has the descriptor and the encoding of ``stream``, and writes with ``write_all``."""
    file = _WaitingFile(stream.fileno(), "w", closefd=False)
    # There is no buffer: after a signal, its last flush would wait for a full pipe, and the process would not end.
    return io.TextIOWrapper(file, stream.encoding, stream.errors, write_through=True)
