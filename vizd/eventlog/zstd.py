"""Compression with Zstandard, for blocks, keyframes and the entries in Redis. Any thread may call these functions."""

import threading

import zstandard

__all__ = ["compress", "compress_with_checksum", "decompress", "decompressed_size"]

LEVEL = 1
"""The fastest regular level. The default, 3, does not make blocks of events smaller."""


class _ThreadCodecs(threading.local):
    """The compressors and the decompressor of each thread.

    They must not be shared, because zstd lets other threads run while it works. Creating them for each call would take
    15 us, twice the time to compress a window of a quiet second.
    """

    def __init__(self) -> None:
        self.compress = zstandard.ZstdCompressor(level=LEVEL).compress
        self.compress_with_checksum = zstandard.ZstdCompressor(level=LEVEL, write_checksum=True).compress
        self.decompress = zstandard.ZstdDecompressor().decompress


_codecs = _ThreadCodecs()


def decompress(data: bytes) -> bytes:
    """Return the bytes from which ``compress`` has made ``data``.

    :raises ValueError: ``data`` is invalid.
    """
    try:
        return _codecs.decompress(data)
    except zstandard.ZstdError as why:
        raise ValueError(f"invalid compressed data: {why}") from None


def decompressed_size(data: bytes) -> int:
    """Return how many bytes ``decompress`` would allocate.

    :raises ValueError: ``data`` is invalid.
    """
    try:
        return zstandard.frame_content_size(data)
    except zstandard.ZstdError as why:
        raise ValueError(f"invalid compressed data: {why}") from None


def compress(data: bytes) -> bytes:
    """Return ``data`` compressed, in an object of its exact size.

    The result is copied, because zstd allocates memory for the worst case and then shrinks the object. That leaves
    holes between the objects that the log keeps, which cost 12 bytes per event (``python -m bench --only memory``).
    """
    return bytes(memoryview(_codecs.compress(data)))


def compress_with_checksum(data: bytes) -> bytes:
    """Like ``compress``, with four more bytes by which ``decompress`` notices changed data."""
    return bytes(memoryview(_codecs.compress_with_checksum(data)))
