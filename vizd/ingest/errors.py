"""The error with which the daemon ends a gRPC call. It needs no ``grpc``, so any thread and package can raise it."""

from typing import TypeVar

from google.protobuf.message import DecodeError, Message

__all__ = ["StreamError", "parse_request"]

_Request = TypeVar("_Request", bound=Message)


class StreamError(Exception):
    """An error that ends the stream of a node, or another call.

    :ivar code: the name of a gRPC status code.
    :ivar details: the status message: what is invalid, and what would be valid.
    """

    def __init__(self, code: str, details: str) -> None:
        super().__init__(code, details)
        self.code = code
        self.details = details


def parse_request(message_type: type[_Request], raw: bytes) -> _Request:
    """Parse a request. Handlers do this themselves, because gRPC would not tell the caller what is wrong.

    :raises StreamError: INVALID_ARGUMENT.
    """
    try:
        return message_type.FromString(raw)
    except DecodeError as why:
        raise StreamError("INVALID_ARGUMENT", f"{len(raw)} bytes are not a {message_type.__name__}: {why}") from None
