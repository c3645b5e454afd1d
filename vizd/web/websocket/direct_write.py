"""Writes frames directly to the socket of a client. This code is hot: it runs for each frame and client.

``transport.write`` buffers its data, and the reactor sends it in the next iteration. With a frame to each of a thousand
clients, this doubles the cost of a client (``python -m bench --only fanout`` measures it). The kernel accepts nearly
all frames immediately.

This module uses private attributes of Twisted's TCP transport: two buffers and the socket. TLS, other transports, and a
Twisted without these attributes use ``transport.write``.
"""

from collections.abc import Callable
from typing import Any

from twisted.internet.tcp import Server

from vizd.stream.frames import Frame

__all__ = ["frame_writer"]


def frame_writer(
    transport: Any, add_framing: Callable[[Frame], bytes], *, deflates: bool = False
) -> Callable[[Frame], None]:
    """Return a function that sends a frame after all that was written to ``transport`` before.

    :param add_framing: returns the bytes of a frame with its WebSocket header, and keeps them in
        ``Frame.websocket_bytes`` for the next client.
    :param deflates: the connection has compression, and ``add_framing`` uses ``Frame.deflated_bytes`` instead.
    """
    has_attributes = all(hasattr(transport, name) for name in ("socket", "dataBuffer", "_tempDataBuffer"))
    # Not ``isinstance``: a subclass may write in another way.
    if type(transport) is Server and not transport.TLS and has_attributes:
        return _DirectWriter(transport, add_framing, deflates).write
    if deflates:
        return lambda frame: transport.write(frame.deflated_bytes or add_framing(frame))
    return lambda frame: transport.write(frame.websocket_bytes or add_framing(frame))


class _DirectWriter:
    """Sends frames to the socket of a transport, unless other data waits in the transport's buffers.

    With many clients, the transport is not in the processor's cache, so even a look at its buffers is slow. But the
    transport calls its own ``startWriting`` whenever it buffers data. This class replaces that method to learn of it,
    and looks at the buffers only after such a call.
    """

    __slots__ = ("_add_framing", "_deflates", "_may_have_buffered", "_socket", "_transport")

    def __init__(self, transport: Any, add_framing: Callable[[Frame], bytes], deflates: bool) -> None:
        self._deflates = deflates
        self._transport = transport
        self._socket = transport.socket
        self._add_framing = add_framing
        self._may_have_buffered = True
        transport.startWriting = self._start_writing

    def _start_writing(self) -> None:
        self._may_have_buffered = True
        Server.startWriting(self._transport)

    def write(self, frame: Frame) -> None:
        prepared = frame.deflated_bytes if self._deflates else frame.websocket_bytes
        data = prepared or self._add_framing(frame)
        if self._may_have_buffered:
            # The frame must not overtake data that waits in the transport.
            if self._transport.dataBuffer or self._transport._tempDataBuffer:
                self._transport.write(data)
                return
            self._may_have_buffered = False
        try:
            sent = self._socket.send(data)
        except OSError:
            # The socket is full or closed; ``transport.write`` handles both.
            sent = 0
        if sent < len(data):
            self._transport.write(data[sent:])
