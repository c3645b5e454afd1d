"""The AsyncAPI 3.0 document of the WebSocket interface.

``python -m vizd.schema.asyncapi`` prints it.
"""

import json
from typing import Any

from vizd import __version__
from vizd.schema.events import event_schemas
from vizd.schema.messages import CLIENT_EXAMPLES, SERVER_EXAMPLES, client_schemas, server_schemas
from vizd.schema.openapi import filter_schemas
from vizd.schema.schema import BOOLEAN, STRING, Schema, integer, object_with, string_enum, with_description
from vizd.stream.budget.byte_budget import MAX_KBPS, MIN_KBPS
from vizd.stream.live import MAX_INTERVAL_MS

__all__ = ["SERVER_MESSAGE_SUMMARIES", "build_document"]

_DESCRIPTION = """\
The daemon sends the events of a NoriKV cluster to its clients, and clients can send requests. Messages are JSON in text
frames with `json=true`, else MessagePack in binary frames, with the same keys and values. A client can send either
encoding. Clients must ignore unknown types and keys, because newer daemons may send more of them.

If the daemon has a token file, the opening request needs a token: in the header `Authorization: Bearer T` or, from a
browser, as one of the subprotocols `norikv.viz.v1, bearer.T`. The daemon selects `norikv.viz.v1`. If it refuses the
opening request, it answers over HTTP with an `Error` of `/api/openapi.json`."""

SERVER_MESSAGE_SUMMARIES = {
    "connected": "The first message: the version of the daemon, and where the stream begins",
    "batch": "Events in the order of the log",
    "pong": "The answer to a ping",
    "error": "The daemon could not process a message of the client; the connection stays open",
    "gap": "A part of the log that the client does not receive, and the reason; the stream continues at `position`",
    "position": "The current position of the stream, when no event has passed the filter for a while",
    "history_end": "The end of a history, complete or cancelled",
    "finding": "A problem in the cluster has opened, changed or closed; replaces earlier findings with the same id",
    "incident": "Findings that belong together have opened, changed or ended; replaces earlier ones with the same id",
    "summary": "The cluster in one or two sentences; replaces the earlier summary",
}
_CHANNEL_REF = "#/channels/events"


def build_document() -> dict[str, Any]:
    """Return the document as JSON values."""
    server, client = server_schemas(), client_schemas()
    messages = {
        **{name: _message(name, SERVER_MESSAGE_SUMMARIES[name], SERVER_EXAMPLES[name]) for name in server},
        **{name: _message(name, schema["description"], CLIENT_EXAMPLES[name]) for name, schema in client.items()},
    }
    return {
        "asyncapi": "3.0.0",
        "info": {
            "title": "norikv-vizd",
            "version": __version__,
            "description": _DESCRIPTION,
            "license": {"name": "MIT"},
        },
        "defaultContentType": "application/json",
        "servers": {
            "daemon": {
                "host": "127.0.0.1:9090",
                "protocol": "ws",
                "description": "the default address; wss with --tls-cert",
                "security": [{"$ref": "#/components/securitySchemes/token"}],
            }
        },
        "channels": {
            "events": {
                "address": "/ws/events",
                "messages": {name: {"$ref": f"#/components/messages/{name}"} for name in messages},
                "bindings": {"ws": {"method": "GET", "query": _query_schema(), "bindingVersion": "0.1.0"}},
            }
        },
        "operations": {
            "toClient": _operation("send", "Messages that a client receives", list(server)),
            "fromClient": _operation("receive", "Messages that a client can send", list(client)),
        },
        "components": {
            "messages": messages,
            "schemas": {
                **event_schemas(),
                **{_schema_name(name): schema for name, schema in {**server, **client}.items()},
            },
            "securitySchemes": {
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "a line of --token-file; not needed if the daemon has no token file",
                }
            },
        },
    }


def _schema_name(name: str) -> str:
    return name.title().replace("_", "") + "Message"


def _message(name: str, summary: str, example: dict[str, Any]) -> dict[str, Any]:
    return {
        "name": name,
        "summary": summary,
        "payload": {"$ref": f"#/components/schemas/{_schema_name(name)}"},
        "examples": [{"payload": {"type": name, **example}}],
    }


def _operation(action: str, summary: str, names: list[str]) -> dict[str, Any]:
    return {
        "action": action,
        "summary": summary,
        "channel": {"$ref": _CHANNEL_REF},
        "messages": [{"$ref": f"{_CHANNEL_REF}/messages/{name}"} for name in names],
    }


def _query_schema() -> Schema:
    """Return the schema of the query parameters of the opening request."""
    listed = {
        name: with_description(STRING, f"separated by commas, each one of {json.dumps(each['items'])}")
        for name, each in filter_schemas().items()
    }
    return object_with(
        {},
        {
            "json": with_description(
                BOOLEAN | {"default": False}, "JSON in text frames, not MessagePack in binary frames"
            ),
            **listed,
            "position": with_description(
                STRING, "continue after this position; an invalid one causes a gap, not an error"
            ),
            "state": string_enum(("true", "all", "once", "false"))
            | {
                "default": "true",
                "description": "up to 5,000 events, without limit, after a gap only its changes, or none",
            },
            "max_kbps": with_description(integer(MIN_KBPS, MAX_KBPS), "a budget, in kilobits of 1000 a second"),
            "max_lag_ms": with_description(
                integer(), "the maximum lag of the client; 0: no limit but the length of the log"
            ),
            "interval_ms": with_description(
                integer(0, MAX_INTERVAL_MS), "merge the windows of this time into one batch"
            ),
            "paused": with_description(BOOLEAN | {"default": False}, "begin as after a pause message"),
            "findings": with_description(BOOLEAN | {"default": False}, "also send findings"),
            "incidents": with_description(BOOLEAN | {"default": False}, "also send incidents and the summary"),
        },
    )


if __name__ == "__main__":
    print(json.dumps(build_document(), indent=2))  # noqa: T201
