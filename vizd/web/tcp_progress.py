"""Reads from the kernel how many bytes the peer of a TCP connection has acknowledged.

A transport only reports that its buffer is empty. On a slow connection this can take longer than the timeout for a dead
peer. The acknowledged bytes distinguish the two.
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
"""``tcp_info.tcpi_bytes_acked`` in Linux's <linux/tcp.h>, since 4.1."""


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
        return None
    if len(info) < _TCPI_BYTES_ACKED.size:
        return None
    (acked,) = _TCPI_BYTES_ACKED.unpack(info)
    return int(acked)
