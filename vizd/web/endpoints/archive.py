"""``/archive/NAME/``: the page and the whole API for the file of an archived incident.

The first request loads the file into memory, where it has endpoints of its own, like a daemon. The request is then
passed on to those. A long incident has several files, its parts, which are at ``/archive/NAME/PART/``.
"""

import re
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, BinaryIO, NamedTuple

from twisted.application.service import Service
from twisted.internet.defer import Deferred, DeferredLock, ensureDeferred, gatherResults, maybeDeferred
from twisted.internet.task import LoopingCall
from twisted.web.server import NOT_DONE_YET, Request

from vizd.archive.catalog import PARTS, Entry, Span
from vizd.archive.service import Archive
from vizd.incident_file.chunks import MAX_FILE_BYTES
from vizd.web.admission import Admission, Refused
from vizd.web.responses import BUSY_RETRY_S
from vizd.web.site import Endpoint, internal_error
from vizd.web.websocket.endpoint import subprotocol_tokens

__all__ = ["PREFIX", "ArchiveEndpoint", "OpenedFiles", "page_path", "part_of", "unreadable"]

PREFIX = "/archive/"
_ANY_PART = "|".join(PARTS).encode()
_PATH = re.compile(
    rb"""
    /*archive/(?P<name>[^/]*)  # ``Root`` accepts any number of slashes at the start.
    (?:/(?P<part>%s)(?=/|$))?  # Only a whole segment is a part.
    (?P<path>.*)
    """
    % _ANY_PART,
    re.DOTALL | re.VERBOSE,
)
_MAX_FILES = 16
"""With more opened files, the least recently used one is closed."""
_MAX_BYTES = 128 * 1024 * 1024
"""The same limit for their size in memory. About six of the largest files fit."""
_IDLE_S = 120
"""A file without requests and WebSockets is closed after one to two times this long."""


def page_path(entry: Entry, part: str) -> str:
    """Return the address of the page that shows a part of an incident, relative to the live page."""
    folder = "" if part == entry.last_part else f"{part}/"
    return f"{PREFIX.lstrip('/')}{entry.name}/{folder}?incident={entry.incident.id}"


def part_of(entry: Entry, wanted: str | None) -> str:
    """Return the part that a request means; without ``wanted``, the newest.

    :raises Refused: 410: the archive does not have that part.
    """
    part = wanted or entry.last_part
    if part is not None and part in entry.parts:
        return part
    text = f"the archive does not have these events of {entry.incident.id}"
    if entry.incident.part_of:
        text += f"; it was merged into {entry.incident.part_of}"
    raise Refused(410, "gone", text)


_Key = tuple[str, Span]
"""The name of an incident and the time span of a part. A part that is saved again with more events gets a new key."""


@dataclass(slots=True)
class _Opened:
    """A file in memory.

    :ivar file: an ``OpenedFile`` of ``vizd.daemon``, which this package must not import.
    :ivar is_used: it has had a request since the last check.
    """

    file: Any
    is_used: bool = True


