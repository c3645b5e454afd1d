"""``GET /``: the built-in page and its files.

All files are read at startup and kept in memory, plain and compressed. Only these files can be requested: no path of a
request reaches the file system. A browser loads ``main.min.js`` and ``main.min.css``, which ``tools/generate.py`` makes
from the other scripts and styles.
"""

import gzip
import hashlib
import re
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from twisted.web.server import NOT_DONE_YET, Request

import vizd
from vizd.web.admission import Admission
from vizd.web.query import accepts_gzip
from vizd.web.site import Endpoint, header, send_body

__all__ = ["STATIC_FOLDER", "FileEndpoint", "PageFile", "built_in_page", "page_files"]

STATIC_FOLDER = Path(vizd.__file__).with_name("page")

MEDIA_TYPES = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".map": "application/json",
    ".png": "image/png",
    ".svg": "image/svg+xml",
}
"""By suffix; other files are not part of the page."""

_POLICY = (
    b"default-src 'none'; script-src %s; style-src 'self'; connect-src 'self';"
    b" img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
_INLINE_SCRIPT = re.compile(rb"<script>(.*?)</script>", re.DOTALL)


@dataclass(frozen=True, slots=True)
class PageFile:
    """A file as it is sent.

    :ivar plain: the content and its ETag. :ivar compressed: the same with gzip.
    :ivar policy: the Content-Security-Policy.
    """

    media_type: bytes
    policy: bytes
    plain: tuple[bytes, bytes]
    compressed: tuple[bytes, bytes]


class FileEndpoint(Endpoint):
    """One file. It needs no token, because a browser loads the page before the user enters one."""

    log_source = "static_files"
    requires_token = False
    is_public = True

    def __init__(self, admission: Admission, file: PageFile) -> None:
        super().__init__(admission)
        self._file = file

    def get(self, request: Request) -> bytes | int:
        is_packed = accepts_gzip(request.requestHeaders.getRawHeaders(b"accept-encoding", []))
        content, etag = self._file.compressed if is_packed else self._file.plain
        # The browser revalidates each file, so after an upgrade it does not mix two versions of the page.
        request.setHeader(b"Cache-Control", b"no-cache")
        request.setHeader(b"Content-Security-Policy", self._file.policy)
        request.responseHeaders.addRawHeader(b"Vary", b"Accept-Encoding")
        request.setHeader(b"ETag", etag)
        known = {each.removeprefix("W/") for each in _split_list(header(request, "if-none-match"))}
        if etag.decode() in known or "*" in known:
            request.setResponseCode(304)
            request.finish()  # A body, even an empty one, would add a wrong Content-Length.
            return NOT_DONE_YET
        if is_packed:
            request.setHeader(b"Content-Encoding", b"gzip")
        return send_body(request, self._file.media_type, content)


def page_files(admission: Admission, folder: Path | None = None) -> dict[str, FileEndpoint]:
    """Return the files of the page by URL path: ``/`` is ``index.html``, all others are under ``/static/``.

    :param folder: contains only files of a page; by default, the built-in page is used.
    """
    files = _read_folder(folder) if folder else built_in_page()
    return {path: FileEndpoint(admission, file) for path, file in files.items()}


@cache
def built_in_page() -> Mapping[str, PageFile]:
    """Return its files by URL path. Compressing takes long, so all roots of a process share them."""
    return _read_folder(STATIC_FOLDER)


def _read_folder(folder: Path) -> dict[str, PageFile]:
    files = {}
    for file in sorted(folder.rglob("*")):
        if file.suffix in MEDIA_TYPES and file.is_file():
            name = file.relative_to(folder).as_posix()
            files["/" if name == "index.html" else f"/static/{name}"] = _read(file)
    return files


def _read(file: Path) -> PageFile:
    content = file.read_bytes()
    # Inline scripts of the file are allowed by their hashes, and no others.
    hashes = [b64encode(hashlib.sha256(each).digest()) for each in _INLINE_SCRIPT.findall(content)]
    # A strong ETag identifies the bytes that are sent, so each encoding has its own.
    digest = hashlib.sha256(content).hexdigest()[:32].encode()
    return PageFile(
        media_type=MEDIA_TYPES[file.suffix].encode(),
        policy=_POLICY % b" ".join([b"'self'", *(b"'sha256-%s'" % each for each in hashes)]),
        plain=(content, b'"%s"' % digest),
        compressed=(gzip.compress(content, 9, mtime=0), b'"%s-gzip"' % digest),
    )


def _split_list(text: str | None) -> list[str]:
    return [each.strip() for each in (text or "").split(",")]
