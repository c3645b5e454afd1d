"""Generates a function for each kind of the catalogue, which checks an event and returns its JSON.

These *writers* run once per event, and nothing else in the daemon costs as much. A general function would have to look
up how to read and write each field, and takes more than twice as long. Like ``dataclasses``, this module therefore
generates Python code at import. For ``Swim.Alive``, ``writer_source`` returns this code, here shortened::

    def bind(node, facet_of):
        def write(event, message, now_ms, facets):
            value_0 = message.node
            facets.append(facet_of[kind, value_0, None])
            return f'{{"ts":{event.ts_ms or now_ms},"node":{node},"event":{{"type":"Swim", ...'
        return write
"""

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from vizd.events.catalogue import OWNER_SHARD, Field, Kind
from vizd.events.facet import Facet, Facets
from vizd.events.float_text import f32_text, f64_text
from vizd.wire.vizd_pb2 import FLUSH_REASON_UNSPECIFIED, FlushReason

__all__ = ["FLUSH_REASONS", "MAX_STRING_BYTES", "InvalidEvent", "UnknownEvent", "compile_writer", "writer_source"]

MAX_STRING_BYTES = 256
"""The maximum length of a string in an event, in bytes of UTF-8 (``docs/reference/grpc.md``, "Rejected events")."""

WriteEvent = Callable[[Any, Any, int, list[Facet]], str]
"""A writer. It returns an event as JSON, and appends its facet (the properties that filters test) to a list.

The arguments are the ``VizEvent``, the message in its oneof, the ``ts`` for an event without one, and the list.
"""


class InvalidEvent(Exception):
    """The event is invalid. ``args`` are the path of the field, such as ``compaction.progress.pct``, and the reason."""


class UnknownEvent(Exception):
    """The event has a type, kind or enum value that only a newer daemon knows."""


def _reason_name(enum_name: str) -> str:
    """Return ``WalAge`` for ``FLUSH_REASON_WAL_AGE``."""
    words = enum_name.removeprefix("FLUSH_REASON_").split("_")
    return "".join(word.capitalize() for word in words)


FLUSH_REASONS = {
    number: _reason_name(name) for name, number in FlushReason.items() if number != FLUSH_REASON_UNSPECIFIED
}
"""The JSON values by enum number."""
_QUOTED_REASONS = {number: f'"{name}"' for number, name in FLUSH_REASONS.items()}


# The generated code calls the next three functions. ``path`` is the place of the field in ``VizEvent``.


def _u8_error(path: str, value: int) -> InvalidEvent:
    return InvalidEvent(path, f"{value} does not fit in 8 bits: 0 to 255")


def _string_json(path: str, value: str) -> str:
    size = len(value.encode())
    if size > MAX_STRING_BYTES:
        raise InvalidEvent(path, f"{size} bytes long: at most {MAX_STRING_BYTES}")
    return json.dumps(value, ensure_ascii=False)


def _reason_json(path: str, value: int) -> str:
    if value == FLUSH_REASON_UNSPECIFIED:
        raise InvalidEvent(path, "FLUSH_REASON_UNSPECIFIED: a reason is needed")
    if value not in _QUOTED_REASONS:
        raise UnknownEvent
    return _QUOTED_REASONS[value]


def compile_writer(kind: Kind) -> Callable[[int, Facets], WriteEvent]:
    """Return ``bind(node, facet_of)``, which returns the writer for the events of one publishing node.

    :raises SyntaxError: a name in the catalogue is not a valid Python name.
    """
    namespace: dict[str, Any] = {
        "kind": kind,
        "u8_error": _u8_error,
        "f32_text": f32_text,
        "f64_text": f64_text,
        "string_json": _string_json,
        "reason_json": _reason_json,
    }
    code = compile(writer_source(kind), f"<events of {kind}>", "exec")
    exec(code, namespace)  # noqa: S102 -- generated from the catalogue only
    bind: Callable[[int, Facets], WriteEvent] = namespace["bind"]
    return bind


_SOURCE = """\
def bind(node, facet_of):
    def write(event, message, now_ms, facets):
        {body}
    return write
"""

_FORMATTERS = {
    "f32": "f32_text({value})",
    "f64": "f64_text({value})",
    "bool": "'true' if {value} else 'false'",
    "string": "string_json({path!r}, {value})",
    "reason": "reason_json({path!r}, {value})",
}
"""The expression that converts a value to JSON, by its type. Integers need none."""


