"""The OpenAPI 3.1 document of the HTTP interface.

``python -m vizd.schema.openapi`` prints it.
"""

import json
from typing import Any

from vizd import __version__
from vizd.events.catalogue import TYPES
from vizd.schema.events import event_schemas
from vizd.schema.incidents import INCIDENT_ID
from vizd.schema.responses import response_schemas
from vizd.schema.schema import BOOLEAN, STRING, U32, Schema, array, integer, ref, string_enum

__all__ = ["build_document", "filter_schemas"]

_Operation = dict[str, Any]
_DESCRIPTION = """\
Events and state of a running NoriKV cluster. `/api/asyncapi.json` describes the WebSocket at `/ws/events`.

Every endpoint also answers HEAD and OPTIONS. The answer to other methods is 405, and to other paths 404, both with an
`Error`. Unknown parameters are ignored. If a parameter is given more than once, the last value is used. The answer to a
request whose Origin or Host is not allowed is 403. Later versions may add properties to objects."""

_ERRORS = {
    "400": ("BadRequest", "A parameter is invalid; the message names it and describes valid values."),
    "401": ("Unauthorized", "The token is missing or invalid."),
    "403": ("Forbidden", "The Origin or the Host is not allowed. With UNAUTHENTICATED: see 401."),
    "404": ("NotFound", "There is no such path, or no such incident."),
    "405": ("MethodNotAllowed", "Only GET, HEAD and OPTIONS are supported."),
    "410": ("Gone", "The requested time is too old; the message contains the oldest available time."),
    "429": ("TooManyRequests", "There were too many requests or invalid tokens from this address."),
    "503": ("Unavailable", "Too many requests of this kind are in progress; try again."),
}
_LICENSE = {"name": "MIT", "identifier": "MIT"}
_RETRY_AFTER = {"Retry-After": {"description": "seconds", "schema": integer(1), "required": True}}


def build_document() -> dict[str, Any]:
    """Return the document as JSON values."""
    return {
        "openapi": "3.1.0",
        "info": {"title": "norikv-vizd", "version": __version__, "description": _DESCRIPTION, "license": _LICENSE},
        "servers": [{"url": "/"}],
        "security": [{"token": []}, {}],
        "paths": {path: {"get": operation} for path, operation in _paths().items()},
        "components": {
            "schemas": {**event_schemas(), **response_schemas()},
            "responses": {name: _error_response(status, text) for status, (name, text) in _ERRORS.items()},
            "securitySchemes": {
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "a line of --token-file; not needed if the daemon has no token file",
                }
            },
        },
    }


def filter_schemas() -> dict[str, Schema]:
    """Return the schemas of ``types``, ``nodes`` and ``shards``. A missing or empty filter matches all events."""
    names = [each.name for each in TYPES]
    accepted = dict.fromkeys([*names, *(name.lower() for name in names), *(each.count_name for each in TYPES)])
    return {"types": array(string_enum(list(accepted))), "nodes": array(U32), "shards": array(U32)}


def _paths() -> dict[str, _Operation]:
    limits = filter_schemas()
    types, nodes, shards = (
        _parameter("types", limits["types"], "only events of these types, in upper or lower case"),
        _parameter("nodes", limits["nodes"], "only events about these nodes"),
        _parameter("shards", limits["shards"], "only events of these shards, and events without a shard"),
    )
    begin = _parameter("from", integer(), "milliseconds since the Unix epoch; not after `to`")
    end = _parameter("to", integer(), "milliseconds since the Unix epoch; not part of the range")
    range_ms = [begin, end]
    at = _parameter("at", integer(), "milliseconds since the Unix epoch; a time in the future means now")
    return {
        "/health": _health_operation("health", "Whether the daemon works", "Health", "The tick is more than 5 s late."),
        "/ready": _health_operation("ready", "Whether the daemon accepts connections", "Ready", "See `reasons`."),
        "/api/stats": _json_operation("stats", "Counters of the daemon, its clients and its publishers", "Stats"),
        "/api/history": _history_operation([*range_ms, types, nodes, shards]),
        "/api/state": _json_operation(
            "state", "The newest event of each key, now or at an earlier time", "State",
            [at, types, nodes, shards], ("400", "410", "503"),
        ),
        "/api/cluster": _json_operation(
            "cluster", "The status of each node and the leader of each shard, now or over time", "Cluster",
            [*range_ms, _parameter("after", integer(), "a `change`: return only later changes, and ignore the range")],
            ("400",),
        ),
        "/api/timeline": _json_operation(
            "timeline", "Event counts and measurements in equal time steps", "Timeline",
            [*range_ms,
             _parameter("step_ms", integer(1), "rounded up to a multiple of the resolution that is kept"),
             _parameter("nodes", limits["nodes"], "only these nodes; the counts include all nodes")], ("400",),
        ),
        "/api/coverage": _json_operation("coverage", "When events are missing", "Coverage", range_ms, ("400",)),
        "/api/insight": _json_operation("insight", "Problems in the cluster, open and recently closed", "Insight"),
        "/api/incidents": _json_operation(
            "incidents", "What has happened in the cluster: findings that belong together, and a summary", "Incidents",
            [begin, _parameter("to", integer(), "milliseconds since the Unix epoch"), at,
             _parameter("open", BOOLEAN | {"default": False}, "true: only open incidents")], ("400",),
        ),
        "/api/incidents/{id}/file": _file_operation(),
        "/api/reachability": _json_operation(
            "reachability", "Which nodes can't reach which others", "Reachability", [at], ("400",),
        ),
        "/api/copies": _json_operation("copies", "Which nodes have a copy of each shard", "Copies"),
        "/api/openapi.json": _document_operation("openapi", "This document"),
        "/api/asyncapi.json": _document_operation("asyncapi", "The WebSocket messages as an AsyncAPI 3 document"),
        "/metrics": _operation(
            "metrics", "Metrics for Prometheus",
            {"text/plain": {"schema": STRING}, "application/openmetrics-text": {"schema": STRING}},
        ),
        "/": _operation("page", "The built-in page", {"text/html": {"schema": STRING}}) | {"security": []},
    }  # fmt: skip


