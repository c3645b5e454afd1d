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
from typing import NamedTuple

from twisted.web.server import NOT_DONE_YET, Request

import vizd
from vizd.schema.openapi import Access
from vizd.web.admission import Admission, Refused
from vizd.web.base_endpoint import Endpoint, send_body
from vizd.web.request_headers import accepts_gzip, header, is_websocket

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
"""The media type for each suffix. Files with other suffixes are not served."""

_POLICY = (
    b"default-src 'none'; script-src %s; style-src 'self'; connect-src 'self';"
    b" img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
"""The Content-Security-Policy of the page: it loads only from the daemon. ``%s`` stands for the sources of scripts."""
_INLINE_SCRIPT = re.compile(rb"<script>(.*?)</script>", re.DOTALL)


class Variant(NamedTuple):
    """A file in one content encoding."""

    content: bytes
    etag: bytes


@dataclass(frozen=True, slots=True)
class PageFile:
    """A file as it is sent.

    :ivar policy: the Content-Security-Policy.
    :ivar compressed: the variant with gzip.
    """

    media_type: bytes
    policy: bytes
    plain: Variant
    compressed: Variant


class FileEndpoint(Endpoint):
    """One file. It needs no token, because a browser loads the page before the user enters one."""

    log_source = "static_files"

    def __init__(self, admission: Admission, file: PageFile) -> None:
        super().__init__(admission, Access.PUBLIC)
        self._file = file

    def get(self, request: Request) -> bytes | int:
        if is_websocket(request):
            raise Refused(400, "upgrade", "this is the page, not the WebSocket: connect to /ws/events")
        is_compressed = accepts_gzip(request.requestHeaders.getRawHeaders(b"accept-encoding", []))
        content, etag = self._file.compressed if is_compressed else self._file.plain
        # The browser revalidates each file, so after an upgrade it does not mix two versions of the page.
        request.setHeader(b"Cache-Control", b"no-cache")
        request.setHeader(b"Content-Security-Policy", self._file.policy)
        request.responseHeaders.addRawHeader(b"Vary", b"Accept-Encoding")
        request.setHeader(b"ETag", etag)
        if _is_cached(request, etag):
            request.setResponseCode(304)
            # A body, even an empty one, would add a wrong Content-Length.
            request.finish()
            return NOT_DONE_YET
        if is_compressed:
            request.setHeader(b"Content-Encoding", b"gzip")
        return send_body(request, self._file.media_type, content)


def _is_cached(request: Request, etag: bytes) -> bool:
    """Return whether the client has the file with this ETag already."""
    entries = (header(request, "if-none-match") or "").split(",")
    # This header is compared weakly (RFC 9110, 13.1.2).
    cached_etags = {entry.strip().removeprefix("W/") for entry in entries}
    return etag.decode() in cached_etags or "*" in cached_etags


def page_files(admission: Admission, folder: Path | None = None) -> dict[str, FileEndpoint]:
    """Return the files of the page by URL path: ``/`` is ``index.html``, all others are under ``/static/``.

    :param folder: the page to serve instead of the built-in one.
    """
    files = _read_folder(folder) if folder else built_in_page()
    return {path: FileEndpoint(admission, file) for path, file in files.items()}


@cache
def built_in_page() -> Mapping[str, PageFile]:
    """Return the files of the built-in page by URL path.

    They are cached, because compressing is slow, and each opened file of the archive serves them again.
    """
    return _read_folder(STATIC_FOLDER)


def _read_folder(folder: Path) -> dict[str, PageFile]:
    files = {}
    for file in sorted(folder.rglob("*")):
        if file.suffix in MEDIA_TYPES and file.is_file():
            name = file.relative_to(folder).as_posix()
            path = "/" if name == "index.html" else f"/static/{name}"
            files[path] = _read_file(file)
    return files


def _read_file(file: Path) -> PageFile:
    content = file.read_bytes()
    # Without a time in its header, the same content always gives the same bytes, as the ETag promises.
    compressed = gzip.compress(content, compresslevel=9, mtime=0)
    # A strong ETag identifies the bytes that are sent, so each encoding has its own.
    digest = hashlib.sha256(content).hexdigest()[:32].encode()
    return PageFile(
        media_type=MEDIA_TYPES[file.suffix].encode(),
        policy=_policy_for(content),
        plain=Variant(content, b'"%s"' % digest),
        compressed=Variant(compressed, b'"%s-gzip"' % digest),
    )


def _policy_for(content: bytes) -> bytes:
    """Return a Content-Security-Policy that allows the inline scripts of a file by their hashes, and no others."""
    script_sources = [b"'self'"]
    for script in _INLINE_SCRIPT.findall(content):
        script_hash = b64encode(hashlib.sha256(script).digest())
        script_sources.append(b"'sha256-%s'" % script_hash)
    return _POLICY % b" ".join(script_sources)
