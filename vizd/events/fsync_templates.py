"""A shortcut that converts most fsyncs and write pressures to JSON without reading their fields.

Nine events of ten are fsyncs, and those of one WAL segment differ only in their time and duration. When the protobuf
library serializes one, the time is at the beginning and the duration is the last byte::

    | TS_PART: the time | KEY_PART: node, segment, shard and protobuf's tags | DURATION_BYTE |

The first fsync with a key is decoded as usual, and its JSON is kept as a template. ``Decoder.decode_message`` makes the
JSON of the following ones from this template and the two numbers, in a third of the time.

Nearly all other events are write pressures, and those of one engine differ in their time and ratio::

    | TS_PART | BEFORE_RATIO: node, shard and tags | the ratio, 4 bytes | AFTER_RATIO: the threshold with its tag |
"""

import struct
from typing import Any

from google.protobuf import descriptor_pb2, message_factory
from google.protobuf.descriptor_pool import DescriptorPool

from vizd.events.facet import Facet
from vizd.events.float_text import f32_text
from vizd.wire.vizd_pb2 import Events, VizEvent, WalEvt

__all__ = ["DURATION_BYTE", "DURATION_TEXTS", "KEY_PART", "TS_PART", "FsyncTemplates", "serialize_events"]
__all__ += ["AFTER_RATIO", "BEFORE_RATIO", "ratio_text"]

_TS_BYTES = 7
"""The size of a serialized ``ts_ms`` from 1971 to 2109, with its tag."""
TS_PART = slice(0, _TS_BYTES)
KEY_PART = slice(_TS_BYTES, -1)
DURATION_BYTE = -1
BEFORE_RATIO = slice(_TS_BYTES, -9)
AFTER_RATIO = slice(-5, None)
_unpack_f32 = struct.Struct("<f").unpack_from

_TS_TAG = 0x08
"""The first byte of a serialized ``ts_ms``: it says that field 1 follows, as a varint."""
_VARINT_CONTINUES = 0x80
"""This bit is set in each byte of a varint except the last."""

_MAX_DURATION_MS = 127
"""The largest varint of one byte. Slower fsyncs have no template."""
DURATION_TEXTS = [b'"ms":%d' % ms for ms in range(_MAX_DURATION_MS + 1)]
"""The JSON of each duration."""
_SERIALIZED_ENDS = [WalEvt(fsync={"ms": ms}).SerializeToString() for ms in range(_MAX_DURATION_MS + 1)]
"""How a serialized fsync of each duration ends. A duration of 0 is left out; then the last byte is a length of 0."""

Template = tuple[Facet, bytes, bytes]
"""The facet of an event, its JSON between the time and the duration or ratio, and its JSON after that.

It is a plain tuple, which is the fastest to unpack.
"""


class _TsTexts(dict[bytes, bytes]):
    """The beginning of an event's JSON, by its ``TS_PART``; empty if that part is not exactly a ``ts_ms``.

    :cvar MAX_KEPT: the milliseconds of four seconds. Then all texts are removed, since times do not return.
    """

    MAX_KEPT = 4_096

    def __missing__(self, ts_part: bytes) -> bytes:
        if len(self) >= self.MAX_KEPT:
            self.clear()
        text = b""
        if len(ts_part) == _TS_BYTES and ts_part[0] == _TS_TAG:
            does_not_end_earlier = min(ts_part[1:-1]) >= _VARINT_CONTINUES
            ends_at_last_byte = 0 < ts_part[-1] < _VARINT_CONTINUES
            if does_not_end_earlier and ends_at_last_byte:
                text = b'{"ts":%d' % VizEvent.FromString(ts_part).ts_ms
        self[ts_part] = text
        return text


