"""Converts the JSON of an event to the ``VizEvent`` that a node sends for it."""

from typing import Any

from vizd.events.catalogue import KINDS, Kind
from vizd.wire.vizd_pb2 import (
    SWIM_KIND_ALIVE,
    CacheEvt,
    FlushReason,
    SwimEvt,
    VizEvent,
    WalEvt,
)

REASONS = {
    "MemtableSize": FlushReason.FLUSH_REASON_MEMTABLE_SIZE,
    "WalAge": FlushReason.FLUSH_REASON_WAL_AGE,
    "Manual": FlushReason.FLUSH_REASON_MANUAL,
}
_KINDS = {(kind.type.name, kind.name): kind for kind in KINDS}


def event_of(said: dict[str, Any]) -> VizEvent:
    """Return the event for which a dashboard receives ``said``. The publishing node is not part of it."""
    kind = kind_named(said["event"]["type"], said["event"]["data"].get("kind"))
    event = VizEvent(ts_ms=said["ts"])
    if "shard" in said:
        event.owner_shard = said["shard"]
    fill(event, kind, said["event"]["data"])
    return event


def kind_named(type_name: str, kind: Any) -> Kind:
    """Return the kind for the values of ``type`` and ``kind``; ``kind`` is an object, a string or ``None``."""
    name = kind["kind"] if isinstance(kind, dict) else kind or ""
    return _KINDS[type_name, name]


def fill(event: VizEvent, kind: Kind, data: dict[str, Any]) -> None:
    """Set the fields of ``event`` from the ``data`` of its JSON."""
    outer = getattr(event, kind.type.oneof_field)
    outer.SetInParent()
    _set(outer, kind.type.fields, data)
    if kind.type.has_enum_kind:
        [outer.kind] = [
            each.number
            for each in outer.DESCRIPTOR.fields_by_name["kind"].enum_type.values
            if each.name.endswith(f"_KIND_{kind.proto_name.upper()}")
        ]
    elif kind.name:
        inner = getattr(outer, kind.proto_name)
        inner.SetInParent()
        _set(inner, kind.fields, data["kind"])


def _set(message: Any, fields: Any, data: dict[str, Any]) -> None:
    for field in fields:
        value = data[field.name]
        setattr(message, field.proto_name, REASONS[value] if field.value_type == "reason" else value)


def alive(number: int) -> VizEvent:
    """A transition."""
    return VizEvent(ts_ms=number, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))


def reading(number: int) -> VizEvent:
    """A gauge."""
    return VizEvent(ts_ms=number, cache=CacheEvt(name="block", hit_ratio=0.5))


def fsyncs(*times_ms: int) -> list[VizEvent]:
    """Return one event per time, so that a test can distinguish them."""
    return [VizEvent(ts_ms=each, wal=WalEvt(node=1, seg=1, fsync=WalEvt.Fsync(ms=each))) for each in times_ms]
