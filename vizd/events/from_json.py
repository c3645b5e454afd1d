"""Converts the JSON of an event back to protobuf, so that it can be published again. The inverse of ``to_json``."""

import math
from collections.abc import Mapping
from typing import Any

from vizd.events.catalogue import KINDS, TYPES, Field, Kind
from vizd.events.proto_kinds import enum_kinds
from vizd.events.to_json import FLUSH_REASONS
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["event_from_json"]

_TYPE_NAMES = [event_type.name for event_type in TYPES]
_KINDS_BY_NAMES = {(kind.type.name, kind.name): kind for kind in KINDS}
_REASON_NUMBERS = {name: number for number, name in FLUSH_REASONS.items()}
_ENUM_TYPES = [event_type for event_type in TYPES if event_type.has_enum_kind]
_ENUM_NUMBERS = {kind: number for event_type in _ENUM_TYPES for number, kind in enum_kinds(event_type).items()}


def event_from_json(decoded: Mapping[str, Any]) -> VizEvent:
    """Return the protobuf event for an event in the JSON format of ``docs/reference/events.md``.

    A floating-point number that is ``null`` becomes NaN. The publishing node, ``decoded["node"]``, is ignored: in the
    protocol it is part of the stream.

    :raises ValueError: the event is invalid or this version does not know its kind. The text names the field.
    """
    try:
        type_name = decoded["event"]["type"]
        data = decoded["event"]["data"]
        ts_ms = decoded["ts"]
    except KeyError, TypeError:
        raise ValueError("an event has the keys ts, node and event, and event has the keys type and data") from None
    if type_name not in _TYPE_NAMES or not isinstance(data, Mapping):
        known_types = ", ".join(_TYPE_NAMES)
        raise ValueError(f"event.type {type_name!r}: the type is one of {known_types}, and data is an object")
    kind = _kind_of(type_name, data.get("kind", ""))

    event = VizEvent()
    _set(event, "ts_ms", ts_ms, where="ts")
    if "shard" in decoded:
        _set(event, "owner_shard", decoded["shard"], where="shard")
    message = getattr(event, kind.type.oneof_field)
    # ``SetInParent`` selects a member of a oneof, even if none of its fields is set afterwards.
    message.SetInParent()
    _fill(message, kind.type.fields, data, where=f"event.data of {kind}")
    if kind.type.has_enum_kind:
        message.kind = _ENUM_NUMBERS[kind]
    elif kind.type.has_named_kinds:
        kind_message = getattr(message, kind.proto_name)
        kind_message.SetInParent()
        _fill(kind_message, kind.fields, data["kind"], where=f"event.data.kind of {kind}")
    return event


def _kind_of(type_name: str, value: Any) -> Kind:
    """Return the kind for the value of ``event.data.kind``.

    :param value: a name if the type has an enum; ``""`` if it has no named kinds; otherwise an object with the name.
    :raises ValueError: the type has no such kind, or the value has the wrong form.
    """
    is_object = isinstance(value, Mapping)
    name = value.get("kind") if is_object else value
    if isinstance(name, str) and (type_name, name) in _KINDS_BY_NAMES:
        kind = _KINDS_BY_NAMES[type_name, name]
        needs_object = not kind.type.has_enum_kind
        if not kind.type.has_named_kinds or is_object == needs_object:
            return kind
    raise ValueError(f"event.data.kind {value!r}: {type_name} has no such kind")


def _fill(message: Any, fields: tuple[Field, ...], data: Mapping[str, Any], where: str) -> None:
    """Copy ``fields`` from ``data`` to ``message``.

    :param where: the place of ``data`` in the event, for error messages.
    """
    for field in fields:
        if field.name not in data:
            if field.is_optional:
                continue
            raise ValueError(f"{where}: {field.name} is missing")
        value = _proto_value(field, data[field.name])
        _set(message, field.proto_name, value, where=f"{where}: {field.name}")


def _proto_value(field: Field, value: Any) -> Any:
    """Return what to assign to a field for a JSON value, or ``None`` if it is invalid. Protobuf checks the rest."""
    if field.value_type in ("f32", "f64") and value is None:
        return math.nan
    if field.value_type == "reason":
        return _REASON_NUMBERS.get(value) if isinstance(value, str) else None
    if field.value_type == "bool" and not isinstance(value, bool):
        return None
    return value


def _set(message: Any, name: str, value: Any, where: str) -> None:
    """Assign a field, or raise a ``ValueError`` that names ``where``."""
    if value is None:
        raise ValueError(f"{where} has an invalid value")
    try:
        setattr(message, name, value)
    except TypeError, ValueError, OverflowError:  # OverflowError: an integer is too large for a float.
        raise ValueError(f"{where} has an invalid value") from None
