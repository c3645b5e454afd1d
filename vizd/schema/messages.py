"""The schemas of messages, from their declarations, and an example of each WebSocket message."""

import inspect
from typing import Any, get_args

import msgspec

from vizd.events.catalogue import TYPES
from vizd.insight.finding import SEVERITIES
from vizd.insight.rules import RULES
from vizd.messages.fields import FieldType, Format, declared_fields
from vizd.messages.websocket import FindingUpdate, FromDaemon, Gap, Windows
from vizd.schema.events import event_schemas
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MS,
    NUMBER,
    POSITION,
    STRING,
    U32,
    Schema,
    array,
    integer,
    nullable,
    object_with,
    ref,
    string_enum,
    with_description,
)
from vizd.stream.requests import ClientMessage

__all__ = [
    "CLIENT_EXAMPLES",
    "FORMATS",
    "SERVER_EXAMPLES",
    "SERVER_MESSAGES",
    "client_schemas",
    "schema_of",
    "shared_schemas",
    "summary_of",
]

SERVER_MESSAGES: dict[str, type[msgspec.Struct]] = {each.__struct_config__.tag: each for each in get_args(FromDaemon)}
"""The messages to a client, by ``type``."""
FORMATS: dict[Format, Schema] = {
    Format.U8: integer(most=255),
    Format.U32: U32,
    Format.U64: integer(),
    Format.MS: MS,
    Format.COALESCE_MS: integer(10, 1_000),
    Format.POSITION: POSITION,
    Format.FINDING_ID: STRING | {"maxLength": 128},
    Format.INCIDENT_ID: STRING | {"pattern": "^[A-Za-z0-9_.-]{1,128}$"},
    Format.RULE: string_enum([rule.name for rule in RULES]),
    Format.SEVERITY: string_enum(SEVERITIES),
    Format.EVENT: ref("Event"),
    Format.COUNTS: ref("Summary"),
    Format.WINDOWS: ref("Batch"),
}
_SCALARS = {bool: BOOLEAN, int: COUNT, float: NUMBER, str: STRING}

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
        "part_of": None,
        "impact": {
            "shards": 2, "no_writes_ms": 4000, "may_have_lost_data": False, "unknown_shards": 0, "unknown_ms": 0,
            "has_failed_writes": False,
        },
    },
    "summary": {
        "severity": "critical", "title": "Node 2 died.", "rest": "2 shards take no writes.",
        "also": "The problem began 4 s ago.", "short": "Node 2 died", "nodes": {"total": 5, "up": 4},
        "shards": {"total": 24, "led": 22, "with_writes": 22, "without_writes": 2},
    },
}  # fmt: skip
"""Without their ``type``. Fields that are missing here have their defaults."""

CLIENT_EXAMPLES: dict[str, dict[str, Any]] = {
    "filter": {"nodes": [1, 2], "types": ["Raft", "Swim"], "shards": [], "state": True},
    "pause": {},
    "resume": {"catch_up": True},
    "history": {"from_ms": 1765000000000, "to_ms": 1765000060000, "speed": 4.0},
    "history_cancel": {},
    "ping": {},
}
"""Without their ``type``."""


def schema_of(declaration: type, description: str = "", *, with_optional: bool = True) -> Schema:
    """Return the schema of a ``Struct`` without its ``type``, or of a ``TypedDict``."""
    fields = declared_fields(declaration).items()
    required = {name: _field_schema(each) for name, each in fields if not each.is_optional}
    optional = {name: _field_schema(each) for name, each in fields if each.is_optional and with_optional}
    return object_with(required, optional, description)


def summary_of(declaration: type) -> str:
    """Return the first line of the docstring of a message."""
    return (inspect.getdoc(declaration) or "").partition("\n")[0]


def shared_schemas() -> dict[str, Schema]:
    """Return the schemas for the ``components`` of both interfaces, by name."""
    return event_schemas() | {
        "Batch": schema_of(Windows, summary_of(Windows)),
        "Gap": schema_of(Gap, "a missing part of the log; values that are not known are null", with_optional=False),
        "Finding": schema_of(FindingUpdate, "a problem in the cluster; closed if `open` is false"),
    }


def _field_schema(field: FieldType) -> Schema:
    if field.format:
        schema = FORMATS[field.format]
    elif field.choices:
        schema = string_enum(field.choices)
    elif field.item:
        item = _field_schema(field.item)
        schema = array(item) if field.base is list else {"type": "object", "additionalProperties": item}
    elif field.base is bool and field.is_optional:
        schema = {"const": True}
    else:
        schema = _SCALARS.get(field.base) or schema_of(field.base)
    schema = nullable(schema) if field.is_nullable else schema
    return with_description(schema, field.description) if field.description else schema


def client_schemas() -> dict[str, Schema]:
    """Return the schemas of the messages from a client, by ``type``."""
    kinds = ClientMessage.__args__
    _, schemas = msgspec.json.schema_components(kinds, ref_template="{name}")
    return {str(kind.__struct_config__.tag): _without_title(schemas[kind.__name__]) for kind in kinds}


def _without_title(schema: Schema) -> Schema:
    """Remove the title, which is the name of the Python class."""
    return {key: value for key, value in schema.items() if key != "title"}
