"""Keeps the newest transition of each key, so that a publisher can restate them to a daemon that has lost its log.

A transition is an event that changes the state of the cluster, and its key is what it is about. The event catalogue
defines the keys: a shard has one leader, a node has one membership status. A test checks that the state of the daemon
has the same keys.
"""

from collections.abc import Iterator
from typing import Any

from google.protobuf.message import DecodeError

from vizd.events.catalogue import OWNER_SHARD, EventClass, Kind
from vizd.events.decode import kind_of
from vizd.wire.vizd_pb2 import Events, VizEvent

__all__ = ["NewestTransitions"]

MAX_KEYS = 10_000
"""The maximum number of keys, about 3 MB. Beyond it, the key that has not changed for the longest time is deleted."""
MAX_EVENT_BYTES = 1024
"""Larger transitions are not kept. Those of the catalogue have less than 64 bytes."""

_Key = tuple[Any, ...]
"""The names of the type and of the lifecycle, then the values of ``Kind.key``."""


class NewestTransitions:
    """The newest transitions of one publisher."""

    def __init__(self, max_keys: int = MAX_KEYS) -> None:
        """
        :param max_keys: the maximum number of keys.
        """
        self._max_keys = max_keys
        self._events: dict[_Key, bytes] = {}

    def __iter__(self) -> Iterator[bytes]:
        """Yield the events, the one that was added last at the end."""
        return iter(self._events.values())

    def note(self, event: bytes) -> None:
        """Store a transition in place of the previous one of its key. Event types without transitions are ignored.

        :param event: as returned by ``framed_event``.
        """
        key = _key_of(event)
        if key is None:
            return
        # A key that is inserted again moves to the end, so the first key is the one that has changed least recently.
        self._events.pop(key, None)
        if len(event) <= MAX_EVENT_BYTES:
            self._events[key] = event
        if len(self._events) > self._max_keys:
            stalest_key = next(iter(self._events))
            del self._events[stalest_key]


def _key_of(framed_event: bytes) -> _Key | None:
    """Return the key of a transition; ``None`` for any other event, and for one that the daemon would reject."""
    try:
        # A framed event is also a complete ``Events`` message.
        [event] = Events.FromString(framed_event).events
    except DecodeError:
        return None
    kind = kind_of(event)
    if kind is None or kind.event_class is not EventClass.TRANSITION:
        return None
    values = [_value_of(event, kind, name) for name in kind.key]
    return kind.type.name, kind.lifecycle, *values


def _value_of(event: VizEvent, kind: Kind, name: str) -> Any:
    """Return the value of one name in ``Kind.key``; ``None`` if the event has none."""
    type_message = getattr(event, kind.type.oneof_field)
    for field in kind.type.fields:
        if field.name == name:
            return getattr(type_message, field.proto_name)
    for field in kind.fields:
        if field.name == name:
            kind_message = getattr(type_message, kind.proto_name)
            return getattr(kind_message, field.proto_name)
    if name == "shard" and event.HasField(OWNER_SHARD):
        return event.owner_shard
    # A key can also contain the publisher, which is the same for all events here.
    return None
