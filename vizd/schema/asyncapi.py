"""The AsyncAPI 3.0 document of the WebSocket interface, which ``/api/asyncapi.json`` serves.

It has a schema and an example of each message, and the parameters of the opening request. Throughout this module, the
name of a message is the value of its field ``type``.
"""

from typing import Any

import msgspec

from vizd import __version__
from vizd.events.selection import KIND_EXCLUSION
from vizd.messages.fields import message_fields
from vizd.schema.examples import CLIENT_EXAMPLES, SERVER_EXAMPLES
from vizd.schema.messages import SERVER_MESSAGES, client_schemas, schema_of, summary_of
from vizd.schema.openapi import SECURITY_SCHEMES, Operation, Parameter
from vizd.schema.schema import STRING, Schema, object_with, with_description
from vizd.schema.shared import ALL_FORMATS, shared_schemas

__all__ = ["asyncapi_document"]

_DESCRIPTION = """\
The daemon sends the events of a NoriKV cluster to its clients, and clients can send requests. Messages are JSON in text
frames with `json=true`, else MessagePack in binary frames, with the same keys and values. A client can send either
encoding. Clients must ignore unknown types and keys, because newer daemons may send more of them.

A `filter` or `history` message has no effect, and gets an `error`, if it has an unknown key that is near a known one,
or that another message or path takes. Other unknown keys are ignored. The query of the opening request follows the
rules of `/api/openapi.json`.

If the daemon has a token file, the opening request needs a token: in the header `Authorization: Bearer T` or, from a
browser, as one of the subprotocols `norikv.viz.v1, bearer.T`. The daemon selects `norikv.viz.v1`. If it refuses the
opening request, it answers over HTTP with an `Error` of `/api/openapi.json`."""

_CHANNEL_REF = "#/channels/events"


def asyncapi_document(opening: Operation) -> dict[str, Any]:
    """Return the document as JSON values.

    :param opening: the request that opens a connection.
    """
    server_schemas = {name: _server_schema(name) for name in SERVER_MESSAGES}
    request_schemas = client_schemas()

    messages = {}
    for name, declaration in SERVER_MESSAGES.items():
        messages[name] = _message(name, summary_of(declaration), _server_example(name))
    for name, schema in request_schemas.items():
        messages[name] = _message(name, schema["description"], CLIENT_EXAMPLES[name])

    schemas = shared_schemas()
    for name, schema in (server_schemas | request_schemas).items():
        schemas[_schema_name(name)] = schema

    parameters = {parameter.name: _parameter_schema(parameter) for parameter in opening.parameters}
    query = object_with({}, optional=parameters)
    return {
        "asyncapi": "3.0.0",
        "info": {
            "title": "norikv-vizd",
            "version": __version__,
            "description": _DESCRIPTION,
            "license": {"name": "MIT"},
        },
        "defaultContentType": "application/json",
        "servers": {
            "daemon": {
                "host": "127.0.0.1:9090",
                "protocol": "ws",
                "description": "the default address; wss with --tls-cert",
                "security": [{"$ref": "#/components/securitySchemes/token"}],
            }
        },
        "channels": {
            "events": {
                "address": opening.path,
                "messages": {name: {"$ref": f"#/components/messages/{name}"} for name in messages},
                "bindings": {"ws": {"method": "GET", "query": query, "bindingVersion": "0.1.0"}},
            }
        },
        # AsyncAPI names the actions from the daemon's side.
        "operations": {
            "toClient": _operation("send", "Messages that a client receives", list(server_schemas)),
            "fromClient": _operation("receive", "Messages that a client can send", list(request_schemas)),
        },
        "components": {
            "messages": messages,
            "schemas": schemas,
            "securitySchemes": SECURITY_SCHEMES,
        },
    }


def _schema_name(name: str) -> str:
    """Return a name such as ``HistoryEndMessage`` for ``history_end``."""
    return name.title().replace("_", "") + "Message"


def _message(name: str, summary: str, example: dict[str, Any]) -> dict[str, Any]:
    return {
        "name": name,
        "summary": summary,
        "payload": {"$ref": f"#/components/schemas/{_schema_name(name)}"},
        "examples": [{"payload": {"type": name, **example}}],
    }


def _operation(action: str, summary: str, names: list[str]) -> dict[str, Any]:
    return {
        "action": action,
        "summary": summary,
        "channel": {"$ref": _CHANNEL_REF},
        "messages": [{"$ref": f"{_CHANNEL_REF}/messages/{name}"} for name in names],
    }


def _server_schema(name: str) -> Schema:
    """Return the schema of a message to a client, with its ``type`` as the first field."""
    schema = schema_of(SERVER_MESSAGES[name], formats=ALL_FORMATS)
    return schema | {
        "properties": {"type": {"const": name}, **schema["properties"]},
        "required": ["type", *schema["required"]],
    }


def _server_example(name: str) -> dict[str, Any]:
    """Return the example as the daemon would send it. An example that does not fit its declaration raises an error."""
    message = msgspec.convert(SERVER_EXAMPLES[name], SERVER_MESSAGES[name])
    return message_fields(message)


def _parameter_schema(parameter: Parameter[Any]) -> Schema:
    # AsyncAPI has no style for lists in a query, so they are described as strings.
    if parameter.is_list:
        return with_description(STRING, f"{parameter.description}. {_describe_list(parameter.schema['items'])}")
    return with_description(parameter.schema, parameter.description)


def _describe_list(item: Schema) -> str:
    """Return a sentence about the format of a list, from the schema of its items: an integer or an enum."""
    if item["type"] == "integer":
        return f"A list of integers from {item['minimum']} to {item['maximum']}, separated by commas."
    # The parameter's own description explains the exclusions, which would repeat each name.
    names = ", ".join(f"`{name}`" for name in item["enum"] if not name.startswith(KIND_EXCLUSION))
    return f"A list of any of these names, separated by commas: {names}."
