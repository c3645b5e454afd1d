"""Decodes the events of a protobuf message to facets and JSON fragments, and describes invalid events.

Each event is converted to JSON once, here. Windows, histories and frames join these fragments and do not parse
them. ``to_json`` defines how each kind is read and written. ``Decoder.decode_message`` has a shortcut for fsyncs.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from google.protobuf import descriptor_pb2, message_factory
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.unknown_fields import UnknownFieldSet

from vizd.events.catalogue import KINDS, TYPES, EventType, Kind
from vizd.events.facet import Facet, Facets
from vizd.events.to_json import InvalidEvent, UnknownEvent, compile_writer
from vizd.wire.vizd_pb2 import Events, VizEvent, WalEvt

__all__ = ["Decoded", "Decoder", "FsyncTemplates", "Rejection", "kind_of", "enum_kinds"]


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


def _serialized_events_class() -> Any:
    """Return a message class that reads ``Events.events`` as a list of bytes."""
    file = descriptor_pb2.FileDescriptorProto(name="serialized_events.proto")
    events = file.message_type.add(name="SerializedEvents").field.add(name="events")
    events.number, events.type, events.label = Events.EVENTS_FIELD_NUMBER, events.TYPE_BYTES, events.LABEL_REPEATED
    return message_factory.GetMessageClass(
        DescriptorPool().AddSerializedFile(file.SerializeToString()).message_types_by_name["SerializedEvents"]
    )


_SerializedEvents = _serialized_events_class()
_TS_BYTES = 7
"""The size of a serialized ``ts_ms`` from 1971 to 2109, with its tag."""
_FSYNC = next(kind for kind in KINDS if str(kind) == "Wal.Fsync")
_FSYNC_ENDS = [WalEvt(fsync={"ms": ms}).SerializeToString() for ms in range(128)]
"""How a serialized fsync of up to 127 ms ends. The last byte is the duration, also that of 0, which is left out."""
_FSYNC_TEXTS = [b'"ms":%d' % ms for ms in range(128)]


class _TsTexts(dict[bytes, bytes]):
    """The beginning of an event's JSON, by its first ``_TS_BYTES``; empty if these are not exactly a ``ts_ms``."""

    MAX_KEPT = 4_096

    def __missing__(self, head: bytes) -> bytes:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        is_ts = len(head) == _TS_BYTES and head[0] == 8 and min(head[1:-1]) >= 128 > head[-1] > 0
        text = self[head] = b'{"ts":%d' % VizEvent.FromString(head).ts_ms if is_ts else b""
        return text


class FsyncTemplates:
    """The JSON of recent fsyncs without their time and duration. All decoders of one thread share it.

    Nine events of ten are fsyncs, and those of one WAL segment differ only in these two numbers. Serialized by the
    protobuf library, the time is at the beginning and the duration at the end. The bytes between them are the key.

    :ivar by_node: for each publishing node and key, the facet and the text before and after the duration.
    :cvar MAX_KEPT: about 15 MB, and enough for 5,000 shards with three replicas. Beyond it, all are removed.
    """

    MAX_KEPT = 32_768

    def __init__(self) -> None:
        self.by_node: dict[int, dict[bytes, tuple[Facet, bytes, bytes]]] = {}
        self.ts_texts = _TsTexts()
        self._count = 0

    def add(self, node: int, event: VizEvent, serialized: bytes, facet: Facet, fragment: bytes) -> None:
        """Add a decoded fsync, if it has the usual form. This removes the unknown fields of ``event``."""
        ms, ts_text = event.wal.fsync.ms, self.ts_texts[serialized[:_TS_BYTES]]
        event.DiscardUnknownFields()
        if ts_text and ms < 128 and serialized.endswith(_FSYNC_ENDS[ms]) and event.ByteSize() == len(serialized):
            if self._count >= self.MAX_KEPT:
                self.by_node, self._count = {}, 0
            before, _, after = fragment[len(ts_text) :].partition(_FSYNC_TEXTS[ms])
            self.by_node.setdefault(node, {})[serialized[_TS_BYTES:-1]] = facet, before, after
            self._count += 1


