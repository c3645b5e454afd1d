"""``GET /metrics``: metrics for Prometheus."""

from collections.abc import Callable

from twisted.web.server import Request

from vizd.web.accept_header import parse_weights
from vizd.web.admission import Admission
from vizd.web.site import Endpoint

__all__ = ["MetricsEndpoint"]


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
