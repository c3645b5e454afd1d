"""An HTTP/2 client that can send invalid and incomplete frames."""

import contextlib
import socket
import struct
import threading

from tests.support.grpc.server import PATIENCE_S, PUBLISH

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, CONTINUATION = 0, 1, 3, 4, 6, 9
ACK = END_STREAM = 1
END_HEADERS = 4


def frame(kind: int, flags: int, stream: int, payload: bytes = b"", length: int | None = None) -> bytes:
    """Return a frame. ``length`` replaces the real length in its header."""
    said = len(payload) if length is None else length
    return struct.pack(">I", said)[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def header_block(*more: tuple[str, str]) -> bytes:
    """Return the headers of a ``Publish`` call and ``more``, without compression."""
    headers = (
        (":method", "POST"),
        (":scheme", "http"),
        (":path", PUBLISH),
        (":authority", "here"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
        *more,
    )
    return b"".join(b"\0" + _text(name) + _text(value) for name, value in headers)


def _text(text: str) -> bytes:
    length = len(text)
    if length < 127:
        return bytes([length]) + text.encode()
    rest, low = divmod(length - 127, 128)
    parts = [127]
    while rest:
        parts.append(low | 128)
        rest, low = divmod(rest, 128)
    return bytes([*parts, low]) + text.encode()


class Peer:
    """A connection on which a test writes frames.

    :ivar heard: the bytes that were read.
    """

    def __init__(self, port: int, *, speaks: bool = True) -> None:
        """
        :param speaks: send the preface and the settings of HTTP/2 first.
        """
        self.heard = b""
        self._reading: threading.Thread | None = None
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S)
        if speaks:
            self.say(PREFACE + frame(SETTINGS, 0, 0))

    def say(self, words: bytes) -> bool:
        """Send bytes, and return whether the connection was still open."""
        try:
            self._socket.sendall(words)
        except ConnectionError:
            return False
        return True

    def begin_to_read(self) -> None:
        """Read in a thread until the connection is closed."""
        self._reading = threading.Thread(target=self.until_closed, daemon=True)
        self._reading.start()

    def until_closed(self) -> None:
        """Read until the daemon closes the connection.

        :raises TimeoutError: it has sent nothing for ``PATIENCE_S``.
        """
        with contextlib.suppress(ConnectionError):
            while some := self._socket.recv(65_536):
                self.heard += some

    def frames(self) -> list[tuple[int, int, int, bytes]]:
        """Return kind, flags, stream and payload of each complete frame that was read."""
        found, at = [], 0
        while len(self.heard) >= at + 9 and len(self.heard) >= (
            end := at + 9 + int.from_bytes(self.heard[at : at + 3], "big")
        ):
            kind, flags, stream = struct.unpack(">BBI", self.heard[at + 3 : at + 9])
            found.append((kind, flags, stream, self.heard[at + 9 : end]))
            at = end
        return found

    def close(self) -> None:
        """Close the connection. Can be called repeatedly."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        if self._reading is not None:
            self._reading.join(PATIENCE_S)
        self._socket.close()
