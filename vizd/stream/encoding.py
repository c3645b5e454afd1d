"""Encode messages to clients as JSON or MessagePack.

The MessagePack of an event is made from its JSON, so both encodings have the same content.
"""

from collections.abc import Sequence
from typing import Any

import msgpack
import msgspec
from zope.interface import implementer

from vizd.eventlog.window import split_events
from vizd.events.catalogue import TYPES
from vizd.stream.interfaces import IEncoder

__all__ = ["JSON", "MESSAGEPACK"]

_parse_json = msgspec.json.Decoder().decode
_pack_messagepack = msgspec.msgpack.Encoder().encode
_COUNTS = [f"{each.count_name}_count" for each in TYPES]


@implementer(IEncoder)
class _Json:
    name = "json"
    is_binary = False
    _tail = '],"summary":{' + ",".join(f'"{name}":%d' for name in _COUNTS) + "}}"

    def message(self, fields: dict[str, Any]) -> bytes:
        return msgspec.json.encode(fields)

    def events(self, fragments: Sequence[bytes]) -> Sequence[bytes]:
        return fragments

    def data(self, start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]) -> bytes:
        return b"".join(self.data_pieces(start_ms, end_ms, events, counts))

    def data_pieces(
        self, start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]
    ) -> tuple[bytes, bytes, bytes]:
        """Return ``data`` in three pieces, so that a caller that adds more copies a long text of events only once."""
        begin = b'{"window_start":%d,"window_end":%d,"events":[' % (start_ms, end_ms)
        return begin, b",".join(events), (self._tail % tuple(counts)).encode()

    def batch(self, data: bytes, extras: dict[str, Any]) -> bytes:
        tail = b"," + msgspec.json.encode(extras)[1:] if extras else b"}"
        return b"".join((b'{"type":"batch","data":', data, tail))


@implementer(IEncoder)
class _MessagePack:
    name = "messagepack"
    is_binary = True

    def message(self, fields: dict[str, Any]) -> bytes:
        return msgpack.packb(fields)

    def events(self, fragments: Sequence[bytes]) -> Sequence[bytes]:
        # One after the other: all values of a window at once would trigger a garbage collection that stops the process
        # for milliseconds.
        return [_pack_messagepack(_parse_json(event)) for text in fragments for event in split_events(text)]

    def data(self, start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]) -> bytes:
        pack = msgpack.Packer()
        bounds = msgpack.packb({"window_start": start_ms, "window_end": end_ms})[1:]
        array = pack.pack_array_header(len(events))
        summary = msgpack.packb(dict(zip(_COUNTS, counts, strict=True)))
        return b"".join((
            pack.pack_map_header(4), bounds, msgpack.packb("events"), array, *events, msgpack.packb("summary"), summary,
        ))  # fmt: skip

    def batch(self, data: bytes, extras: dict[str, Any]) -> bytes:
        header = msgpack.Packer().pack_map_header(2 + len(extras))
        kind = msgpack.packb({"type": "batch"})[1:]
        return b"".join((header, kind, msgpack.packb("data"), data, msgpack.packb(extras)[1:]))


JSON = _Json()
MESSAGEPACK = _MessagePack()
