"""The command ``forget``."""

from functools import partial
from pathlib import Path

import click

from vizd.cli.options import CommonOptions, check_grpc_host, with_common_options, with_grpc_target, with_publish_token
from vizd.cli.output import Output, exit_with_error
from vizd.client.credentials import first_token, tls_credentials
from vizd.client.errors import DaemonError

__all__ = ["forget"]

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command()
@click.argument("node")
@with_grpc_target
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
    check_grpc_host(options)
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
