"""Decodes the events of a protobuf message to facets and JSON fragments, and describes invalid events.

Each event is converted to JSON once, here. Windows, histories and frames join these fragments and do not parse
them. ``to_json`` defines how each kind is read and written.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from google.protobuf.unknown_fields import UnknownFieldSet

from vizd.events.catalogue import KINDS, TYPES, EventType, Kind
from vizd.events.facet import Facet, Facets
from vizd.events.to_json import InvalidEvent, UnknownEvent, compile_writer
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["Decoded", "Decoder", "Rejection", "kind_of", "enum_kinds"]


def enum_kinds(event_type: EventType) -> dict[int, Kind]:
    """Return the kinds of ``event_type`` by their numbers in its enum.

    :raises LookupError: the enum has no value for a kind.
    """
    message: Any = getattr(VizEvent(), event_type.oneof_field)
    values = message.DESCRIPTOR.fields_by_name["kind"].enum_type.values
    prefix = values[0].name.removesuffix("UNSPECIFIED")
    numbers = {each.name: each.number for each in values}
    return {numbers[f"{prefix}{kind.proto_name.upper()}"]: kind for kind in event_type.kinds}


@dataclass(frozen=True, slots=True)
class Rejection:
    """Describes an invalid event: its index in the message, the path of the field from ``VizEvent``, and the reason."""

    index: int
    field: str
    reason: str


@dataclass(slots=True)
class Decoded:
    """The result of decoding a message.

    :ivar facets: of the valid events, in order.
    :ivar fragments: the same events as JSON.
    :ivar rejections: the invalid events.
    :ivar unknown: the number of events with a type, kind or enum value that only a newer daemon knows.
    """

    facets: list[Facet] = field(default_factory=list)
    fragments: list[bytes] = field(default_factory=list)
    rejections: list[Rejection] = field(default_factory=list)
    unknown: int = 0


class _KindFinder:
    """Finds the kinds of the events of one type.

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
        elif event_type.kinds[0].name:
            self.kinds = {kind.proto_name: kind for kind in event_type.kinds}
        else:
            self.only_kind = event_type.kinds[0]

    def kind_of(self, message: Any) -> Kind | None:
        """Return the kind of a message, or ``None`` if it is not set or not known."""
        if self.only_kind is not None:
            return self.only_kind
        return self.kinds.get(message.kind if self.has_enum_kind else message.WhichOneof("kind"))

    def missing_kind_error(self, message: Any) -> Exception:
        """Return the error for a message for which ``kind_of`` is ``None``."""
        if self.has_enum_kind:
            return (
                UnknownEvent() if message.kind else InvalidEvent(f"{self.name}.kind", "unspecified: a kind is needed")
            )
        if message.WhichOneof("kind") is None and not UnknownFieldSet(message):
            return InvalidEvent(f"{self.name}.kind", "not set: one kind is needed")
        return UnknownEvent()


_KIND_FINDERS = {each.oneof_field: _KindFinder(each) for each in TYPES}
_WRITERS = {kind: compile_writer(kind) for kind in KINDS}


def kind_of(event: VizEvent) -> Kind | None:
    """Return the kind of ``event``, or ``None`` if it is not set or this version does not know it."""
    name = event.WhichOneof("event")
    return None if name is None else _KIND_FINDERS[name].kind_of(getattr(event, name))


class Decoder:
    """Decodes the messages of one publishing node."""

    def __init__(self, node: int, facets: Facets) -> None:
        """
        :param node: the publishing node, ``Hello.node``.
        :param facets: shared by all decoders of one thread.
        """
        self._writes = {kind: bind(node, facets) for kind, bind in _WRITERS.items()}

    def decode(self, events: Iterable[VizEvent], now_ms: int) -> Decoded:
        """Decode the events of one message. Each event is either valid, rejected or counted as unknown.

        :param now_ms: the time of the daemon in milliseconds since the Unix epoch; used for events without ``ts_ms``.
        """
        decoded = Decoded()
        facets, texts, writes = decoded.facets, [], self._writes
        for index, event in enumerate(events):
            try:
                name = event.WhichOneof("event")
                if name is None:
                    raise _missing_event_error(event)
                message = getattr(event, name)
                kind = _KIND_FINDERS[name].kind_of(message)
                if kind is None:
                    raise _KIND_FINDERS[name].missing_kind_error(message)
                texts.append(writes[kind](event, message, now_ms, facets))
            except UnknownEvent:
                decoded.unknown += 1
            except InvalidEvent as why:
                path, reason = why.args
                decoded.rejections.append(Rejection(index, path, reason))
        if texts:  # No text contains a line break: JSON strings escape them.
            decoded.fragments = "\n".join(texts).encode().split(b"\n")
        return decoded


def _missing_event_error(event: VizEvent) -> Exception:
    return UnknownEvent() if UnknownFieldSet(event) else InvalidEvent("event", "not set: one event is needed")
