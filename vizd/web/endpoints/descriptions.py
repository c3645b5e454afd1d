"""``GET /api/openapi.json`` and ``/api/asyncapi.json``: machine-readable descriptions of the interfaces."""

import json
from collections.abc import Callable
from functools import cached_property
from typing import Any

from twisted.web.server import Request

from vizd.web.admission import Admission
from vizd.web.site import Endpoint

__all__ = ["DescriptionEndpoint"]


class DescriptionEndpoint(Endpoint):
    """Serves one JSON document, which is made when it is first requested."""

    log_source = "descriptions"

    def __init__(self, admission: Admission, build_document: Callable[[], dict[str, Any]]) -> None:
        super().__init__(admission)
        self._build_document = build_document

    @cached_property
    def _body(self) -> bytes:
        return json.dumps(self._build_document(), ensure_ascii=False, separators=(",", ":")).encode()

    def get(self, request: Request) -> bytes:
        """See ``Endpoint``."""
        request.setHeader(b"Content-Type", b"application/json")
        request.setHeader(b"Content-Length", b"%d" % len(self._body))
        return b"" if request.method == b"HEAD" else self._body
