"""The JSON Schemas of messages, made from their declarations.

Messages to a client are declared in ``vizd.messages``, and those from a client in ``vizd.stream.requests``.
"""

import inspect
from typing import get_args

import msgspec

from vizd.events.catalogue import TYPES
from vizd.messages.fields import FieldType, Format, Ref, declared_fields
from vizd.messages.websocket import FromDaemon
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MAX_U64,
    MS,
    NUMBER,
    POSITION,
    STRING,
    U32,
    Schema,
    array,
    integer,
    map_of,
    nullable,
    object_with,
    ref,
    string_enum,
    with_description,
)
from vizd.state.coverage import COMPLETE, DISCONNECTED, LOSSY
from vizd.state.timeline.node import LIVENESS
from vizd.stream.requests import ClientMessage

__all__ = ["FORMATS", "SERVER_MESSAGES", "client_schemas", "named_schemas", "schema_of", "summary_of"]

SERVER_MESSAGES: dict[str, type[msgspec.Struct]] = {
    declaration.__struct_config__.tag: declaration for declaration in get_args(FromDaemon)
}
"""The messages to a client, by ``type``."""
FORMATS: dict[Format, Schema] = {
    Format.U8: integer(maximum=255),
    Format.U32: U32,
    Format.U64: integer(),
    Format.MS: MS,
    # The range of ``--coalesce-ms``.
    Format.COALESCE_MS: integer(minimum=10, maximum=1_000),
    Format.POSITION: POSITION,
    Format.FINDING_ID: STRING | {"maxLength": 128},
    Format.INCIDENT_ID: STRING | {"pattern": "^[A-Za-z0-9_.-]{1,128}$"},
    # For an optional field that the documents do not restrict to ``true``.
    Format.BOOLEAN: BOOLEAN,
    Format.SIGNED: integer(minimum=-MAX_U64),
    Format.PORT: integer(maximum=65535),
    Format.EVENT_TYPE: string_enum([event_type.name for event_type in TYPES]),
    Format.COUNTS_BY_TYPE: object_with(
        {each.count_name: with_description(array(nullable(COUNT)), f"`{each.name}` events") for each in TYPES}
    ),
    Format.STATUS: {"oneOf": [ref("NodeStatus"), ref("ShardStatus")]},
    Format.LIVENESS: string_enum((*LIVENESS, "connected", "unknown")),
    Format.COVERAGE: string_enum((COMPLETE, LOSSY, DISCONNECTED)),
}
"""The schemas of formats. A declaration gives a field a format if its Python type says too little."""
_Formats = dict[Format, Schema]
_SCALARS = {bool: BOOLEAN, int: COUNT, float: NUMBER, str: STRING}


def schema_of(
    declaration: type, description: str = "", *, with_optional: bool = True, formats: _Formats = FORMATS
) -> Schema:
    """Return the schema of a ``Struct`` or a ``TypedDict``. The field ``type`` of a message is not included.

    :param with_optional: false leaves out the optional fields.
    :param formats: a declaration with a value of the diagnosis, such as a rule, needs ``ALL_FORMATS`` of
        ``vizd.schema.shared``.
    """
    required = {}
    optional = {}
    for name, field in declared_fields(declaration).items():
        if not field.is_optional:
            required[name] = _field_schema(field, formats)
        elif with_optional:
            optional[name] = _field_schema(field, formats)
    return object_with(required, optional, description)


def named_schemas(*declarations: type, formats: _Formats = FORMATS) -> dict[str, Schema]:
    """Return the schemas of declarations by the names of their classes, for ``Operation.schemas``."""
    return {each.__name__: schema_of(each, summary_of(each), formats=formats) for each in declarations}


def summary_of(declaration: type) -> str:
    """Return the first line of the docstring of a message."""
    docstring = inspect.getdoc(declaration) or ""
    first_line, _, _ = docstring.partition("\n")
    return first_line


def _field_schema(field: FieldType, formats: _Formats) -> Schema:
    schema = _value_schema(field, formats)
    if field.is_nullable:
        schema = nullable(schema)
    if field.description:
        schema = with_description(schema, field.description)
    return schema


def _value_schema(field: FieldType, formats: _Formats) -> Schema:
    """Return the schema of a field's value, without null and without a description."""
    if isinstance(field.format, Ref):
        return ref(field.format.name)
    if field.format:
        return formats[field.format]
    if field.choices:
        return string_enum(field.choices)
    # Lists and dictionaries have an item type.
    if field.item:
        item_schema = _field_schema(field.item, formats)
        if field.base is list:
            return array(item_schema)
        return map_of(item_schema)
    # An optional flag is left out if it is false.
    if field.base is bool and field.is_optional:
        return {"const": True}
    if field.base in _SCALARS:
        return _SCALARS[field.base]
    return schema_of(field.base, formats=formats)


def client_schemas() -> dict[str, Schema]:
    """Return the schemas of the messages from a client, by ``type``."""
    declarations = get_args(ClientMessage)
    # msgspec parses these messages, so its own schemas have the types that are accepted. They do not show the later
    # checks of values, such as the range of a history.
    _, schemas_by_class = msgspec.json.schema_components(declarations, ref_template="{name}")
    return {
        str(declaration.__struct_config__.tag): _without_title(schemas_by_class[declaration.__name__])
        for declaration in declarations
    }


def _without_title(schema: Schema) -> Schema:
    """Return ``schema`` without its title, which is the name of the Python class."""
    return {key: value for key, value in schema.items() if key != "title"}
