"""How an endpoint is declared, and the OpenAPI 3.1 document that follows from these declarations."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, NamedTuple

from vizd import __version__
from vizd.schema.schema import STRING, Schema, integer, object_with, ref, with_description

__all__ = ["SECURITY_SCHEMES", "Access", "Operation", "Parameter", "openapi_document"]


SECURITY_SCHEMES = {
    "token": {
        "type": "http",
        "scheme": "bearer",
        "description": "a token of --token-file or --operator-token-file; reading needs none without --token-file",
    }
}
_DESCRIPTION = """\
Events and state of a running NoriKV cluster. `/api/asyncapi.json` describes the WebSocket at `/ws/events`.

Every path also answers OPTIONS, and HEAD if it answers GET. The answer to other methods is 405, and to other paths 404,
both with an `Error`. POST and DELETE need an operator's token, and take no query.

A path under `/api/` answers 400 to an unknown parameter, unless its name begins with `_`, and
to a list with `;`. A boolean without a value is true. Repeated lists are joined;
of other parameters, the last value is used. The answer to a request whose Origin or Host is not allowed is 403. Later
versions may add properties to objects."""


class _ErrorResponse(NamedTuple):
    name: str
    description: str


_ERRORS = {
    400: _ErrorResponse("BadRequest", "A parameter, its name or the body is invalid; the message says what is valid."),
    401: _ErrorResponse("Unauthorized", "The token is missing or invalid."),
    403: _ErrorResponse(
        "Forbidden",
        "The Origin or the Host is not allowed, or the caller may not act; or the code is UNAUTHENTICATED, as for 401.",
    ),
    404: _ErrorResponse("NotFound", "There is no such path, incident, silence, acknowledgement or node."),
    405: _ErrorResponse("MethodNotAllowed", "The path does not support this method."),
    409: _ErrorResponse("Conflict", "The incident has ended, the node is sending, or there are too many silences."),
    410: _ErrorResponse("Gone", "The requested time is too old; the message contains the oldest available time."),
    413: _ErrorResponse("TooLarge", "The body is longer than 16 KiB."),
    429: _ErrorResponse("TooManyRequests", "There were too many requests or invalid tokens from this address."),
    503: _ErrorResponse(
        "Unavailable",
        "Too many requests of this kind are in progress, or an action was not stored; try again. After the code"
        " `unconfirmed`, the action may still take effect.",
    ),
}
"""The shared responses of the document, by HTTP status."""
_LICENSE = {"name": "MIT", "identifier": "MIT"}
_RETRY_AFTER = {"Retry-After": {"description": "seconds", "schema": integer(minimum=1), "required": True}}
_ERROR_FIELDS = {
    "code": with_description(STRING, "identifies the kind of error"),
    "message": with_description(STRING, "the error, and how to correct it"),
}
_ERROR = object_with({"error": object_with(_ERROR_FIELDS)}, description="the answer to a refused request")


class Access(Enum):
    """Which checks a request has to pass before an endpoint answers it.

    :cvar PROTECTED: those of Host, Origin and the request rate, and of the token if the daemon has a token file.
    :cvar PUBLIC: only that of Host. For files that contain nothing about the cluster.
    :cvar UNCHECKED: none. For health checks, which have no token and may use any host name.
    """

    PROTECTED = auto()
    PUBLIC = auto()
    UNCHECKED = auto()


_ACCESS_STATUSES = {Access.PROTECTED: (401, 403, 429), Access.PUBLIC: (403,), Access.UNCHECKED: ()}
"""The statuses with which these checks can refuse a request."""


@dataclass(frozen=True, slots=True)
class Parameter[T]:
    """A parameter of the query, or a part of the path such as ``{id}``.

    :ivar parse: returns the value from the text, which is ``None`` if the parameter is not given. It raises
        ``ValueError`` with a text that names the parameter and describes valid values.
    """

    name: str
    schema: Schema
    description: str
    parse: Callable[[str | None], T]
    is_required: bool = False

    @property
    def is_list(self) -> bool:
        """Whether its value is a list, separated by commas."""
        return "items" in self.schema


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """One method of one path, and its answers. Any method but GET is an action, which needs an operator.

    :ivar status: that of a successful answer.
    :ivar body: the schema of the JSON of the request, which can have no further fields; ``None``: it has no body.
    :ivar name: the ``operationId``.
    :ivar summary: what the answer contains, in one line.
    :ivar schemas: the schemas that it adds to the document, by name.
    :ivar content: the answer by media type; ``None``: it is JSON, with the first of ``schemas``.
    :ivar headers: the headers of the answer that are particular to this path, by name.
    :ivar refusals: its own error statuses. Those for ``access`` and for invalid parameters are added.
    :ivar fails_when: only for a health check: when it sends its usual answer with the status 503.
    """

    path: str
    method: str = "GET"
    status: int = 200
    body: Schema | None = None
    name: str
    summary: str
    parameters: Sequence[Parameter[Any]] = ()
    schemas: Mapping[str, Schema] = field(default_factory=dict)
    content: Mapping[str, Mapping[str, Schema]] | None = None
    headers: dict[str, Any] | None = None
    refusals: Sequence[int] = ()
    access: Access = Access.PROTECTED
    fails_when: str | None = None

    @property
    def query_names(self) -> list[str]:
        """The names of the parameters that are not a part of the path."""
        return [parameter.name for parameter in self.parameters if not _is_in_path(parameter, self)]


def openapi_document(operations: Sequence[Operation], shared_schemas: Mapping[str, Schema]) -> dict[str, Any]:
    """Return the document as JSON values."""
    schemas = {**shared_schemas, "Error": _ERROR}
    paths: dict[str, dict[str, Any]] = {}
    for operation in operations:
        schemas.update(operation.schemas)
        paths.setdefault(operation.path, {})[operation.method.lower()] = _describe_operation(operation)
    return {
        "openapi": "3.1.0",
        "info": {"title": "norikv-vizd", "version": __version__, "description": _DESCRIPTION, "license": _LICENSE},
        "servers": [{"url": "/"}],
        # The empty alternative says that a daemon may need no token.
        "security": [{"token": []}, {}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {error.name: _error_response(status, error.description) for status, error in _ERRORS.items()},
            "securitySchemes": SECURITY_SCHEMES,
        },
    }


def _describe_operation(operation: Operation) -> dict[str, Any]:
    description: dict[str, Any] = {
        "operationId": operation.name,
        "summary": operation.summary,
        "parameters": [_describe_parameter(parameter, operation) for parameter in operation.parameters],
        "responses": _describe_responses(operation),
    }
    if operation.access is not Access.PROTECTED:
        description["security"] = []
    elif operation.method != "GET":
        description["security"] = [{"token": []}]
    if operation.body is not None:
        schema = operation.body | {"additionalProperties": False}
        content = {"application/json": {"schema": schema}}
        description["requestBody"] = {"required": "required" in schema, "content": content}
    return description


def _describe_parameter(parameter: Parameter[Any], operation: Operation) -> dict[str, Any]:
    description = {"name": parameter.name, "description": parameter.description, "schema": parameter.schema}
    if _is_in_path(parameter, operation):
        return description | {"in": "path", "required": True}
    if parameter.is_required:
        return description | {"in": "query", "required": True}
    if parameter.is_list:
        # This is OpenAPI's way to say ``nodes=1,2``.
        return description | {"in": "query", "style": "form", "explode": False}
    return description | {"in": "query"}


def _is_in_path(parameter: Parameter[Any], operation: Operation) -> bool:
    return "{" + parameter.name + "}" in operation.path


def _describe_responses(operation: Operation) -> dict[str, Any]:
    content = operation.content
    if content is None:
        answer_schema = next(iter(operation.schemas))
        content = {"application/json": {"schema": ref(answer_schema)}}
    success: dict[str, Any] = {"description": operation.summary, "content": content}
    if operation.headers:
        success["headers"] = operation.headers
    responses = {str(operation.status): success}
    for status in _error_statuses(operation):
        responses[str(status)] = {"$ref": f"#/components/responses/{_ERRORS[status].name}"}
    if operation.fails_when:
        responses["503"] = {"description": operation.fails_when, "content": content}
    return responses


def _error_statuses(operation: Operation) -> list[int]:
    statuses = {*operation.refusals, *_ACCESS_STATUSES[operation.access]}
    if operation.query_names:
        statuses.add(400)
    if operation.method != "GET":
        statuses |= {400, 413, 503}
    return sorted(statuses)


def _error_response(status: int, text: str) -> dict[str, Any]:
    response: dict[str, Any] = {"description": text, "content": {"application/json": {"schema": ref("Error")}}}
    if status in (429, 503):
        response["headers"] = _RETRY_AFTER
    return response
