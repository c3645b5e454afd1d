"""Asks the HTTP port of an older daemon which nodes are connected.

``replay`` and ``simulate`` need to know this before they publish, so that they replace no running node. They ask the
gRPC port first, but an older daemon has no such method there.
"""

import asyncio
from dataclasses import replace

from vizd.cli.options import CommonOptions
from vizd.client.errors import DaemonError

__all__ = ["connected_nodes_over_http"]

HTTP_PORT = 9090
"""The daemon's default HTTP port, which is tried if the user has given no ``--url``."""


def connected_nodes_over_http(options: CommonOptions, target: str) -> dict[int, str] | None:
    """Return the names of the connected nodes by their numbers; ``None`` if this daemon can't be asked.

    :param target: the gRPC port of the daemon, such as ``127.0.0.1:9091``. Without ``--url``, the request goes to
        ``HTTP_PORT`` of the same host.
    """
    host, _, grpc_port = target.rpartition(":")
    if not options.has_url:
        scheme = "https" if options.ca else "http"
        options = replace(options, url=f"{scheme}://{host}:{HTTP_PORT}")
    try:
        return asyncio.run(_request_connected_nodes(options, grpc_port))
    except (DaemonError, ValueError):
        # The request has failed, or an option is invalid.
        return None
    except (LookupError, TypeError):
        # The JSON has another shape, so the server is another program.
        return None


async def _request_connected_nodes(options: CommonOptions, grpc_port: str) -> dict[int, str] | None:
    """Return the connected nodes; ``None`` if the daemon that answers is not the one with this gRPC port."""
    async with options.api() as api:
        # Without --url, the port is a guess, and can belong to another daemon on the same host.
        if not options.has_url:
            stats = await api.stats()
            if str(stats["grpc"]["port"]) != grpc_port:
                return None
        coverage = await api.coverage()
    return {node["node"]: node["name"] for node in coverage["nodes"] if node["connected"]}
