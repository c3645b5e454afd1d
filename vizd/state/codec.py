"""The common format of keyframes. A keyframe is the saved content of a fold, from which it continues after a restart.

It is a sequence of small pieces, so that making it never blocks the reactor for long. Each piece has this form:

    version (1 byte)  CRC-32 of the rest (4 bytes)  MessagePack of [index of the piece, content]

The last piece has no content, so a missing end is detected. The log compresses the pieces.
"""

import struct
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any
from zlib import crc32

import msgspec

__all__ = ["KeyframeCodec", "batched", "piece_body"]

_FRAME = struct.Struct(">BI")
"""The start of a piece: its version and its checksum."""
_encode = msgspec.msgpack.Encoder().encode


def batched[T](rows: Iterable[T], size: int) -> Iterator[list[T]]:
    """Divide rows into lists of ``size``, one for each piece. The last list can be shorter."""
    remaining = iter(rows)
    while batch := list(islice(remaining, size)):
        yield batch


def piece_body(piece: bytes) -> bytes:
    """Return the MessagePack of a piece, without checking it."""
    return piece[_FRAME.size :]


class KeyframeCodec[T]:
    """Encodes and decodes the keyframes of one fold."""

    def __init__(self, version: int, content: Any) -> None:
        """
        :param version: must be increased when the format or the meaning of the contents changes.
        :param content: the type of the contents, ``T``: a tagged struct of msgspec, or a union of several.
        """
        self._version = version
        self._decode = msgspec.msgpack.Decoder(tuple[int, content | None]).decode

    def has_version(self, pieces: Sequence[bytes]) -> bool:
        """Return whether a keyframe starts with the version of this codec."""
        if not pieces:
            return False
        return pieces[0].startswith(bytes([self._version]))

    def encode_contents(self, contents: Iterable[T]) -> Iterator[bytes]:
        """Yield a piece for each content, and a last one that marks the end. Each is made when it is requested."""
        index = 0
        for content in contents:
            yield self._encode_piece(index, content)
            index += 1
        yield self._encode_piece(index, None)

    def decode_pieces(self, pieces: Iterable[bytes]) -> Iterator[T]:
        """Yield the content of each piece.

        :raises ValueError: a piece is damaged, missing or out of order, or has another version.
        """
        has_ended = False
        index = 0
        for piece in pieces:
            if has_ended:
                raise ValueError(f"keyframe, piece {index}: it follows the last piece")
            content = self._decode_piece(index, piece)
            if content is None:
                has_ended = True
            else:
                yield content
            index += 1
        if not has_ended:
            raise ValueError(f"keyframe: the last piece is missing after {index} pieces")

    def decode_with_header[Header](self, header: type[Header], pieces: Iterable[bytes]) -> tuple[Header, list[T]]:
        """Return the first content, which says at which position of the log the fold was, and all others.

        :raises ValueError: as ``decode_pieces``; or the first content does not have the type ``header``.
        """
        contents = list(self.decode_pieces(pieces))
        if not contents or not isinstance(contents[0], header):
            raise ValueError("keyframe: the position must be the first piece")
        return contents[0], contents[1:]

    def _encode_piece(self, index: int, content: T | None) -> bytes:
        body = _encode((index, content))
        return _FRAME.pack(self._version, crc32(body)) + body

    def _decode_piece(self, index: int, piece: bytes) -> T | None:
        where = f"keyframe, piece {index}"
        if len(piece) < _FRAME.size:
            raise ValueError(f"{where}: {len(piece)} bytes are too few for a piece")
        version, checksum = _FRAME.unpack_from(piece)
        if version != self._version:
            raise ValueError(f"{where}: it has version {version}, but only version {self._version} can be read")
        body = memoryview(piece)[_FRAME.size :]
        if crc32(body) != checksum:
            raise ValueError(f"{where}: it is damaged, the checksum does not match")
        try:
            stored_index, content = self._decode(body)
        except (msgspec.DecodeError, RecursionError) as why:
            raise ValueError(f"{where}: {why}") from None
        if stored_index != index:
            raise ValueError(f"{where}: it has the index {stored_index}")
        return content
