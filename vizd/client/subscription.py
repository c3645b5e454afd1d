"""The subscription of a client of ``/ws/events``, and its position in the log, without a socket.

``Subscription`` is what a program asks for. ``SubscriptionState`` follows it over all connections: the owner of the
socket calls ``query`` before each connection, and ``receive`` for each message.
"""

import dataclasses
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Literal
from urllib.parse import urlencode

import msgspec

from vizd.client.messages import Error, FromDaemon, message_from_json, message_from_messagepack
from vizd.events.selection import IdSelection, KindSelection, split_list

__all__ = ["ESSENTIAL_PARAMETERS", "Subscription", "SubscriptionState", "encode_message", "filter_list"]

_FILTER_FIELDS = ("nodes", "types", "shards")
_NUMBER_FIELDS = ("max_kbps", "max_lag_ms", "interval_ms")
_FLAG_FIELDS = ("findings", "json", "incidents", "provisional")
ESSENTIAL_PARAMETERS = (*_FILTER_FIELDS, "position")
"""Without one of these, a client would receive events that it has excluded, or miss events without a gap."""
_MAX_EARLIER_FILTERS = 100
"""A subscription keeps this many filters to return to, in case the daemon refuses all later ones."""


def filter_list(values: Iterable[Any] | int) -> tuple[Any, ...]:
    """Return the nodes, types or shards of a filter as a tuple.

    A single number stands for a list with this number. A string stands for the list of its parts, as in the parameters
    of the daemon: ``"raft"``, ``"raft,swim"`` or ``"1,2"``.
    """
    if isinstance(values, int):
        return (values,)
    if isinstance(values, str):
        return tuple(_number_or_name(word) for word in split_list(values))
    return tuple(_number_or_name(value) if isinstance(value, str) else value for value in values)


def _number_or_name(word: str) -> int | str:
    return int(word) if word.isdecimal() else word


@dataclass(frozen=True, slots=True)
class Subscription:
    """The parameters of a connection, see ``docs/reference/websocket.md``, "Opening a connection".

    The daemon uses its default for each value that is empty or ``None``.

    :ivar nodes: only events about these nodes; empty: all. ``"not:3"`` leaves out node 3. Each of the three filters
        can also be a single value, or any iterable, which is read once.
    :ivar types: only events of these types or kinds, in any case, such as ``"raft"`` or ``"Lsm.L0Stall"``. A leading
        ``-`` leaves them out.
    :ivar shards: only events of these shards, written like ``nodes``.
    :ivar position: continue after this position of an earlier connection.
    :ivar state: how much of the state the client receives at the start and after a gap: by ``default`` as much as the
        daemon's limit allows, ``all`` of it, or ``none``. ``once`` is as ``default``, but after a gap it receives only
        what has changed.
    :ivar max_kbps: a budget in kilobits a second. The daemon then sends a selection of the events, and their number.
    :ivar max_lag_ms: a client that falls further behind gets a gap, and then the newest events; 0: no limit.
    :ivar findings: whether to receive findings.
    :ivar json: use JSON instead of MessagePack, so that people can read the messages.
    :ivar incidents: whether to receive incidents and the summary.
    :ivar interval_ms: receive the events of this time in one message, instead of one for each window.
    :ivar provisional: while the log stalls, receive events before they are stored, and again afterwards.
    """

    nodes: Sequence[int | str] = ()
    types: Sequence[str] = ()
    shards: Sequence[int | str] = ()
    position: str | None = None
    state: Literal["default", "all", "none", "once"] = "default"
    max_kbps: int | None = None
    max_lag_ms: int | None = None
    findings: bool = False
    json: bool = False
    incidents: bool = False
    interval_ms: int | None = None
    provisional: bool = False

    def __post_init__(self) -> None:
        for name in _FILTER_FIELDS:
            # The class is frozen, so a plain assignment would raise an error.
            object.__setattr__(self, name, _kept_filter(getattr(self, name)))


def _kept_filter(values: Iterable[Any] | int | None) -> Sequence[Any] | None:
    """Return a copy of a filter list that each connection can read again. An iterator would be empty after one."""
    if values is None:
        return None
    if isinstance(values, str | int):
        return filter_list(values)
    # A list stays one, so that the field still equals what the program has passed.
    return list(values) if isinstance(values, list) else tuple(values)


