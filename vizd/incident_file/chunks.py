"""The chunks of an incident file. Each chunk is found and checked on its own.

    marker, lengths, checksums | head: kind and time span | body: items, compressed

The head has its own checksum. If only the body is damaged, the head still shows what is missing.
"""

import math
import struct
import zlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Any, BinaryIO, Protocol

import msgspec
import zstandard

from vizd.incident_file.decoded_size import MAX_VALUES, check_depth, check_value_count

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
    "read_chunks",
    "too_large",
    "write_chunk",
    "write_file_header",
    "write_packed_chunk",
]

MAGIC = b"norikvIN"
"""The first bytes of every incident file."""
FORMAT = 1
"""The version of the format. Files of another version are rejected."""
_FILE_HEADER = struct.Struct(">8sI")
"""``MAGIC`` and ``FORMAT``."""
_MARKER = b"\xf1VIZ\x0d\x0a\x1a\xf2"
"""The start of each chunk. Text does not contain these bytes, and a conversion of line ends changes them."""
_PREFIX = struct.Struct(">8sIIII")
"""The marker, the lengths of the head and the body, and the checksums of the head and the body."""
MAX_HEAD_BYTES = 4 * 1024
"""Far more than a head needs, which is under 100 bytes."""
MAX_BODY_BYTES = 16 * 1024 * 1024
"""The limit for a body, packed and unpacked. It is far more than ``writer.CHUNK_BYTES`` and the largest window."""
MAX_FILE_BYTES = 1 << 30
"""The limit for the memory of an opened file: about 50 million events."""
_MAX_COVERAGE_VALUES = 3_000_000
"""Replaces ``MAX_VALUES`` for the coverage, which lists the times without events of all nodes in a single chunk.

A real coverage reaches ``MAX_BODY_BYTES`` before it has this many values.
"""
_PIECE_BYTES = 64 * 1024
"""How much is read or decompressed at a time."""
_ZSTD_LEVEL = 3
"""The default of zstd."""
_GZIP_MAGIC = b"\x1f\x8b"
_GZIP_WBITS = zlib.MAX_WBITS | 16
"""Makes zlib expect the header of gzip."""
_OTHER_COMPRESSIONS = {b"\x28\xb5\x2f\xfd": "zstd", b"\xfd7zXZ": "xz", b"BZh": "bzip2", b"PK\x03\x04": "zip"}
"""By their first bytes. Such files are not read, but the error says what to do."""
_DECODE_ERRORS = (msgspec.DecodeError, RecursionError, UnicodeDecodeError)
_CUT_OFF = "the file ends within a chunk"

