"""The JSON Schemas of events, made from their catalogue in ``vizd.events.catalogue``.

An event has a type, such as ``Wal``, and most types have several kinds, such as ``Fsync``. Both can have fields::

    {"ts": 1765000000123, "node": 1,
     "event": {"type": "Wal", "data": {"node": 1, "seg": 7, "kind": {"kind": "Fsync", "ms": 4}}}}
"""

from collections.abc import Iterable

from vizd.events.catalogue import OWNER_SHARD, TYPES, EventType, Field, Kind
from vizd.events.to_json import FLUSH_REASONS, MAX_STRING_BYTES
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MS,
    NUMBER,
    STRING,
    U32,
    Schema,
    integer,
    nullable,
    object_with,
    ref,
    string_enum,
    with_description,
)

__all__ = ["event_schemas"]

_SCHEMAS_BY_VALUE_TYPE: dict[str, Schema] = {
    "u8": integer(maximum=2**8 - 1),
    "u32": U32,
    "u64": integer(),
    # JSON has no NaN and no infinities: they are null.
    "f32": nullable(NUMBER),
    "f64": nullable(NUMBER),
    "bool": BOOLEAN,
    # ``maxLength`` counts characters. A string has at most as many of these as it has bytes.
    "string": STRING | {"maxLength": MAX_STRING_BYTES},
    "reason": string_enum(list(FLUSH_REASONS.values())),
}


def event_schemas() -> dict[str, Schema]:
    """Return by name: ``Event``, a schema for each type such as ``WalEvent``, and ``Summary``, a batch's counts."""
    schemas = {"Event": _event_schema()}
    for event_type in TYPES:
        schemas[_schema_name(event_type)] = _event_type_schema(event_type)
    counts = {f"{event_type.count_name}_count": COUNT for event_type in TYPES}
    schemas["Summary"] = object_with(counts, description="the number of events of each type")
    return schemas


def _schema_name(event_type: EventType) -> str:
    return f"{event_type.name}Event"


def _event_schema() -> Schema:
    choices = [ref(_schema_name(event_type)) for event_type in TYPES]
    return {"oneOf": choices, "description": "something that happened in a node"}


def _event_type_schema(event_type: EventType) -> Schema:
    required = {
        "ts": with_description(MS, "the clock of the node, in milliseconds since the Unix epoch"),
        "node": with_description(U32, "the node that published the event"),
        "event": object_with({"type": {"const": event_type.name}, "data": _data_schema(event_type)}),
    }
    optional = {}
    # The data of these types does not name the shard, so it is given beside the event.
    if event_type.shard == OWNER_SHARD:
        optional["shard"] = with_description(U32, "the shard whose engine produced the event")
    return object_with(required, optional)


def _data_schema(event_type: EventType) -> Schema:
    required = _field_schemas(event_type.fields, are_optional=False)
    optional = _field_schemas(event_type.fields, are_optional=True)
    # The kind is a plain string if it is an enum, and otherwise an object with fields of its own.
    if event_type.has_enum_kind:
        required["kind"] = string_enum([kind.name for kind in event_type.kinds])
    elif event_type.has_named_kinds:
        required["kind"] = {"oneOf": [_kind_schema(kind) for kind in event_type.kinds]}
    return object_with(required, optional)


def _kind_schema(kind: Kind) -> Schema:
    required = _field_schemas(kind.fields, are_optional=False)
    optional = _field_schemas(kind.fields, are_optional=True)
    return object_with({"kind": {"const": kind.name}, **required}, optional)


def _field_schemas(fields: Iterable[Field], *, are_optional: bool) -> dict[str, Schema]:
    """Return the schemas of the optional fields, or of the required ones."""
    selected = [field for field in fields if field.is_optional == are_optional]
    return {field.name: _SCHEMAS_BY_VALUE_TYPE[field.value_type] for field in selected}
