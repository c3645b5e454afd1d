"""Generates a function for each kind of the catalogue. It checks an event and returns its JSON.

These functions run once per event, and nothing else in the daemon costs as much per event. Like ``dataclasses``, the
module therefore generates Python code at import: it reads fields by name and inserts them into an f-string. A general
function would look up how to read and write each field, and take more than twice as long
(``docs/reference/performance.md``). ``source`` returns the code for a kind.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

from vizd.events.catalogue import OWNER_SHARD, Field, Kind
from vizd.events.facet import Facet
from vizd.events.numbers import f32_text, f64_text
from vizd.wire.vizd_pb2 import FlushReason

__all__ = [
    "FLUSH_REASONS",
    "MAX_STRING_BYTES",
    "InvalidEvent",
    "UnknownEvent",
    "WriteEvent",
    "compile_writer",
    "writer_source",
]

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
    """Return the code for a kind: ``bind(node, facet_of)``, which returns its ``Write`` function."""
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
    """Return ``bind(node, facets)``, which returns the ``Write`` function for the events of a publishing node.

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