_encode = msgspec.msgpack.Encoder().encode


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
    :ivar from_ms: the start of its first window, as Unix time; ``None`` if it is about no window.
    :ivar to_ms: the end of its last window.
    :ivar events: the number of events in these windows, or in this part of the state.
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

    :ivar offset: where it starts, in bytes.
    :ivar head: the head of the chunk, if that is undamaged.
    """

    offset: int
    reason: str
    head: Head | None = None


@dataclass(frozen=True, slots=True)
class PackedChunk:
    """A chunk with correct checksums, whose body is still compressed.

    :ivar offset: where it starts, in bytes.
    """

    offset: int
    head: Head
    body: bytes

    def check_size(self) -> None:
        """Check the size that the body declares for its items, without unpacking it.

        :raises ValueError: it is too large, or cannot be read. The text is the reason.
        """
        try:
            declared_bytes = zstandard.frame_content_size(self.body)
        except zstandard.ZstdError as error:
            raise ValueError(f"the chunk cannot be unpacked ({error})") from None
        if declared_bytes > MAX_BODY_BYTES:
            raise ValueError("the chunk is too large")

    def unpacked_body(self) -> bytes:
        """Return the MessagePack of the items.

        :raises ValueError: it cannot be unpacked, or is too large. The text is the reason.
        """
        self.check_size()
        try:
            return zstandard.ZstdDecompressor().decompress(self.body, max_output_size=MAX_BODY_BYTES)
        except zstandard.ZstdError as error:
            raise ValueError(f"the chunk cannot be unpacked ({error})") from None

    def items[T](self, item_type: type[T]) -> list[T]:
        """Return the items, which must have this type.

        :raises ValueError: they cannot be unpacked, have another type, or are too many. The text is the reason.
        """
        body = self.unpacked_body()
        max_values = _MAX_COVERAGE_VALUES if self.head.kind == "coverage" else MAX_VALUES
        check_value_count(body, max_values)
        check_depth(body)
        try:
            return msgspec.msgpack.decode(body, type=list[item_type])  # type: ignore[valid-type]
        except _DECODE_ERRORS as error:
            raise ValueError(f"the chunk cannot be unpacked ({error})") from None

    def unpack(self) -> Chunk | DamagedPart:
        """Return the chunk with its items; or a damaged part, if they cannot be unpacked."""
        try:
            return Chunk(self.head, self.items(object))
        except ValueError as error:
            return DamagedPart(self.offset, str(error), self.head)


def write_file_header(file: Writable) -> None:
    """Write the first bytes of an incident file."""
    file.write(_FILE_HEADER.pack(MAGIC, FORMAT))


def write_chunk(file: Writable, head: Head, items: Sequence[Any]) -> None:
    """Append a chunk.

    :raises OSError: the file cannot be written.
    """
    write_packed_chunk(file, head, zstandard.ZstdCompressor(_ZSTD_LEVEL).compress(_encode(items)))


def write_packed_chunk(file: Writable, head: Head, body: bytes) -> None:
    """As ``write_chunk``, for a body that is compressed already."""
    packed_head = _encode(head)
    file.write(_pack_prefix(packed_head, len(body), zlib.crc32(body)))
    file.write(packed_head)
    file.write(body)


def _pack_prefix(packed_head: bytes, body_bytes: int, body_checksum: int) -> bytes:
    """Return the bytes before the head. The checksum of the head also covers the lengths and the other checksum."""
    other_numbers = struct.pack(">III", len(packed_head), body_bytes, body_checksum)
    head_checksum = zlib.crc32(other_numbers + packed_head)
    return _PREFIX.pack(_MARKER, len(packed_head), body_bytes, head_checksum, body_checksum)


class ChunkFinder:
    """Finds the chunks in the bytes of a file, which arrive in pieces. It keeps at most one chunk and one piece."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._offset = 0
        """Where the buffer starts in the file."""
        self._is_searching = False
        """After damage, the buffer may not start with a chunk."""

    def feed(self, piece: bytes) -> Iterator[PackedChunk | DamagedPart]:
        """Yield the chunks and damaged parts that are complete with ``piece``.

        :param piece: the next bytes; empty at the end of the file.
        :raises NotAnIncident: the file is not an incident file, or has another version.
        """
        self._buffer += piece
        is_at_end = not piece
        needs_file_header = self._offset == 0
        if needs_file_header:
            if len(self._buffer) < _FILE_HEADER.size and not is_at_end:
                return
            _check_file_header(bytes(self._buffer[: _FILE_HEADER.size]))
            self._drop(_FILE_HEADER.size)

        while self._buffer:
            if self._is_searching and not self._skip_to_marker():
                return
            self._is_searching = False
            found, size = self._first_chunk()
            if size > len(self._buffer) and not is_at_end:
                return
            self._is_searching = isinstance(found, DamagedPart)
            if found.head is None:
                # The lengths can't be trusted, so the next chunk may start at any byte.
                self._drop(1)
            else:
                self._drop(size)
            yield found

    def _skip_to_marker(self) -> bool:
        """Drop the bytes before the next marker. Return whether the buffer has one."""
        index = self._buffer.find(_MARKER)
        if index >= 0:
            self._drop(index)
            return True
        # The last bytes may be the start of a marker.
        self._drop(max(0, len(self._buffer) - len(_MARKER) + 1))
        return False

    def _drop(self, size: int) -> None:
        del self._buffer[:size]
        self._offset += size

    def _first_chunk(self) -> tuple[PackedChunk | DamagedPart, int]:
        """Return what the buffer starts with, and how many bytes are needed to know this.

        If these are more than the buffer has, the result holds only if no more bytes follow.
        """
        buffer = self._buffer
        damaged = partial(DamagedPart, self._offset)
        if len(buffer) < _PREFIX.size:
            return damaged(_CUT_OFF), _PREFIX.size
        marker, head_bytes, body_bytes, _, body_checksum = _PREFIX.unpack_from(buffer)
        if marker != _MARKER or head_bytes > MAX_HEAD_BYTES:
            return damaged("the beginning of a chunk is damaged"), _PREFIX.size

        head_end = _PREFIX.size + head_bytes
        if len(buffer) < head_end:
            return damaged(_CUT_OFF), head_end
        packed_head = bytes(buffer[_PREFIX.size : head_end])
        # Making the prefix again checks the checksum of the head.
        if _pack_prefix(packed_head, body_bytes, body_checksum) != buffer[: _PREFIX.size]:
            return damaged("the head of a chunk is damaged"), head_end
        try:
            head = msgspec.msgpack.decode(packed_head, type=Head)
        except _DECODE_ERRORS as error:
            return damaged(f"the head of a chunk is invalid ({error})"), head_end
        if body_bytes > MAX_BODY_BYTES:
            return damaged("the length of a chunk is invalid"), head_end

        body_end = head_end + body_bytes
        if len(buffer) < body_end:
            return damaged(_CUT_OFF, head), body_end
        body = bytes(buffer[head_end:body_end])
        if zlib.crc32(body) != body_checksum:
            return damaged("the chunk is damaged", head), body_end
        return PackedChunk(self._offset, head, body), body_end


