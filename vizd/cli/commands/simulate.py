"""The command ``simulate``: ``python -m vizd.sim`` with the common options.

Click only finds the command. The simulator's parser reads all its arguments, with the options of ``vizctl`` added.
"""

import argparse
import sys
from functools import partial
from pathlib import Path

import click

from vizd.cli.grpc_options import grpc_target_at_url
from vizd.cli.nodes_over_http import connected_nodes_over_http
from vizd.cli.options import DEFAULT_URL, CommonOptions
from vizd.cli.running import PIPE_CLOSED
from vizd.client.tls_advice import VIZCTL_TERMS

__all__ = ["simulate"]

_NAME = "vizctl simulate"
"""The name of the program in the simulator's help and errors."""


@click.command(add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
@click.pass_context
def simulate(context: click.Context, arguments: tuple[str, ...]) -> None:
    """Publish the events of a simulated cluster, until Ctrl-C. Its --help lists the scenarios."""
    # Imported here because they load gRPC, which is slow.
    from vizd.sim.__main__ import run
    from vizd.sim.options import DEFAULT_GRPC, complete_options, create_parser

    parser = create_parser(_NAME)
    _add_common_options(parser)
    # The options before the command, and the variables, apply unless the option is given after the command.
    parser.set_defaults(grpc=None, **(context.obj or {}))
    simulation = parser.parse_args(arguments)

    # For the gRPC port, each of these has a replacement that takes precedence.
    http_token_file = simulation.token_file
    simulation.token_file = simulation.publish_token_file or http_token_file
    if not simulation.tls_ca:
        simulation.tls_ca = simulation.ca
        simulation.tls_terms = VIZCTL_TERMS
    complete_options(parser, simulation)

    has_url = simulation.url is not None
    url = simulation.url if has_url else DEFAULT_URL
    common = CommonOptions(url=url, has_url=has_url, token_file=http_token_file, ca=simulation.tls_ca)
    if simulation.grpc is None:
        simulation.grpc = grpc_target_at_url(common, DEFAULT_GRPC) if has_url else DEFAULT_GRPC
    ask_http_port = partial(connected_nodes_over_http, common, simulation.grpc)
    try:
        sys.exit(run(simulation, _NAME, ask_elsewhere=ask_http_port, refuses_connected=True))
    except BrokenPipeError:
        sys.exit(PIPE_CLOSED)


def _add_common_options(parser: argparse.ArgumentParser) -> None:
    """Add those that the simulator lacks. Their values have the same names as in ``store_options``."""
    group = parser.add_argument_group("options of vizctl")
    group.add_argument("--url", metavar="URL", help="URL of the daemon, which is asked for its gRPC port")
    group.add_argument("--ca", type=Path, metavar="FILE", help="the same as --tls-ca")
    group.add_argument(
        "--publish-token-file",
        type=Path,
        metavar="FILE",
        help="file with the token for the gRPC port, if it is not the one in --token-file",
    )
    group.add_argument("--no-color", action="store_true", help="has no effect, because this command uses no colours")
