"""Encode messages to clients as JSON or MessagePack.

The log has each event as JSON. Its MessagePack is made from that, so both encodings have the same content. A batch is
joined from encoded events, and is never built as a Python object.
"""

from collections.abc import Sequence
from typing import Any

import msgpack
import msgspec
from zope.interface import Attribute, Interface, implementer

from vizd.events.catalogue import TYPES
from vizd.events.json_layout import split_events

__all__ = ["JSON", "MESSAGEPACK", "IEncoder"]

_parse_json = msgspec.json.Decoder().decode
_pack_messagepack = msgspec.msgpack.Encoder().encode
_COUNT_KEYS = [f"{event_type.count_name}_count" for event_type in TYPES]
"""The keys of the ``summary`` of a batch, in the order of the catalogue."""
_JSON_SUMMARY = ",".join(f'"{key}":%d' for key in _COUNT_KEYS).encode()
_JSON_DATA_END = b'],"summary":{' + _JSON_SUMMARY + b"}}"
"""What follows the events in ``data``, with a ``%d`` for each count."""


class IEncoder(Interface):
    """One encoding of messages."""

    name: str = Attribute("The name, as in ``/api/stats``.")
    is_binary: bool = Attribute("Whether its messages are binary frames.")

    def message(fields: dict[str, Any]) -> bytes:
        """Encode a message that is not a batch."""

    def events(fragments: Sequence[bytes]) -> Sequence[bytes]:
        """Encode events that are given as JSON."""

    def data(start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]) -> bytes:
        """Encode the ``data`` of a batch: ``window_start``, ``window_end``, ``events`` and ``summary``.

        :param events: as returned by ``events``.
        :param counts: by type, in the order of the catalogue.
        """

    def batch(data: bytes, extras: dict[str, Any]) -> bytes:
        """Encode a ``batch`` with this ``data``, and the keys of ``extras`` after it."""


@implementer(IEncoder)
class _Json:
    """Text frames. The events need no conversion. ``IEncoder`` describes the methods."""

    name = "json"
    is_binary = False

    def message(self, fields: dict[str, Any]) -> bytes:
        return msgspec.json.encode(fields)

    def events(self, fragments: Sequence[bytes]) -> Sequence[bytes]:
        return fragments

    def data(self, start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]) -> bytes:
        return b"".join(self.data_pieces(start_ms, end_ms, events, counts))

    def data_pieces(
        self, start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]
    ) -> tuple[bytes, bytes, bytes]:
        """Return ``data`` as its start, its events and its end.

        A caller that adds more text can join all at once, which saves a copy of the events.
        """
        start = b'{"window_start":%d,"window_end":%d,"events":[' % (start_ms, end_ms)
        end = _JSON_DATA_END % tuple(counts)
        return start, b",".join(events), end

    def batch(self, data: bytes, extras: dict[str, Any]) -> bytes:
        if extras:
            # The encoded extras continue the message's object, and their closing brace ends it.
            end = b"," + msgspec.json.encode(extras).removeprefix(b"{")
        else:
            end = b"}"
        return b"".join((b'{"type":"batch","data":', data, end))


@implementer(IEncoder)
class _MessagePack:
    """Binary frames. A map is written as its header and then its keys and values, so it can include encoded events."""

    name = "messagepack"
    is_binary = True

    def message(self, fields: dict[str, Any]) -> bytes:
        return msgpack.packb(fields)

    def events(self, fragments: Sequence[bytes]) -> Sequence[bytes]:
        # A fragment may have several events. They are parsed one by one, because the objects of a whole window would
        # trigger a garbage collection that stops the process for milliseconds.
        return [_pack_messagepack(_parse_json(event)) for text in fragments for event in split_events(text)]

    def data(self, start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]) -> bytes:
        packer = msgpack.Packer()
        summary = dict(zip(_COUNT_KEYS, counts, strict=True))
        pieces = (
            packer.pack_map_header(4),
            packer.pack("window_start"),
            packer.pack(start_ms),
            packer.pack("window_end"),
            packer.pack(end_ms),
            packer.pack("events"),
            packer.pack_array_header(len(events)),
            *events,
            packer.pack("summary"),
            packer.pack(summary),
        )
        return b"".join(pieces)

    def batch(self, data: bytes, extras: dict[str, Any]) -> bytes:
        packer = msgpack.Packer()
        # The keys and values of the extras, without the header of their map: for fewer than 16 keys, that is one byte.
        extra_pairs = packer.pack(extras)[1:]
        pieces = (
            packer.pack_map_header(2 + len(extras)),
            packer.pack("type"),
            packer.pack("batch"),
            packer.pack("data"),
            data,
            extra_pairs,
        )
        return b"".join(pieces)


JSON = _Json()
MESSAGEPACK = _MessagePack()
