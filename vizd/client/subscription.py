"""The subscription of a client of ``/ws/events``, and its position in the log, without a socket.

The owner of the socket calls ``SubscriptionState.query`` before each connection and ``SubscriptionState.heard``
for each message.
"""

import dataclasses
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Literal
from urllib.parse import urlencode

import msgspec

from vizd.client.messages import FromDaemon, message_from_json, message_from_messagepack

__all__ = ["Course", "Subscription", "SubscriptionState", "filter_list"]


def filter_list(values: Iterable[Any] | int) -> tuple[Any, ...]:
    """Return the items of ``values``.

    A single number stands for a list with this number. A string stands for the list of its parts, as in the parameters
    of the daemon: ``"raft"``, ``"raft,swim"`` or ``"1,2"``.
    """
    if isinstance(values, int):
        return (values,)
    if isinstance(values, str):
        parts = filter(None, map(str.strip, values.split(",")))
        return tuple(int(each) if each.isdecimal() else each for each in parts)
    return tuple(values)


@dataclass(frozen=True, slots=True)
class Subscription:
    """The parameters of a connection, see ``docs/reference/websocket.md``, "Opening a connection".

    The daemon uses its default for each value that is empty or ``None``.

    :ivar nodes: a filter, as are ``types`` (in upper or lower case) and ``shards``. An empty filter matches all events.
        A single value is accepted, too, such as ``types="raft"``.
    :ivar position: continue after this position of an earlier connection.
    :ivar state: the state that the client receives first, and after a gap: at most 5,000 events, ``all`` of it, or
        ``none``. With ``once``, it receives only what has changed in the gap.
    :ivar max_kbps: a budget in kilobits a second. The daemon then sends a selection of the events, and their number.
    :ivar max_lag_ms: the lag after which the stream continues with the newest events; 0: no limit.
    :ivar findings: whether to receive findings.
    :ivar json: use JSON instead of MessagePack, so that people can read the messages.
    :ivar incidents: whether to receive incidents and the summary.
    :ivar interval_ms: receive the events of this time in one message, instead of one for each window.
    """

    nodes: Sequence[int] = ()
    types: Sequence[str] = ()
    shards: Sequence[int] = ()
    position: str | None = None
    state: Literal["default", "all", "none", "once"] = "default"
    max_kbps: int | None = None
    max_lag_ms: int | None = None
    findings: bool = False
    json: bool = False
    incidents: bool = False
    interval_ms: int | None = None

    def __post_init__(self) -> None:
        for name in ("nodes", "types", "shards"):
            if isinstance(values := getattr(self, name), str | int):
                object.__setattr__(self, name, filter_list(values))


class SubscriptionState:
    """The current subscription of a client, for all its connections.

    :ivar position: the position after the last message; ``None``: the next connection begins with the state or with
        new events.
    :ivar is_paused: whether the stream is paused. The next connection then begins paused.
    """

    def __init__(self, subscription: Subscription) -> None:
        self._subscription = subscription
        self.position = subscription.position
        self.is_paused = False

    @property
    def wanted(self) -> Subscription:
        """The subscription with the current filter."""
        return self._subscription

    def query(self) -> str:
        """Return the query string for the next connection."""
        wanted = self._subscription
        parameters: dict[str, str] = {}
        for name in ("nodes", "types", "shards"):
            if values := getattr(wanted, name):
                parameters[name] = ",".join(map(str, values))
        if wanted.state != "default":
            parameters["state"] = "false" if wanted.state == "none" else wanted.state
        for name in ("max_kbps", "max_lag_ms", "interval_ms"):
            if (value := getattr(wanted, name)) is not None:
                parameters[name] = str(value)
        parameters |= {name: "true" for name in ("findings", "json", "incidents") if getattr(wanted, name)}
        if self.is_paused:
            parameters["paused"] = "true"
        if self.position is not None:
            parameters["position"] = self.position
        return urlencode(parameters, safe=",")

    def heard(self, frame: str | bytes) -> FromDaemon | None:
        """Return the message of a frame, and store its position. ``None``: only a newer daemon knows its type.

        :raises ValueError: the frame is not a valid message.
        """
        message = message_from_json(frame) if isinstance(frame, str) else message_from_messagepack(frame)
        position = getattr(message, "position", None)
        if position is not None:
            self.position = position
        return message

    def filtered(self, nodes: Iterable[int], types: Iterable[str], shards: Iterable[int]) -> bytes:
        """Replace the filter, also for later connections. Return the message for the daemon."""
        self._subscription = dataclasses.replace(
            self._subscription, nodes=filter_list(nodes), types=filter_list(types), shards=filter_list(shards)
        )
        wanted = self._subscription
        return encode_message("filter", nodes=list(wanted.nodes), types=list(wanted.types), shards=list(wanted.shards))

    def paused(self) -> bytes:
        """Pause the stream, also for later connections. Return the message for the daemon."""
        self.is_paused = True
        return encode_message("pause")

    def resumed(self, catch_up: bool) -> bytes:
        """Resume the stream, also for later connections. Return the message for the daemon."""
        self.is_paused = False
        return encode_message("resume", catch_up=catch_up)


def encode_message(kind: str, **fields: Any) -> bytes:
    """Return a message to the daemon in MessagePack, without the fields that are ``None``."""
    return msgspec.msgpack.encode({"type": kind} | {name: each for name, each in fields.items() if each is not None})


Course = SubscriptionState
"""The old name, for programs that were written for version 0.1.0."""

said = encode_message
"""The old name, for programs that were written for version 0.1.0."""
