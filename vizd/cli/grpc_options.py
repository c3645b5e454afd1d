"""The options of the commands that use the gRPC port of a daemon: to publish, or to send an operator's request.

The names that start with ``with_`` are decorators that add an option to a command. The other functions check the values
of these options, and turn them into a token and TLS credentials.
"""

import asyncio
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

import click
from click.core import ParameterSource

from vizd.cli.credential_file import CREDENTIAL_FILE
from vizd.cli.options import Command, CommonOptions
from vizd.cli.running import exit_with_error
from vizd.cli.text import LOCAL_HOSTS
from vizd.client.credentials import first_token, tls_credentials
from vizd.client.errors import DaemonError

# gRPC loads slowly, and few commands need it.
if TYPE_CHECKING:
    import grpc

    # A class evaluates its annotations, so each start would otherwise load this module, and TLS with it.
    from vizd.client.credentials import Token

__all__ = [
    "OperatorAccess",
    "grpc_target",
    "grpc_credentials",
    "grpc_token",
    "has_grpc_target",
    "operator_access",
    "with_client_certificate",
    "with_force",
    "with_grpc_target",
    "with_publish_token",
]

_DEFAULT_PORTS = {"http": 80, "https": 443}

with_grpc_target = click.option(
    "--grpc", "target", default="127.0.0.1:9091", show_default=True, metavar="HOST:PORT", help="gRPC port of the daemon"
)
"""Adds the parameter ``target``. The command has to pass it through ``grpc_target``."""
with_force = click.option(
    "--force", is_flag=True, help="publish even to the log of a real cluster, and replace connected nodes"
)
with_publish_token = click.option(
    "--publish-token-file",
    type=CREDENTIAL_FILE,
    metavar="FILE",
    help="file with the token for the gRPC port, if it is not the one in --token-file",
)


def with_client_certificate(command: Command) -> Command:
    """Add the parameters ``tls_cert`` and ``tls_key`` to ``command``."""
    with_certificate = click.option(
        "--tls-cert",
        type=CREDENTIAL_FILE,
        metavar="FILE",
        help="PEM file with a client certificate, if the daemon requires one",
    )
    with_key = click.option(
        "--tls-key", type=CREDENTIAL_FILE, metavar="FILE", help="PEM file with the key of --tls-cert"
    )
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
) -> grpc.ChannelCredentials | None:
    """Return the TLS credentials for the gRPC port; ``None`` without ``--ca``, for a connection without encryption.

    :raises click.UsageError: a client certificate is given without ``--ca``.
    :raises ValueError: a PEM file can't be used, or only one of ``tls_cert`` and ``tls_key`` is given.
    """
    if options.ca is None:
        if tls_cert or tls_key:
            raise click.UsageError("--tls-cert and --tls-key need --ca")
        return None
    return tls_credentials(options.ca, tls_cert, tls_key)


class OperatorAccess(NamedTuple):
    """What an operator's request to the gRPC port needs."""

    target: str
    token: Token | None
    credentials: grpc.ChannelCredentials | None


def operator_access(
    options: CommonOptions, target: str, publish_token_file: Path | None, tls_cert: Path | None, tls_key: Path | None
) -> OperatorAccess:
    """Check the options of an operator's request, and return its ``grpc_target``, its token and its credentials.

    :raises click.UsageError: a client certificate is given without ``--ca``.
    :raises ValueError: a PEM file can't be used, or only one of ``tls_cert`` and ``tls_key`` is given.
    """
    credentials = grpc_credentials(options, tls_cert, tls_key)
    return OperatorAccess(
        grpc_target(options, target, credentials), grpc_token(options, publish_token_file), credentials
    )


def has_grpc_target() -> bool:
    """Return whether ``--grpc`` is given."""
    return click.get_current_context().get_parameter_source("target") is not ParameterSource.DEFAULT


def grpc_target(options: CommonOptions, target: str, credentials: grpc.ChannelCredentials | None) -> str:
    """Return ``--grpc`` if it is given, and else the gRPC port of the daemon at ``--url``, or the default.

    If a stated ``--url`` does not tell its gRPC port, or another daemon answers there, exit.

    :raises click.UsageError: ``--url`` names another machine, and ``--grpc`` is not given.
    """
    if has_grpc_target() or not options.has_url:
        return target
    if _host_in(options.url) not in LOCAL_HOSTS:
        command = click.get_current_context().info_name
        raise click.UsageError(f"{command} needs the gRPC port of the daemon at --url: give it as --grpc HOST:PORT")
    try:
        target, daemon_id = asyncio.run(_request_grpc_target(options))
    except (DaemonError, ValueError, LookupError, TypeError) as error:
        exit_with_error(f"--url does not tell its gRPC port ({error}): give it as --grpc HOST:PORT")
    from vizd.client.operator_requests import is_port_of  # Imported here because it loads gRPC, which is slow.

    # A tunnel such as ``ssh -L 9090:localhost:9090`` keeps the number of the HTTP port, and forwards no other.
    advice = "if --url is a tunnel, forward the gRPC port too, and give it as --grpc HOST:PORT"
    try:
        is_same_daemon = is_port_of(daemon_id, target, credentials)
    except DaemonError as error:
        exit_with_error(f"{error}; {advice}")
    if not is_same_daemon:
        exit_with_error(f"{target} belongs to another daemon than --url: {advice}")
    return target


async def _request_grpc_target(options: CommonOptions) -> tuple[str, str]:
    """Return the gRPC port that the daemon at ``--url`` names, and its id.

    :raises ValueError: it has none, or its ports have other numbers on this machine.
    """
    async with options.api() as api:
        stats = await api.stats()
    url = urlsplit(api.address.url)
    used_port = url.port or _DEFAULT_PORTS[url.scheme]
    own_port = stats["http_port"]
    if not own_port:
        raise ValueError("it serves an incident file")
    if own_port != used_port:
        # A container or a tunnel maps the ports, so the number of the gRPC port may be that of another daemon here.
        raise ValueError(f"port {used_port} is forwarded to port {own_port}")
    if "daemon_id" not in stats:
        raise ValueError("its daemon is older than this vizctl")
    listener = stats["grpc"]
    # The daemon may be in a container, so only an address of the loopback interface means the same here.
    host = "[::1]" if listener["interfaces"] == ["::1"] else "127.0.0.1"
    return f"{host}:{listener['port']}", stats["daemon_id"]


def _host_in(url: str) -> str | None:
    """Return the host of a URL that may lack its scheme; ``None`` if it is invalid."""
    # ``urlsplit`` finds a host only after two slashes.
    if "//" not in url:
        url = f"//{url}"
    try:
        return urlsplit(url).hostname
    except ValueError:
        return None
