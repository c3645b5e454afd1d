"""Parse and check the messages of clients.

A message is JSON text or MessagePack binary, whatever the encoding of the client's stream. Both are checked against one
schema. ``mistaken_names`` decides which unknown keys are refused. The others are only reported.
"""

import math
import re
from collections.abc import Callable
from decimal import Decimal
from typing import Annotated, Any, Literal, get_args

import msgpack
import msgspec

from vizd.events.selection import ID_EXCLUSION, MAX_ID
from vizd.stream.mistaken_names import describe_mistake
from vizd.util.time_units import unix_time_ms

__all__ = [
    "KEYS_BY_TYPE",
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

_EXCLUDED_ID = re.compile(f"^{ID_EXCLUSION}[0-9]+$")
"""``_check_ids`` applies this pattern, because the error of msgspec would only quote it."""
_ExcludedId = Annotated[str, msgspec.Meta(extra_json_schema={"pattern": _EXCLUDED_ID.pattern})]
_Id = Annotated[int, msgspec.Meta(ge=0, le=MAX_ID)] | _ExcludedId
"""A node or a shard: ``3``, or ``"not:3"`` to leave it out."""
_Double = Annotated[float, msgspec.Meta(extra_json_schema={"format": "double"})]
"""Without the format, a generated client may use a float32, which is too coarse for a time."""

_MAX_MS = 2**64 - 1
"""Times are u64."""
_MAX_QUOTED_CHARACTERS = 40
"""An error repeats only this much of what the client has sent, which can be of any length."""
_MSGPACKR_RECORD = 0x72
"""The extension type with which msgpackr's class ``Packr`` writes objects by default."""

_ErrorCode = Literal["malformed", "unknown_type", "invalid", "busy"]


class InvalidMessage(ValueError):
    """A message that is answered with an ``error``: it is invalid or, with the code ``busy``, can't be served now.

    ``code`` is for programs. The text is for people: it says what is invalid, where, and what is valid.
    """

    def __init__(self, code: _ErrorCode, text: str) -> None:
        super().__init__(text)
        self.code = code


class _Message(msgspec.Struct, tag_field="type"):
    """A message of a client. Its key ``type`` has the tag of its class."""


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

    # Times such as ``time.time() * 1000`` have a fraction.
    from_ms: int | _Double
    to_ms: int | _Double
    speed: float | None = None
    state: bool | None = None


class HistoryCancelMessage(_Message, tag="history_cancel"):
    """Cancel the history."""


class PingMessage(_Message, tag="ping"):
    """Answer with a pong."""


ClientMessage = FilterMessage | PauseMessage | ResumeMessage | HistoryMessage | HistoryCancelMessage | PingMessage
KEYS_BY_TYPE = {str(each.__struct_config__.tag): each.__struct_fields__ for each in get_args(ClientMessage)}
"""The keys of each type of message, apart from ``type``."""
_VALUE_NAMES = {
    type(None): "null",
    list: "an array",
    str: "a string",
    bool: "a boolean",
    int: "a number",
    float: "a number",
}
"""What an error calls a value of each type."""


def parse_message(
    payload: bytes, is_binary: bool, on_unknown_keys: Callable[[str, list[str]], None] = lambda *_: None
) -> ClientMessage:
    """Parse a message: MessagePack if ``is_binary``, else JSON in UTF-8.

    :param on_unknown_keys: is called with the type and these keys if the message has any that are ignored.
    :raises InvalidMessage: it is invalid.
    """
    fields = _decode(payload, is_binary)
    if not isinstance(fields, dict):
        value_name = _VALUE_NAMES.get(type(fields), "a value")
        raise InvalidMessage("malformed", f'a message is a map such as {{"type":"ping"}}, not {value_name}')

    message_type = fields.get("type")
    if not isinstance(message_type, str) or message_type not in KEYS_BY_TYPE:
        if isinstance(message_type, str):
            problem = f"unknown type {message_type[:_MAX_QUOTED_CHARACTERS]!r}"
        else:
            problem = "type is missing or not a string"
        raise InvalidMessage("unknown_type", f"{problem}: use one of {', '.join(KEYS_BY_TYPE)}")

    known_keys = ("type", *KEYS_BY_TYPE[message_type])
    # A binary key of MessagePack is not ignored: it makes the message invalid.
    unknown_keys = [key for key in fields if isinstance(key, str) and key not in known_keys]
    if unknown_keys:
        # A key with null is the same as none.
        _check_keys(message_type, {key: fields[key] for key in unknown_keys if fields[key] is not None})
        on_unknown_keys(message_type, unknown_keys)

    try:
        message = msgspec.convert(fields, ClientMessage)
    except (msgspec.ValidationError, RecursionError) as why:
        raise InvalidMessage("invalid", f"{message_type}: {why}") from None
    if isinstance(message, FilterMessage):
        _check_ids("nodes", message.nodes)
        _check_ids("shards", message.shards)
    if isinstance(message, HistoryMessage):
        return _checked_history(message)
    return message


def _check_keys(message_type: str, unknown_fields: dict[str, Any]) -> None:
    """Refuse a message that selects events if one of its unknown keys is meant to change the selection."""
    if message_type not in ("filter", "history"):
        return
    known_keys = KEYS_BY_TYPE[message_type]
    mistake = describe_mistake(unknown_fields, known_keys)
    if mistake:
        has_own_filter = message_type == "history" and not {"types", "nodes", "shards"}.isdisjoint(unknown_fields)
        remark = "; to filter a history, first send a filter message" if has_own_filter else ""
        raise InvalidMessage("invalid", f"{message_type}: {mistake}{remark}")
    # The daemon's own batches have their content in ``data``, and other protocols in ``payload``.
    for name in ("data", "payload"):
        content = unknown_fields.get(name)
        if isinstance(content, dict) and any(key in content for key in known_keys):
            raise InvalidMessage("invalid", f"{message_type}: {name!r} is unknown here: put its fields beside type")


def _decode(payload: bytes, is_binary: bool) -> Any:
    try:
        if is_binary:
            return _unpack(payload)
        return msgspec.json.decode(payload)
    except (ValueError, RecursionError) as why:
        encoding = "MessagePack" if is_binary else "JSON"
        # Many errors of msgpack have an empty text.
        reason = str(why) or type(why).__name__
        if is_binary and payload.lstrip().startswith(b"{"):
            reason = "this binary frame starts like JSON: send JSON in a text frame"
        raise InvalidMessage("malformed", f"not {encoding}: {reason}") from None


def _unpack(payload: bytes) -> Any:
    """Parse MessagePack, after checking that it is complete.

    ``unpackb`` allocates each array with the length that it announces. For a thousand nested arrays that announce items
    which do not follow, this would take 500 MB and 0.2 s.
    """
    unpacker = msgpack.Unpacker()
    unpacker.feed(payload)
    try:
        unpacker.skip()
    except msgpack.OutOfData:
        raise ValueError("the message ends within a value") from None
    return msgpack.unpackb(payload, ext_hook=_unpack_extension)


def _unpack_extension(code: int, data: bytes) -> msgpack.ExtType | None:
    """Read JavaScript's ``undefined``, as msgpackr writes it, as null. In each key, that is the same as no value."""
    if code == _MSGPACKR_RECORD:
        raise ValueError("it has a record of msgpackr: use pack(), or new Packr({useRecords: false})")
    is_undefined = code == 0 and data == b"\0"
    return None if is_undefined else msgpack.ExtType(code, data)


def _check_ids(name: str, ids: list[int | str] | None) -> None:
    for index, item in enumerate(ids or ()):
        if isinstance(item, str) and not _EXCLUDED_ID.match(item):
            problem = f"{name}[{index}] is the string {item[:_MAX_QUOTED_CHARACTERS]!r}"
            remedy = f'use a number without quotes, such as 3, or "{ID_EXCLUSION}3" to leave it out'
            raise InvalidMessage("invalid", f"filter: {problem}: {remedy}")


def _checked_history(message: HistoryMessage) -> HistoryMessage:
    """Check the range and the speed, and return the message with whole milliseconds as its times."""
    from_ms = _checked_ms("from_ms", message.from_ms)
    to_ms = _checked_ms("to_ms", message.to_ms)
    if from_ms > to_ms:
        raise InvalidMessage("invalid", f"history: from_ms {from_ms} is after to_ms {to_ms}")
    if message.speed is not None and not 0 < message.speed < math.inf:
        raise InvalidMessage("invalid", f"history: speed is {message.speed}: use a number above 0, 1 for real time")
    return msgspec.structs.replace(message, from_ms=from_ms, to_ms=to_ms)


def _checked_ms(name: str, value: float) -> int:
    # NaN fails each comparison, so it is refused.
    if 0 <= value <= _MAX_MS:
        return unix_time_ms(Decimal(str(value)))
    quoted = str(value)[:_MAX_QUOTED_CHARACTERS]
    raise InvalidMessage("invalid", f"history: {name} is {quoted}: use milliseconds since the Unix epoch")
