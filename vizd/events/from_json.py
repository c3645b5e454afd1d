"""Converts the JSON of an event back to protobuf: the inverse of ``to_json``, from the same catalogue."""

import math
from collections.abc import Mapping
from typing import Any

from vizd.events.catalogue import TYPES, Field, Kind
from vizd.events.decode import enum_kinds
from vizd.events.to_json import FLUSH_REASONS
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["event_from_json"]

_TYPES = {each.name: each for each in TYPES}
_KINDS = {(each.name, kind.name): kind for each in TYPES for kind in each.kinds}
_REASONS = {name: number for number, name in FLUSH_REASONS.items()}
_ENUM_NUMBERS = {kind: number for each in TYPES if each.has_enum_kind for number, kind in enum_kinds(each).items()}


def event_from_json(decoded: Mapping[str, Any]) -> VizEvent:
    """Return the protobuf event for an event in the JSON format of ``docs/reference/events.md``.

    A floating-point number that is ``null`` becomes NaN. The publishing node, ``decoded["node"]``, is ignored: in the
    protocol it is part of the stream.

    :raises ValueError: the event is invalid or this version does not know its kind. The text names the field.
    """
    try:
        name, data = decoded["event"]["type"], decoded["event"]["data"]
        ts_ms = decoded["ts"]
    except (KeyError, TypeError):
        raise ValueError("an event has the keys ts, node and event, and event has the keys type and data") from None
    if not isinstance(name, str) or name not in _TYPES or not isinstance(data, Mapping):
        raise ValueError(f"event.type {name!r}: the type is one of {', '.join(_TYPES)}, and data is an object")
    kind = _kind_of(name, data)
    event = VizEvent()
    _set(event, "ts_ms", ts_ms, "ts")
    if "shard" in decoded:
        _set(event, "owner_shard", decoded["shard"], "shard")
    message = getattr(event, kind.type.oneof_field)
    message.SetInParent()
    _fill(message, kind.type.fields, data, f"event.data of {kind}")
    if kind.type.has_enum_kind:
        message.kind = _ENUM_NUMBERS[kind]
    elif kind.name:
        inside = getattr(message, kind.proto_name)
        inside.SetInParent()
        _fill(inside, kind.fields, data["kind"], f"event.data.kind of {kind}")
    return event


def _kind_of(type_name: str, data: Mapping[str, Any]) -> Kind:
    kind = data.get("kind", "")
    name = kind.get("kind") if isinstance(kind, Mapping) else kind
    found = _KINDS.get((type_name, name)) if isinstance(name, str) else None
    if found is None or (bool(found.name) and found.type.has_enum_kind is isinstance(kind, Mapping)):
        raise ValueError(f"event.data.kind {kind!r}: {type_name} has no such kind")
    return found


def _fill(message: Any, fields: tuple[Field, ...], data: Mapping[str, Any], where: str) -> None:
    for field in fields:
        if field.name not in data:
            if field.is_optional:
                continue
            raise ValueError(f"{where}: {field.name} is missing")
        value = data[field.name]
        if field.value_type in ("f32", "f64") and value is None:
            value = math.nan
        if field.value_type == "reason":
            value = _REASONS.get(value) if isinstance(value, str) else None
        if field.value_type == "bool" and not isinstance(value, bool):
            value = None
        _set(message, field.proto_name, value, f"{where}: {field.name}")


def _set(message: Any, name: str, value: Any, where: str) -> None:
    try:
        if value is None:
            raise TypeError
        setattr(message, name, value)
    except (TypeError, ValueError):
        raise ValueError(f"{where} has an invalid value") from None
