"""Generates a function for each kind of the catalogue. It checks an event and returns its JSON.

These functions run once per event, and nothing else in the daemon costs as much per event. Like ``dataclasses``, the
module therefore generates Python code at import: it reads fields by name and inserts them into an f-string. A general
function would look up how to read and write each field, and take more than twice as long
(``docs/internals/architecture.md``). ``source`` returns the code for a kind.

An f32 becomes the shortest decimal number that converts back to the same f32, as in Rust's ``serde_json``: ``0.9``.
Python has only f64 and would write ``0.8999999761581421``.
"""

import json
import math
import struct
from collections.abc import Callable, Mapping
from typing import Any

from vizd.events.catalogue import OWNER_SHARD, Field, Kind
from vizd.events.facet import Facet
from vizd.wire.vizd_pb2 import FlushReason

__all__ = [
    "FLUSH_REASONS",
    "MAX_STRING_BYTES",
    "InvalidEvent",
    "UnknownEvent",
    "compile_writer",
    "writer_source",
    "f32_text",
    "f64_text",
]

_F32 = struct.Struct("<f")
_SMALLEST_NORMAL = 2.0**-126
_MAX_CACHED = 65_536
"""The maximum number of cached texts, about 8 MB; the cache is then cleared. Ratios and heats often repeat."""

_cached: dict[float, str] = {}


def f64_text(value: float) -> str:
    """Return ``value`` as JSON; ``null`` for NaN and the infinities, which JSON numbers can't represent."""
    return repr(value) if math.isfinite(value) else "null"


def f32_text(value: float) -> str:
    """Return the shortest JSON number that converts back to the f32 ``value``; ``null`` for NaN and the infinities."""
    if value == 0.0 or not math.isfinite(value):  # 0.0 and -0.0 are the same key of a dict.
        return f64_text(value)
    text = _cached.get(value)
    if text is None:
        if len(_cached) >= _MAX_CACHED:
            _cached.clear()
        text = _cached[value] = repr(_shortest(value))
    return text


def _shortest(value: float) -> float:
    """Return the f64 with the fewest decimal digits that rounds to the f32 ``value``."""
    # Six digits survive decimal -> f32 -> decimal, so this also finds shorter numbers. Denormals are less precise.
    fewest = 6 if abs(value) >= _SMALLEST_NORMAL else 1
    for digits in range(fewest, 9):
        candidates = [float(f"{value:.{digits}g}")]
        if math.frexp(value)[0] in (0.5, -0.5):
            # At a power of two the gap below is half the gap above: the nearest decimal of this
            # length can round to another f32 although its neighbour rounds to this one.
            unit = 10.0 ** (math.floor(math.log10(abs(value))) - digits + 1)
            candidates += [float(f"{value + side * unit:.{digits}g}") for side in (1, -1)]
        for candidate in candidates:
            if _as_f32(candidate) == value:
                return candidate
    return float(f"{value:.9g}")  # Nine digits always suffice.


def _as_f32(value: float) -> float:
    try:
        return float(_F32.unpack(_F32.pack(value))[0])
    except OverflowError:
        return math.inf


MAX_STRING_BYTES = 256
"""The maximum length of a string in an event, in bytes of UTF-8 (``docs/reference/grpc.md``, "Rejected events")."""

WriteEvent = Callable[[Any, Any, int, list[Facet]], str]
"""Returns an event as JSON and appends its facet to the list.

The arguments are the ``VizEvent``, the message in its oneof, the ``ts`` for an event without one, and the list.
"""


class InvalidEvent(Exception):
    """The event is invalid. ``args`` are the path of the field from ``VizEvent`` and the reason."""


class UnknownEvent(Exception):
    """The event has a type, kind or enum value that only a newer daemon knows."""


def _u8_error(path: str, value: int) -> InvalidEvent:
    return InvalidEvent(path, f"{value} does not fit in 8 bits: 0 to 255")


def _string_json(path: str, value: str) -> str:
    size = len(value.encode())
    if size > MAX_STRING_BYTES:
        raise InvalidEvent(path, f"{size} bytes long: at most {MAX_STRING_BYTES}")
    return json.dumps(value, ensure_ascii=False)


