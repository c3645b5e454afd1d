"""The command ``forget``."""

from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import click
from click.core import ParameterSource

from vizd.cli.options import CommonOptions, with_common_options, with_publish_token
from vizd.cli.output import Output, exit_with_error
from vizd.client.credentials import first_token, tls_credentials
from vizd.client.errors import DaemonError

__all__ = ["forget"]

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command()
@click.argument("node")
@click.option(
    "--grpc", "target", default="127.0.0.1:9091", show_default=True, metavar="HOST:PORT", help="gRPC port of the daemon"
)
@with_publish_token
@click.option(
    "--tls-cert", type=_FILE, metavar="FILE", help="PEM file with a certificate for NODE, if the daemon requires one"
)
@click.option("--tls-key", type=_FILE, metavar="FILE", help="PEM file with the key of --tls-cert")
@with_common_options
def forget(
    options: CommonOptions,
    node: str,
    target: str,
    publish_token_file: Path | None,
    tls_cert: Path | None,
    tls_key: Path | None,
) -> None:
    """Remove a node that is gone for good. NODE is its number, name or label.

    It is a member again as soon as it connects.
    """
    from vizd.client.connected_nodes import request_forget  # Imported here because it loads gRPC, which is slow.

    if (tls_cert or tls_key) and not options.ca:
        raise click.UsageError("--tls-cert and --tls-key need --ca")
    if options.has_url and click.get_current_context().get_parameter_source("target") is ParameterSource.DEFAULT:
        _check_same_host(options.url)
    token = partial(first_token, publish_token_file) if publish_token_file else options.token()
    try:
        credentials = tls_credentials(options.ca, tls_cert, tls_key) if options.ca else None
        forgotten = request_forget(target, node, token, credentials)
    except (DaemonError, ValueError) as why:
        exit_with_error(str(why))
    output = Output(options.is_json)
    if options.is_json:
        output.print_json({"node": forgotten.node, "name": forgotten.node_name or None, "label": forgotten.label})
    else:
        click.echo(f"{forgotten.label} (number {forgotten.node}) is forgotten")


def _check_same_host(url: str) -> None:
    """Refuse to change the daemon of this machine while the user means another one."""
    try:
        host = urlsplit(url if "//" in url else f"//{url}").hostname
    except ValueError:
        host = None
    if host not in ("127.0.0.1", "localhost", "::1"):
        raise click.UsageError("forget does not use --url: give the gRPC port of that daemon as --grpc HOST:PORT")
