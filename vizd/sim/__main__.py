"""``python -m vizd.sim``: publish the events of a simulated cluster to a daemon until Ctrl-C, SIGTERM or ``--seconds``.

Exit status: 0; 1 if no daemon accepted a stream, or another process publishes as one of these nodes; 2 for an invalid
option.
"""

import argparse
import gc
import json
import logging
import math
import random
import signal
import sys
import textwrap
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NoReturn

from vizd.client.address import Token
from vizd.client.connected_nodes import NotListed, conflict_message, request_connected_nodes
from vizd.client.credentials import first_token, tls_credentials
from vizd.client.errors import DaemonError
from vizd.sim.accounting import Accounting
from vizd.sim.cluster import MAX_NODES, MAX_RATE, MAX_SHARDS, MIN_RATE, SimulatedCluster
from vizd.sim.model.real_nodes import default_rate
from vizd.sim.runner import SimulationRunner, wall_ms
from vizd.sim.scenarios import DEFAULT_SCENARIO, SCENARIOS, possible_scenarios
from vizd.sim.scenarios.real_nodes import TODAYS_SCENARIOS
from vizd.sim.scenarios.scenario import Scenario

__all__ = ["main"]

DEFAULT_RATE = 1_000
STOP_TIMEOUT_S = 5.0
STOP_DISCONNECTED_TIMEOUT_S = 0.5
"""The timeout after a signal or an error if no node is connected: it does not wait for a daemon that is not there."""
RETRY_S = 0.5
"""Between two attempts to reach a daemon that is not running yet."""
_SIGNAL_POLL_S = 0.1
"""A signal does not end a wait if it arrives just before it, or in another thread. So no wait is longer than this."""
_GC_THRESHOLDS = 100_000, 20, 20
"""Events are in no reference cycles. With Python's default thresholds, garbage collection took a third of the time."""

