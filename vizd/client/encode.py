"""The encoding of events and messages of a publisher as protobuf.

An event is encoded once, when it is emitted. Until the ack it then needs little memory and has an exact size, and the
caller can reuse the message. A batch joins encoded events, so sending them again costs almost nothing.

For this, the module writes the framing of protobuf itself. A *framed* event is preceded by the tag of its field and by
its length, both as varints.
"""

from collections.abc import Iterable

from google.protobuf.message import DecodeError

from vizd.events.catalogue import KINDS, EventClass, Kind
from vizd.events.proto_kinds import KIND_FINDERS, kind_of, missing_event_error
from vizd.events.to_json import UnknownEvent
from vizd.wire.vizd_pb2 import Events, FlushReason, Hello, PublishRequest, VizEvent

__all__ = [
    "EMPTY_EVENT",
    "ENVELOPE_BYTES",
    "entry_of",
    "entry_of_encoded",
    "event_class_of",
    "events_message",
    "framed",
    "framed_event",
    "hello_message",
]

ENVELOPE_BYTES = 64
"""An upper limit for what ``events_message`` adds to its events: its other fields, and its own tag and length."""

_LENGTH_DELIMITED = 2
"""The wire type of a field that contains a message."""
_SMALL_EVENT_BYTES = 256
"""Almost all events are smaller than this."""


def _tag(message: type[PublishRequest] | type[Events], field: str) -> bytes:
    """Return the tag of a field that contains a message: its number, and three bits for the wire type."""
    number = message.DESCRIPTOR.fields_by_name[field].number
    return _varint((number << 3) | _LENGTH_DELIMITED)


def _varint(value: int) -> bytes:
    """Return a number in groups of seven bits, the lowest first. The eighth bit says that another group follows."""
    encoded = bytearray()
    while value > 0x7F:
        encoded.append((value & 0x7F) | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


_EVENTS_TAG = _tag(PublishRequest, "events")
_EVENT_TAG = _tag(Events, "events")
_EVENT_PREFIXES = [_EVENT_TAG + _varint(size) for size in range(_SMALL_EVENT_BYTES)]
"""The tag and the length that precede a small event, by the size of the event."""


def event_class_of(event: VizEvent) -> EventClass:
    """Return the class of ``event``, which determines how early it is dropped when the buffer is full.

    An event without a known kind counts as a log event.
    """
    return _class_of(kind_of(event))


def _class_of(kind: Kind | None) -> EventClass:
    return EventClass.LOG if kind is None else kind.event_class


def framed_event(event: VizEvent) -> bytes:
    """Return ``event`` as an element of ``Events.events``: tag, length, message."""
    return framed(event.SerializeToString())


def framed(encoded: bytes) -> bytes:
    """The same as ``framed_event``, for an event that is already encoded."""
    size = len(encoded)
    # This runs for each event, so the usual prefixes are computed in advance.
    if size < _SMALL_EVENT_BYTES:
        return _EVENT_PREFIXES[size] + encoded
    return _EVENT_TAG + _varint(size) + encoded


EMPTY_EVENT = framed(b"")
"""An event without a kind. It keeps the sequence number of one that can't be sent. The daemon rejects and counts it."""
_INVALID_ENTRY = (EMPTY_EVENT, EventClass.LOG)
_REASON_FIELDS = {kind: field.proto_name for kind in KINDS for field in kind.fields if field.value_type == "reason"}
"""The kinds that have an enum as a field, with its name."""


def entry_of(event: VizEvent) -> tuple[bytes, EventClass]:
    """Return an event as the outbox keeps it: framed, and with its class."""
    kind = kind_of(event)
    if _is_unknown(event, kind):
        return _INVALID_ENTRY
    return framed_event(event), _class_of(kind)


def entry_of_encoded(encoded: bytes, event_class: EventClass) -> tuple[bytes, EventClass]:
    """The same as ``entry_of``, for an event that is already encoded."""
    try:
        event = VizEvent.FromString(encoded)
    except DecodeError:
        # The daemon could not read the message that has it, however often that is sent.
        return _INVALID_ENTRY
    return _INVALID_ENTRY if _is_unknown(event, kind_of(event)) else (framed(encoded), event_class)


def _is_unknown(event: VizEvent, kind: Kind | None) -> bool:
    """Return whether the proto file lacks the type of an event, its kind, or the value of an enum in it.

    The daemon would take it for an event of a newer version, and drop it without telling the publisher.
    """
    if kind is None:
        name = event.WhichOneof("event")
        error = KIND_FINDERS[name].missing_kind_error(getattr(event, name)) if name else missing_event_error(event)
        return isinstance(error, UnknownEvent)
    if kind not in _REASON_FIELDS:
        return False
    fields = getattr(getattr(event, kind.type.oneof_field), kind.proto_name)
    return getattr(fields, _REASON_FIELDS[kind]) not in FlushReason.values()


def hello_message(hello: Hello) -> bytes:
    """Return ``hello`` as an encoded ``PublishRequest``."""
    return PublishRequest(hello=hello).SerializeToString()


def events_message(
    first_seq: int,
    sent_ms: int,
    dropped: int,
    framed_events: Iterable[bytes] = (),
    restated: bool = False,
    poll_age_ms: int = 0,
) -> bytes:
    """Return a batch or a heartbeat as an encoded ``PublishRequest``.

    :param first_seq: the sequence number of the first event; in a heartbeat, of the next event.
    :param sent_ms: the node's clock, in milliseconds since the Unix epoch.
    :param dropped: total number of events dropped before they had a sequence number.
    :param framed_events: from ``framed_event``; none for a heartbeat.
    :param restated: whether the daemon has requested these events again.
    :param poll_age_ms: only a watcher states it.
    """
    # Protobuf allows the fields of a message in any order, so the events can simply follow the other fields.
    head = Events(first_seq=first_seq, sent_ms=sent_ms, dropped=dropped, restated=restated, poll_age_ms=poll_age_ms)
    body = b"".join((head.SerializeToString(), *framed_events))
    return b"".join((_EVENTS_TAG, _varint(len(body)), body))