def _parameter(name: str, schema: Schema, description: str) -> dict[str, Any]:
    style = {"style": "form", "explode": False} if schema["type"] == "array" else {}
    return {"name": name, "in": "query", "description": description, "schema": schema, **style}


def _operation(
    name: str,
    summary: str,
    content: dict[str, Any],
    parameters: list[dict[str, Any]] | None = None,
    refusals: tuple[str, ...] = (),
) -> _Operation:
    responses: dict[str, Any] = {"200": {"description": summary, "content": content}}
    for status in sorted({"401", "403", "429", *refusals}):
        responses[status] = {"$ref": f"#/components/responses/{_ERRORS[status][0]}"}
    return {"operationId": name, "summary": summary, "parameters": parameters or [], "responses": responses}


def _json_operation(
    name: str,
    summary: str,
    schema: str,
    parameters: list[dict[str, Any]] | None = None,
    refusals: tuple[str, ...] = (),
) -> _Operation:
    return _operation(name, summary, {"application/json": {"schema": ref(schema)}}, parameters, refusals)


def _document_operation(name: str, summary: str) -> _Operation:
    return _operation(name, summary, {"application/json": {"schema": {"type": "object"}}})


def _health_operation(name: str, summary: str, schema: str, failure_description: str) -> _Operation:
    """Describe an endpoint that checks neither a token nor the Host and Origin headers."""
    operation = _json_operation(name, summary, schema)
    content = operation["responses"]["200"]["content"]
    operation["responses"] = {
        "200": {"description": "Yes.", "content": content},
        "429": operation["responses"]["429"],
        "503": {"description": failure_description, "content": content},
    }
    return operation | {"security": []}


def _history_operation(parameters: list[dict[str, Any]]) -> _Operation:
    """Describe ``/api/history``, which has three formats.

    OpenAPI 3.1 cannot describe the items of a sequence, hence ``x-item-schema``.
    """
    limit = _parameter("limit", integer(1), "whole windows with at most this many events, but at least one window")
    content = {
        "application/json": {"schema": ref("History")},
        "application/x-ndjson": {"schema": STRING, "x-item-schema": ref("HistoryItem")},
        "application/msgpack": {"x-item-schema": ref("HistoryItem")},
    }
    return _operation("history", "A part of the log, oldest first", content, [*parameters, limit], ("400", "503"))


def _file_operation() -> _Operation:
    """Describe ``/api/incidents/{id}/file``."""
    name = {"name": "id", "in": "path", "required": True, "description": "the `id` of an incident"}
    return _operation(
        "incidentFile", "The events around an incident, as a file that `vizctl replay` can read",
        {"application/octet-stream": {"schema": STRING}}, [name | {"schema": INCIDENT_ID}], ("404", "410", "503"),
    )  # fmt: skip


def _error_response(status: str, text: str) -> dict[str, Any]:
    response: dict[str, Any] = {"description": text, "content": {"application/json": {"schema": ref("Error")}}}
    if status in ("429", "503"):
        response["headers"] = _RETRY_AFTER
    return response


if __name__ == "__main__":
    print(json.dumps(build_document(), indent=2))  # noqa: T201
