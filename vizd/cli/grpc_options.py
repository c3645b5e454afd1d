"""The options of the commands that use the gRPC port of a daemon: to publish, or to send an operator's request.

The names that start with ``with_`` are decorators that add an option to a command. The other functions check the values
of these options, and turn them into a token and TLS credentials.
"""

import asyncio
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import click
from click.core import ParameterSource

from vizd.cli.options import FILE_PATH, Command, CommonOptions
from vizd.client.credentials import Token, first_token, tls_credentials
from vizd.client.errors import DaemonError
from vizd.util.printable import escape_unprintable

# gRPC loads slowly, and few commands need it.
if TYPE_CHECKING:
    import grpc

__all__ = [
    "grpc_target",
    "grpc_credentials",
    "grpc_token",
    "operator_access",
    "with_client_certificate",
    "with_force",
    "with_grpc_target",
    "with_publish_token",
]

_DEFAULT_PORTS = {"http": 80, "https": 443}
_LOCAL_HOSTS = ("127.0.0.1", "localhost", "::1")
"""With one of these hosts, ``--url`` names the same machine as the default of ``--grpc``."""

with_grpc_target = click.option(
    "--grpc", "target", default="127.0.0.1:9091", show_default=True, metavar="HOST:PORT", help="gRPC port of the daemon"
)
"""Adds the parameter ``target``. The command has to pass it through ``grpc_target``."""
with_force = click.option(
    "--force", is_flag=True, help="publish even to the log of a real cluster, and replace connected nodes"
)
with_publish_token = click.option(
    "--publish-token-file",
    type=FILE_PATH,
    metavar="FILE",
    help="file with the token for the gRPC port, if it is not the one in --token-file",
)


def with_client_certificate(command: Command) -> Command:
    """Add the parameters ``tls_cert`` and ``tls_key`` to ``command``."""
    with_certificate = click.option(
        "--tls-cert",
        type=FILE_PATH,
        metavar="FILE",
        help="PEM file with a client certificate, if the daemon requires one",
    )
    with_key = click.option("--tls-key", type=FILE_PATH, metavar="FILE", help="PEM file with the key of --tls-cert")
    return with_certificate(with_key(command))


def grpc_token(options: CommonOptions, publish_token_file: Path | None) -> Token | None:
    """Return a function that reads the token for the gRPC port; ``None`` without a token file.

    ``--publish-token-file`` has priority over ``--token-file``.
    """
    if publish_token_file is None:
        return options.token()
    return partial(first_token, publish_token_file)


def grpc_credentials(
    options: CommonOptions, tls_cert: Path | None = None, tls_key: Path | None = None
) -> "grpc.ChannelCredentials | None":
    """Return the TLS credentials for the gRPC port; ``None`` without ``--ca``, for a connection without encryption.

    :raises ValueError: a PEM file can't be used, or only one of ``tls_cert`` and ``tls_key`` is given.
    """
    if options.ca is None:
        return None
    return tls_credentials(options.ca, tls_cert, tls_key)


def operator_access(
    options: CommonOptions, publish_token_file: Path | None, tls_cert: Path | None, tls_key: Path | None
) -> tuple[Token | None, "grpc.ChannelCredentials | None"]:
    """Check the options of an operator's request, and return its ``grpc_token`` and its ``grpc_credentials``.

    :raises click.UsageError: a client certificate is given without ``--ca``.
    :raises ValueError: a PEM file can't be used, or only one of ``tls_cert`` and ``tls_key`` is given.
    """
    if (tls_cert or tls_key) and not options.ca:
        raise click.UsageError("--tls-cert and --tls-key need --ca")
    return grpc_token(options, publish_token_file), grpc_credentials(options, tls_cert, tls_key)


def grpc_target(options: CommonOptions, target: str) -> str:
    """Return ``--grpc`` if it is given, and else the gRPC port of the daemon at ``--url``, or the default.

    :raises click.UsageError: ``--url`` names another machine, and ``--grpc`` is not given.
    """
    context = click.get_current_context()
    has_default_target = context.get_parameter_source("target") is ParameterSource.DEFAULT
    if not has_default_target or not options.has_url:
        return target
    if _host_in(options.url) not in _LOCAL_HOSTS:
        raise click.UsageError(
            f"{context.info_name} does not use --url: give the gRPC port of that daemon as --grpc HOST:PORT"
        )
    return _grpc_target_at_url(options, target)


def _grpc_target_at_url(options: CommonOptions, default: str) -> str:
    """Return the gRPC port of the daemon at ``--url``. If it is not known, warn and return ``default``."""
    try:
        return asyncio.run(_request_grpc_target(options))
    except (DaemonError, ValueError, LookupError, TypeError) as error:
        # The user may have a token only for the gRPC port, which is all that these commands need.
        warning = f"--url does not tell its gRPC port ({error}); {default} is used, and may be another daemon"
        click.echo(f"warning: {escape_unprintable(warning)}", err=True)
        return default


async def _request_grpc_target(options: CommonOptions) -> str:
    """Return the gRPC port that the daemon at ``--url`` names.

    :raises ValueError: it is on another machine, or its ports have other numbers on this one.
    """
    if _host_in(options.url) not in _LOCAL_HOSTS:
        raise ValueError("it names another machine, so give --grpc")
    async with options.api() as api:
        stats = await api.stats()
    url = urlsplit(api.address.url)
    used_port = url.port or _DEFAULT_PORTS[url.scheme]
    own_port = stats["http_port"]
    if own_port != used_port:
        # A container or a tunnel maps the ports, so the number of the gRPC port may be that of another daemon here.
        raise ValueError(f"port {used_port} is forwarded to port {own_port}, so give --grpc")
    listener = stats["grpc"]
    # The daemon may be in a container, so only an address of the loopback interface means the same here.
    host = "[::1]" if listener["interfaces"] == ["::1"] else "127.0.0.1"
    return f"{host}:{listener['port']}"


def _host_in(url: str) -> str | None:
    """Return the host of a URL that may lack its scheme; ``None`` if it is invalid."""
    # ``urlsplit`` finds a host only after two slashes.
    if "//" not in url:
        url = f"//{url}"
    try:
        return urlsplit(url).hostname
    except ValueError:
        return None
