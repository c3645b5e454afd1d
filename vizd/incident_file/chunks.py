"""The chunks of an incident file. Each chunk is found and checked on its own.

    marker, lengths, checksums | head: kind and time span | body: items, compressed

The head has its own checksum. If only the body is damaged, the head still shows what is missing.
"""

import math
import struct
import zlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Any, BinaryIO, Protocol, TypeVar

import msgspec
import zstandard

from vizd.incident_file.decoded_size import MAX_VALUES, check_value_count

__all__ = [
    "FORMAT",
    "MAX_FILE_BYTES",
    "Chunk",
    "ChunkFinder",
    "DamagedPart",
    "Head",
    "NotAnIncident",
    "PackedChunk",
    "Writable",
    "find_chunks",
    "write_file_header",
    "read_chunks",
    "too_large",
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
MAX_FILE_BYTES = 1 << 30
"""Of an opened file in memory: about 50 million events."""
_MAX_COVERAGE_VALUES = 3_000_000
"""The coverage is not divided. With this many values, it has more than ``MAX_BODY_BYTES``."""
_PIECE_BYTES = 64 * 1024
"""Read at a time."""
_GZIP = b"\x1f\x8b"
_OTHER_COMPRESSIONS = {b"\x28\xb5\x2f\xfd": "zstd", b"\xfd7zXZ": "xz", b"BZh": "bzip2", b"PK\x03\x04": "zip"}
_DECODE_ERRORS = (msgspec.DecodeError, RecursionError, UnicodeDecodeError)

_encode = msgspec.msgpack.Encoder().encode

T = TypeVar("T")


class Writable(Protocol):
    """What a file is written to: a binary file, or an HTTP answer."""

    def write(self, data: bytes, /) -> object:
        """Append ``data``."""


class NotAnIncident(ValueError):
    """The file is not an incident file, or has another version. The text is the reason."""


class Head(msgspec.Struct, frozen=True, kw_only=True):
    """The head of a chunk.

    :ivar number: 0, 1, ...; if a number is skipped, a chunk is missing.
    :ivar kind: such as ``header``, ``windows`` or ``end``. Readers skip kinds that they do not know.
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


@dataclass(frozen=True, slots=True)
class PackedChunk:
    """A chunk with correct checksums, whose body is still compressed.

    :ivar offset: where it begins, in bytes.
    """

    offset: int
    head: Head
    body: bytes

    def unpacked_body(self) -> bytes:
        """Return the MessagePack of the items.

        :raises ValueError: it cannot be unpacked, or is too large. The text is the reason.
        """
        try:
            if zstandard.frame_content_size(self.body) > MAX_BODY_BYTES:
                raise ValueError("the chunk is too large")
            return zstandard.ZstdDecompressor().decompress(self.body, max_output_size=MAX_BODY_BYTES)
        except zstandard.ZstdError as error:
            raise ValueError(f"the chunk cannot be unpacked ({error})") from None

    def items(self, kind: type[T]) -> list[T]:
        """Return the items, which must have this type.

        :raises ValueError: they cannot be unpacked, or are too many. The text is the reason.
        """
        body = self.unpacked_body()
        check_value_count(body, _MAX_COVERAGE_VALUES if self.head.kind == "coverage" else MAX_VALUES)
        try:
            return msgspec.msgpack.decode(body, type=list[kind])  # type: ignore[valid-type]
        except _DECODE_ERRORS as error:
            raise ValueError(f"the chunk cannot be unpacked ({error})") from None

    def unpack(self) -> Chunk | DamagedPart:
        """Return the chunk with its items."""
        try:
            return Chunk(self.head, self.items(object))
        except ValueError as why:
            return DamagedPart(self.offset, str(why), self.head)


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


class ChunkFinder:
    """Finds the chunks in the bytes of a file, which arrive in pieces. It keeps at most one chunk and one piece."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._offset = 0
        self._is_searching = False

    def feed(self, piece: bytes) -> Iterator[PackedChunk | DamagedPart]:
        """Yield the chunks and damaged parts that are complete with ``piece``.

        :param piece: the next bytes; empty at the end of the file.
        :raises NotAnIncident: the file is not an incident file, or has another version.
        """
        self._buffer += piece
        if not self._offset:
            if piece and len(self._buffer) < len(MAGIC) + 4:
                return
            _check_file_header(bytes(self._buffer[: len(MAGIC) + 4]))
            self._drop(len(MAGIC) + 4)
        while self._buffer:
            if self._is_searching:
                at = self._buffer.find(_MARKER)
                self._drop(at if at >= 0 else max(0, len(self._buffer) - len(_MARKER) + 1))
                if at < 0:
                    return
            self._is_searching = False
            found, size = self._first_chunk()
            if size > len(self._buffer) and piece:
                return
            self._is_searching = isinstance(found, DamagedPart)
            # The lengths are only correct if the head is undamaged.
            self._drop(size if found.head is not None else 1)
            yield found

    def _drop(self, size: int) -> None:
        del self._buffer[:size]
        self._offset += size

    def _first_chunk(self) -> tuple[PackedChunk | DamagedPart, int]:
        """Return what the buffer begins with, and how many bytes are needed to know this."""
        buffer, offset, size = self._buffer, self._offset, _PREFIX.size
        cut = "the file ends within a chunk"
        if len(buffer) < size:
            return DamagedPart(offset, cut), size
        marker, head_bytes, body_bytes, _, body_sum = _PREFIX.unpack_from(buffer)
        if marker != _MARKER or head_bytes > MAX_HEAD_BYTES:
            return DamagedPart(offset, "the beginning of a chunk is damaged"), size
        size += head_bytes
        if len(buffer) < size:
            return DamagedPart(offset, cut), size
        packed_head = bytes(buffer[_PREFIX.size : size])
        if _pack_prefix(packed_head, body_bytes, body_sum) != buffer[: _PREFIX.size]:
            return DamagedPart(offset, "the head of a chunk is damaged"), size
        try:
            head = msgspec.msgpack.decode(packed_head, type=Head)
        except _DECODE_ERRORS as error:
            return DamagedPart(offset, f"the head of a chunk is invalid ({error})"), size
        if body_bytes > MAX_BODY_BYTES:
            return DamagedPart(offset, "the length of a chunk is invalid"), size
        size += body_bytes
        if len(buffer) < size:
            return DamagedPart(offset, cut, head), size
        body = bytes(buffer[size - body_bytes : size])
        if zlib.crc32(body) != body_sum:
            return DamagedPart(offset, "the chunk is damaged", head), size
        return PackedChunk(offset, head, body), size


def _check_file_header(opening: bytes) -> None:
    if not opening:
        raise NotAnIncident("this is not an incident file: it is empty")
    for magic, name in _OTHER_COMPRESSIONS.items():
        if opening.startswith(magic):
            raise NotAnIncident(f"this is not an incident file: it is compressed with {name}; unpack it first")
    if not opening.startswith(MAGIC):
        raise NotAnIncident("this is not an incident file")
    [version] = struct.unpack(">I", opening[len(MAGIC) :].ljust(4, b"\0"))
    if version != FORMAT:
        raise NotAnIncident(f"the file has format {version}, but this program reads format {FORMAT}")


def find_chunks(file: BinaryIO, max_bytes: float = math.inf) -> Iterator[PackedChunk | DamagedPart]:
    """Yield each chunk and each damaged part, in order. The file may be a pipe, and may be compressed with gzip.

    :raises NotAnIncident: the file is not an incident file, has another version, or has more than ``max_bytes``.
    """
    finder, size = ChunkFinder(), 0
    for piece in _pieces(file):
        size += len(piece)
        if size > max_bytes:
            raise too_large(max_bytes)
        yield from finder.feed(piece)
    yield from finder.feed(b"")


def too_large(max_bytes: float) -> NotAnIncident:
    """Return the error for a file that needs more memory than this."""
    return NotAnIncident(f"it needs more than {max_bytes / 2**20:,.0f} MiB of memory; export a shorter time span")


def _pieces(file: BinaryIO) -> Iterator[bytes]:
    """Yield the content in pieces that are not empty. A damaged or incomplete gzip file ends where it is readable."""
    pieces = iter(partial(file.read, _PIECE_BYTES), b"")
    first = next(pieces, b"")
    pieces = chain([first] if first else [], pieces)
    if not first.startswith(_GZIP):
        yield from pieces
        return
    gzip = zlib.decompressobj(zlib.MAX_WBITS | 16)
    with suppress(zlib.error):
        for piece in pieces:
            while unpacked := gzip.decompress(piece, _PIECE_BYTES):
                yield unpacked
                piece = gzip.unconsumed_tail
            if gzip.eof:
                return


def read_chunks(file: BinaryIO) -> Iterator[Chunk | DamagedPart]:
    """Return the result of ``find_chunks`` with the items of each chunk."""
    return (each.unpack() if isinstance(each, PackedChunk) else each for each in find_chunks(file))