class OpenedFiles(Service):
    """The files of the archive that are in memory. They are loaded on request, one after the other."""

    name = "opened files"

    def __init__(self, archive: Archive, open_file: Callable[[BinaryIO], Awaitable[Any]], reactor: Any) -> None:
        """:param open_file: returns an ``OpenedFile``; raises ``ValueError`` if nothing of the file can be read."""
        self.archive = archive
        self._open_file = open_file
        # The least recently used file is first.
        self._opened: OrderedDict[_Key, _Opened] = OrderedDict()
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

    def _close(self, key: _Key) -> Deferred[Any]:
        return maybeDeferred(self._opened.pop(key).file.stopService)

    def _close_idle(self) -> None:
        for key, opened in list(self._opened.items()):
            has_websockets = len(opened.file.parts.sessions.clients) > 0
            if not opened.is_used and not has_websockets:
                self._close(key)
            opened.is_used = False

    async def get(self, entry: Entry, part: str) -> Any:
        """Return the ``OpenedFile`` of a part, and close other files if there are too many.

        :raises Refused: 410: the file can't be read; 503: the daemon is stopping.
        """
        key = entry.name, entry.parts[part]
        if key not in self._opened:
            async with self._lock:
                # Another request may have opened it meanwhile.
                if key not in self._opened:
                    self._opened[key] = _Opened(await self._open(entry, part))
        opened = self._opened[key]
        opened.is_used = True
        self._opened.move_to_end(key)
        # The requested file stays, even if it exceeds the limit alone.
        while len(self._opened) > 1 and self._exceeds_limits():
            least_recently_used = next(iter(self._opened))
            self._close(least_recently_used)
        return opened.file

    def _exceeds_limits(self) -> bool:
        memory_bytes = sum(opened.file.loaded.memory_bytes for opened in self._opened.values())
        return len(self._opened) > _MAX_FILES or memory_bytes > _MAX_BYTES

    async def _open(self, entry: Entry, part: str) -> Any:
        directory = self.archive.directory
        try:
            content = await self.archive.on_disk(partial(directory.read_part, entry.name, part, MAX_FILE_BYTES))
            file = await self._open_file(content)
        except (OSError, ValueError) as why:
            raise unreadable(self.archive, entry, part, why) from None
        # If this service has stopped meanwhile, nothing would close the file.
        if not self.running:
            raise Refused(503, "busy", "the daemon stops: try again", BUSY_RETRY_S)
        damage = file.loaded.info.damage
        if damage:
            self.archive.report_error(f"{directory.part_path(entry.name, part)} is damaged: {damage[0]}")
        file.startService()
        return file


def unreadable(archive: Archive, entry: Entry, part: str, why: Exception) -> Refused:
    """Report that a file can't be read, and return the refusal of the request for it."""
    # The full text of an ``OSError`` has the path, which is not for clients.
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
        """Also accept a token among the subprotocols, because the request may be for the file's WebSocket."""
        return super().authorization_values(request) or subprotocol_tokens(request)

    def render(self, request: Request) -> bytes | int:
        target = _parse_target(request)
        page_file = self._page.get(target.path.decode("latin-1"))
        # The files of the page need no token, and no opened file.
        if page_file is not None:
            return page_file.render(request)
        return super().render(request)

    def get(self, request: Request) -> int:
        target = _parse_target(request)
        _, entry = self._files.archive.catalog.find(target.name)
        if entry is None:
            raise Refused(404, "not_found", f"there is no incident {target.name[:128]!r} in the archive")
        part = part_of(entry, target.part)
        ensureDeferred(self._answer(request, entry, part, target.path))
        return NOT_DONE_YET

    async def _answer(self, request: Request, entry: Entry, part: str, path: bytes) -> None:
        """Open the file, and pass the request on to it.

        The file is opened even if the client leaves, since a page asks again after its timeout.
        """
        # This fires when the client disconnects. Nothing may be written after that.
        closed = request.notifyFinish().addErrback(lambda _: None)
        try:
            file = await self._files.get(entry, part)
            if not closed.called:
                file.serve(request, path)
        except Refused as why:
            if not closed.called:
                self.finish_with_refusal(request, why)
        except Exception:
            self.logger.failure("{path} failed", path=request.path)
            if not closed.called:
                self.finish_with_refusal(request, internal_error())


class _Target(NamedTuple):
    """The pieces of ``/archive/NAME/PART/PATH``. The part is optional, and the path starts with a slash."""

    name: str
    part: str | None
    path: bytes


def _parse_target(request: Request) -> _Target:
    match = _PATH.fullmatch(request.path)
    assert match is not None  # noqa: S101 -- it matches all paths below the prefix
    part = match["part"].decode() if match["part"] else None
    return _Target(name=match["name"].decode("latin-1"), part=part, path=match["path"] or b"/")
