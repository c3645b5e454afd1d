"""How many connections the process can have: the system limits its open files, and so does the select reactor."""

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
_UNLIMITED_FILES = 2**20
"""Stands for an infinite hard limit. It is the most that Linux allows by default."""


def uses_select(reactor: object) -> bool:
    """Return whether this is the select reactor, which is Twisted's default on macOS."""
    return isinstance(reactor, SelectReactor)


def raise_file_limit(dashboards: int, nodes: int) -> str | None:
    """Raise the soft limit of open files for this process, as far as necessary and allowed.

    :param dashboards: the maximum number of HTTP connections, including WebSocket.
    :param nodes: the maximum number of gRPC connections.
    :returns: a warning if the limit is too low for the HTTP connections.
    """
    limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard_limit == resource.RLIM_INFINITY:
        hard_limit = _UNLIMITED_FILES
    # gRPC may use up to half of the limit, so only the other half is certain to be left for HTTP.
    needed = RESERVED_FILES + dashboards + max(nodes, dashboards)
    possible = min(needed, hard_limit)
    if possible > limit:
        resource.setrlimit(resource.RLIMIT_NOFILE, (possible, hard_limit))
        limit = possible
    room_for_http = limit // 2 - RESERVED_FILES
    if dashboards <= room_for_http:
        return None
    return (
        f"the limit of {limit} open files is enough for {max(0, room_for_http)} HTTP and WebSocket connections, "
        f"but {dashboards} are allowed: raise the limit (ulimit -Hn, LimitNOFILE=) or lower --max-clients"
    )
