"""Finds out which windows an incident file has, without reading their events."""

from contextlib import suppress
from pathlib import Path

from vizd.incident_file.chunks import PackedChunk, find_chunks
from vizd.incident_file.stored import Index

__all__ = ["read_window_starts"]


def read_window_starts(path: Path) -> set[int]:
    """Return when each window starts, in milliseconds. Of a missing or damaged file, return what can be read.

    :raises OSError: the file can't be read, so its windows are not known.
    """
    starts_ms: set[int] = set()
    with suppress(FileNotFoundError, ValueError), path.open("rb") as file:
        for chunk in find_chunks(file):
            if isinstance(chunk, PackedChunk) and chunk.head.kind == "index":
                for index in chunk.items(Index):
                    starts_ms.update(index.starts)
    return starts_ms
