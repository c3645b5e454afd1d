"""Ports on 127.0.0.1 for the servers of tests and benchmarks."""

import socket
import time
from collections import deque
from contextlib import suppress

__all__ = ["reserved_port", "wait_for_port"]

MAX_RESERVED = 64
"""Each reservation uses a file descriptor. No test needs more ports."""
TIMEOUT_S = 60
_reservations = deque[socket.socket]()


def reserved_port() -> int:
    """Return a port that refuses connections until a server listens on it, and again after that server has ended.

    A socket stays bound to the port, so Linux does not assign it to another program while a server starts or restarts.
    The server has to set ``SO_REUSEADDR``, as nearly all do. The reservation ends after ``MAX_RESERVED`` further ones.
    """
    if len(_reservations) >= MAX_RESERVED:
        _reservations.popleft().close()
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    _reservations.append(holder)
    return int(holder.getsockname()[1])


def wait_for_port(port: int) -> None:
    """Wait until a server listens on ``port``."""
    give_up_s = time.monotonic() + TIMEOUT_S
    while True:
        with suppress(OSError), socket.create_connection(("127.0.0.1", port), TIMEOUT_S):
            return
        if time.monotonic() > give_up_s:
            raise AssertionError(f"no server listens on port {port}")
        time.sleep(0.02)
