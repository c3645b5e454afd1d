"""How many connections the process can have: the system limits its open files, and so does the select reactor."""

import resource

from twisted.internet.selectreactor import SelectReactor

__all__ = ["SELECT_CLIENTS", "SELECT_CONNECTIONS", "raise_file_limit", "uses_select"]

RESERVED_FILES = 64
"""The part of the system's limit that is not for connections, but for ports, libraries and gRPC itself."""

_SELECT_FILES = 1_024
"""``select`` can watch only the descriptors below this number."""
_SELECT_RESERVED_FILES = 40
"""A daemon has about 20 descriptors that are no connections, and 30 with a log on disk."""
_SELECT_REQUESTS = 24
"""Connections that stay free for HTTP requests, such as health checks."""
SELECT_CONNECTIONS = _SELECT_FILES - _SELECT_RESERVED_FILES
"""With the select reactor, the most connections of both ports together."""
SELECT_CLIENTS = SELECT_CONNECTIONS - _SELECT_REQUESTS
"""With the select reactor, the most WebSocket clients and nodes together."""

_UNLIMITED_FILES = 2**20
"""Stands for an infinite hard limit. It is the most that Linux allows by default."""


def uses_select(reactor: object) -> bool:
    """Return whether this is the select reactor, which is Twisted's default on macOS."""
    return isinstance(reactor, SelectReactor)


def raise_file_limit(http_connections: int, grpc_connections: int) -> str | None:
    """Raise the soft limit of open files for this process, as far as necessary and allowed.

    :param http_connections: their maximum number, including WebSocket.
    :param grpc_connections: their maximum number.
    :returns: a warning if the limit is too low for the HTTP connections.
    """
    limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard_limit == resource.RLIM_INFINITY:
        hard_limit = _UNLIMITED_FILES
    needed = RESERVED_FILES + http_connections + grpc_connections
    possible = min(needed, hard_limit)
    if possible > limit:
        resource.setrlimit(resource.RLIMIT_NOFILE, (possible, hard_limit))
        limit = possible

    # The gRPC port lowers its own maximum to half of the limit; see ``vizd.ingest.limits``.
    grpc_files = min(grpc_connections, limit // 2)
    room_for_http = limit - grpc_files - RESERVED_FILES
    if http_connections <= room_for_http:
        return None
    return (
        f"the limit of {limit} open files is enough for {max(0, room_for_http)} HTTP and WebSocket connections, "
        f"but {http_connections} are allowed: raise the limit (ulimit -Hn, LimitNOFILE=) or lower --max-clients"
    )
