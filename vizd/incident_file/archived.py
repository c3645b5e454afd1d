"""What the archive does with a file that it has saved. None of it reads the events."""

from contextlib import suppress
from itertools import count
from pathlib import Path

from msgspec.structs import replace

from vizd.incident_file.chunks import (
    Head,
    PackedChunk,
    Writable,
    find_chunks,
    write_chunk,
    write_file_header,
    write_packed_chunk,
)
from vizd.incident_file.stored import Index

__all__ = ["copy_with_account", "read_window_starts"]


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


def copy_with_account(path: Path, copy: Writable, incident_id: str, account: object) -> None:
    """Copy a file, with other notifications about one incident.

    :raises OSError: it can't be read, or the copy can't be written.
    :raises ValueError: it is damaged. A copy would lose what a reader could still recover.
    """
    numbers = count()
    write_file_header(copy)
    with path.open("rb") as file:
        for expected_number, chunk in enumerate(find_chunks(file)):
            if not isinstance(chunk, PackedChunk) or chunk.head.number != expected_number:
                break
            kind = chunk.head.kind
            if kind == "end":
                write_chunk(copy, Head(number=next(numbers), kind="notifications"), [(incident_id, account)])
            is_replaced = kind == "notifications" and dict(chunk.items(tuple[str, object])).keys() == {incident_id}
            if not is_replaced:
                write_packed_chunk(copy, replace(chunk.head, number=next(numbers)), chunk.body)
            if kind == "end":
                return
    raise ValueError("the file is damaged")