def _check_file_header(opening: bytes) -> None:
    """Raise ``NotAnIncident`` unless these are the first bytes of a readable file. A short file has fewer of them."""
    if not opening:
        raise NotAnIncident("this is not an incident file: it is empty")
    for magic, name in _OTHER_COMPRESSIONS.items():
        if opening.startswith(magic):
            raise NotAnIncident(f"this is not an incident file: it is compressed with {name}; unpack it first")
    if not opening.startswith(MAGIC):
        raise NotAnIncident("this is not an incident file")
    _, version = _FILE_HEADER.unpack(opening.ljust(_FILE_HEADER.size, b"\0"))
    if version != FORMAT:
        raise NotAnIncident(f"the file has format {version}, but this program reads format {FORMAT}")


def find_chunks(file: BinaryIO, max_bytes: float = math.inf) -> Iterator[PackedChunk | DamagedPart]:
    """Yield each chunk and each damaged part, in order. The file may be a pipe, and may be compressed with gzip.

    :raises NotAnIncident: the file is not an incident file, has another version, or has more than ``max_bytes``.
    """
    finder = ChunkFinder()
    size = 0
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
    """Yield the content of a file in pieces that are not empty, decompressed if it is a gzip file."""
    first = file.read(_PIECE_BYTES)
    if not first:
        return
    pieces = chain([first], iter(partial(file.read, _PIECE_BYTES), b""))
    if first.startswith(_GZIP_MAGIC):
        yield from _gunzip(pieces)
    else:
        yield from pieces


def _gunzip(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yield decompressed pieces of limited size. A damaged or incomplete file ends where it stops being readable."""
    decompressor = zlib.decompressobj(_GZIP_WBITS)
    with suppress(zlib.error):
        for piece in pieces:
            packed = piece
            while True:
                unpacked = decompressor.decompress(packed, _PIECE_BYTES)
                if unpacked:
                    yield unpacked
                if decompressor.eof:
                    # A gzip file can have several members, each of which is compressed on its own.
                    packed = decompressor.unused_data
                    decompressor = zlib.decompressobj(_GZIP_WBITS)
                elif unpacked:
                    packed = decompressor.unconsumed_tail
                else:
                    break


def read_chunks(file: BinaryIO) -> Iterator[Chunk | DamagedPart]:
    """Yield the same as ``find_chunks``, but with the items of each chunk."""
    for found in find_chunks(file):
        if isinstance(found, PackedChunk):
            yield found.unpack()
        else:
            yield found
