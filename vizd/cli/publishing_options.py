"""The options of the commands that publish, and the nodes of a daemon that does not list them on its gRPC port."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from vizd.cli.options import CommonOptions
from vizd.client.errors import DaemonError

__all__ = ["connected_nodes_over_http", "with_publish_token", "with_publishing_options"]

HTTP_PORT = 9090


def with_publishing_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the parameters ``force`` and ``publish_token_file`` to ``command``."""
    force = click.option("--force", is_flag=True, help="publish even if the same nodes are connected, and replace them")
    return force(with_publish_token(command))


def with_publish_token(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the parameter ``publish_token_file`` to ``command``."""
    token = click.option(
        "--publish-token-file",
        type=click.Path(path_type=Path, dir_okay=False),
        metavar="FILE",
        help="file with the token for the gRPC port, if it is not the one in --token-file",
    )
    return token(command)


def connected_nodes_over_http(options: CommonOptions, target: str) -> dict[int, str] | None:
    """Return the names of the connected nodes by their numbers; ``None`` if the HTTP port is not found.

    :param target: the gRPC port of the daemon, such as ``127.0.0.1:9091``. Without ``--url``, its HTTP port is looked
        for on the same host, with the default number.
    """
    host, _, port = target.rpartition(":")
    if not options.has_url:
        options = replace(options, url=f"http{'s' if options.ca else ''}://{host}:{HTTP_PORT}")

    async def request() -> dict[int, str] | None:
        async with options.api() as api:
            if not options.has_url and str((await api.stats())["grpc"]["port"]) != port:
                return None  # It is another daemon on this host.
            return {each["node"]: each["name"] for each in (await api.coverage())["nodes"] if each["connected"]}

    try:
        return asyncio.run(request())
    except (DaemonError, ValueError, LookupError, TypeError):  # The last two: it is another program.
        return None
