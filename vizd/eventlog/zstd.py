"""Compression with Zstandard, for blocks, keyframes and the entries in Redis. Any thread may call these functions."""

import threading

import zstandard

__all__ = ["compress", "decompress"]

LEVEL = 1
"""Level 3 does not make blocks of events smaller."""


class _ThreadCodecs(threading.local):
    """The compressor and decompressor of each thread.

    They must not be shared, because zstd lets other threads run while it works. Creating them for each call would take
    15 us, twice the time to compress a window of a quiet second.
    """

    def __init__(self) -> None:
        self.compress = zstandard.ZstdCompressor(level=LEVEL).compress
        self.decompress = zstandard.ZstdDecompressor().decompress


_codecs = _ThreadCodecs()


def decompress(data: bytes) -> bytes:
    """Return the original of what ``compress`` has returned."""
    return _codecs.decompress(data)


def compress(data: bytes) -> bytes:
    """Return ``data`` compressed, in an object of its exact size.

    zstd allocates memory for the worst case and then shrinks the object. Without the copy, the holes between the
    objects that are kept cost 12 bytes per event (``python -m bench --only memory``).
    """
    return bytes(memoryview(_codecs.compress(data)))
