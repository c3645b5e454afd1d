"""Finds the kind of a protobuf event in the catalogue.

If there is none, the event is either invalid, or comes from a newer proto file. The errors tell the two apart.
"""

from typing import Any

from google.protobuf.unknown_fields import UnknownFieldSet

from vizd.events.catalogue import TYPES, EventType, Kind
from vizd.events.to_json import InvalidEvent, UnknownEvent
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["KIND_FINDERS", "KindFinder", "enum_kinds", "kind_of", "missing_event_error"]


def enum_kinds(event_type: EventType) -> dict[int, Kind]:
    """Return the kinds of ``event_type`` by their numbers in its enum.

    :raises LookupError: the enum has no value for a kind.
    """
    message: Any = getattr(VizEvent(), event_type.oneof_field)
    values = message.DESCRIPTOR.fields_by_name["kind"].enum_type.values
    # The first value, such as SWIM_KIND_UNSPECIFIED, shows the prefix that all have.
    prefix = values[0].name.removesuffix("UNSPECIFIED")
    numbers = {value.name: value.number for value in values}
    return {numbers[f"{prefix}{kind.proto_name.upper()}"]: kind for kind in event_type.kinds}


class KindFinder:
    """Finds the kinds of the events of one type.

    :ivar name: the field of the type in ``VizEvent``.
    :ivar has_enum_kind: the kind is an enum.
    :ivar only_kind: the kind of a type without named kinds.
    :ivar kinds: the kinds by oneof field or enum number.
    """

    __slots__ = ("has_enum_kind", "kinds", "name", "only_kind")

    def __init__(self, event_type: EventType) -> None:
        self.name = event_type.oneof_field
        self.has_enum_kind = event_type.has_enum_kind
        self.only_kind: Kind | None = None
        self.kinds: dict[Any, Kind] = {}
        if event_type.has_enum_kind:
            self.kinds = enum_kinds(event_type)
        elif event_type.has_named_kinds:
            self.kinds = {kind.proto_name: kind for kind in event_type.kinds}
        else:
            [self.only_kind] = event_type.kinds

    def kind_of(self, message: Any) -> Kind | None:
        """Return the kind of a message, or ``None`` if it is not set or not known."""
        if self.only_kind is not None:
            return self.only_kind
        if self.has_enum_kind:
            return self.kinds.get(message.kind)
        return self.kinds.get(message.WhichOneof("kind"))

    def missing_kind_error(self, message: Any) -> Exception:
        """Return the error for a message for which ``kind_of`` is ``None``."""
        if self.has_enum_kind:
            # 0 means "unspecified". Any other number is from a newer proto file.
            if message.kind != 0:
                return UnknownEvent()
            return InvalidEvent(f"{self.name}.kind", "unspecified: a kind is needed")
        # A kind from a newer proto file arrives as an unknown field.
        if message.WhichOneof("kind") is None and not UnknownFieldSet(message):
            return InvalidEvent(f"{self.name}.kind", "not set: one kind is needed")
        return UnknownEvent()


KIND_FINDERS = {event_type.oneof_field: KindFinder(event_type) for event_type in TYPES}
"""The finder of each type, by the field of that type in ``VizEvent``."""


def kind_of(event: VizEvent) -> Kind | None:
    """Return the kind of ``event``, or ``None`` if it is not set or this version does not know it."""
    name = event.WhichOneof("event")
    if name is None:
        return None
    return KIND_FINDERS[name].kind_of(getattr(event, name))


def missing_event_error(event: VizEvent) -> Exception:
    """Return the error for an event that has none of the known types."""
    # A type from a newer proto file arrives as an unknown field.
    if UnknownFieldSet(event):
        return UnknownEvent()
    return InvalidEvent("event", "not set: one event is needed")
