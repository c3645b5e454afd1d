"""Serialized events with their class, the form that costs a publisher the least CPU.

Nearly all events of a simulation are readings, and most bytes of a reading are equal to those of an earlier one.
"""

from vizd.client.encode import event_class_of
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["EncodedEvent", "decode_event", "encode_event", "shift_timestamp", "encode_timestamp"]

EncodedEvent = tuple[bytes, EventClass]


def encode_event(event: VizEvent) -> EncodedEvent:
    """Serialize an event and determine its class."""
    return event.SerializeToString(), event_class_of(event)


def decode_event(event: EncodedEvent) -> VizEvent:
    """Parse a serialized event."""
    return VizEvent.FromString(event[0])


def shift_timestamp(event: EncodedEvent, by_ms: int) -> EncodedEvent:
    """Return the event with ``by_ms`` added to its timestamp."""
    message = decode_event(event)
    message.ts_ms += by_ms
    return message.SerializeToString(), event[1]


def encode_timestamp(ts_ms: int) -> bytes:
    """Return the bytes that add the timestamp ``ts_ms`` when they precede a serialized event without one."""
    return VizEvent(ts_ms=ts_ms).SerializeToString()
