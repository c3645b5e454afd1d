"""Hypothesis strategies for events of all kinds: what a node sends, and what a dashboard should receive."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from hypothesis import strategies as st

from tests.support.events.protobuf import REASONS, event_of
from tools.samples import data_of, sample
from vizd.events.catalogue import KINDS, OWNER_SHARD, TYPES, Kind
from vizd.wire.vizd_pb2 import VizEvent

U8 = st.integers(0, 2**8 - 1)
U32 = st.integers(0, 2**32 - 1)
U64 = st.integers(0, 2**64 - 1)
WIDTHS: dict[str, st.SearchStrategy[Any]] = {
    "u8": U8,
    "u32": U32,
    "u64": U64,
    "f32": st.floats(width=32),
    "f64": st.floats(),
    "bool": st.booleans(),
    "string": st.text(max_size=64),
    "reason": st.sampled_from(sorted(REASONS)),
}


@dataclass
class Sent:
    """An event that a node sends, and the expected result.

    :ivar said: what a dashboard should receive, with ``None`` for NaN and the infinities; ``None`` if the event is
        rejected or unknown.
    :ivar path: the field that the rejection should name; ``None`` if the event is not rejected.
    """

    event: VizEvent
    kind: Kind | None = None
    said: dict[str, Any] | None = None
    path: str | None = None


@st.composite
def good(draw: st.DrawFn, node: int = 1) -> Sent:
    """A valid event, published by ``node``."""
    kind = draw(st.sampled_from(KINDS))
    data = data_of(kind, lambda field: draw(WIDTHS[field.value_type]))
    said = {"ts": draw(st.integers(1, 2**64 - 1)), "node": node, "event": {"type": kind.type.name, "data": data}}
    if kind.type.shard == OWNER_SHARD and draw(st.booleans()):
        said["shard"] = draw(U32)
    return Sent(event_of(said), kind, nulled(said))


def nulled(value: Any) -> Any:
    """Return ``value`` with ``None`` for NaN and the infinities."""
    if isinstance(value, dict):
        return {key: nulled(each) for key, each in value.items()}
    return None if isinstance(value, float) and not math.isfinite(value) else value


def varint(number: int) -> bytes:
    """Encode ``number`` as a protobuf varint."""
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    out.append(number)
    return bytes(out)


def field(number: int, payload: bytes) -> bytes:
    """Encode a protobuf field of type bytes, string or message."""
    return varint(number << 3 | 2) + varint(len(payload)) + payload


NEWER = 1_000
"""A number of a field or enum value that only a newer node knows."""


def with_unknown(event: VizEvent, arm: str = "") -> VizEvent:
    """Return ``event`` with an unknown field, as from a newer node: in the event itself or in the field ``arm``."""
    newer = field(NEWER, b"")
    if not arm:
        return VizEvent.FromString(event.SerializeToString() + newer)
    number = VizEvent.DESCRIPTOR.fields_by_name[arm].number
    inner = getattr(event, arm).SerializeToString() + newer
    return VizEvent.FromString(VizEvent(ts_ms=event.ts_ms).SerializeToString() + field(number, inner))


def with_field(kind: Kind, name: str, value: Any) -> tuple[VizEvent, str]:
    """Return a valid event of ``kind`` in which only the field ``name`` has this value, and the path of the field."""
    event = event_of(sample(kind))
    message, path = getattr(event, kind.type.oneof_field), kind.type.oneof_field
    if any(each.proto_name == name for each in kind.fields):
        message, path = getattr(message, kind.proto_name), f"{path}.{kind.proto_name}"
    setattr(message, name, value)
    return event, f"{path}.{name}"


def events_with(values: dict[str, Any]) -> Iterator[tuple[VizEvent, str]]:
    """Yield an event and a path for each field of the catalogue whose value type is in ``values``."""
    for kind in KINDS:
        for each in (*kind.type.fields, *kind.fields):
            if each.value_type in values:
                yield with_field(kind, each.proto_name, values[each.value_type])


WITH_KINDS = [each for each in TYPES if each.has_named_kinds]

REJECTED = {
    "nothing set": (VizEvent(ts_ms=5, owner_shard=3), "event"),
    **{
        f"{each.oneof_field}.kind": (VizEvent(**{each.oneof_field: {}}), f"{each.oneof_field}.kind")
        for each in WITH_KINDS
    },
    **{path: (event, path) for event, path in events_with({"u8": 256, "string": "x" * 257, "reason": 0})},
    "k 2**32-1": (VizEvent(slot_heat={"k": 2**32 - 1}), "slot_heat.k"),
    "name of 129 letters of two bytes": (VizEvent(cache={"name": "ü" * 129}), "cache.name"),
}
"""Invalid events, and the field that the rejection should name. The name of most is the path of that field."""

UNKNOWN = {
    "an arm": with_unknown(VizEvent(ts_ms=7)),
    **{
        f"{each.oneof_field}.kind": VizEvent(**{each.oneof_field: {"kind": NEWER}})
        if each.has_enum_kind
        else with_unknown(VizEvent(**{each.oneof_field: {}}), each.oneof_field)
        for each in WITH_KINDS
    },
    "a negative kind": VizEvent(shard={"shard": 1, "kind": -1}),
    **{path: event for event, path in events_with({"reason": NEWER})},
}
"""Events that only a newer daemon knows."""

bad = st.one_of(
    st.sampled_from(sorted(REJECTED)).map(lambda name: Sent(REJECTED[name][0], path=REJECTED[name][1])),
    st.sampled_from(sorted(UNKNOWN)).map(lambda name: Sent(UNKNOWN[name])),
)
"""An event that the daemon rejects or does not know."""
