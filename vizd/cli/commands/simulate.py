"""The command ``simulate``: ``python -m vizd.sim`` with the common options."""

import sys
from dataclasses import replace
from pathlib import Path

import click

from vizd.cli.options import CommonOptions, connected_nodes_over_http, with_common_options, with_publishing_options
from vizd.cli.output import PIPE_CLOSED

__all__ = ["simulate"]

_NAME = "vizctl simulate"


@click.command(add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
@with_publishing_options
@with_common_options
def simulate(options: CommonOptions, arguments: tuple[str, ...], force: bool, publish_token_file: Path | None) -> None:
    """Publish the events of a simulated cluster, until Ctrl-C. Its --help lists the scenarios."""
    # Imported here because they load gRPC, which is slow.
    from vizd.sim.__main__ import main
    from vizd.sim.options import parse_options

    files = {"--token-file": publish_token_file or options.token_file, "--tls-ca": options.ca}
    given = [f"{name}={value}" for name, value in files.items() if value is not None]
    given += [*arguments, *(["--json"] if options.is_json else [])]  # The last value of an option is used.
    given += ["--force"] if force else []
    try:
        try:
            simulation = parse_options(given, _NAME)
        except SystemExit as ended:
            if not ended.code:
                _print_options()  # The help of the simulation has been printed, without the options of this command.
            raise
        options = replace(options, ca=simulation.tls_ca)
        sys.exit(
            main(given, _NAME, lambda: connected_nodes_over_http(options, simulation.grpc), refuses_connected=True)
        )
    except BrokenPipeError:
        sys.exit(PIPE_CLOSED)


def _print_options() -> None:
    context = click.get_current_context()
    formatter = context.make_formatter()
    with formatter.section("\nOptions of vizctl"):
        options = (each for each in context.command.params if isinstance(each, click.Option) and each.name != "force")
        formatter.write_dl([each for option in options if (each := option.get_help_record(context))])
    click.echo(formatter.getvalue())