class FsyncTemplates:
    """The templates of recent fsyncs and write pressures. All decoders of one thread share them.

    :ivar by_node: the templates by publishing node, and by ``KEY_PART`` or by the pair of ``BEFORE_RATIO`` and
        ``AFTER_RATIO``.
    :ivar ts_texts: the JSON of the time of a serialized event, by its ``TS_PART``.
    :cvar MAX_KEPT: about 22 MB, and enough for 5,000 shards with three replicas. Beyond it, all are removed.
    """

    MAX_KEPT = 49_152

    def __init__(self) -> None:
        self.by_node: dict[int, dict[bytes | tuple[bytes, bytes], Template]] = {}
        self.ts_texts = _TsTexts()
        self._count = 0

    def add_fsync(self, node: int, serialized: bytes, facet: Facet, fragment: bytes) -> None:
        """Make a template of a valid fsync, if it starts with its time and ends with a duration of one byte.

        :param serialized: the fsync as ``serialize_events`` returns it.
        :param fragment: its JSON.
        """
        ts_text = self.ts_texts[serialized[TS_PART]]
        ms = serialized[DURATION_BYTE]
        if not ts_text or ms > _MAX_DURATION_MS or not serialized.endswith(_SERIALIZED_ENDS[ms]):
            return
        event = VizEvent.FromString(serialized)
        if event.wal.fsync.ms != ms or not _has_only_known_fields(event, serialized):
            return
        before_duration, _, after_duration = fragment.removeprefix(ts_text).partition(DURATION_TEXTS[ms])
        self._keep(node, serialized[KEY_PART], (facet, before_duration, after_duration))

    def add_pressure(self, node: int, serialized: bytes, facet: Facet, fragment: bytes) -> None:
        """Do as ``add_fsync`` for a write pressure, if it starts with its time and ends with ratio and threshold."""
        ts_text = self.ts_texts[serialized[TS_PART]]
        event = VizEvent.FromString(serialized)
        pressure = event.lsm.write_pressure_update
        # A field that is 0 or false is left out. ``high`` would be between the two numbers.
        has_usual_end = pressure.ratio and pressure.threshold and not pressure.high
        if not (ts_text and has_usual_end and _has_only_known_fields(event, serialized)):
            return
        head, name, rest = fragment.removeprefix(ts_text).partition(b'"ratio":')
        after_ratio = rest.removeprefix(ratio_text(serialized))
        self._keep(node, (serialized[BEFORE_RATIO], serialized[AFTER_RATIO]), (facet, head + name, after_ratio))

    def _keep(self, node: int, key: bytes | tuple[bytes, bytes], template: Template) -> None:
        if self._count >= self.MAX_KEPT:
            self.by_node = {}
            self._count = 0
        self.by_node.setdefault(node, {})[key] = template
        self._count += 1


def ratio_text(serialized: bytes) -> bytes:
    """Return the JSON of the ratio of a serialized write pressure that has a template."""
    [ratio] = _unpack_f32(serialized, BEFORE_RATIO.stop)
    return f32_text(ratio).encode()


def _has_only_known_fields(event: VizEvent, serialized: bytes) -> bool:
    """Check this by removing the others from ``event``. One of them may come last, and look like a known one."""
    event.DiscardUnknownFields()
    return event.ByteSize() == len(serialized)


def _serialized_events_class() -> Any:
    """Return a message class that reads ``Events.events`` as a list of bytes."""
    file = descriptor_pb2.FileDescriptorProto(name="serialized_events.proto")
    message = file.message_type.add(name="SerializedEvents")
    message.field.add(
        name="events",
        number=Events.EVENTS_FIELD_NUMBER,
        type=descriptor_pb2.FieldDescriptorProto.TYPE_BYTES,
        label=descriptor_pb2.FieldDescriptorProto.LABEL_REPEATED,
    )
    descriptor = DescriptorPool().AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(descriptor.message_types_by_name[message.name])


_SerializedEvents = _serialized_events_class()


def serialize_events(message: Events, skip: int) -> list[bytes]:
    """Return each event of ``message``, except the first ``skip``, as the protobuf library serializes it.

    The bytes that the node has sent would not do: it may write fields in any order, and repeat them.
    """
    # Two calls of the library for the whole message, in place of one for each event.
    reparsed = _SerializedEvents.FromString(message.SerializeToString())
    serialized: list[bytes] = reparsed.events[skip:]
    return serialized
