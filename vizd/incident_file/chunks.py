"""The chunks of an incident file. Each chunk is found and checked on its own.

    marker, lengths, checksums | head: kind and time span | body: items, compressed

The head has its own checksum. If only the body is damaged, the head still shows what is missing.
"""

import struct
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, BinaryIO, Protocol

import msgspec
import zstandard

__all__ = [
    "FORMAT",
    "Chunk",
    "DamagedPart",
    "Head",
    "NotAnIncident",
    "Writable",
    "write_file_header",
    "read_chunks",
    "write_chunk",
]

MAGIC = b"norikvIN"
FORMAT = 1
"""The version of the format. Files of another version are rejected."""
_MARKER = b"\xf1VIZ\x0d\x0a\x1a\xf2"
"""Text does not contain these bytes, and a conversion of line ends changes them."""
_PREFIX = struct.Struct(">8sIIII")
MAX_HEAD_BYTES = 4 * 1024
MAX_BODY_BYTES = 16 * 1024 * 1024
"""The maximum size, packed and unpacked. The writer ends a chunk at 256 KiB, and a window has at most 2 MiB."""
_PIECE_BYTES = 4 * 1024
"""Read at a time in the search for a marker. At least one piece is read for each damaged part, however small it is."""
_DECODE_ERRORS = (msgspec.DecodeError, RecursionError, UnicodeDecodeError)

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder().decode


class Writable(Protocol):
    """What a file is written to: a binary file, or an HTTP answer."""

    def write(self, data: bytes, /) -> object:
        """Append ``data``."""


class NotAnIncident(ValueError):
    """The file is not an incident file, or has another version. The text is the reason."""


class Head(msgspec.Struct, frozen=True, kw_only=True):
    """The head of a chunk.

    :ivar number: 0, 1, ...; if a number is skipped, a chunk is missing.
    :ivar kind: ``header``, ``coverage``, ``state``, ``windows`` or ``end``.
    :ivar from_ms: start of the first window.
    :ivar to_ms: end of the last window.
    :ivar events: number of events.
    """

    number: int
    kind: str
    from_ms: int | None = None
    to_ms: int | None = None
    events: int = 0


@dataclass(frozen=True, slots=True)
class Chunk:
    """An undamaged chunk."""

    head: Head
    items: list[Any]


@dataclass(frozen=True, slots=True)
class DamagedPart:
    """A damaged part of the file.

    :ivar offset: where it begins, in bytes.
    :ivar head: the head of the chunk, if that is undamaged.
    """

    offset: int
    reason: str
    head: Head | None = None


def write_file_header(file: Writable) -> None:
    """Write the beginning of an incident file."""
    file.write(MAGIC + struct.pack(">I", FORMAT))


def write_chunk(file: Writable, head: Head, items: Sequence[Any]) -> None:
    """Append a chunk.

    :raises OSError: the file cannot be written.
    """
    packed_head, body = _encode(head), zstandard.ZstdCompressor(3).compress(_encode(items))
    file.write(_pack_prefix(packed_head, len(body), zlib.crc32(body)))
    file.write(packed_head)
    file.write(body)


def _pack_prefix(packed_head: bytes, body_bytes: int, body_sum: int) -> bytes:
    """Return the bytes before the head. The checksum of the head also covers the lengths and the other checksum."""
    lengths = struct.pack(">III", len(packed_head), body_bytes, body_sum)
    return _PREFIX.pack(_MARKER, len(packed_head), body_bytes, zlib.crc32(lengths + packed_head), body_sum)


def read_chunks(file: BinaryIO) -> Iterator[Chunk | DamagedPart]:
    """Yield each undamaged chunk and each damaged part, in order. At most two chunks are in memory.

    :raises NotAnIncident: the file is not an incident file, or has another version.
    """
    opening = file.read(len(MAGIC) + 4)
    if opening[: len(MAGIC)] != MAGIC:
        raise NotAnIncident("this is not an incident file")
    [version] = struct.unpack(">I", opening[len(MAGIC) :].ljust(4, b"\0"))
    if version != FORMAT:
        raise NotAnIncident(f"the file has format {version}, but this program reads format {FORMAT}")
    at = len(opening)
    while True:
        file.seek(at)
        prefix = file.read(_PREFIX.size)
        if not prefix:
            return
        found = _read_chunk(file, at, prefix)
        yield found
        if isinstance(found, Chunk):
            at = file.tell()
            continue
        behind = at + 1
        if found.head is not None:  # The head is undamaged, so the lengths are correct.
            _, head_bytes, body_bytes, *_ = _PREFIX.unpack(prefix)
            behind = at + _PREFIX.size + head_bytes + body_bytes
        following = _next_marker(file, behind)
        if following is None:
            return
        at = following


def _read_chunk(file: BinaryIO, offset: int, prefix: bytes) -> Chunk | DamagedPart:
    if len(prefix) < _PREFIX.size:
        return DamagedPart(offset, "the file ends within a chunk")
    marker, head_bytes, body_bytes, _, body_sum = _PREFIX.unpack(prefix)
    if marker != _MARKER or head_bytes > MAX_HEAD_BYTES:
        return DamagedPart(offset, "the beginning of a chunk is damaged")
    packed_head = file.read(head_bytes)
    if _pack_prefix(packed_head, body_bytes, body_sum) != prefix:
        return DamagedPart(
            offset,
            "the file ends within a chunk" if len(packed_head) < head_bytes else "the head of a chunk is damaged",
        )
    try:
        head = msgspec.msgpack.decode(packed_head, type=Head)
    except _DECODE_ERRORS as error:
        return DamagedPart(offset, f"the head of a chunk is invalid ({error})")
    if body_bytes > MAX_BODY_BYTES:
        return DamagedPart(offset, "the length of a chunk is invalid")
    body = file.read(body_bytes)
    if len(body) < body_bytes:
        return DamagedPart(offset, "the file ends within a chunk", head)
    if zlib.crc32(body) != body_sum:
        return DamagedPart(offset, "the chunk is damaged", head)
    try:
        if zstandard.frame_content_size(body) > MAX_BODY_BYTES:
            return DamagedPart(offset, "the chunk is too large", head)
        items = _decode(zstandard.ZstdDecompressor().decompress(body, max_output_size=MAX_BODY_BYTES))
    except (zstandard.ZstdError, *_DECODE_ERRORS) as error:
        return DamagedPart(offset, f"the chunk cannot be unpacked ({error})", head)
    return Chunk(head, items) if isinstance(items, list) else DamagedPart(offset, "the chunk has no items", head)


def _next_marker(file: BinaryIO, offset: int) -> int | None:
    """Return where the next chunk may begin; ``None`` if there is none."""
    file.seek(offset)
    kept = b""
    while piece := file.read(_PIECE_BYTES):
        text = kept + piece
        found = text.find(_MARKER)
        if found >= 0:
            return offset - len(kept) + found
        offset += len(piece)
        kept = text[-len(_MARKER) + 1 :]
    return None
