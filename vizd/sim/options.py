"""The command line of the simulator, which ``python -m vizd.sim`` and ``vizctl simulate`` share."""

import argparse
import math
import textwrap
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NoReturn

import grpc

from vizd.client.credentials import Token, first_token, tls_credentials
from vizd.client.tls_advice import SIMULATOR_TERMS
from vizd.sim.cluster import MAX_NODES, MAX_RATE, MAX_SHARDS, MIN_RATE
from vizd.sim.model.real_nodes.reporting import default_rate
from vizd.sim.scenarios import DEFAULT_SCENARIO, SCENARIOS, possible_scenarios
from vizd.sim.scenarios.real_nodes import REAL_NODE_SCENARIOS
from vizd.sim.scenarios.scenario import Scenario

__all__ = ["DEFAULT_GRPC", "complete_options", "create_parser", "parse_options"]

DEFAULT_GRPC = "127.0.0.1:9091"
DEFAULT_RATE = 1_000
"""Events per second, unless ``--as-of-today`` is given."""
_HELP_COLUMNS = 100
_HELP_INDENT = 30
"""Wide enough for the longest option and its description to share a line."""


def parse_options(arguments: Sequence[str] | None, name: str) -> argparse.Namespace:
    """Return the options of ``python -m vizd.sim``, after ``complete_options``.

    :param arguments: command-line arguments; ``None`` uses those of the process.
    :param name: command name for usage and error messages.
    :raises SystemExit: with status 2 for an invalid option, and with 0 after ``--help``.
    """
    parser = create_parser(name)
    options = parser.parse_args(arguments)
    complete_options(parser, options)
    return options


def create_parser(name: str) -> argparse.ArgumentParser:
    """Return a parser with the simulator's options, for the command with this name."""
    parser = _Parser(
        prog=name,
        description="Publish the events of a simulated NoriKV cluster to a daemon.",
        epilog=_scenarios_help(),
        formatter_class=partial(argparse.RawDescriptionHelpFormatter, max_help_position=_HELP_INDENT),
    )
    _add_options(parser)
    parser.set_defaults(tls_terms=SIMULATOR_TERMS)
    return parser


