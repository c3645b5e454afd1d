"""The options of the commands that use the gRPC port of a daemon: to publish, or to send an operator's request.

The names that start with ``with_`` are decorators that add an option to a command. The other functions check the values
of these options, and turn them into a token and TLS credentials.
"""

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import click
from click.core import ParameterSource

from vizd.cli.options import FILE_PATH, Command, CommonOptions
from vizd.client.credentials import Token, first_token, tls_credentials

# gRPC loads slowly, and few commands need it.
if TYPE_CHECKING:
    import grpc

__all__ = [
    "check_grpc_host",
    "grpc_credentials",
    "grpc_token",
    "operator_access",
    "with_client_certificate",
    "with_force",
    "with_grpc_target",
    "with_publish_token",
]

_LOCAL_HOSTS = ("127.0.0.1", "localhost", "::1")
"""With one of these hosts, ``--url`` names the same machine as the default of ``--grpc``."""

with_grpc_target = click.option(
    "--grpc", "target", default="127.0.0.1:9091", show_default=True, metavar="HOST:PORT", help="gRPC port of the daemon"
)
"""Adds the parameter ``target``. The command has to call ``check_grpc_host``, itself or through ``operator_access``."""
with_force = click.option(
    "--force", is_flag=True, help="publish even if the same nodes are connected, and replace them"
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
        help="PEM file with a certificate for NODE, if the daemon requires one",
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

    :raises click.UsageError: a client certificate is given without ``--ca``, or ``check_grpc_host`` fails.
    :raises ValueError: a PEM file can't be used, or only one of ``tls_cert`` and ``tls_key`` is given.
    """
    if (tls_cert or tls_key) and not options.ca:
        raise click.UsageError("--tls-cert and --tls-key need --ca")
    check_grpc_host(options)
    return grpc_token(options, publish_token_file), grpc_credentials(options, tls_cert, tls_key)


def check_grpc_host(options: CommonOptions) -> None:
    """Check that a command does not go to the local daemon by default, while the user means the one at ``--url``.

    :raises click.UsageError: ``--url`` names another machine, and ``--grpc`` is not given.
    """
    context = click.get_current_context()
    has_default_target = context.get_parameter_source("target") is ParameterSource.DEFAULT
    has_remote_url = options.has_url and _host_in(options.url) not in _LOCAL_HOSTS
    if has_default_target and has_remote_url:
        raise click.UsageError(
            f"{context.info_name} does not use --url: give the gRPC port of that daemon as --grpc HOST:PORT"
        )


def _host_in(url: str) -> str | None:
    """Return the host of a URL that may lack its scheme; ``None`` if it is invalid."""
    # ``urlsplit`` finds a host only after two slashes.
    if "//" not in url:
        url = f"//{url}"
    try:
        return urlsplit(url).hostname
    except ValueError:
        return None
