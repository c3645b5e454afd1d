"""The schemas of events, from their catalogue."""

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

_SCHEMAS_BY_WIDTH: dict[str, Schema] = {
    "u8": integer(most=2**8 - 1),
    "u32": U32,
    "u64": integer(),
    # JSON has no NaN and no infinities: they are null.
    "f32": nullable(NUMBER),
    "f64": nullable(NUMBER),
    "bool": BOOLEAN,
    "string": STRING | {"maxLength": MAX_STRING_BYTES},
    "reason": string_enum(list(FLUSH_REASONS.values())),
}


def event_schemas() -> dict[str, Schema]:
    """Return schemas for ``components``, by name."""
    return {
        "Event": _event_schema(),
        **{f"{each.name}Event": _event_type_schema(each) for each in TYPES},
        "Summary": object_with(
            {f"{each.count_name}_count": COUNT for each in TYPES}, description="the number of events of each type"
        ),
    }


def _event_schema() -> Schema:
    described_as = "something that happened in a node"
    return {"oneOf": [ref(f"{each.name}Event") for each in TYPES], "description": described_as}


def _event_type_schema(event_type: EventType) -> Schema:
    properties = _field_schemas(event_type.fields, are_optional=False)
    optional = _field_schemas(event_type.fields, are_optional=True)
    if event_type.has_enum_kind:
        properties["kind"] = string_enum([kind.name for kind in event_type.kinds])
    elif event_type.kinds[0].name:
        properties["kind"] = {"oneOf": [_kind_schema(kind) for kind in event_type.kinds]}
    owner = (
        {"shard": with_description(U32, "the shard whose engine produced the event")}
        if event_type.shard == OWNER_SHARD
        else {}
    )
    event = object_with({"type": {"const": event_type.name}, "data": object_with(properties, optional)})
    return object_with(
        {
            "ts": with_description(MS, "the clock of the node, in milliseconds since the Unix epoch"),
            "node": with_description(U32, "the node that published the event"),
            "event": event,
        },
        owner,
    )


def _kind_schema(kind: Kind) -> Schema:
    required = {"kind": {"const": kind.name}, **_field_schemas(kind.fields, are_optional=False)}
    return object_with(required, _field_schemas(kind.fields, are_optional=True))


def _field_schemas(fields: Iterable[Field], *, are_optional: bool) -> dict[str, Schema]:
    return {each.name: _SCHEMAS_BY_WIDTH[each.value_type] for each in fields if each.is_optional == are_optional}
