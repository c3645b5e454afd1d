"""The messages that a subscriber yields, and their decoding.

The daemon's messages are declared and described in ``vizd.messages``, which is internal. Programs import them from
here, together with ``Disconnected``, which the client adds.
"""

from typing import get_args

import msgspec

from vizd.messages.incidents import IncidentUpdate, Summary
from vizd.messages.websocket import (
    Batch,
    Connected,
    Error,
    Event,
    FileInfo,
    FindingUpdate,
    FromDaemon,
    Gap,
    HistoryEnd,
    LogStall,
    Pong,
    PositionAt,
    Windows,
)

__all__ = [
    "Batch",
    "Connected",
    "Disconnected",
    "Error",
    "Event",
    "FileInfo",
    "FindingUpdate",
    "FromDaemon",
    "Gap",
    "HistoryEnd",
    "IncidentUpdate",
    "Message",
    "LogStall",
    "Pong",
    "PositionAt",
    "Summary",
    "Windows",
    "message_from_json",
    "message_from_messagepack",
]


class Disconnected(msgspec.Struct, frozen=True, kw_only=True):
    """The connection is lost, and the client will reconnect. This message is not from the daemon.

    :ivar reason: one line for the user.
    :ivar retry_s: the time until the next attempt, in seconds.
    """

    reason: str
    retry_s: float


Message = FromDaemon | Disconnected


class _AnyMessage(msgspec.Struct):
    """The one field that all messages have, also those of a newer daemon."""

    type: str


_KNOWN_TYPES = {message_class.__struct_config__.tag for message_class in get_args(FromDaemon)}
_from_json = msgspec.json.Decoder(FromDaemon).decode
_from_messagepack = msgspec.msgpack.Decoder(FromDaemon).decode
_any_from_json = msgspec.json.Decoder(_AnyMessage).decode
_any_from_messagepack = msgspec.msgpack.Decoder(_AnyMessage).decode


def message_from_json(frame: str | bytes) -> FromDaemon | None:
    """Return the message of a text frame; ``None`` if only a newer daemon knows its type.

    :raises ValueError: the frame is not a valid message.
    """
    try:
        return _from_json(frame)
    except msgspec.ValidationError:
        # An unknown type and an invalid field raise the same error. Only the second is a fault.
        if _any_from_json(frame).type in _KNOWN_TYPES:
            raise
        return None


def message_from_messagepack(frame: bytes) -> FromDaemon | None:
    """The same as ``message_from_json``, for a binary frame."""
    try:
        return _from_messagepack(frame)
    except msgspec.ValidationError:
        if _any_from_messagepack(frame).type in _KNOWN_TYPES:
            raise
        return None
