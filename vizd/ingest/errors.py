"""The error with which the daemon ends a gRPC call, and a parser of requests that raises it.

The error names its status, so code that does not import ``grpc``, such as the registry, can raise it in any thread.
"""

from typing import Literal

from google.protobuf.message import DecodeError, Message

__all__ = ["MAX_MESSAGE_BYTES", "CallError", "StatusName", "parse_request"]

MAX_MESSAGE_BYTES = 1 << 20
"""Room for thousands of events. Each stream holds one message while it waits for its turn."""

StatusName = Literal[
    "ABORTED",
    "ALREADY_EXISTS",
    "FAILED_PRECONDITION",
    "INVALID_ARGUMENT",
    "NOT_FOUND",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "UNAUTHENTICATED",
    "UNAVAILABLE",
]
"""The names in ``grpc.StatusCode`` that a ``CallError`` can have. ``docs/reference/grpc.md`` lists their causes."""


class CallError(Exception):
    """Ends a call with a status other than OK.

    :ivar code: the name of the status code.
    :ivar details: the status message: what is wrong and, if the caller can correct it, how.
    """

    def __init__(self, code: StatusName, details: str) -> None:
        super().__init__(code, details)
        self.code = code
        self.details = details

    def __str__(self) -> str:
        return f"{self.code} {self.details}"


def parse_request[Request: Message](message_type: type[Request], raw: bytes) -> Request:
    """Parse a request. gRPC could do this itself, but it would not tell the caller what is wrong.

    :raises CallError: RESOURCE_EXHAUSTED if ``raw`` is too long; INVALID_ARGUMENT if it is not of this type.
    """
    if len(raw) > MAX_MESSAGE_BYTES:
        raise CallError("RESOURCE_EXHAUSTED", f"{len(raw)} bytes in a message: at most {MAX_MESSAGE_BYTES}")
    try:
        return message_type.FromString(raw)
    except DecodeError as why:
        raise CallError("INVALID_ARGUMENT", f"{len(raw)} bytes are not a {message_type.__name__}: {why}") from None
