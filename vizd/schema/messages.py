"""The schema and an example of each WebSocket message, by its ``type``.

The schemas of client messages are generated from the types that validate them.
"""

from typing import Any

import msgspec

from vizd.events.catalogue import TYPES
from vizd.schema.events import finding_fields, gap_fields
from vizd.schema.incidents import INCIDENT, SUMMARY
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MS,
    POSITION,
    STRING,
    Schema,
    integer,
    nullable,
    object_with,
    ref,
    string_enum,
    with_description,
)
from vizd.stream.requests import ClientMessage

__all__ = ["CLIENT_EXAMPLES", "SERVER_EXAMPLES", "client_schemas", "server_schemas"]

_POSITION = "YtjfBmF8pmMAAAAAAAABIAAAAAAAADhJAAABogpxsJzo77bM"
_FSYNC_EVENT = {
    "ts": 1765000000123,
    "node": 1,
    "event": {"type": "Wal", "data": {"node": 1, "seg": 7, "kind": {"kind": "Fsync", "ms": 4}}},
}
_SUMMARY = {f"{each.count_name}_count": int(each.name == "Wal") for each in TYPES}

SERVER_EXAMPLES: dict[str, dict[str, Any]] = {
    "connected": {
        "version": "0.1.0", "oldest_timestamp_ms": 1764999990000, "newest_timestamp_ms": 1765000000050,
        "server_time_ms": 1765000000061, "coalesce_ms": 50, "position": _POSITION,
    },
    "batch": {
        "data": {
            "window_start": 1765000000100, "window_end": 1765000000150, "events": [_FSYNC_EVENT], "summary": _SUMMARY
        },
        "position": _POSITION,
    },
    "pong": {"timestamp_ms": 1765000000123},
    "error": {"message": "unknown type 'stop': use one of filter, pause, resume, ...", "code": "unknown_type"},
    "gap": {
        "from_ms": 1765000000150, "to_ms": 1765000012000, "windows": 237, "events": 4711, "reason": "slow",
        "position": _POSITION,
    },
    "position": {"position": _POSITION},
    "history_end": {
        "from_ms": 1765000000000, "to_ms": 1765000060000, "batches": 3, "events": 12, "cancelled": False
    },
    "finding": {
        "id": "shard-without-leader/shard-7/6121", "rule": "shard-without-leader", "severity": "critical",
        "subject": {"shard": 7}, "first_ms": 1765000000123, "last_ms": 1765000003150, "open": True,
        "conclusive": True, "detail": "Shard 7 has had no leader for 3 s.", "positions": [_POSITION],
    },
    "incident": {
        "id": "node-dead.node-2.6121", "severity": "critical", "title": "Node 2 died.",
        "rest": "2 shards take no writes.", "cause": "node-dead", "open": True, "from_ms": 1765000000123,
        "to_ms": None,
        "steps": [
            {
                "at_ms": 1765000000123, "text": "Node 2 disconnected.", "position": _POSITION,
                "subject": {"node": 2}, "over": False,
            }
        ],
        "effects": [{"text": "2 shards have no leader and take no writes.", "shards": [20, 21]}],
        "changes": [
            {
                "measure": "fsync_p99_ms", "node": 4, "before": 7, "now": 197,
                "text": "fsync p99 of node 4: 7 → 197 ms",
            }
        ],
        "findings": ["node-dead/node-2/6121"], "nodes": [2], "shards": [20, 21], "sides": [], "omitted": {},
        "part_of": None, "impact": {"shards": 2, "no_writes_ms": 4000, "may_have_lost_data": False},
    },
    "summary": {
        "severity": "critical", "title": "Node 2 died.", "rest": "2 shards take no writes.",
        "also": "The problem began 4 s ago.", "short": "Node 2 died", "nodes": {"total": 5, "up": 4},
        "shards": {"total": 24, "led": 22, "with_writes": 22, "without_writes": 2},
    },
}  # fmt: skip
"""Without their ``type``."""

CLIENT_EXAMPLES: dict[str, dict[str, Any]] = {
    "filter": {"nodes": [1, 2], "types": ["Raft", "Swim"], "shards": [], "state": True},
    "pause": {},
    "resume": {"catch_up": True},
    "history": {"from_ms": 1765000000000, "to_ms": 1765000060000, "speed": 4.0},
    "history_cancel": {},
    "ping": {},
}
"""Without their ``type``."""

_HISTORY = {"history": with_description({"const": True}, "part of a history, not of the live stream")}


def server_schemas() -> dict[str, Schema]:
    """Return the schemas of the messages to a client, by ``type``."""
    bodies: dict[str, tuple[dict[str, Schema], dict[str, Schema]]] = {
        "connected": (
            {
                "version": STRING,
                "oldest_timestamp_ms": nullable(MS),
                "newest_timestamp_ms": nullable(MS),
                "server_time_ms": MS,
                "coalesce_ms": integer(10, 1_000),
            },
            {"position": POSITION},
        ),
        "batch": (
            {"data": ref("Batch")},
            {
                "position": POSITION,
                **_HISTORY,
                "snapshot": with_description({"const": True}, "the newest event of each key, as of window_end"),
                "truncated": with_description({"const": True}, "the state is not complete"),
                "provisional": with_description(
                    {"const": True}, "not stored yet: the events are sent again with a position"
                ),
                "sent": with_description(COUNT, "with a budget: the number of events in the batch"),
                "of": with_description(COUNT, "with a budget: the number of events since the previous batch"),
            },
        ),
        "pong": ({"timestamp_ms": MS}, {}),
        "error": (
            {"message": STRING, "code": string_enum(("malformed", "unknown_type", "invalid", "busy"))},
            {},
        ),
        "gap": (gap_fields(), {"position": POSITION, **_HISTORY}),
        "position": ({"position": POSITION}, {}),
        "history_end": (
            {"from_ms": MS, "to_ms": MS, "batches": COUNT, "events": COUNT, "cancelled": BOOLEAN},
            {},
        ),
        "finding": (finding_fields(), {}),
        "incident": (INCIDENT, {}),
        "summary": (SUMMARY, {}),
    }
    return {
        name: object_with({"type": {"const": name}, **always}, sometimes)
        for name, (always, sometimes) in bodies.items()
    }


def client_schemas() -> dict[str, Schema]:
    """Return the schemas of the messages from a client, by ``type``."""
    kinds = ClientMessage.__args__
    _, schemas = msgspec.json.schema_components(kinds, ref_template="{name}")
    return {str(kind.__struct_config__.tag): _without_title(schemas[kind.__name__]) for kind in kinds}


def _without_title(schema: Schema) -> Schema:
    """Remove the title, which is the name of the Python class."""
    return {key: value for key, value in schema.items() if key != "title"}