class _FieldCode(NamedTuple):
    """The statements that read and check a field, and the variable that then has its value for the JSON."""

    statements: list[str]
    variable: str


def writer_source(kind: Kind) -> str:
    """Return the Python code of ``bind`` for a kind."""
    body = []
    # ``message`` has the fields of the type, and the message ``inside`` it has those of the kind.
    if kind.fields:
        body.append(f"inside = message.{kind.proto_name}")
    variables = {}
    for number, field in enumerate(kind.all_fields):
        code = _read_field(kind, field, number)
        body += code.statements
        variables[field.name] = code.variable
    # The facet comes after all checks, so that an invalid event adds none.
    body += _append_facet(kind, variables)
    body += _return_json(kind, variables)
    return _SOURCE.format(body="\n        ".join(body))


def _read_field(kind: Kind, field: Field, number: int) -> _FieldCode:
    """Return the code that reads a field from the protobuf message, and checks it.

    :param number: the index of the field, which makes the names of its variables unique.
    """
    value = f"value_{number}"
    if field in kind.fields:
        path = f"{kind.type.oneof_field}.{kind.proto_name}.{field.proto_name}"
        read = f"{value} = inside.{field.proto_name}"
    else:
        path = f"{kind.type.oneof_field}.{field.proto_name}"
        read = f"{value} = message.{field.proto_name}"

    # Protobuf has no integers of 8 bits.
    if field.value_type == "u8":
        check = f"if {value} > 255: raise u8_error({path!r}, {value})"
        return _FieldCode([read, check], value)
    if field.value_type in _FORMATTERS:
        text = f"text_{number}"
        expression = _FORMATTERS[field.value_type].format(value=value, path=path)
        return _FieldCode([read, f"{text} = {expression}"], text)
    return _FieldCode([read], value)


def _append_facet(kind: Kind, variables: Mapping[str, str]) -> list[str]:
    """Return the statements that append the facet. For a type with an ``OWNER_SHARD``, they also set ``shard``.

    :param variables: by the name of each field, the variable that has its value.
    """
    statements = []
    subject_field = kind.subject or kind.type.subject
    subject = variables[subject_field] if subject_field else "node"
    if kind.type.shard == OWNER_SHARD:
        # ``HasField`` is needed only to tell shard 0 from no shard.
        statements.append("shard = event.owner_shard or (0 if event.HasField('owner_shard') else None)")
        shard = "shard"
        # An engine that does not know its node reports 0, such as the log of a Raft group.
        subject = f"({subject} or node)"
    elif kind.type.shard:
        shard = variables[kind.type.shard]
    else:
        shard = "None"
    nodes = subject
    if kind.matches_publisher:
        nodes = f"{subject} if {subject} == node else ({subject}, node)"
    statements.append(f"facets.append(facet_of[kind, {nodes}, {shard}])")
    return statements


def _return_json(kind: Kind, variables: Mapping[str, str]) -> list[str]:
    """Return the statements that return the JSON, each with one f-string."""
    data = _field_members(kind.type.fields, variables)
    if kind.type.has_enum_kind:
        data["kind"] = f'"{kind.name}"'
    elif kind.type.has_named_kinds:
        data["kind"] = _json_object({"kind": f'"{kind.name}"', **_field_members(kind.fields, variables)})
    members = {
        "ts": "{event.ts_ms or now_ms}",
        "node": "{node}",
        "event": _json_object({"type": f'"{kind.type.name}"', "data": _json_object(data)}),
    }
    statements = []
    if kind.type.shard == OWNER_SHARD:
        with_shard = _json_object({**members, "shard": "{shard}"})
        statements.append(f"if shard is not None: return f'{with_shard}'")
    statements.append(f"return f'{_json_object(members)}'")
    return statements


def _field_members(fields: Sequence[Field], variables: Mapping[str, str]) -> dict[str, str]:
    """Return, by the name of each field, the placeholder for its value in an f-string."""
    return {field.name: "{" + variables[field.name] + "}" for field in fields}


def _json_object(members: Mapping[str, str]) -> str:
    """Return a JSON object as a part of an f-string, in which its own braces are doubled."""
    pairs = [f'"{name}":{value}' for name, value in members.items()]
    return "{{" + ",".join(pairs) + "}}"
