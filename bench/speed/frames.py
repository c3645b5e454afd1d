"""Counts the frames of a WebSocket stream without storing them.

One process reads a thousand of these streams and shares a core with other processes. It therefore examines only the
first bytes of each frame.
"""

import struct
import zlib
from array import array
from functools import lru_cache
from typing import Literal

__all__ = ["HEAD_BYTES", "PONG", "Stream"]

HEAD_BYTES = 128
"""The first bytes of a frame. They contain its header, its type and the end of its window, in both encodings."""
PONG = b"\x8a\x80\0\0\0\0"
"""An empty pong, masked with zeros."""
LIVE_WITHIN_MS = 1_000
"""A client is live once a batch of windows has arrived with no more lateness than this."""
_DEFLATED_HEAD_BYTES = 512
"""So much of a compressed frame contains its code tables and ``HEAD_BYTES`` of its message."""
_RSV1 = 0x40
_PING = 9
_U16, _U64 = struct.Struct(">H"), struct.Struct(">Q")
_JSON_NUMBER, _PACKED_U64 = ord('"'), 0xCF


class Stream:
    """The data of one connection after its handshake.

    :ivar batches: number of received batches.
    :ivar size_bytes: size of all payloads.
    :ivar gaps: number of received gaps.
    :ivar wants_pong: whether a ping has arrived. The caller answers it and resets this.
    :ivar late_ms: receives the lateness of each batch: the time when it was complete minus its ``window_end``; ``None``
        to ignore it. Batches of the state have no lateness, because they are sent when the budget allows.
    :ivar windows: start and end of each batch in ms, or ``None`` if they are not requested.
    :ivar live_at_ms: when the client became live, in ms since the Unix epoch; ``None``: it is not live yet.
    """

    __slots__ = (
        "_end_ms",
        "_is_state",
        "_left",
        "_tail",
        "batches",
        "gaps",
        "late_ms",
        "live_at_ms",
        "size_bytes",
        "wants_pong",
        "windows",
    )

    def __init__(self, late_ms: array[float] | None, *, is_watched: bool = False) -> None:
        self.late_ms = late_ms
        self.windows: list[tuple[int, int]] | None = [] if is_watched else None
        self.batches = self.size_bytes = self.gaps = 0
        self.wants_pong = False
        self.live_at_ms: float | None = None
        self._tail = b""
        self._left = 0
        self._end_ms: int | None = None
        self._is_state = False

    def take(self, buffer: bytearray, end: int, now_ms: float) -> None:
        """Process the next bytes.

        :param buffer: contains them at its beginning.
        :param end: their number.
        :param now_ms: time of receipt, in ms since the Unix epoch.
        """
        if self._tail:
            buffer = bytearray(self._tail + buffer[:end])
            end = len(buffer)
            self._tail = b""
        at = 0
        while at < end:
            if not self._left:
                behind = self._begin(buffer, at, end)
                if behind is None:
                    self._tail = bytes(buffer[at:end])
                    return
                at = behind
            step = min(self._left, end - at)
            at += step
            self._left -= step
            if not self._left and self._end_ms is not None:
                self.batches += 1
                if self._is_state:
                    continue
                if self.late_ms is not None:
                    self.late_ms.append(now_ms - self._end_ms)
                if self.live_at_ms is None and now_ms - self._end_ms <= LIVE_WITHIN_MS:
                    self.live_at_ms = now_ms

    def _begin(self, buffer: bytearray, at: int, end: int) -> int | None:
        """Read the frame header at ``at``. Return the start of the payload, or ``None`` if more bytes are needed."""
        if end - at < 2:
            return None
        opcode, size, begins = buffer[at] & 0x0F, buffer[at + 1], at + 2
        if size >= 126:
            length: struct.Struct = _U16 if size == 126 else _U64
            begins += length.size
            if end < begins:
                return None
            size = length.unpack_from(buffer, at + 2)[0]
        is_deflated = buffer[at] & _RSV1
        head_end = min(begins + size, at + (_DEFLATED_HEAD_BYTES if is_deflated else HEAD_BYTES))
        if end < head_end:
            return None
        self._left = size
        self.size_bytes += size
        self._end_ms = None
        if opcode == _PING:
            self.wants_pong = True
        elif is_deflated:
            head = _inflate_head(bytes(buffer[begins:head_end]))
            self._read_head(bytearray(head), 0, len(head))
        else:
            self._read_head(buffer, begins, head_end)
        return begins

    def _read_head(self, buffer: bytearray, begins: int, head_end: int) -> None:
        """Record what the first bytes of a message say."""
        self._end_ms = _bound(buffer, begins, head_end, b"window_end")
        if self._end_ms is None:
            self.gaps += buffer.find(b"gap", begins, begins + 16) >= 0
            return
        start_ms = _bound(buffer, begins, head_end, b"window_start") or 0
        self._is_state = start_ms == self._end_ms
        if self.windows is not None:
            self.windows.append((start_ms, self._end_ms))


@lru_cache(maxsize=64)
def _inflate_head(deflated: bytes) -> bytes:
    """Return the first bytes of a message. All clients receive the same frames, so each is inflated once."""
    return zlib.decompressobj(-zlib.MAX_WBITS).decompress(deflated, HEAD_BYTES)


def _bound(buffer: bytearray, begins: int, end: int, name: Literal[b"window_start", b"window_end"]) -> int | None:
    at = buffer.find(name, begins, end)
    if at < 0:
        return None
    at += len(name)
    if buffer[at] == _JSON_NUMBER:
        return int(buffer[at + 2 : buffer.index(b",", at)])
    if buffer[at] == _PACKED_U64:
        return int(_U64.unpack_from(buffer, at + 1)[0])
    return None
