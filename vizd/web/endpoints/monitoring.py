"""The endpoints about the daemon itself: health, statistics and metrics."""

from twisted.web.server import Request

from vizd.messages.daemon import Health, Ready, Stats, StatsClient, StatsPublisher
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Access, Operation
from vizd.schema.schema import STRING
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import send_body, send_json
from vizd.web.parts import DaemonParts
from vizd.web.request_headers import parse_weights

__all__ = ["HealthEndpoint", "MetricsEndpoint", "ReadyEndpoint", "StatsEndpoint"]


class _StatusEndpoint(ApiEndpoint[DaemonParts]):
    """An endpoint that answers with the status of the daemon, in JSON."""

    log_source = "status_endpoints"
    is_compressed = False


class HealthEndpoint(_StatusEndpoint):
    """The liveness probe. A degraded daemon still answers with 200, so that it is not restarted."""

    is_costly = False
    operation = Operation(
        path="/health",
        name="health",
        summary="Whether the daemon works",
        schemas=named_schemas(Health),
        access=Access.UNCHECKED,
        fails_when="The tick is more than 5 s late.",
    )

    def get(self, request: Request) -> bytes:
        status, body = self.parts.health()
        return send_json(request, status, body)


class ReadyEndpoint(_StatusEndpoint):
    """The readiness probe: whether a load balancer should send nodes and clients to this daemon."""

    is_costly = False
    operation = Operation(
        path="/ready",
        name="ready",
        summary="Whether the daemon accepts connections",
        schemas=named_schemas(Ready),
        access=Access.UNCHECKED,
        fails_when="A port is not open, events cannot be stored, or the daemon is shutting down.",
    )

    def get(self, request: Request) -> bytes:
        status, body = self.parts.ready()
        return send_json(request, status, body)


class StatsEndpoint(_StatusEndpoint):
    """Sends the counters of the daemon."""

    is_costly = False
    operation = Operation(
        path="/api/stats",
        name="stats",
        summary="Counters of the daemon, its clients and its publishers",
        schemas=named_schemas(Stats, StatsClient, StatsPublisher),
    )

    def get(self, request: Request) -> bytes:
        stats = self.parts.stats()
        if self.parts.file is not None:
            stats["file"] = self.parts.file.fields()
        return send_json(request, 200, stats)


class MetricsEndpoint(ApiEndpoint[DaemonParts]):
    """Sends the metrics of ``docs/reference/metrics.md``, as Prometheus text or as OpenMetrics."""

    is_costly = False
    log_source = "metrics"
    operation = Operation(
        path="/metrics",
        name="metrics",
        summary="Metrics for Prometheus",
        content={"text/plain": {"schema": STRING}, "application/openmetrics-text": {"schema": STRING}},
    )

    def get(self, request: Request) -> bytes:
        content_type, body = self.parts.metrics(_prefers_openmetrics(request))
        return send_body(request, content_type.encode(), body)


def _prefers_openmetrics(request: Request) -> bool:
    """Return whether the client names OpenMetrics, with at least the weight of Prometheus text."""
    weights = parse_weights(request.requestHeaders.getRawHeaders(b"Accept", []))
    openmetrics_weight = weights.get(b"application/openmetrics-text", 0.0)
    # The weight of Prometheus text is that of the most specific entry that matches it.
    text_weights = (weights[name] for name in (b"text/plain", b"text/*", b"*/*") if name in weights)
    text_weight = next(text_weights, 0.0)
    return openmetrics_weight > 0 and openmetrics_weight >= text_weight
