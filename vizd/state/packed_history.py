"""The older part of a fold's history, in compressed chunks that never change.

A failure changes thousands of verdicts, reports and sentences in nearly the same way, so they compress to a few bytes
each. A keyframe stores the chunks as they are, and a question about one instant unpacks only those of that time.
"""

from typing import Any

import msgspec

from vizd.eventlog.zstd import compress, decompress, decompressed_size

__all__ = ["ALL_TIME", "Chunk", "PackedHistory", "TimeRange", "pack", "unpack"]

TimeRange = tuple[int, int]
"""The first and the last millisecond of a range."""
ALL_TIME: TimeRange = (0, 2**64)


def pack(value: Any) -> bytes:
    """Return a value as compressed MessagePack."""
    return compress(msgspec.msgpack.encode(value))


def unpack[T](data: bytes, value_type: type[T], max_bytes: int) -> T:
    """Return the value from which ``pack`` has made ``data``.

    :param max_bytes: the most MessagePack that a daemon writes for such a value. A forged file could have more.
    :raises ValueError: ``data`` is invalid, or too large.
    """
    if decompressed_size(data) > max_bytes:
        raise ValueError(f"a chunk of the history has more than {max_bytes:,} bytes")
    try:
        return msgspec.msgpack.decode(decompress(data), type=value_type)
    except RecursionError:
        raise ValueError("a chunk of the history is nested too deeply") from None


class Chunk(msgspec.Struct, frozen=True, array_like=True):
    """What is needed to answer about the instants in [from_ms, to_ms).

    :ivar content: a result of ``pack``.
    :ivar digest: a smaller one, for questions about many chunks; empty if the fold has none.
    """

    from_ms: int
    to_ms: int
    content: bytes
    digest: bytes = b""

    @property
    def size_bytes(self) -> int:
        return len(self.content) + len(self.digest)


class PackedHistory(msgspec.Struct, array_like=True):
    """Chunks, in the order in which they were made.

    :ivar complete_from_ms: before this time, chunks were dropped because of the limit; 0: none that the log needs.
    """

    chunks: list[Chunk] = []
    complete_from_ms: int = 0

    def append(self, chunk: Chunk, max_bytes: int) -> None:
        """Add a chunk, and drop the oldest ones while all together exceed ``max_bytes``."""
        self.chunks.append(chunk)
        size_bytes = sum(kept.size_bytes for kept in self.chunks)
        while size_bytes > max_bytes:
            dropped = self.chunks.pop(0)
            size_bytes -= dropped.size_bytes
            self.complete_from_ms = max(self.complete_from_ms, dropped.to_ms)

    def trim(self, before_ms: int) -> None:
        """Remove the chunks that end before ``before_ms``, where the log starts. Fast if there are none."""
        while self.chunks and self.chunks[0].to_ms < before_ms:
            del self.chunks[0]
        if self.complete_from_ms <= before_ms:
            self.complete_from_ms = 0

    def remove_after(self, at_ms: int) -> list[Chunk]:
        """Remove the chunks that reach beyond an instant, and return them."""
        later = [chunk for chunk in self.chunks if chunk.to_ms > at_ms]
        self.chunks = [chunk for chunk in self.chunks if chunk.to_ms <= at_ms]
        return later

    def at(self, at_ms: int) -> list[Chunk]:
        """Return the chunks of an instant."""
        return [chunk for chunk in self.chunks if chunk.from_ms <= at_ms < chunk.to_ms]

    def copy(self, time_range: TimeRange) -> PackedHistory:
        """Return a copy with the chunks of a time range."""
        from_ms, to_ms = time_range
        chunks = [chunk for chunk in self.chunks if chunk.to_ms >= from_ms and chunk.from_ms <= to_ms]
        return PackedHistory(chunks, self.complete_from_ms)