_log = logging.getLogger("vizd.sim")


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Exit with the message only. The usage is long and would hide it."""
        self.exit(2, f"{self.prog}: {message}\n")


def _within(low: int, high: int) -> Callable[[str], int]:
    def number(text: str) -> int:
        try:
            value = int(text)
        except ValueError:
            value = low - 1
        if not low <= value <= high:
            raise argparse.ArgumentTypeError(f"{text!r} is not a whole number from {low} to {high}")
        return value

    return number


def _seconds(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = 0.0
    if not 0 < value < math.inf:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds above 0")
    return value


def _target(text: str) -> str:
    host, colon, port = text.rpartition(":")
    if not (host and "/" not in host and colon and port.isascii() and port.isdigit() and 0 < int(port) < 65_536):
        raise argparse.ArgumentTypeError(f"{text!r} does not have the form HOST:PORT, such as 127.0.0.1:9091")
    return text


def _token(path: str) -> Token:
    """Return a function that reads the token again for each stream. Read it once now, to report an invalid file."""
    token = partial(first_token, Path(path))
    try:
        token()
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return token


def _scenarios(scenarios: Mapping[str, Scenario]) -> Iterator[str]:
    width = max(map(len, (*SCENARIOS, *TODAYS_SCENARIOS))) + 4
    for name, scenario in scenarios.items():
        yield textwrap.fill(
            scenario.description, 100, initial_indent=f"  {name}".ljust(width), subsequent_indent=" " * width
        )


def parse_options(arguments: Sequence[str] | None, name: str) -> argparse.Namespace:
    parser = _Parser(
        prog=name,
        description="Publish the events of a simulated NoriKV cluster to a daemon.",
        epilog="\n".join(
            ("Scenarios:", *_scenarios(SCENARIOS), "\nWith --as-of-today only:", *_scenarios(TODAYS_SCENARIOS))
        ),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--grpc",
        type=_target,
        default="127.0.0.1:9091",
        metavar="HOST:PORT",
        help="gRPC address of the daemon (default: %(default)s)",
    )
    parser.add_argument(
        "--nodes", type=_within(1, MAX_NODES), default=5, metavar="N", help="number of nodes (default: %(default)s)"
    )
    parser.add_argument(
        "--shards", type=_within(1, MAX_SHARDS), default=24, metavar="N", help="number of shards (default: %(default)s)"
    )
    parser.add_argument(
        "--rate",
        type=_within(MIN_RATE, MAX_RATE),
        metavar="N",
        help="events per second of the whole cluster (default: 1000; with --as-of-today 25 for three nodes, like an "
        "idle cluster. One real node under heavy writes sends 90)",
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
        "--seed", type=_within(0, 2**63), metavar="N", help="the same seed gives the same events (default: random)"
    )
    parser.add_argument("--seconds", type=_seconds, metavar="N", help="stop after N seconds (default: never)")
    parser.add_argument(
        "--token-file", type=_token, dest="token", metavar="FILE", help="authenticate with the first token in FILE"
    )
    parser.add_argument("--tls-ca", type=Path, metavar="FILE", help="PEM file with the CA of the daemon's certificate")
    parser.add_argument(
        "--tls-cert",
        type=Path,
        metavar="FILE",
        help="PEM file with a client certificate for the names of all nodes, if the daemon requires one",
    )
    parser.add_argument("--tls-key", type=Path, metavar="FILE", help="PEM file with the key of --tls-cert")
    parser.add_argument("--json", action="store_true", help="print the final event counts as one line of JSON")
    parser.add_argument(
        "--force", action="store_true", help="do not check whether the same nodes are connected, and replace them"
    )
    options = parser.parse_args(arguments)
    scenario = _scenario(parser, options.scenario, options.as_of_today)
    if options.nodes < scenario.min_nodes:
        parser.error(f"argument --nodes: {options.scenario} needs {scenario.min_nodes} or more")
    if options.rate is None:
        options.rate = max(MIN_RATE, default_rate(options.nodes)) if options.as_of_today else DEFAULT_RATE
    if (options.tls_cert or options.tls_key) and not options.tls_ca:
        parser.error("--tls-cert and --tls-key need --tls-ca")
    try:
        options.credentials = (
            tls_credentials(options.tls_ca, options.tls_cert, options.tls_key) if options.tls_ca else None
        )
    except ValueError as error:
        parser.error(str(error))
    return options


def _scenario(parser: argparse.ArgumentParser, name: str, as_of_today: bool) -> Scenario:
    if name in TODAYS_SCENARIOS and not as_of_today:
        parser.error(f"argument --scenario: {name} needs --as-of-today")
    scenarios = possible_scenarios(as_of_today)
    if name not in scenarios:
        parser.error(f"argument --scenario: {name!r} is not one of {', '.join(scenarios)}")
    return scenarios[name]


def main(
    arguments: Sequence[str] | None = None,
    name: str = "python -m vizd.sim",
    ask_elsewhere: Callable[[], dict[int, str] | None] = lambda: None,
    *,
    refuses_connected: bool = False,
) -> int:
    """Publish until a signal or ``--seconds``, print the event counts, and return the exit status.

    :param arguments: command-line arguments; ``None`` uses those of the process.
    :param name: command name for usage and error messages.
    :param ask_elsewhere: returns the names of the connected nodes by their numbers, or ``None``, if the gRPC port does
        not list them.
    :param refuses_connected: publish nothing if one of the nodes is connected. Otherwise there is only a warning,
        because released versions of ``python -m vizd.sim`` have published in this case.
    """
    options = parse_options(arguments, name)
    gc.set_threshold(*_GC_THRESHOLDS)
    seed = random.randrange(2**32) if options.seed is None else options.seed  # noqa: S311
    received: set[int] = set()
    for each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(each, lambda number, _: received.add(number))
    logging.basicConfig(format="%(message)s")
    _log.setLevel(logging.INFO)
    end_s = time.monotonic() + (options.seconds or math.inf)
    connected: dict[int, str] = {}
    unreachable: list[str] = []
    if not options.force:
        try:
            connected, end_s = _wait_for_daemon(options, ask_elsewhere, end_s, received)
        except DaemonError as why:
            unreachable.append(str(why))
    cluster = SimulatedCluster(
        options.nodes, options.shards, options.rate, seed, wall_ms(), options.scenario, options.as_of_today
    )
    if conflict := conflict_message(options.grpc, connected, cluster.names):
        if refuses_connected:
            print(f"{name}: {conflict}: use another daemon, or --force", file=sys.stderr)  # noqa: T201
            return 1
        _log.warning("warning: %s", conflict)
    runner = SimulationRunner(cluster, options.grpc, token=options.token, credentials=options.credentials)
    if not unreachable:
        runner.start()
        _sleep_until(end_s, received)
    is_connecting = not (unreachable or received or runner.accounting.last_errors)
    accounting = runner.stop(STOP_TIMEOUT_S if runner.connected_count or is_connecting else STOP_DISCONNECTED_TIMEOUT_S)
    print(json.dumps(accounting.as_dict()) if options.json else accounting.as_text())  # noqa: T201
    return _status(accounting, unreachable or accounting.last_errors, options.grpc, name)


def _wait_for_daemon(
    options: argparse.Namespace, ask_elsewhere: Callable[[], dict[int, str] | None], end_s: float, signals: set[int]
) -> tuple[dict[int, str], float]:
    """Return the nodes that are connected as soon as a daemon answers, and ``end_s`` plus the time of this answer.

    :raises DaemonError: none has answered until ``end_s`` or a signal.
    """
    logged = ""
    while True:
        began_s = time.monotonic()
        try:
            connected = request_connected_nodes(
                options.grpc,
                options.token,
                options.credentials,
                lambda: bool(signals) or time.monotonic() > end_s + STOP_TIMEOUT_S,
            )
        except NotListed as why:
            found = ask_elsewhere()
            if found is None:
                _log.warning("warning: %s: update the daemon, or give vizctl its --url", why)
            connected = found or {}
        except DaemonError as why:
            if not _sleep_until(min(end_s, began_s + RETRY_S), signals) or time.monotonic() >= end_s:
                raise
            if str(why) != logged:
                logged = str(why)
                _log.warning("waiting for a daemon at %s (%s)", options.grpc, logged)
            continue
        return connected, end_s + time.monotonic() - began_s


def _sleep_until(end_s: float, signals: set[int]) -> bool:
    """Return true at ``end_s``, or false as soon as a signal has been received."""
    while not signals and (left_s := end_s - time.monotonic()) > 0:
        time.sleep(min(left_s, _SIGNAL_POLL_S))
    return not signals


def _status(accounting: Accounting, errors: Sequence[str], target: str, name: str) -> int:
    problem = ""
    if any(node.fenced for node in accounting.nodes):
        problem = "another process publishes as these nodes"
    elif not accounting.total("streams"):
        problem = f"no daemon at {target} accepted a stream ({'; '.join(errors) or 'stopped before a stream was open'})"
    if problem:
        print(f"{name}: {problem}", file=sys.stderr)  # noqa: T201
    return 1 if problem else 0


if __name__ == "__main__":
    sys.exit(main())
