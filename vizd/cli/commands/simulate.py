"""The options and the help of the command ``simulate``. ``run_simulation`` does the work.

The simulator loads gRPC and protobuf, which is slow. So it is imported only when this command runs or shows its help.
"""

import math
from pathlib import Path
from typing import Any

import click

from vizd.cli.grpc_options import (
    grpc_credentials,
    grpc_target,
    grpc_token,
    with_client_certificate,
    with_force,
    with_grpc_target,
    with_publish_token,
)
from vizd.cli.options import CommonOptions, with_common_options
from vizd.sim.options import DEFAULT_RATE, MAX_NODES, MAX_RATE, MAX_SHARDS, MIN_RATE, SimulationOptions

__all__ = ["simulate"]


class _SimulateCommand(click.Command):
    """A command whose help ends with the scenarios."""

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        from vizd.sim.scenarios import DEFAULT_SCENARIO, SCENARIOS
        from vizd.sim.scenarios.real_nodes import REAL_NODE_SCENARIOS

        sections = {
            f"Scenarios (the default is {DEFAULT_SCENARIO})": SCENARIOS,
            "With --as-of-today only": REAL_NODE_SCENARIOS,
        }
        for heading, scenarios in sections.items():
            with formatter.section(heading):
                formatter.write_dl([(name, scenario.description) for name, scenario in scenarios.items()])


def _check_seconds(_context: click.Context, _option: click.Parameter, seconds: float | None) -> float | None:
    # ``click.FloatRange`` would accept NaN.
    if seconds is not None and not 0 < seconds < math.inf:
        raise click.BadParameter(f"{seconds:g} is not a number of seconds above 0")
    return seconds


@click.command(cls=_SimulateCommand)
@with_grpc_target
@click.option(
    "--nodes", type=click.IntRange(1, MAX_NODES), default=5, show_default=True, metavar="N", help="number of nodes"
)
@click.option(
    "--shards", type=click.IntRange(1, MAX_SHARDS), default=24, show_default=True, metavar="N", help="number of shards"
)
@click.option(
    "--rate",
    type=click.IntRange(MIN_RATE, MAX_RATE),
    metavar="N",
    help="events per second of the whole cluster; one real node under heavy writes sends 90."
    f" The default is {DEFAULT_RATE}, or with --as-of-today that of an idle cluster",
)
@click.option("--scenario", metavar="NAME", help="what happens in the cluster, repeatedly; see below")
@click.option(
    "--as-of-today",
    is_flag=True,
    help="simulate nodes as they are today: they report only Wal, Lsm, SlotHeat, some Compaction events and elected"
    " leaders, under hashed node numbers; they open a shard at its first request, and lose Raft terms when they"
    " restart",
)
@click.option("--seed", type=int, metavar="N", help="the same seed gives the same events  [random]")
@click.option("--seconds", type=float, callback=_check_seconds, metavar="N", help="stop after N seconds  [never]")
@with_force
@with_publish_token
@with_client_certificate
@with_common_options
def simulate(
    options: CommonOptions,
    target: str,
    publish_token_file: Path | None,
    tls_cert: Path | None,
    tls_key: Path | None,
    **values: Any,
) -> None:
    """Publish the events of a simulated cluster, until Ctrl-C.

    At the end, it prints how many events the daemon has stored. A client certificate must have the names of all nodes.
    """
    from vizd.cli.commands.run_simulation import run_simulation

    simulation = SimulationOptions(**values)
    _check_scenario(simulation)
    _check_target(target)
    try:
        credentials = grpc_credentials(options, tls_cert, tls_key)
        token = grpc_token(options, publish_token_file)
        # Each stream reads the token file again. An invalid file is reported now, and not waited for.
        if callable(token):
            token()
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    target = grpc_target(options, target, credentials)
    run_simulation(simulation, target, token=token, credentials=credentials, is_json=options.is_json)


def _check_scenario(simulation: SimulationOptions) -> None:
    """:raises click.UsageError: there is no such scenario, or it does not work with the other options."""
    from vizd.sim.scenarios import DEFAULT_SCENARIO, possible_scenarios
    from vizd.sim.scenarios.real_nodes import REAL_NODE_SCENARIOS

    name = DEFAULT_SCENARIO if simulation.scenario is None else simulation.scenario
    if name in REAL_NODE_SCENARIOS and not simulation.as_of_today:
        raise click.UsageError(f"--scenario: {name} needs --as-of-today")
    scenarios = possible_scenarios(simulation.as_of_today)
    if name not in scenarios:
        raise click.UsageError(f"--scenario: {name!r} is not one of {', '.join(scenarios)}")
    min_nodes = scenarios[name].min_nodes
    if simulation.nodes < min_nodes:
        raise click.UsageError(f"--nodes: {name} needs {min_nodes} or more")


def _check_target(target: str) -> None:
    """:raises click.UsageError: no daemon can ever answer there, so waiting for one would not help."""
    host, _, port = target.rpartition(":")
    is_host = host != "" and "/" not in host
    is_port = port.isascii() and port.isdigit() and 0 < int(port) < 65_536
    if not (is_host and is_port):
        raise click.UsageError(f"--grpc: {target!r} does not have the form HOST:PORT, such as 127.0.0.1:9091")
