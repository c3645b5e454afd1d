"""Functions and constants that build JSON Schemas.

Objects allow additional properties, so that a client accepts the further fields of a newer daemon.
"""

from collections.abc import Mapping, Sequence
from typing import Any

__all__ = [
    "BOOLEAN",
    "COUNT",
    "MAX_U64",
    "MS",
    "NUMBER",
    "POSITION",
    "STRING",
    "U32",
    "Schema",
    "array",
    "integer",
    "map_of",
    "nullable",
    "object_with",
    "ref",
    "string_enum",
    "with_description",
]

Schema = dict[str, Any]

MAX_U64 = 2**64 - 1


def integer(minimum: int = 0, maximum: int | None = MAX_U64) -> Schema:
    """Return the schema of an integer; ``maximum=None`` means no upper limit."""
    schema: Schema = {"type": "integer", "minimum": minimum}
    if maximum is not None:
        schema["maximum"] = maximum
    return schema


BOOLEAN: Schema = {"type": "boolean"}
STRING: Schema = {"type": "string"}
NUMBER: Schema = {"type": "number"}
COUNT = integer(maximum=None)
U32 = integer(maximum=2**32 - 1)
MS = integer() | {"description": "milliseconds since the Unix epoch"}
POSITION: Schema = {
    "type": "string",
    "pattern": "^[A-Za-z0-9._~-]{1,64}$",
    "description": "a position in the log; clients do not interpret it",
}


def ref(name: str) -> Schema:
    """Return a reference to a schema of ``components``."""
    return {"$ref": f"#/components/schemas/{name}"}


def array(items: Schema) -> Schema:
    """Return the schema of an array."""
    return {"type": "array", "items": items}


def map_of(values: Schema) -> Schema:
    """Return the schema of an object that has any keys, and values of one schema."""
    return {"type": "object", "additionalProperties": values}


def nullable(schema: Schema) -> Schema:
    """Return a schema that also allows null."""
    return {"anyOf": [schema, {"type": "null"}]}


def string_enum(values: Sequence[str]) -> Schema:
    """Return the schema of a string that is one of ``values``."""
    return {"type": "string", "enum": list(values)}


def with_description(schema: Schema, description: str) -> Schema:
    """Return ``schema`` with a description."""
    return schema | {"description": description}


def object_with(
    required: Mapping[str, Schema], optional: Mapping[str, Schema] | None = None, description: str = ""
) -> Schema:
    """Return the schema of an object with ``required`` and ``optional`` properties."""
    schema: Schema = {"type": "object", "properties": {**required, **(optional or {})}}
    if required:
        schema["required"] = list(required)
    if description:
        schema["description"] = description
    return schema
