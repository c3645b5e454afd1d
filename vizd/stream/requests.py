"""Parse and check the messages of clients.

A message is JSON text or MessagePack binary, whatever the encoding of the client's stream. Both are checked against one
schema. Unknown keys are ignored, so that newer clients work with older daemons.
"""

from typing import Annotated, Any

import msgpack
import msgspec

from vizd.stream.filter import MAX_ID

__all__ = [
    "ClientMessage",
    "FilterMessage",
    "HistoryCancelMessage",
    "HistoryMessage",
    "InvalidMessage",
    "PauseMessage",
    "PingMessage",
    "ResumeMessage",
    "parse_message",
]

_Id = Annotated[int, msgspec.Meta(ge=0, le=MAX_ID)]

_MAX_MS = 2**64 - 1


class InvalidMessage(ValueError):
    """An invalid message.

    ``code`` is for programs. The text is for people: it says what is invalid, where, and what is valid.
    """

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code


class _Message(msgspec.Struct, tag_field="type"):
    pass


class FilterMessage(_Message, tag="filter"):
    """Replace the filter, and send the state first if requested. A missing or empty list matches all events."""

    nodes: list[_Id] | None = None
    types: list[str] | None = None
    shards: list[_Id] | None = None
    state: bool | None = None


class PauseMessage(_Message, tag="pause"):
    """Pause the live stream."""


class ResumeMessage(_Message, tag="resume"):
    """Resume the live stream at the head or, with catch_up, where it was paused."""

    catch_up: bool | None = None


class HistoryMessage(_Message, tag="history"):
    """Send the windows that start at or after from_ms and before to_ms."""

    # Some MessagePack encoders of JavaScript write large integers as floats.
    from_ms: int | float
    to_ms: int | float
    speed: float | None = None
    state: bool | None = None


class HistoryCancelMessage(_Message, tag="history_cancel"):
    """Cancel the history."""


class PingMessage(_Message, tag="ping"):
    """Answer with a pong."""


ClientMessage = FilterMessage | PauseMessage | ResumeMessage | HistoryMessage | HistoryCancelMessage | PingMessage
_TYPES = [str(each.__struct_config__.tag) for each in ClientMessage.__args__]


def parse_message(payload: bytes, is_binary: bool) -> ClientMessage:
    """Parse a message: MessagePack if ``is_binary``, else JSON in UTF-8.

    :raises InvalidMessage: it is invalid.
    """
    encoding = "MessagePack" if is_binary else "JSON"
    try:
        fields = _unpack(payload) if is_binary else msgspec.json.decode(payload)
    except (ValueError, RecursionError) as why:
        # Many errors of msgpack have an empty text.
        raise InvalidMessage("malformed", f"not {encoding}: {str(why) or type(why).__name__}") from None
    if not isinstance(fields, dict):
        raise InvalidMessage("malformed", f'a message is a map such as {{"type":"ping"}}, not {_type_name(fields)}')
    kind = fields.get("type")
    if kind not in _TYPES:
        problem = f"unknown type {kind[:40]!r}" if isinstance(kind, str) else "type is missing or not a string"
        raise InvalidMessage("unknown_type", f"{problem}: use one of {', '.join(_TYPES)}")
    try:
        message = msgspec.convert(fields, ClientMessage)
    except (msgspec.ValidationError, RecursionError) as why:
        raise InvalidMessage("invalid", f"{kind}: {why}") from None
    if isinstance(message, HistoryMessage):
        _check_history(message)
    return message


def _unpack(payload: bytes) -> Any:
    """Parse MessagePack, after checking that it is complete.

    ``unpackb`` allocates each array with the length that it announces. For a thousand nested arrays that announce items
    which do not follow, this would take 500 MB and 0.2 s.
    """
    skipping = msgpack.Unpacker()
    skipping.feed(payload)
    try:
        skipping.skip()
    except msgpack.OutOfData:
        raise ValueError("the message ends within a value") from None
    return msgpack.unpackb(payload)


def _type_name(value: Any) -> str:
    names = {list: "an array", str: "a string", bool: "a boolean", int: "a number", float: "a number"}
    return "null" if value is None else names.get(type(value), "a value")


def _check_history(message: HistoryMessage) -> None:
    for name in ("from_ms", "to_ms"):
        value = getattr(message, name)
        if not (0 <= value <= _MAX_MS and value == int(value)):  # NaN fails each comparison.
            raise InvalidMessage(
                "invalid", f"history: {name} is {str(value)[:40]}: use whole milliseconds since the Unix epoch"
            )
        setattr(message, name, int(value))
    if message.from_ms > message.to_ms:
        raise InvalidMessage("invalid", f"history: from_ms {message.from_ms} is after to_ms {message.to_ms}")
    if message.speed is not None and not 0 < message.speed < float("inf"):
        raise InvalidMessage("invalid", f"history: speed is {message.speed}: use a number above 0, 1 for real time")
