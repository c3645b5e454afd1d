"""The command ``simulate``: ``python -m vizd.sim`` with the common options.

The simulator parses its own options. Click parses only the options of ``vizctl``, which this command translates into
the simulator's. All other arguments are passed on unchanged.
"""

import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from vizd.cli.grpc_options import grpc_target_at_url, with_force, with_publish_token
from vizd.cli.nodes_over_http import connected_nodes_over_http
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.running import PIPE_CLOSED

__all__ = ["simulate"]

_NAME = "vizctl simulate"
"""The name of the program in the simulator's help and errors."""


@click.command(add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
@with_force
@with_publish_token
@with_common_options
def simulate(options: CommonOptions, arguments: tuple[str, ...], force: bool, publish_token_file: Path | None) -> None:
    """Publish the events of a simulated cluster, until Ctrl-C. Its --help lists the scenarios."""
    # The user's arguments come after the credentials, so that they can override them: the last value of an option wins.
    all_arguments = [*_credential_arguments(options, publish_token_file), *arguments]
    if options.is_json:
        all_arguments.append("--json")
    if force:
        all_arguments.append("--force")
    try:
        sys.exit(_run_simulator(options, all_arguments))
    except BrokenPipeError:
        sys.exit(PIPE_CLOSED)


def _credential_arguments(options: CommonOptions, publish_token_file: Path | None) -> list[str]:
    """Return the simulator's options for the token and the CA. Its token is the one for the gRPC port."""
    arguments = []
    token_file = publish_token_file or options.token_file
    if token_file is not None:
        arguments.append(f"--token-file={token_file}")
    if options.ca is not None:
        arguments.append(f"--tls-ca={options.ca}")
    return arguments


def _run_simulator(options: CommonOptions, arguments: Sequence[str]) -> int:
    """Run the simulator, and return its exit status.

    :raises SystemExit: the simulator has printed its help, or an error about its arguments.
    """
    # Imported here because they load gRPC, which is slow.
    from vizd.sim.__main__ import main
    from vizd.sim.options import parse_options

    # ``main`` parses the arguments itself. They are parsed here as well, to complete the help, and to learn which gRPC
    # port and which CA they name.
    try:
        simulation = parse_options(arguments, _NAME)
    except SystemExit as early_exit:
        # With the status 0, the simulator has printed its help, which lacks the options of this command.
        if not early_exit.code:
            _print_own_options()
        raise
    options = replace(options, ca=simulation.tls_ca)
    target = simulation.grpc
    # The simulator also accepts abbreviations of ``--grpc``, and has no other option with this letter.
    if options.has_url and not any(argument.startswith("--g") for argument in arguments):
        target = grpc_target_at_url(options, target)
        arguments = [*arguments, f"--grpc={target}"]
    ask_http_port = partial(connected_nodes_over_http, options, target)
    return main(arguments, _NAME, ask_elsewhere=ask_http_port, refuses_connected=True)


def _print_own_options() -> None:
    """Print the part of click's help that lists the options of this command."""
    context = click.get_current_context()
    # The simulator has --force, too, and has listed it.
    parameters = [parameter for parameter in context.command.params if parameter.name != "force"]
    records = [option.get_help_record(context) for option in parameters if isinstance(option, click.Option)]
    formatter = context.make_formatter()
    with formatter.section("\nOptions of vizctl"):
        formatter.write_dl([record for record in records if record])
    click.echo(formatter.getvalue())