def complete_options(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    """Check parsed options, and add the default ``rate``, and the ``token`` and the ``credentials`` for gRPC.

    :raises SystemExit: with status 2 for an invalid option.
    """
    _check_scenario(parser, options)
    if options.rate is None and options.as_of_today:
        options.rate = max(MIN_RATE, default_rate(options.nodes))
    elif options.rate is None:
        options.rate = DEFAULT_RATE
    options.token = _load_token(parser, options.token_file)
    options.credentials = _load_credentials(parser, options)


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Exit with the message only. The usage is long and would hide it."""
        self.exit(2, f"{self.prog}: {message}\n")


def _add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--grpc",
        type=_host_and_port,
        default=DEFAULT_GRPC,
        metavar="HOST:PORT",
        help=f"gRPC address of the daemon (default: {DEFAULT_GRPC})",
    )
    parser.add_argument(
        "--nodes",
        type=_whole_number(1, MAX_NODES),
        default=5,
        metavar="N",
        help="number of nodes (default: %(default)s)",
    )
    # Beside the --no-color of vizctl, these abbreviations would be ambiguous.
    parser.add_argument("--n", "--no", dest="nodes", type=_whole_number(1, MAX_NODES), help=argparse.SUPPRESS)
    parser.add_argument(
        "--shards",
        type=_whole_number(1, MAX_SHARDS),
        default=24,
        metavar="N",
        help="number of shards (default: %(default)s)",
    )
    parser.add_argument(
        "--rate",
        type=_whole_number(MIN_RATE, MAX_RATE),
        metavar="N",
        help=f"events per second of the whole cluster (default: {DEFAULT_RATE}; with --as-of-today {default_rate(3)} "
        "for three nodes, like an idle cluster. One real node under heavy writes sends 90)",
    )
    parser.add_argument(
        "--scenario",
        default=DEFAULT_SCENARIO,
        metavar="NAME",
        help="what happens in the cluster, repeatedly; see below (default: %(default)s)",
    )
    parser.add_argument(
        "--as-of-today",
        action="store_true",
        help="simulate nodes as they are today: they report only Wal, Lsm, SlotHeat, some Compaction events and "
        "elected leaders, under hashed node numbers; they open a shard at its first request, and lose Raft terms when "
        "they restart",
    )
    parser.add_argument(
        "--seed",
        type=_whole_number(0, 2**63),
        metavar="N",
        help="the same seed gives the same events (default: random)",
    )
    parser.add_argument("--seconds", type=_seconds, metavar="N", help="stop after N seconds (default: never)")
    parser.add_argument("--token-file", type=Path, metavar="FILE", help="authenticate with the first token in FILE")
    parser.add_argument("--tls-ca", type=Path, metavar="FILE", help="PEM file with the CA of the daemon's certificate")
    parser.add_argument(
        "--tls-cert",
        type=Path,
        metavar="FILE",
        help="PEM file with a client certificate for the names of all nodes, if the daemon requires one",
    )
    parser.add_argument("--tls-key", type=Path, metavar="FILE", help="PEM file with the key of --tls-cert")
    parser.add_argument(
        "--json", dest="is_json", action="store_true", help="print the final event counts as one line of JSON"
    )
    parser.add_argument(
        "--force", action="store_true", help="do not check whether the same nodes are connected, and replace them"
    )


def _scenarios_help() -> str:
    lines = ["Scenarios:"]
    lines += _describe(SCENARIOS)
    lines += ["", "With --as-of-today only:"]
    lines += _describe(REAL_NODE_SCENARIOS)
    return "\n".join(lines)


def _describe(scenarios: Mapping[str, Scenario]) -> list[str]:
    """Return a paragraph for each scenario, with its name at the left and its description at the right."""
    longest_name = max(len(name) for name in (*SCENARIOS, *REAL_NODE_SCENARIOS))
    # Two spaces before the name, and two after it.
    indent = longest_name + 4
    return [
        textwrap.fill(
            scenario.description,
            width=_HELP_COLUMNS,
            initial_indent=f"  {name}".ljust(indent),
            subsequent_indent=" " * indent,
        )
        for name, scenario in scenarios.items()
    ]


def _check_scenario(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    name = options.scenario
    if name in REAL_NODE_SCENARIOS and not options.as_of_today:
        parser.error(f"argument --scenario: {name} needs --as-of-today")
    scenarios = possible_scenarios(options.as_of_today)
    if name not in scenarios:
        parser.error(f"argument --scenario: {name!r} is not one of {', '.join(scenarios)}")
    min_nodes = scenarios[name].min_nodes
    if options.nodes < min_nodes:
        parser.error(f"argument --nodes: {name} needs {min_nodes} or more")


def _load_credentials(parser: argparse.ArgumentParser, options: argparse.Namespace) -> grpc.ChannelCredentials | None:
    if not options.tls_ca:
        if options.tls_cert or options.tls_key:
            parser.error("--tls-cert and --tls-key need --tls-ca")
        return None
    try:
        return tls_credentials(options.tls_ca, options.tls_cert, options.tls_key)
    except ValueError as error:
        parser.error(str(error))


def _whole_number(low: int, high: int) -> Callable[[str], int]:
    """Return a function that parses a number from ``low`` to ``high``."""

    def parse(text: str) -> int:
        try:
            value = int(text)
        except ValueError:
            value = None
        if value is None or not low <= value <= high:
            raise argparse.ArgumentTypeError(f"{text!r} is not a whole number from {low} to {high}")
        return value

    return parse


def _seconds(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = None
    if value is None or not 0 < value < math.inf:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds above 0")
    return value


def _host_and_port(text: str) -> str:
    host, _, port = text.rpartition(":")
    is_host = host != "" and "/" not in host
    is_port = port.isascii() and port.isdigit() and 0 < int(port) < 65_536
    if not (is_host and is_port):
        raise argparse.ArgumentTypeError(f"{text!r} does not have the form HOST:PORT, such as 127.0.0.1:9091")
    return text


def _load_token(parser: argparse.ArgumentParser, path: Path | None) -> Token | None:
    """Return a function that reads the token again for each stream. Read it once now, to report an invalid file."""
    if path is None:
        return None
    read_token = partial(first_token, path)
    try:
        read_token()
    except ValueError as error:
        parser.error(f"argument --token-file: {error}")
    return read_token
