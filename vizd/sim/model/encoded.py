"""The form in which the simulation hands over its events: serialized, and with their class, such as gauge.

This form costs a publisher the least CPU. It also lets the simulation reuse bytes: most events differ from an earlier
one only in their timestamp, and protobuf merges the fields of two messages that are concatenated.
"""

from vizd.client.encode import event_class_of
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["EncodedEvent", "decode_event", "encode_event", "encode_timestamp", "shift_timestamp"]

EncodedEvent = tuple[bytes, EventClass]
"""A serialized ``VizEvent`` and its class. It is a plain tuple, because one is made for each event."""


def encode_event(event: VizEvent) -> EncodedEvent:
    """Serialize an event and determine its class."""
    return event.SerializeToString(), event_class_of(event)


def decode_event(event: EncodedEvent) -> VizEvent:
    """Parse a serialized event."""
    serialized, _ = event
    return VizEvent.FromString(serialized)


def shift_timestamp(event: EncodedEvent, by_ms: int) -> EncodedEvent:
    """Return the event with ``by_ms`` added to its timestamp."""
    serialized, event_class = event
    message = VizEvent.FromString(serialized)
    message.ts_ms += by_ms
    return message.SerializeToString(), event_class


def encode_timestamp(ts_ms: int) -> bytes:
    """Return the bytes that add the timestamp ``ts_ms`` when they precede a serialized event without one."""
    return VizEvent(ts_ms=ts_ms).SerializeToString()
