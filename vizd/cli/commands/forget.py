"""The command ``forget``, with which an operator removes a node from the members of the cluster."""

from pathlib import Path

import click

from vizd.cli.grpc_options import (
    grpc_target,
    operator_access,
    with_client_certificate,
    with_grpc_target,
    with_publish_token,
)
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import exit_with_error
from vizd.client.errors import DaemonError

__all__ = ["forget"]


@click.command()
@click.argument("node")
@with_grpc_target
@with_publish_token
@with_client_certificate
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
    from vizd.client.operator_requests import request_forget  # Imported here because it loads gRPC, which is slow.

    try:
        token, credentials = operator_access(options, publish_token_file, tls_cert, tls_key)
        forgotten = request_forget(grpc_target(options, target), node, token, credentials)
    except (DaemonError, ValueError) as error:
        exit_with_error(str(error))
    output = Output(options.is_json)
    if output.is_json:
        output.print_json({"node": forgotten.node, "name": forgotten.node_name or None, "label": forgotten.label})
    else:
        click.echo(f"{forgotten.label} (number {forgotten.node}) is forgotten")
