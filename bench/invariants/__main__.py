"""``python -m bench.invariants``: check that every client receives the whole log, in order, each event once.

Publishers are killed. Clients stall, read slowly, pause, change their filters and lose their connections. Everything
that they receive is recorded and checked. The report ends with ``0 violations`` or with a list of violations, and the
exit status is then 1.
"""

import argparse
import json
import sys
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.invariants.events import MAX_NODES
from bench.invariants.faults import FAULTS
from bench.invariants.report import as_dict, as_text
from bench.invariants.run import Options, run
from bench.invariants.shared import SHARED_FAULTS

__all__ = ["main"]

MIN_SECONDS = 3.0


def _parsed(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.invariants", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=1.0, help="how long the publishers run (%(default)s)")
    parser.add_argument("--seconds", type=float, help="the same, for short runs")
    parser.add_argument("--clients", type=int, default=20, help="number of clients, at least 2 (%(default)s)")
    parser.add_argument("--rate", type=int, default=2_000, help="events per second of all publishers (%(default)s)")
    parser.add_argument("--nodes", type=int, default=4, help=f"number of publishers, at most {MAX_NODES} (%(default)s)")
    parser.add_argument("--seed", type=int, default=1, help="seed of all random choices (%(default)s)")
    parser.add_argument("--repeat", type=int, default=1, help="number of runs, each with the next seed (%(default)s)")
    parser.add_argument("--buffer-mb", type=int, default=16, help="--buffer-mb of the daemon (%(default)s)")
    parser.add_argument(
        "--retention-s", type=float, default=0.0,
        help="limit the daemon's log to less than its options permit, so that short runs trim it, too",
    )  # fmt: skip
    parser.add_argument(
        "--max-events", type=int, default=500, help="events per second of a client with a filter (%(default)s)"
    )
    parser.add_argument(
        "--fault",
        choices=sorted((*FAULTS, *SHARED_FAULTS)),
        help="inject a fault. killed, slow, full: history is on disk, and the daemon is killed, or its disk is slow or"
        " full. daemons, redis, links: two daemons share a log, and they, Redis or their connections to it fail",
    )
    parser.add_argument("--steady", action="store_true", help="inject no fault, and check that the rate is kept")
    parser.add_argument("--no-budgets", action="store_true", help="leave out the nine further clients with a budget")
    parser.add_argument(
        "--forked", action="store_true", help="fork the daemons from one process: they start sooner, but are larger"
    )
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep transcripts and the daemon's log in DIR/seed-N")
    parser.add_argument("--json", action="store_true", help="print each report as one line of JSON")
    options = parser.parse_args(arguments)
    options.seconds = options.seconds or options.minutes * 60
    if options.clients < 2 or options.seconds < MIN_SECONDS or not 0 < options.nodes <= MAX_NODES:
        parser.error(f"at least 2 clients, {MIN_SECONDS:g} seconds and 1 node are needed")
    if options.steady and (options.fault or options.retention_s):
        parser.error("--steady excludes --fault and --retention-s")
    return options


def main(arguments: Sequence[str] | None = None, *, has_time_limit: bool = True) -> int:
    """Run the test and return the exit status.

    :param arguments: command-line arguments; ``None`` uses those of the process.
    :param has_time_limit: see ``Options``. Tests switch it off, because they must pass on a busy machine.
    """
    parsed = _parsed(arguments)
    status = 0
    for seed in range(parsed.seed, parsed.seed + parsed.repeat):
        options = Options(
            seconds=parsed.seconds, clients=parsed.clients, rate=parsed.rate, nodes=parsed.nodes, seed=seed,
            buffer_mb=parsed.buffer_mb, retention_s=parsed.retention_s, max_events_per_s=parsed.max_events,
            fault=parsed.fault, forked=parsed.forked, steady=parsed.steady,
            budgets=not parsed.no_budgets and not parsed.steady, has_time_limit=has_time_limit,
        )  # fmt: skip
        with _place(parsed.keep, seed) as directory:
            ran = run(options, Path(directory))
        print(json.dumps(as_dict(ran)) if parsed.json else as_text(ran), flush=True)
        status |= bool(ran.violations)
    return status


def _place(keep: Path | None, seed: int) -> TemporaryDirectory[str] | nullcontext[str]:
    if keep is None:
        return TemporaryDirectory(prefix="vizd-invariants-")
    directory = keep / f"seed-{seed}"
    directory.mkdir(parents=True, exist_ok=True)
    return nullcontext(str(directory.resolve()))


if __name__ == "__main__":
    sys.exit(main())
