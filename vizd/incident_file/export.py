"""The export of an incident from a daemon to a file."""

import os
import secrets
import time
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import aclosing, contextmanager, suppress
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.incident_file.chunks import ChunkFinder, DamagedPart, NotAnIncident, PackedChunk, Writable, find_chunks
from vizd.incident_file.writer import IncidentWriter

__all__ = ["Exported", "export", "download", "read_content", "new_file"]

MAX_STATE_ATTEMPTS = 5
"""The log may delete the oldest window before the state in front of it is requested."""

_encode = msgspec.msgpack.Encoder().encode

Progress = Callable[[int, int], None]


def _ignore(at_ms: int, from_ms: int) -> None:
    """Show no progress."""


@dataclass(frozen=True, slots=True)
class Exported:
    """The content of an exported file.

    :ivar from_ms: start of the first window.
    :ivar to_ms: end of the last window.
    :ivar keys: number of events in the state.
    :ivar gaps: number of parts that the daemon no longer had.
    """

    from_ms: int
    to_ms: int
    windows: int
    events: int
    keys: int
    gaps: int


async def export(
    api: Api,
    file: Writable,
    *,
    from_ms: int | None = None,
    to_ms: int | None = None,
    progress: Progress = _ignore,
) -> Exported:
    """Export the windows that start at or after ``from_ms`` and before ``to_ms``, and the state before them.

    The memory that this needs does not depend on the number of windows.

    :param from_ms: ``None``: from the oldest window.
    :param to_ms: ``None``: until now.
    :param progress: called with the end of the current window and the start of the first one.
    :raises DaemonError: a request failed, or the daemon has no events of this time span.
    :raises OSError: the file cannot be written.
    """
    try:
        return await _receive(api, api.export_file(from_ms=from_ms, to_ms=to_ms), file, progress)
    except DaemonError as why:
        if why.status != HTTPStatus.NOT_FOUND:
            raise
    return await _export_events(api, file, from_ms, to_ms, progress)


async def _export_events(
    api: Api, file: Writable, from_ms: int | None, to_ms: int | None, progress: Progress
) -> Exported:
    """Make the file from the answers of an older daemon, which cannot write it. Such a file has no folds."""
    first_ms, state = await _read_initial_state(api, from_ms, to_ms)
    coverage = await api.coverage(from_ms=first_ms, to_ms=to_ms)
    writer = IncidentWriter(file)
    writer.begin(
        url=api.address.url,
        from_ms=first_ms,
        to_ms=to_ms,
        at_ms=time.time_ns() // 1_000_000,
        state_is_truncated=state["truncated"],
        unknown=state["unknown"],
        coverage=coverage,
    )
    for event in state["events"]:
        writer.add_state(_encode(event))
    last_ms = first_ms
    async with aclosing(api.history(from_ms=first_ms, to_ms=to_ms)) as items:
        async for item in items:
            if "gap" in item:
                writer.add_gap(_encode(item))
            elif "events" in item:
                last_ms = item["window_end"]
                writer.add_window(_encode(item), item["window_start"], last_ms, len(item["events"]))
                progress(last_ms, first_ms)
    writer.end()
    return Exported(first_ms, last_ms, writer.windows, writer.events, len(state["events"]), writer.gaps)


async def _read_initial_state(api: Api, from_ms: int | None, to_ms: int | None) -> tuple[int, dict[str, Any]]:
    """Return the start of the first window, and the state before it.

    A window ends where the next one begins, so there are no events between the state and the first window.
    """
    for tries_left in reversed(range(MAX_STATE_ATTEMPTS)):
        first_ms = await _first_window_ms(api, from_ms, to_ms)
        try:
            return first_ms, await api.state(at_ms=first_ms)
        except DaemonError as why:
            if why.status != HTTPStatus.GONE or not tries_left:
                raise
    raise AssertionError


async def _first_window_ms(api: Api, from_ms: int | None, to_ms: int | None) -> int:
    async with aclosing(api.history(from_ms=from_ms, to_ms=to_ms, limit=1)) as items:
        async for item in items:
            if "window_start" in item:
                return int(item["window_start"])
    raise DaemonError(f"{api.address.url}: the daemon has no events of this time span")


async def download(api: Api, incident_id: str, file: Writable, progress: Progress = _ignore) -> Exported:
    """Write the file of an incident to ``file``, and check that it is complete.

    :raises DaemonError: the request failed, there is no such incident, or the file is not complete.
    :raises OSError: the file cannot be written.
    """
    return await _receive(api, api.incident_file(incident_id), file, progress)


async def _receive(api: Api, pieces: AsyncGenerator[bytes, None], file: Writable, progress: Progress) -> Exported:
    finder, content = ChunkFinder(), _Content()
    async with aclosing(pieces):
        async for piece in pieces:
            try:
                for chunk in finder.feed(piece) if piece else ():
                    content.add(chunk)
            except NotAnIncident as why:
                raise DaemonError(f"{api.address.url}: the answer cannot be read: {why}") from None
            if content.to_ms:
                progress(content.to_ms, content.from_ms)
            file.write(piece)
    if content.exported is None:
        raise DaemonError(f"{api.address.url}: the file is not complete; try again", may_pass=True)
    return content.exported


def read_content(file: BinaryIO) -> Exported | None:
    """Return what an incident file contains; ``None`` if it is damaged or not complete."""
    content = _Content()
    with suppress(NotAnIncident):
        for chunk in find_chunks(file):
            content.add(chunk)
    return content.exported


class _Content:
    """Sums up the chunks of a file.

    :ivar exported: the result after the last chunk; ``None`` before it, and if a chunk is damaged.
    """

    def __init__(self) -> None:
        self.exported: Exported | None = None
        self.from_ms = self.to_ms = self._keys = 0
        self._is_damaged = False

    def add(self, chunk: PackedChunk | DamagedPart) -> None:
        if isinstance(chunk, DamagedPart) or self._is_damaged:
            self._is_damaged = True
            return
        match chunk.head.kind:
            case "header":
                self.from_ms = self.to_ms = chunk.items(dict[str, Any])[0]["from_ms"]
            case "state":
                self._keys += chunk.head.events
            case "index" | "windows":
                self.to_ms = max(self.to_ms, chunk.head.to_ms or 0)
            case "end":
                end = chunk.items(dict[str, int])[0]
                self.exported = Exported(
                    self.from_ms, self.to_ms, end["windows"], end["events"], self._keys, end["gaps"]
                )


@contextmanager
def new_file(path: Path, may_replace: bool = False) -> Iterator[BinaryIO]:
    """Open a new file for writing and reading.

    It is written under a temporary name in the same directory, and renamed when all is on disk.

    After an error the temporary file is deleted. If ``path`` is a symbolic link, the file that it points to is written.

    :raises FileExistsError: the file exists, and ``may_replace`` is false.
    :raises OSError: the file cannot be written, or ``path`` is not a regular file.
    """
    path = path.resolve()
    _check_target(path, may_replace)
    part = path.with_name(f".{path.name}.{secrets.token_hex(4)}.part")
    try:
        with part.open("x+b") as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        _check_target(path, may_replace)
        part.replace(path)
    except BaseException:
        part.unlink(missing_ok=True)
        raise


def _check_target(path: Path, may_replace: bool) -> None:
    if not path.exists():
        return
    if not path.is_file():
        raise OSError(f"{str(path)!r} is not a regular file: use another name")
    if not may_replace:
        raise FileExistsError(f"{str(path)!r} exists: use another name, or --force")
