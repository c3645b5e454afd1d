"""Keeps the newest transition of each key, so that a publisher can restate them to a daemon that has lost its log.

A transition is an event that changes the state of the cluster, and its key is what it is about. The event catalogue
defines the keys: a shard has one leader, a node has one membership status. A test checks that the state of the daemon
has the same keys.
"""

from collections.abc import Iterator
from typing import Any

from google.protobuf.message import DecodeError

from vizd.events.catalogue import OWNER_SHARD, EventClass, Kind
from vizd.events.proto_kinds import kind_of
from vizd.wire.vizd_pb2 import Events, VizEvent

__all__ = ["MAX_EVENT_BYTES", "MAX_KEYS", "NewestTransitions"]

MAX_KEYS = 10_000
"""This many keys take about 3 MB. Beyond it, the key that has not changed for the longest time is deleted."""
MAX_EVENT_BYTES = 1024
"""Larger transitions are not kept, which bounds the memory. Those of the catalogue are far smaller."""

_Key = tuple[Any, ...]
"""The name of the type, ``Kind.lifecycle``, and the values of the fields in ``Kind.key``. Kinds with the same
lifecycle, such as an election and a step-down, replace each other."""


class NewestTransitions:
    """The newest transitions of one publisher."""

    def __init__(self) -> None:
        self._events: dict[_Key, bytes] = {}

    def __iter__(self) -> Iterator[bytes]:
        """Yield the framed events, in the order in which they were added."""
        return iter(self._events.values())

    def add(self, event: bytes) -> None:
        """Store a transition in place of the previous one of its key. Any other event is ignored.

        A transition that is too large to be kept still removes the previous one, which is no longer true.

        :param event: as returned by ``framed_event``.
        """
        key = _key_of(event)
        if key is None:
            return
        # A key that is inserted again moves to the end, so the first key is the one that has changed least recently.
        self._events.pop(key, None)
        if len(event) <= MAX_EVENT_BYTES:
            self._events[key] = event
        if len(self._events) > MAX_KEYS:
            stalest_key = next(iter(self._events))
            del self._events[stalest_key]


def _key_of(framed_event: bytes) -> _Key | None:
    """Return the key of a transition; ``None`` for any other event, and for bytes that are no event."""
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
    """Return the value of one name in ``Kind.key``: a field of the event's type, of its kind, or of the event."""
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
    # The event has no shard, or the name is that of the publisher, which is the same for all events here.
    return None
