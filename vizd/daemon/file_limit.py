"""The limits of open files and of the reactor, since each connection needs a file descriptor."""

import resource

from twisted.internet.selectreactor import SelectReactor

__all__ = ["SELECT_CLIENTS", "SELECT_CONNECTIONS", "raise_file_limit", "uses_select"]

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