FLUSH_REASONS = {
    number: "".join(word.capitalize() for word in name.removeprefix("FLUSH_REASON_").split("_"))
    for name, number in FlushReason.items()
    if number
}
"""The JSON values by enum number."""
_REASONS = {number: f'"{name}"' for number, name in FLUSH_REASONS.items()}


def _reason_json(path: str, value: int) -> str:
    if not value:
        raise InvalidEvent(path, "FLUSH_REASON_UNSPECIFIED: a reason is needed")
    if value not in _REASONS:
        raise UnknownEvent
    return _REASONS[value]


_EXPRESSIONS = {
    "f32": "f32_text({0})",
    "f64": "f64_text({0})",
    "bool": "'true' if {0} else 'false'",
    "string": "string({1!r}, {0})",
    "reason": "reason({1!r}, {0})",
}
"""The expression that formats a field, by width; {0} is its value and {1} its path. Integers need none."""


def writer_source(kind: Kind) -> str:
    """Return the code for a kind: ``bind(node, facet_of)``, which returns its write function."""
    arm = kind.type.oneof_field
    outer = [(each, f"message.{each.proto_name}", f"{arm}.{each.proto_name}") for each in kind.type.fields]
    inner = [(each, f"inside.{each.proto_name}", f"{arm}.{kind.proto_name}.{each.proto_name}") for each in kind.fields]
    body = [f"inside = message.{kind.proto_name}"] if inner else []
    values: dict[str, str] = {}
    for number, (each, getter, path) in enumerate(outer + inner):
        values[each.name] = f"value_{number}"
        body.append(f"value_{number} = {getter}")
        if each.value_type == "u8":
            body.append(f"if value_{number} > 255: raise not_u8({path!r}, value_{number})")
        elif each.value_type in _EXPRESSIONS:
            values[each.name] = f"text_{number}"
            body.append(f"text_{number} = {_EXPRESSIONS[each.value_type].format(f'value_{number}', path)}")

    subject = kind.subject or kind.type.subject
    node = values[subject] if subject else "node"
    shard = "None" if kind.type.shard == "" else values.get(kind.type.shard, "shard")
    text = _json_template(kind, [each for each, _, _ in outer], [each for each, _, _ in inner], values)
    has_owner = kind.type.shard == OWNER_SHARD
    if has_owner:
        body.append("shard = event.owner_shard or (0 if event.HasField('owner_shard') else None)")
        node = f"({node} or node)"  # An engine that does not know its node reports 0, such as the log of a Raft group.
    nodes = f"{node} if {node} == node else ({node}, node)" if kind.matches_publisher else node
    body.append(f"facets.append(facet_of[kind, {nodes}, {shard}])")
    if has_owner:
        body.append(f"if shard is not None: return f'{text},\"shard\":{{shard}}}}}}'")
    body.append(f"return f'{text}}}}}'")
    lines = "\n        ".join(body)
    return (
        "def bind(node, facet_of):\n"
        f"    def write(event, message, now_ms, facets):\n        {lines}\n    return write\n"
    )


def _json_template(kind: Kind, outer: list[Field], inner: list[Field], values: Mapping[str, str]) -> str:
    """Return the f-string for the JSON of an event, up to the place of its optional shard."""

    def members(fields: list[Field]) -> str:
        return "".join(f',"{each.name}":{{{values[each.name]}}}' for each in fields)

    data = members(outer)
    if kind.type.has_enum_kind:
        data += f',"kind":"{kind.name}"'
    elif kind.name:
        data += f',"kind":{{{{"kind":"{kind.name}"{members(inner)}}}}}'
    head = '{{"ts":{event.ts_ms or now_ms},"node":{node},"event":'
    return f'{head}{{{{"type":"{kind.type.name}","data":{{{{{data[1:]}}}}}}}}}'


def compile_writer(kind: Kind) -> Callable[..., WriteEvent]:
    """Return ``bind(node, facets)``, which returns the write function for the events of a publishing node.

    :raises SyntaxError: a name in the catalogue is not a valid Python name.
    """
    names: dict[str, Any] = {
        "kind": kind,
        "not_u8": _u8_error,
        "f32_text": f32_text,
        "f64_text": f64_text,
        "string": _string_json,
        "reason": _reason_json,
    }
    exec(compile(writer_source(kind), f"<events of {kind}>", "exec"), names)  # noqa: S102 -- generated from the catalogue only
    bind: Callable[..., WriteEvent] = names["bind"]
    return bind
