"""Schemas that both interfaces use: events, batches, gaps and findings. Derived from the catalogue and the rules."""

from collections.abc import Iterable

from vizd.events.catalogue import OWNER_SHARD, TYPES, EventType, Field, Kind
from vizd.events.to_json import FLUSH_REASONS, MAX_STRING_BYTES
from vizd.insight.finding import SEVERITIES
from vizd.insight.rules import RULES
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
from vizd.stream.frames import GAP_REASONS

__all__ = ["event_schemas", "finding_fields", "gap_fields"]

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
        "Batch": object_with(
            {"window_start": MS, "window_end": MS, "events": array(ref("Event")), "summary": ref("Summary")},
            description="the events of one or more consecutive windows, in the order of the log",
        ),
        "Gap": object_with(gap_fields(), description="a missing part of the log; values that are not known are null"),
        "Finding": object_with(finding_fields(), description="a problem in the cluster; closed if `open` is false"),
    }


def gap_fields() -> dict[str, Schema]:
    """Return the properties of a gap."""
    return {
        "from_ms": nullable(MS),
        "to_ms": nullable(MS),
        "windows": nullable(COUNT),
        "events": nullable(COUNT),
        "reason": string_enum(GAP_REASONS),
    }


def finding_fields() -> dict[str, Schema]:
    """Return the properties of a finding."""
    return {
        "id": with_description(STRING | {"maxLength": 128}, "identifies the finding from its opening to its closing"),
        "rule": string_enum([rule.name for rule in RULES]),
        "severity": string_enum(SEVERITIES),
        "subject": object_with(
            {}, {"node": U32, "name": nullable(STRING), "shard": U32, "term": integer(), "level": integer(most=255)}
        ),
        "first_ms": MS,
        "last_ms": MS,
        "open": BOOLEAN,
        "conclusive": with_description(BOOLEAN, "false if the log lacks data that could contradict the finding"),
        "detail": with_description(STRING, "the problem in one sentence"),
        "positions": array(POSITION),
    }


def _event_schema() -> Schema:
    described_as = "something that happened in a node"
    return {"oneOf": [ref(f"{each.name}Event") for each in TYPES], "description": described_as}


def _event_type_schema(event_type: EventType) -> Schema:
    properties = _field_schemas(event_type.fields)
    if event_type.has_enum_kind:
        properties["kind"] = string_enum([kind.name for kind in event_type.kinds])
    elif event_type.kinds[0].name:
        properties["kind"] = {"oneOf": [_kind_schema(kind) for kind in event_type.kinds]}
    owner = (
        {"shard": with_description(U32, "the shard whose engine produced the event")}
        if event_type.shard == OWNER_SHARD
        else {}
    )
    event = object_with({"type": {"const": event_type.name}, "data": object_with(properties)})
    return object_with(
        {
            "ts": with_description(MS, "the clock of the node, in milliseconds since the Unix epoch"),
            "node": with_description(U32, "the node that published the event"),
            "event": event,
        },
        owner,
    )


def _kind_schema(kind: Kind) -> Schema:
    return object_with({"kind": {"const": kind.name}, **_field_schemas(kind.fields)})


def _field_schemas(fields: Iterable[Field]) -> dict[str, Schema]:
    return {each.name: _SCHEMAS_BY_WIDTH[each.value_type] for each in fields}
