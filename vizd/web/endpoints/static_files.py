"""``GET /``: the built-in page and its files.

All files are read at startup and kept in memory, plain and compressed. ``main.js`` and ``main.css`` contain what they
import. Only these files can be requested: no path of a request reaches the file system.
"""

import gzip
import hashlib
import re
from base64 import b64encode
from pathlib import Path

from twisted.web.server import NOT_DONE_YET, Request

import vizd
from vizd.web.admission import Admission
from vizd.web.endpoints.page_bundle import bundle_modules, bundle_styles
from vizd.web.query import accepts_gzip
from vizd.web.site import Endpoint, header

__all__ = ["STATIC_FOLDER", "FileEndpoint", "page_files"]

STATIC_FOLDER = Path(vizd.__file__).with_name("page")

MEDIA_TYPES = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".png": "image/png",
    ".svg": "image/svg+xml",
}
"""By suffix; other files are not part of the page."""

_BUNDLES = {"main.js": bundle_modules, "main.css": bundle_styles}
_POLICY = (
    b"default-src 'none'; script-src %s; style-src 'self'; connect-src 'self';"
    b" img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
_INLINE_SCRIPT = re.compile(rb"<script>(.*?)</script>", re.DOTALL)


class FileEndpoint(Endpoint):
    """One file, compressed once. It needs no token, because a browser loads the page before the user enters one."""

    log_source = "static_files"
    requires_token = False
    is_public = True

    def __init__(self, admission: Admission, content: bytes, content_type: str) -> None:
        super().__init__(admission)
        self._type = content_type.encode()
        # Inline scripts of the file are allowed by their hashes, and no others.
        hashes = [b64encode(hashlib.sha256(each).digest()) for each in _INLINE_SCRIPT.findall(content)]
        self._policy = _POLICY % b" ".join([b"'self'", *(b"'sha256-%s'" % each for each in hashes)])
        digest = hashlib.sha256(content).hexdigest()[:32]
        # A strong ETag identifies the bytes that are sent, so each encoding has its own.
        self._plain = content, b'"%s"' % digest.encode()
        self._compressed = gzip.compress(content, 9, mtime=0), b'"%s-gzip"' % digest.encode()

    def get(self, request: Request) -> bytes | int:
        is_packed = accepts_gzip(request.requestHeaders.getRawHeaders(b"accept-encoding", []))
        content, etag = self._compressed if is_packed else self._plain
        # The browser revalidates each file, so after an upgrade it does not mix two versions of the page.
        request.setHeader(b"Cache-Control", b"no-cache")
        request.setHeader(b"Content-Security-Policy", self._policy)
        request.responseHeaders.addRawHeader(b"Vary", b"Accept-Encoding")
        request.setHeader(b"ETag", etag)
        known = {each.removeprefix("W/") for each in _split_list(header(request, "if-none-match"))}
        if etag.decode() in known or "*" in known:
            request.setResponseCode(304)
            request.finish()  # A body, even an empty one, would add a wrong Content-Length.
            return NOT_DONE_YET
        request.setHeader(b"Content-Type", self._type)
        request.setHeader(b"Content-Length", b"%d" % len(content))
        if is_packed:
            request.setHeader(b"Content-Encoding", b"gzip")
        return b"" if request.method == b"HEAD" else content


def page_files(admission: Admission, folder: Path = STATIC_FOLDER) -> dict[str, FileEndpoint]:
    """Return the files of the page by URL path: ``/`` is ``index.html``, all others are under ``/static/``.

    :param folder: contains only files of the page.
    """
    files = {}
    for file in sorted(folder.rglob("*")):
        if file.suffix in MEDIA_TYPES and file.is_file():
            name = file.relative_to(folder).as_posix()
            path = "/" if name == "index.html" else f"/static/{name}"
            files[path] = FileEndpoint(admission, _content(file, name), MEDIA_TYPES[file.suffix])
    return files


def _content(file: Path, name: str) -> bytes:
    if name in _BUNDLES:
        return _BUNDLES[name](file).encode()
    return file.read_bytes()


def _split_list(text: str | None) -> list[str]:
    return [each.strip() for each in (text or "").split(",")]
