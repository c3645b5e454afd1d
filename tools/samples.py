"""Sample events of all kinds, for tests: derived from the catalogue, without the protobuf module."""

import json
from collections.abc import Callable
from typing import Any

from vizd.events.catalogue import KINDS, OWNER_SHARD, Field, Kind

__all__ = ["add_missing_samples", "data_of", "sample"]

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


def data_of(kind: Kind, value_of: Callable[[Field], Any]) -> dict[str, Any]:
    """Return ``event.data`` of an event, as a dashboard receives it."""
    data = {each.name: value_of(each) for each in kind.type.fields}
    inside = {each.name: value_of(each) for each in kind.fields}
    if kind.type.has_enum_kind:
        return data | {"kind": kind.name}
    return data | ({"kind": {"kind": kind.name, **inside}} if kind.name else inside)


def sample(kind: Kind) -> dict[str, Any]:
    """Return an event as a dashboard receives it. Its values depend only on their types."""
    data = data_of(kind, lambda field: _VALUES[field.value_type])
    event = {"ts": 1, "node": 7, "event": {"type": kind.type.name, "data": data}}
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
