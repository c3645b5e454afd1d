"""Sample events of all kinds, for tests and the manual: derived from the catalogue, without the protobuf module."""

import json
from collections.abc import Callable
from typing import Any

from vizd.events.catalogue import KINDS, OWNER_SHARD, EventType, Field, Kind

__all__ = ["add_missing_samples", "data_of", "example", "sample"]

_VALUES: dict[str, Any] = {
    "u8": 2,
    "u32": 70_000,
    "u64": 2**53 + 1,
    "f32": 0.3,
    "f64": 0.1,
    "bool": True,
    "string": "block",
    "reason": "WalAge",
}

_EXAMPLE_KINDS = {"Wal.Fsync", "Compaction.Finish", "Raft.LeaderElected"}
"""The manual shows these instead of the first kind of their type."""
_EXAMPLE_VALUES: dict[str, Any] = {
    "node": 1,
    "shard": 3,
    "seg": 7,
    "ms": 4,
    "level": 1,
    "in_bytes": 8_400_000,
    "out_bytes": 6_100_000,
    "memtable_bytes": 520_000,
    "term": 5,
    "slot": 6,
    "interval_ms": 1_000,
    "succeeded": 120,
    "total_ms": 96.5,
    "writes_succeeded": 40,
    "reads_succeeded": 80,
}
"""Plausible values for the manual, by the name of the field."""


def data_of(kind: Kind, value_of: Callable[[Field], Any]) -> dict[str, Any]:
    """Return ``event.data`` of an event, as a dashboard receives it."""
    data = {each.name: value_of(each) for each in kind.type.fields}
    inside = {each.name: value_of(each) for each in kind.fields}
    if kind.type.has_enum_kind:
        return data | {"kind": kind.name}
    return data | ({"kind": {"kind": kind.name, **inside}} if kind.name else inside)


def sample(kind: Kind) -> dict[str, Any]:
    """Return an event as a dashboard receives it. Its values depend only on their types."""
    return _event(kind, lambda field: _VALUES[field.value_type], ts=1, publisher=7)


def example(event_type: EventType) -> dict[str, Any]:
    """Return an event of this type with plausible values, as a dashboard receives it."""
    preferred = (kind for kind in event_type.kinds if str(kind) in _EXAMPLE_KINDS)
    kind = next(preferred, event_type.kinds[0])
    return _event(kind, _example_value, ts=1_765_000_000_123, publisher=_EXAMPLE_VALUES["node"])


def _example_value(field: Field) -> Any:
    is_counter = field.value_type in ("u32", "u64")
    default = 0 if is_counter else _VALUES[field.value_type]
    return _EXAMPLE_VALUES.get(field.name, default)


def _event(kind: Kind, value_of: Callable[[Field], Any], *, ts: int, publisher: int) -> dict[str, Any]:
    event = {"ts": ts, "node": publisher, "event": {"type": kind.type.name, "data": data_of(kind, value_of)}}
    return event | {"shard": 3} if kind.type.shard == OWNER_SHARD else event


def add_missing_samples(values: str) -> str:
    """Return the text of ``values.json`` with a line for each kind that it lacks.

    Existing lines are not changed: they define the JSON of released kinds.
    """
    existing = {_kind_name(event) for event in json.loads(values)}
    new = [json.dumps(sample(kind), separators=(",", ":")) for kind in KINDS if str(kind) not in existing]
    return ",\n".join([values.removesuffix("\n]\n"), *new]) + "\n]\n"


def _kind_name(event: dict[str, Any]) -> str:
    kind = event["event"]["data"].get("kind", "")
    name = kind["kind"] if isinstance(kind, dict) else kind
    return f"{event['event']['type']}.{name}" if name else event["event"]["type"]
