"""Reads from the kernel how many bytes the peer of a TCP connection has acknowledged.

A Twisted transport reports progress only when its whole buffer has been sent. For a slow client, that can take longer
than the timeout for a dead one. The acknowledged bytes tell the two apart.
"""

import socket
import struct
import sys
from typing import Any, cast

from twisted.protocols.policies import ProtocolWrapper

__all__ = ["INACTIVITY_TIMEOUT_S", "acknowledged_bytes", "socket_of"]

INACTIVITY_TIMEOUT_S = 60.0
"""A connection is closed when its client has acknowledged nothing for this time: the waiting data uses memory, and
perhaps a slot that other clients need. A dashboard that does not answer pings is closed after the same time."""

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
    except (OSError, AttributeError):
        # The socket is closed, or it is not a TCP socket.
        return None
    # Linux has the field only since version 4.1.
    if len(info) < _TCPI_BYTES_ACKED.size:
        return None
    (acked,) = _TCPI_BYTES_ACKED.unpack(info)
    return int(acked)
