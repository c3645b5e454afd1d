"""Keeps the files of the archive in memory while somebody looks at them.

A file is opened by the first request for it. It is closed when it is idle, or to make room for another one.
"""

from collections import OrderedDict
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, BinaryIO, Protocol

from twisted.application.internet import TimerService
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.interfaces import IReactorTime
from twisted.web.server import Request

from vizd.diagnosis.archive.catalog import Entry, FileSpan
from vizd.diagnosis.archive.directory import describe_error
from vizd.diagnosis.archive.service import Archive
from vizd.incident_file.chunks import MAX_FILE_BYTES
from vizd.web.admission import Refused
from vizd.web.api_endpoint import BUSY_RETRY_S
from vizd.web.lock import IterativeLock

__all__ = ["OpenedFiles", "ServedFile", "report_unreadable"]

_MAX_FILES = 16
"""With more opened files, the least recently used one is closed."""
_MAX_BYTES = 128 * 1024 * 1024
"""The same limit for their size in memory. About six of the largest files that the archive writes fit."""
_IDLE_S = 120
"""The time between two checks. A check closes the files that have no WebSocket, and no request since the last one."""


class ServedFile(Protocol):
    """An incident file in memory, with endpoints of its own. ``vizd.daemon.opened_file`` implements it."""

    @property
    def memory_bytes(self) -> int:
        """Its estimated size."""

    @property
    def damage(self) -> Sequence[str]:
        """A description of each part that could not be read."""

    @property
    def has_websockets(self) -> bool:
        """Whether a WebSocket client is connected to it."""

    def serve(self, request: Request, path: bytes) -> None:
        """Answer a request with the file's endpoint at ``path``."""

    def startService(self) -> None:
        """Start the timers that its WebSockets need."""

    def stopService(self) -> Deferred[Any]:
        """Close its WebSockets, and stop."""


_Key = tuple[str, FileSpan, tuple[str, ...]]
"""The name of an incident, the span of a part, and the results of its notifications. A new version has a new key."""


@dataclass(slots=True)
class _Opened:
    """An opened file, and whether it has had a request since the last check for idle files."""

    file: ServedFile
    is_used: bool = True


class OpenedFiles(TimerService):
    """The files of the archive that are in memory. They are loaded on request, one after the other."""

    name = "opened files"

    def __init__(
        self, archive: Archive, open_file: Callable[[BinaryIO], Awaitable[ServedFile]], reactor: IReactorTime
    ) -> None:
        """:param open_file: loads a file; raises ``ValueError`` if nothing of it can be read."""
        super().__init__(_IDLE_S, self._close_idle)
        self.clock = reactor
        self.archive = archive
        self._open_file = open_file
        # The least recently used file is first.
        self._opened: OrderedDict[_Key, _Opened] = OrderedDict()
        self._lock = IterativeLock()

    def stopService(self) -> Deferred[Any]:
        super().stopService()
        return gatherResults([self._close(key) for key in list(self._opened)])

    def _close(self, key: _Key) -> Deferred[Any]:
        return self._opened.pop(key).file.stopService()

    def _close_idle(self) -> None:
        for key, opened in list(self._opened.items()):
            if not opened.is_used and not opened.file.has_websockets:
                self._close(key)
            opened.is_used = False

    async def open(self, entry: Entry, part: str) -> ServedFile:
        """Return the file of a part of an incident. Load it if necessary, and close others if there are too many.

        :raises Refused: 410: the file can't be read; 503: the daemon is stopping.
        """
        items = entry.notifications.items if entry.notifications and part == entry.last_part else ()
        key = entry.name, entry.parts[part], tuple(item["result"] for item in items)
        if key in self._opened:
            return self._use(key)
        async with self._lock:
            # Another request may have opened it meanwhile.
            if key not in self._opened:
                self._opened[key] = _Opened(await self._load(entry, part))
            # Before the release runs the next request, which would otherwise close this file to keep the limits.
            return self._use(key)

    def _use(self, key: _Key) -> ServedFile:
        """Return an opened file and mark it as used. Close others if there are too many."""
        opened = self._opened[key]
        opened.is_used = True
        self._opened.move_to_end(key)
        # The requested file stays, even if it exceeds the limit alone.
        while len(self._opened) > 1 and self._exceeds_limits():
            least_recently_used = next(iter(self._opened))
            self._close(least_recently_used)
        return opened.file

    def _exceeds_limits(self) -> bool:
        memory_bytes = sum(opened.file.memory_bytes for opened in self._opened.values())
        return len(self._opened) > _MAX_FILES or memory_bytes > _MAX_BYTES

    async def _load(self, entry: Entry, part: str) -> ServedFile:
        directory = self.archive.disk.directory
        try:
            content = await self.archive.disk.read(partial(directory.read_part, entry.name, part, MAX_FILE_BYTES))
            file = await self._open_file(content)
        except (OSError, ValueError) as why:
            raise report_unreadable(self.archive, entry, part, why) from None
        # If this service has stopped meanwhile, nothing would close the file.
        if not self.running:
            raise Refused(503, "busy", "the daemon stops: try again", BUSY_RETRY_S)
        if file.damage:
            self.archive.disk.report_error(f"{directory.part_path(entry.name, part)} is damaged: {file.damage[0]}")
        file.startService()
        return file


def report_unreadable(archive: Archive, entry: Entry, part: str, why: Exception) -> Refused:
    """Report that a file can't be read, and return the refusal of the request for it."""
    # The full text of an ``OSError`` has the path, which is not for clients.
    reason = describe_error(why)
    archive.disk.report_error(f"{archive.disk.directory.part_path(entry.name, part)} can't be read: {reason}")
    return Refused(410, "gone", f"the archived events of {entry.incident.id} can't be read: {reason}")