class SubscriptionState:
    """The current subscription of a client, for all its connections.

    :ivar position: the position after the last message; ``None``: the next connection starts with the state or with
        new events.
    :ivar is_paused: whether the stream is paused. The next connection then starts paused.
    """

    def __init__(self, subscription: Subscription) -> None:
        self._subscription = subscription
        self._earlier: deque[Subscription] = deque(maxlen=_MAX_EARLIER_FILTERS)
        """The daemon does not confirm a filter, so these may still be in force. The newest is the last."""
        self.position = subscription.position
        self.is_paused = False

    @property
    def wanted(self) -> Subscription:
        """The subscription with the current filter."""
        return self._subscription

    def query(self) -> str:
        """Return the query string for the next connection."""
        parameters = _query_parameters(self._subscription)
        if self.is_paused:
            parameters["paused"] = "true"
        if self.position is not None:
            parameters["position"] = self.position
        return urlencode(parameters, safe=",")

    def receive(self, frame: str | bytes) -> FromDaemon | None:
        """Return the message of a frame, and store its position. Return ``None`` if its type is unknown.

        :raises ValueError: the frame is not a valid message.
        """
        try:
            message = message_from_json(frame) if isinstance(frame, str) else message_from_messagepack(frame)
        except RecursionError:
            raise ValueError("it is nested too deeply") from None
        position = getattr(message, "position", None)
        if position is not None:
            self.position = position
        if isinstance(message, Error) and message.message.startswith("filter:"):
            self._drop_invalid_filters()
        return message

    def _drop_invalid_filters(self) -> None:
        """Return to the newest filter that is valid. The daemon's error does not say which one it has refused."""
        while not _has_valid_filter(self._subscription) and self.drop_filter():
            pass

    def confirm(self, accepted: Subscription) -> None:
        """Note that the daemon has accepted a connection for this subscription. No earlier filter is needed again."""
        self._earlier.clear()
        if accepted != self._subscription:
            self._earlier.append(accepted)

    def drop_filter(self) -> bool:
        """Return to the previous filter, because the daemon refuses this one. Return whether there is one."""
        if not self._earlier:
            return False
        self._subscription = self._earlier.pop()
        return True

    def set_filter(self, nodes: Iterable[int | str], types: Iterable[str], shards: Iterable[int | str]) -> bytes:
        """Replace the filter, also for later connections. Return the message for the daemon."""
        previous = self._subscription
        self._subscription = dataclasses.replace(
            self._subscription, nodes=filter_list(nodes), types=filter_list(types), shards=filter_list(shards)
        )
        wanted = self._subscription
        if wanted != previous:
            self._earlier.append(previous)
        return encode_message("filter", nodes=list(wanted.nodes), types=list(wanted.types), shards=list(wanted.shards))

    def pause(self) -> bytes:
        """Pause the stream, also for later connections. Return the message for the daemon."""
        self.is_paused = True
        return encode_message("pause")

    def resume(self, catch_up: bool) -> bytes:
        """Resume the stream, also for later connections. Return the message for the daemon."""
        self.is_paused = False
        return encode_message("resume", catch_up=catch_up)


def _has_valid_filter(subscription: Subscription) -> bool:
    """Return whether a daemon of this version accepts the filter."""
    try:
        KindSelection.parse(map(str, subscription.types))
        IdSelection.parse([*subscription.nodes, *subscription.shards])
    except ValueError:
        return False
    return True


def _query_parameters(subscription: Subscription) -> dict[str, str]:
    """Return the query parameters for the fields that are set, without the position."""
    parameters: dict[str, str] = {}
    for name in _FILTER_FIELDS:
        values = getattr(subscription, name)
        if values:
            parameters[name] = ",".join(map(str, values))
    if subscription.state == "none":
        parameters["state"] = "false"
    elif subscription.state != "default":
        parameters["state"] = subscription.state
    for name in _NUMBER_FIELDS:
        number = getattr(subscription, name)
        if number is not None:
            parameters[name] = str(number)
    for name in _FLAG_FIELDS:
        if getattr(subscription, name):
            parameters[name] = "true"
    return parameters


def encode_message(kind: str, **fields: Any) -> bytes:
    """Return a message to the daemon in MessagePack, without the fields that are ``None``."""
    given_fields = {name: value for name, value in fields.items() if value is not None}
    return msgspec.msgpack.encode({"type": kind, **given_fields})