class Decoder:
    """Decodes the messages of one publishing node. Each event is either valid, rejected or counted as unknown.

    Looking for a template in vain costs time. The decoder therefore has a credit, from which it pays for each event
    without a template, and to which each other one adds. So events that never repeat cost almost nothing more.

    :cvar MAX_CREDIT: enough to make the templates of 4,096 shards at the start.
    :cvar PLAIN_EVENTS: without credit, this many events are decoded without templates. Then it is ``TRIAL_CREDIT``.
    """

    MAX_CREDIT = 8_192
    PLAIN_EVENTS = 6_400
    TRIAL_CREDIT = 50

    def __init__(self, node: int, facets: Facets, templates: FsyncTemplates | None = None) -> None:
        """
        :param node: the publishing node, ``Hello.node``.
        :param facets: shared by all decoders of one thread.
        """
        self._node = node
        self._credit, self._plain_events = self.MAX_CREDIT, 0
        self._templates = templates or FsyncTemplates()
        self._writes = {kind: bind(node, facets) for kind, bind in _WRITERS.items()}

    def decode(self, events: Iterable[VizEvent], now_ms: int) -> Decoded:
        """Decode events field by field.

        :param now_ms: the time of the daemon in milliseconds since the Unix epoch; used for events without ``ts_ms``.
        """
        decoded = Decoded()
        for index, event in enumerate(events):
            self._add_event(decoded, index, event, now_ms)
        return decoded

    def decode_message(self, message: Events, first: int, now_ms: int) -> Decoded:
        """Return ``decode(message.events[first:], now_ms)``. Fsyncs with a template take a third of the time."""
        if self._plain_events > 0:
            self._plain_events -= len(message.events)
            return self.decode(message.events[first:], now_ms)
        decoded, events, templates = Decoded(), message.events, self._templates
        facets, fragments, ts_texts = decoded.facets, decoded.fragments, templates.ts_texts
        find_template = templates.by_node.get(self._node, {}).get
        misses = 0
        # Serializing again gives the fields one order, and merges those that a node has repeated.
        for index, serialized in enumerate(_SerializedEvents.FromString(message.SerializeToString()).events[first:]):
            template = find_template(serialized[_TS_BYTES:-1])
            if template is not None and (ts_text := ts_texts[serialized[:_TS_BYTES]]):
                facet, before, after = template
                facets.append(facet)
                fragments.append(b"".join((ts_text, before, _FSYNC_TEXTS[serialized[-1]], after)))
                continue
            misses += 1
            event = events[first + index]
            if self._add_event(decoded, index, event, now_ms) is _FSYNC:
                templates.add(self._node, event, serialized, facets[-1], fragments[-1])
        self._credit = min(self._credit + len(events) - 2 * misses, self.MAX_CREDIT)
        if self._credit <= 0:
            self._credit, self._plain_events = self.TRIAL_CREDIT, self.PLAIN_EVENTS
        return decoded

    def _add_event(self, decoded: Decoded, index: int, event: VizEvent, now_ms: int) -> Kind | None:
        """Decode one event. Return its kind if it is valid."""
        try:
            name = event.WhichOneof("event")
            if name is None:
                raise _missing_event_error(event)
            message = getattr(event, name)
            kind = _KIND_FINDERS[name].kind_of(message)
            if kind is None:
                raise _KIND_FINDERS[name].missing_kind_error(message)
            decoded.fragments.append(self._writes[kind](event, message, now_ms, decoded.facets).encode())
        except UnknownEvent:
            decoded.unknown += 1
        except InvalidEvent as why:
            path, reason = why.args
            decoded.rejections.append(Rejection(index, path, reason))
        else:
            return kind
        return None


def _missing_event_error(event: VizEvent) -> Exception:
    return UnknownEvent() if UnknownFieldSet(event) else InvalidEvent("event", "not set: one event is needed")
