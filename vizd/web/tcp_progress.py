"""Tells a slow client from a dead one, by the number of bytes that it has acknowledged to the kernel.

A Twisted transport reports progress only when its whole buffer has been sent. For a slow client, that can take longer
than the timeout for a dead one.
"""

import socket
import struct
import sys
from typing import Any, cast

from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall
from twisted.protocols.policies import ProtocolWrapper

__all__ = ["INACTIVITY_TIMEOUT_S", "StallTimeout", "acknowledged_bytes", "socket_of"]

INACTIVITY_TIMEOUT_S = 60.0
"""A connection is closed when its client has acknowledged nothing for this time: the waiting data uses memory, and
perhaps a slot that other clients need. A dashboard that does not answer pings is closed after the same time."""
CHECK_EVERY_S = 10.0
"""How often a full socket is checked for progress. A stuck client stays up to this much longer than the timeout."""

_TCPI_BYTES_ACKED = struct.Struct("=120xQ")
"""Skips 120 bytes of Linux's ``struct tcp_info`` (<linux/tcp.h>), and reads ``tcpi_bytes_acked``."""


def socket_of(transport: Any) -> socket.socket | None:
    """Return the socket of a transport, also under TLS; ``None`` if the transport has none."""
    while isinstance(transport, ProtocolWrapper):
        transport = transport.transport
    if not hasattr(transport, "getHandle"):
        return None
    return cast(socket.socket, transport.getHandle())


def acknowledged_bytes(connection: socket.socket) -> int | None:
    """Return how many bytes the peer has acknowledged, or ``None`` if the system does not report it for this socket."""
    if not sys.platform.startswith("linux"):
        return None
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCPI_BYTES_ACKED.size)
    except OSError, AttributeError:
        # The socket is closed, or it is not a TCP socket.
        return None
    # Linux has the field only since version 4.1.
    if len(info) < _TCPI_BYTES_ACKED.size:
        return None
    (acked,) = _TCPI_BYTES_ACKED.unpack(info)
    return int(acked)


class StallTimeout:
    """Aborts a connection if its client acknowledges nothing for ``INACTIVITY_TIMEOUT_S``.

    A full socket alone proves nothing: on a slow connection, it stays full for long although the client reads.
    """

    def __init__(self, transport: Any, reactor: IReactorTime) -> None:
        self._transport = transport
        # The result of the last check, and for how long it has not changed.
        self._acknowledged_bytes: int | None = None
        self._stalled_s = 0.0
        self._check_loop = LoopingCall(self._check_progress)
        self._check_loop.clock = reactor

    def start(self) -> None:
        """Start the timeout from zero. It must not be running."""
        self._acknowledged_bytes = self._read_acknowledged_bytes()
        self._stalled_s = 0.0
        self._check_loop.start(CHECK_EVERY_S, now=False)

    def stop(self) -> None:
        """Stop the timeout if it is running."""
        if self._check_loop.running:
            self._check_loop.stop()

    def _read_acknowledged_bytes(self) -> int | None:
        connection = socket_of(self._transport)
        if connection is None:
            return None
        return acknowledged_bytes(connection)

    def _check_progress(self) -> None:
        acknowledged = self._read_acknowledged_bytes()
        if acknowledged != self._acknowledged_bytes:
            self._acknowledged_bytes = acknowledged
            self._stalled_s = 0.0
            return
        self._stalled_s += CHECK_EVERY_S
        if self._stalled_s >= INACTIVITY_TIMEOUT_S:
            self.stop()
            self._transport.abortConnection()
