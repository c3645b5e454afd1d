"""The endpoints about the daemon itself: health, statistics and metrics."""

from twisted.web.server import Request

from vizd.messages.websocket import FileInfo
from vizd.schema.daemon_stats import CLIENT_SCHEMA, PUBLISHER_FIELDS, STATS, fields_schema
from vizd.schema.messages import schema_of, summary_of
from vizd.schema.openapi import Operation
from vizd.schema.schema import (
    STRING,
    Schema,
    array,
    object_with,
    string_enum,
)
from vizd.web.query import parse_weights
from vizd.web.responses import ApiEndpoint
from vizd.web.site import send_body, send_json

__all__ = ["HealthEndpoint", "MetricsEndpoint", "ReadyEndpoint", "StatsEndpoint"]

_REASONS = {"reasons": array(STRING)}


class _Probe(ApiEndpoint):
    """For health checks, which have no token and may use any host name."""

    log_source = "status_endpoints"
    checks_host_and_origin = requires_token = is_compressed = False


class HealthEndpoint(_Probe):
    operation = Operation(
        "/health",
        "health",
        "Whether the daemon works",
        schemas={
            "Health": object_with({"status": string_enum(("ok", "degraded", "unhealthy")), "version": STRING}, _REASONS)
        },
        requires_token=False,
        failure="The tick is more than 5 s late.",
    )

    def get(self, request: Request) -> bytes:
        return send_json(request, *self.parts.health())


class ReadyEndpoint(_Probe):
    operation = Operation(
        "/ready",
        "ready",
        "Whether the daemon accepts connections",
        schemas={"Ready": object_with({"status": string_enum(("ready", "not ready"))}, _REASONS)},
        requires_token=False,
        failure="See `reasons`.",
    )

    def get(self, request: Request) -> bytes:
        return send_json(request, *self.parts.ready())


def _stats_schema() -> Schema:
    schema = fields_schema(STATS)
    return schema | {"properties": schema["properties"] | {"file": schema_of(FileInfo, summary_of(FileInfo))}}


class StatsEndpoint(ApiEndpoint):
    log_source = "status_endpoints"
    is_compressed = False
    operation = Operation(
        "/api/stats",
        "stats",
        "Counters of the daemon, its clients and its publishers",
        schemas={
            "Stats": _stats_schema(),
            "StatsClient": CLIENT_SCHEMA,
            "StatsPublisher": fields_schema(PUBLISHER_FIELDS),
        },
    )

    def get(self, request: Request) -> bytes:
        file = self.parts.file
        return send_json(request, 200, self.parts.stats() | ({} if file is None else {"file": file.fields()}))


class MetricsEndpoint(ApiEndpoint):
    log_source = "metrics"
    operation = Operation(
        "/metrics",
        "metrics",
        "Metrics for Prometheus",
        content={"text/plain": {"schema": STRING}, "application/openmetrics-text": {"schema": STRING}},
    )

    def get(self, request: Request) -> bytes:
        weights = parse_weights(request.requestHeaders.getRawHeaders(b"Accept", []))
        text = next((weights[each] for each in (b"text/plain", b"text/*", b"*/*") if each in weights), 0.0)
        openmetrics = weights.get(b"application/openmetrics-text", 0.0)
        content_type, body = self.parts.metrics(openmetrics > 0 and openmetrics >= text)
        return send_body(request, content_type.encode(), body)
