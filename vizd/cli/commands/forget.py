"""The command ``forget``, with which an operator removes a node from the members of the cluster."""

from pathlib import Path

import click

from vizd.cli.acting import check_texts, exit_on_errors, print_line, uses_http
from vizd.cli.grpc_options import (
    OperatorAccess,
    operator_access,
    with_client_certificate,
    with_grpc_target,
    with_publish_token,
)
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.client.actions import ActionClient, ForgottenNode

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
    check_texts("NODE", node)
    if not node:
        raise click.UsageError("NODE is empty: give its number, name or label")
    if uses_http(options):
        forgotten = run_to_end(_forget_by_http(options, node))
    else:
        with exit_on_errors():
            forgotten = _forget_by_grpc(operator_access(options, target, publish_token_file, tls_cert, tls_key), node)
    if options.is_json:
        Output(is_json=True).print_json(forgotten)
    else:
        print_line(f"{forgotten['label']} (number {forgotten['node']}) is forgotten")


async def _forget_by_http(options: CommonOptions, node: str) -> ForgottenNode:
    async with options.api() as api:
        return await ActionClient(api).forget(node)


def _forget_by_grpc(access: OperatorAccess, node: str) -> ForgottenNode:
    from vizd.client.operator_requests import request_forget  # Imported here because it loads gRPC, which is slow.

    forgotten = request_forget(access.target, node, access.token, access.credentials)
    return {"node": forgotten.node, "name": forgotten.node_name or None, "label": forgotten.label}
