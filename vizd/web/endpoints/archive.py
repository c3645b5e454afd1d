"""``/archive/NAME/``: the page and the whole API for the file of an archived incident."""

import re
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, BinaryIO

from twisted.application.service import Service
from twisted.internet.defer import Deferred, DeferredLock, ensureDeferred, gatherResults, maybeDeferred
from twisted.internet.task import LoopingCall
from twisted.web.server import NOT_DONE_YET, Request

from vizd.archive.catalog import PARTS, Entry, Span
from vizd.archive.service import Archive
from vizd.incident_file.chunks import MAX_FILE_BYTES
from vizd.web.admission import Admission, Refused
from vizd.web.site import Endpoint
from vizd.web.websocket.protocol import subprotocol_tokens

__all__ = ["PREFIX", "ArchiveEndpoint", "OpenedFiles", "page_path", "part_of", "unreadable"]

PREFIX = "/archive/"
_PATH = re.compile(rb"/+archive/([^/]*)(?:/(%s)(?=/|$))?(.*)" % "|".join(PARTS).encode(), re.DOTALL)
_MAX_FILES, _MAX_BYTES = 16, 128 << 20
"""The opened files, and their size in memory: about six of the largest. Beyond it the least recently used is closed."""
_IDLE_S = 120
"""A file without requests and WebSockets is closed after one to two times this long."""


def page_path(entry: Entry, part: str) -> str:
    """Return the address of the page that shows a part of an incident, relative to the live page."""
    folder = "" if part == entry.last_part else f"{part}/"
    return f"{PREFIX[1:]}{entry.name}/{folder}?incident={entry.incident.id}"


def part_of(entry: Entry, wanted: str | None) -> str:
    """Return the part that a request means; without ``wanted``, the newest.

    :raises Refused: 410: its events are not in the archive.
    """
    part = wanted or entry.last_part
    if part is None or part not in entry.parts:
        merged = entry.incident.part_of and f"; it was merged into {entry.incident.part_of}"
        raise Refused(410, "gone", f"the archive does not have these events of {entry.incident.id}{merged or ''}")
    return part


@dataclass(slots=True)
class _Opened:
    """:ivar file: an ``OpenedFile``. :ivar is_used: it has had a request since the last check."""

    file: Any
    is_used: bool = True


class OpenedFiles(Service):
    """The files of the archive that are in memory. One is opened at a time."""

    name = "opened files"

    def __init__(self, archive: Archive, open_file: Callable[[BinaryIO], Awaitable[Any]], reactor: Any) -> None:
        """:param open_file: returns an ``OpenedFile``; raises ``ValueError`` if nothing of the file can be read."""
        self.archive = archive
        self._open_file = open_file
        self._opened: OrderedDict[tuple[str, Span], _Opened] = OrderedDict()
        self._lock = DeferredLock()
        self._checks = LoopingCall(self._close_idle)
        self._checks.clock = reactor

    def startService(self) -> None:
        super().startService()
        self._checks.start(_IDLE_S, now=False)

    def stopService(self) -> Deferred[Any]:
        super().stopService()
        self._checks.stop()
        return gatherResults([self._close(key) for key in list(self._opened)])

    def _close(self, key: tuple[str, Span]) -> Deferred[Any]:
        return maybeDeferred(self._opened.pop(key).file.stopService)

    def _close_idle(self) -> None:
        for key, opened in list(self._opened.items()):
            if not (opened.is_used or len(opened.file.parts.sessions.clients)):
                self._close(key)
            opened.is_used = False

    async def get(self, entry: Entry, part: str) -> Any:
        """Return an ``OpenedFile``.

        :raises Refused: the file can't be read.
        """
        key = entry.name, entry.parts[part]
        if key not in self._opened:
            await self._lock.acquire()
            try:
                if key not in self._opened:
                    self._opened[key] = _Opened(await self._open(entry, part))
            finally:
                self._lock.release()
        opened = self._opened[key]
        opened.is_used = True
        self._opened.move_to_end(key)
        while len(self._opened) > 1 and (
            len(self._opened) > _MAX_FILES
            or sum(each.file.loaded.memory_bytes for each in self._opened.values()) > _MAX_BYTES
        ):
            self._close(next(iter(self._opened)))
        return opened.file

    async def _open(self, entry: Entry, part: str) -> Any:
        directory = self.archive.directory
        try:
            content = await self.archive.on_disk(partial(directory.read_part, entry.name, part, MAX_FILE_BYTES))
            file = await self._open_file(content)
        except (OSError, ValueError) as why:
            raise unreadable(self.archive, entry, part, why) from None
        if not self.running:
            raise Refused(503, "busy", "the daemon stops: try again", 1)
        if damage := file.loaded.info.damage:
            self.archive.report_error(f"{directory.part_path(entry.name, part)} is damaged: {damage[0]}")
        file.startService()
        return file


def unreadable(archive: Archive, entry: Entry, part: str, why: Exception) -> Refused:
    """Report that a file can't be read, and return the refusal of the request for it."""
    reason = getattr(why, "strerror", None) or why
    archive.report_error(f"{archive.directory.part_path(entry.name, part)} can't be read: {reason}")
    return Refused(410, "gone", f"the archived events of {entry.incident.id} can't be read: {reason}")


class ArchiveEndpoint(Endpoint):
    """All paths below ``PREFIX``. A file is opened only for a request that passes the access rules."""

    log_source = "archive"

    def __init__(self, admission: Admission, files: OpenedFiles, page: Mapping[str, Endpoint]) -> None:
        """:param page: the files of the page by path. They are the same for every name."""
        super().__init__(admission)
        self._files = files
        self._page = page

    def authorization_values(self, request: Request) -> list[str]:
        return super().authorization_values(request) or subprotocol_tokens(request)

    def render(self, request: Request) -> bytes | int:
        file = self._page.get(_split(request)[2].decode("latin-1"))
        return super().render(request) if file is None else file.render(request)

    def get(self, request: Request) -> int:
        name, wanted, path = _split(request)
        _, entry = self._files.archive.catalog.find(name)
        if entry is None:
            raise Refused(404, "not_found", f"there is no incident {name[:128]!r} in the archive")
        ensureDeferred(self._answer(request, entry, part_of(entry, wanted), path))
        return NOT_DONE_YET

    async def _answer(self, request: Request, entry: Entry, part: str, path: bytes) -> None:
        """The file is opened even if the client leaves, since a page asks again after its timeout."""
        closed = request.notifyFinish().addErrback(lambda _: None)
        try:
            file = await self._files.get(entry, part)
            if not closed.called:
                file.serve(request, path)
            return
        except Refused as why:
            refusal = why
        except Exception:
            self.logger.failure("{path} failed", path=request.path)
            refusal = Refused(500, "internal", "error in the daemon: its log has the details")
        if not closed.called:
            request.write(self._send_refusal(request, refusal))
            request.finish()


def _split(request: Request) -> tuple[str, str | None, bytes]:
    """Return the name, the part, and the path below them."""
    found = _PATH.fullmatch(request.path)
    assert found is not None  # noqa: S101
    part = found[2].decode() if found[2] else None
    return found[1].decode("latin-1"), part, found[3] or b"/"
