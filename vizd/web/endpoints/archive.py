"""``/archive/NAME/``: the page and the whole API for the file of an archived incident.

``OpenedFiles`` loads the file into memory, where it has endpoints of its own, like a daemon. The request is then passed
on to those. A long incident has several files, its parts, which are at ``/archive/NAME/PART/``.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from twisted.internet.defer import ensureDeferred
from twisted.web.server import NOT_DONE_YET, Request

from vizd.diagnosis.archive.catalog import PARTS, Entry
from vizd.web.admission import Admission, Refused
from vizd.web.base_endpoint import Endpoint, internal_error
from vizd.web.opened_files import OpenedFiles
from vizd.web.websocket.endpoint import subprotocol_tokens

__all__ = ["PREFIX", "ArchiveEndpoint", "page_path", "select_part"]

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


def page_path(entry: Entry, part: str) -> str:
    """Return the address of the page that shows a part of an incident, relative to the live page."""
    folder = "" if part == entry.last_part else f"{part}/"
    return f"{PREFIX.lstrip('/')}{entry.name}/{folder}?incident={entry.incident.id}"


def select_part(entry: Entry, wanted: str | None) -> str:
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
        part = select_part(entry, target.part)
        ensureDeferred(self._answer(request, entry, part, target.path))
        return NOT_DONE_YET

    async def _answer(self, request: Request, entry: Entry, part: str, path: bytes) -> None:
        """Open the file, and pass the request on to it.

        The file is opened even if the client leaves, since a page asks again after its timeout.
        """
        # This fires when the client disconnects. Nothing may be written after that.
        closed = request.notifyFinish().addErrback(lambda _: None)
        try:
            file = await self._files.open(entry, part)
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
