"""Asks the HTTP port of a daemon which nodes are connected, if its gRPC port does not tell.

``replay`` and ``simulate`` check this before they publish, so that they replace no running node. The gRPC port of an
older daemon has no method for it.
"""

import asyncio
from dataclasses import replace

from vizd.cli.options import CommonOptions
from vizd.client.errors import DaemonError

__all__ = ["connected_nodes_over_http"]

HTTP_PORT = 9090
"""The daemon's default."""


def connected_nodes_over_http(options: CommonOptions, target: str) -> dict[int, str] | None:
    """Return the names of the connected nodes by their numbers; ``None`` if the request fails for any reason.

    :param target: the gRPC port of the daemon, such as ``127.0.0.1:9091``. Without ``--url``, its HTTP port is looked
        for on the same host, with the default number.
    """
    host, _, grpc_port = target.rpartition(":")
    if not options.has_url:
        scheme = "https" if options.ca else "http"
        options = replace(options, url=f"{scheme}://{host}:{HTTP_PORT}")
    try:
        return asyncio.run(_request_connected_nodes(options, grpc_port))
    except (DaemonError, ValueError):
        return None
    except (LookupError, TypeError):
        # Another program has answered.
        return None


async def _request_connected_nodes(options: CommonOptions, grpc_port: str) -> dict[int, str] | None:
    """Return the connected nodes; ``None`` if the daemon that answers is not the one with this gRPC port."""
    async with options.api() as api:
        # A guessed URL can be that of another daemon on the same host.
        if not options.has_url:
            stats = await api.stats()
            if str(stats["grpc"]["port"]) != grpc_port:
                return None
        coverage = await api.coverage()
    return {node["node"]: node["name"] for node in coverage["nodes"] if node["connected"]}
