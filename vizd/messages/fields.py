"""How the fields of a message are declared, and how they are read from an object of the daemon.

A message is a ``msgspec.Struct``. An object inside it is a ``TypedDict``, or another struct. The type of a field is
what a client accepts, also from a newer daemon. ``Annotated`` adds notes on what this daemon sends, which a
client does not check:

- a string: the description of the field
- a ``Format``: a kind of value that has a schema of its own, such as a time
- a ``Ref``: the name under which the documents have the schema of the value
- a tuple: the possible values
- a type: the type that this daemon sends, if it is narrower. It has to be the first note
- ``IF_SET``: the field is left out if it is empty, as with ``NotRequired``.

A client does check the range in a ``msgspec.Meta``.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, NotRequired, Union, get_args, get_origin, get_type_hints, is_typeddict

import msgspec

__all__ = [
    "IF_SET",
    "U32",
    "FieldType",
    "Format",
    "Ms",
    "PositionText",
    "Ref",
    "declared_fields",
    "field_type",
    "message_fields",
    "sent_fields",
]


class Format(Enum):
    """Kinds of values whose schema is in ``ALL_FORMATS`` of ``vizd/schema/shared.py``."""

    U8 = auto()
    U32 = auto()
    U64 = auto()
    MS = auto()
    COALESCE_MS = auto()
    POSITION = auto()
    FINDING_ID = auto()
    INCIDENT_ID = auto()
    RULE = auto()
    SEVERITY = auto()
    BOOLEAN = auto()
    SIGNED = auto()
    PORT = auto()
    EVENT_TYPE = auto()
    COUNTS_BY_TYPE = auto()
    STATUS = auto()
    NODE_STATE = auto()
    VERDICT = auto()
    STREAM = auto()
    SHARD_STATE = auto()
    SHARD_REASON = auto()
    WRITES = auto()
    WRITES_REASON = auto()
    LIVENESS = auto()
    COVERAGE = auto()
    LANE_KIND = auto()
    SPAN_KIND = auto()
    MARK_KIND = auto()
    SPAN_END = auto()
    HEAT_METRIC = auto()
    PART = auto()


@dataclass(frozen=True, slots=True)
class Ref:
    """A note on a value whose schema has a name in the OpenAPI and AsyncAPI documents."""

    name: str


IF_SET = sentinel("IF_SET")
"""A note on a field that the daemon leaves out if it is empty, false or ``None``."""
U32 = Annotated[int, Format.U32, msgspec.Meta(ge=0, lt=2**32)]
Ms = Annotated[int, Format.MS, msgspec.Meta(ge=0)]
"""Milliseconds since the Unix epoch."""
PositionText = Annotated[str, Format.POSITION]
"""A place between two windows of the log, as clients receive it."""


@dataclass(frozen=True, slots=True)
class FieldType:
    """What the daemon sends in a field.

    :ivar base: a class, such as ``int``, ``list`` or a ``TypedDict``.
    :ivar item: for a ``list`` or a ``dict``, the type of its values.
    :ivar format: the kind of value or the name of its schema, if it has a schema of its own.
    :ivar choices: the possible values; empty: all values of ``base``.
    :ivar description: the text for users, in Markdown; can be empty.
    :ivar is_nullable: whether the value can be ``null``.
    :ivar is_optional: whether the field can be missing.
    """

    base: Any
    item: FieldType | None = None
    format: Format | Ref | None = None
    choices: tuple[str, ...] = ()
    description: str = ""
    is_nullable: bool = False
    is_optional: bool = False


def field_type(hint: Any) -> FieldType:
    """Return what the annotation of a field declares. It is taken apart from the outside in."""
    origin = get_origin(hint)
    arguments = get_args(hint)
    if origin is NotRequired:
        [inner_hint] = arguments
        return replace(field_type(inner_hint), is_optional=True)
    if origin in (Union, UnionType):
        # The messages have no other unions than ``X | None``.
        [inner_hint] = [argument for argument in arguments if argument is not NoneType]
        return replace(field_type(inner_hint), is_nullable=True)
    if origin in (list, tuple):
        return FieldType(list, item=field_type(arguments[0]))
    if origin is dict:
        _, value_hint = arguments
        return FieldType(dict, item=field_type(value_hint))
    if origin is Annotated:
        inner_hint, *notes = arguments
        field = field_type(inner_hint)
        for note in notes:
            field = _with_note(field, note)
        return field
    return FieldType(hint)


def _with_note(field: FieldType, note: Any) -> FieldType:
    """Return ``field`` as changed by one note of ``Annotated``. The docstring of this module lists the notes."""
    if isinstance(note, str):
        return replace(field, description=note)
    if isinstance(note, Format | Ref):
        return replace(field, format=note)
    if isinstance(note, tuple):
        return replace(field, choices=note)
    if isinstance(note, msgspec.Meta):
        return field
    # The daemon leaves the field out instead of sending ``null``.
    if note is IF_SET:
        return replace(field, is_optional=True, is_nullable=False)
    # Any other note is a narrower type. It replaces all that was declared before it.
    return field_type(note)


@cache
def declared_fields(declaration: type) -> Mapping[str, FieldType]:
    """Return the fields of a ``Struct`` or ``TypedDict``, in order."""
    hints = get_type_hints(declaration, include_extras=True)
    return {name: field_type(hint) for name, hint in hints.items()}


def sent_fields(declaration: type, source: object, position_text: Callable[[Any], str] = str) -> dict[str, Any]:
    """Return the fields of ``declaration`` as JSON values. Each is read from the attribute of ``source`` with its name.

    An optional field is left out if that attribute is missing, or if its value is empty, false, 0 or ``None``.

    :param declaration: a ``Struct`` or a ``TypedDict``.
    :param position_text: turns a position of the log into the text that clients receive.
    """
    return {
        name: _json_value(field, getattr(source, name), position_text)
        for name, field in declared_fields(declaration).items()
        if not field.is_optional or getattr(source, name, None)
    }


def message_fields(message: msgspec.Struct) -> dict[str, Any]:
    """Return a message as JSON values, with its ``type``."""
    return {"type": message.__struct_config__.tag, **sent_fields(type(message), message)}


def _json_value(field: FieldType, value: Any, position_text: Callable[[Any], str]) -> Any:
    """Return the value of a field in the form in which it is sent."""
    # ``None`` and maps are sent as they are.
    if value is None or isinstance(value, dict):
        return value
    if field.format is Format.POSITION:
        return position_text(value)
    if field.base is list and field.item is not None:
        # Lists of shards are long, so numbers are copied without a call for each.
        if field.item.base is int:
            return list(value)
        return [_json_value(field.item, item, position_text) for item in value]
    if is_typeddict(field.base) or isinstance(value, msgspec.Struct):
        return sent_fields(field.base, value, position_text)
    return value
