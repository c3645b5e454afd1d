"""Errors that end the stream of a node, and the check of the numbers that it sends."""

from vizd.eventlog.window import Publisher, PublisherMark

__all__ = ["MAX_SEQ", "StreamError", "IdentityTaken", "check_number"]

MAX_SEQ = 2**53 - 1
"""The greatest seq, and the greatest ``Events.dropped``. At a million events a second a process reaches it after 285
years, so a greater number is an error of the node. Every JSON reader represents it exactly, and a sum of a few such
numbers fits into 64 bits."""


class StreamError(Exception):
    """An error that ends the stream of a node.

    :ivar code: the name of a gRPC status code.
    :ivar details: the status message: what is invalid, and what would be valid.
    """

    def __init__(self, code: str, details: str) -> None:
        super().__init__(code, details)
        self.code = code
        self.details = details


class IdentityTaken(StreamError):
    """Another process uses the node number or the identity of this one.

    :ivar mark: records the refusal in the log.
    """

    def __init__(self, code: str, details: str, publisher: Publisher) -> None:
        super().__init__(code, details)
        self.mark = PublisherMark(publisher, 1, 0, refused=True)


def check_number(field: str, value: int, expected: str) -> None:
    """Check a seq or a count that a node has sent.

    :param field: its name in the protocol.
    :param expected: what the field has to contain, for the error message.
    :raises StreamError: it is above ``MAX_SEQ``.
    """
    if value > MAX_SEQ:
        raise StreamError("INVALID_ARGUMENT", f"{field} is {value}, but at most {MAX_SEQ} is possible: send {expected}")
