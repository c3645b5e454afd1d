"""What the system sets for the process: the limit of open files, and SIGHUP."""

import os
import resource
import signal
from collections.abc import Callable

from twisted.internet.selectreactor import SelectReactor

__all__ = ["handle_hangup", "SELECT_CLIENTS", "SELECT_CONNECTIONS", "raise_file_limit", "uses_select"]


def handle_hangup(stop: Callable[[], object]) -> None:
    """Call ``stop`` if the terminal of this process is closed. Otherwise SIGHUP no longer ends the process.

    A handler that is already installed is still called, such as the one that reopens the log file. A process that was
    started with ``nohup`` continues without its terminal.

    :param stop: called from the signal handler.
    """
    previous = signal.getsignal(signal.SIGHUP)
    has_terminal = previous is not signal.SIG_IGN and _is_at_terminal()

    def hang_up(number: int, frame: object) -> None:
        if has_terminal and not _is_at_terminal():
            stop()
        elif callable(previous):
            previous(number, frame)  # type: ignore[arg-type]

    signal.signal(signal.SIGHUP, hang_up)


def _is_at_terminal() -> bool:
    """Return whether standard input, output or error is an open terminal."""
    return any(os.isatty(number) for number in range(3))


RESERVED_FILES = 64
"""File descriptors that are not for connections: ports, libraries, gRPC itself."""
SELECT_CONNECTIONS = 1_024 - 40
"""Connections of both ports together, because ``select`` cannot watch a descriptor above 1,023. A daemon has about 20
other descriptors, and 30 with a log on disk."""
SELECT_CLIENTS = SELECT_CONNECTIONS - 24
"""WebSocket clients and nodes among them. The rest is for HTTP requests, such as health checks."""


def uses_select(reactor: object) -> bool:
    """Return whether this is the select reactor, which is Twisted's default on macOS."""
    return isinstance(reactor, SelectReactor)


def raise_file_limit(dashboards: int, nodes: int) -> str | None:
    """Raise the soft limit of open files for this process, as far as necessary and allowed.

    :param dashboards: the maximum number of HTTP connections, including WebSocket.
    :param nodes: the maximum number of gRPC connections. gRPC uses at most half of the limit.
    :returns: a warning if the limit is too low for the HTTP connections.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard == resource.RLIM_INFINITY:
        hard = 2**20
    enough = RESERVED_FILES + dashboards + max(nodes, dashboards)
    reached = max(soft, min(enough, hard))
    if reached > soft:
        resource.setrlimit(resource.RLIMIT_NOFILE, (reached, hard))
    room = reached // 2 - RESERVED_FILES
    if dashboards <= room:
        return None
    return (
        f"the limit of {reached} open files is enough for {max(0, room)} HTTP and WebSocket connections, "
        f"but {dashboards} are allowed: raise the limit (ulimit -Hn, LimitNOFILE=) or lower --max-clients"
    )
