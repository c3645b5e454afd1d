"""The endpoints about the daemon itself: health, statistics, metrics, and the descriptions of its interfaces."""

import json
from collections.abc import Callable
from functools import cached_property
from typing import Any

from twisted.web.server import Request

from vizd.web.admission import Admission
from vizd.web.query import parse_weights
from vizd.web.site import Endpoint, send_json

__all__ = ["HealthEndpoint", "StatsEndpoint", "MetricsEndpoint", "DescriptionEndpoint"]


class HealthEndpoint(Endpoint):
    """For health checks, which have no token and may use any host name."""

    log_source = "status_endpoints"
    checks_host_and_origin = requires_token = False

    def __init__(self, admission: Admission, probe: Callable[[], tuple[int, dict[str, Any]]]) -> None:
        """
        :param probe: returns an HTTP status and a body.
        """
        super().__init__(admission)
        self._probe = probe

    def get(self, request: Request) -> bytes:
        """See ``Endpoint``."""
        return send_json(request, *self._probe())


class StatsEndpoint(Endpoint):
    """``GET /api/stats``."""

    log_source = "status_endpoints"

    def __init__(self, admission: Admission, stats: Callable[[], dict[str, Any]]) -> None:
        super().__init__(admission)
        self._stats = stats

    def get(self, request: Request) -> bytes:
        """See ``Endpoint``."""
        return send_json(request, 200, self._stats())


class MetricsEndpoint(Endpoint):
    """See ``docs/reference/metrics.md``."""

    log_source = "metrics"

    def __init__(self, admission: Admission, answer: Callable[[bool], tuple[str, bytes]]) -> None:
        """
        :param answer: returns content type and body in OpenMetrics if its argument is true, else in Prometheus text.
        """
        super().__init__(admission)
        self._answer = answer

    def get(self, request: Request) -> bytes:
        """See ``Endpoint``."""
        weights = parse_weights(request.requestHeaders.getRawHeaders(b"Accept", []))
        text = next((weights[each] for each in (b"text/plain", b"text/*", b"*/*") if each in weights), 0.0)
        openmetrics = weights.get(b"application/openmetrics-text", 0.0)
        content_type, body = self._answer(openmetrics > 0 and openmetrics >= text)
        request.setHeader(b"Content-Type", content_type.encode())
        request.setHeader(b"Content-Length", b"%d" % len(body))
        return b"" if request.method == b"HEAD" else body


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
