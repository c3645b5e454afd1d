"""``python -m bench.durability``: measure the cost of ``--data-dir``, and what is lost when the daemon is killed.

Print rows for ``docs/reference/performance.md``. The exit status is 1 if the log does not have each acked event
exactly once.
"""

import argparse
import sys
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from bench.durability.beside import late_with
from bench.durability.killed import Killed, kill_rounds
from bench.durability.writing import Writing, write_times
from bench.harness.machine import machine

__all__ = ["main"]

PARTS = ("writing", "beside", "killed")
WRITE_MINUTES = 1.0
MAX_ROUNDS = 3
"""Of the measurements without a SIGKILL."""


def _parsed(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.durability", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=WRITE_MINUTES, help="of the written log (%(default)s)")
    parser.add_argument("--rounds", type=int, default=100, help="number of SIGKILLs (%(default)s)")
    parser.add_argument("--seconds", type=float, default=20.0, help="duration of each lateness row (%(default)s)")
    parser.add_argument(
        "--only", nargs="+", choices=PARTS, metavar="PART", default=PARTS, help=f"run only some of {', '.join(PARTS)}"
    )
    parser.add_argument("--directory", type=Path, help="directory on the disk to measure (default: temporary files)")
    return parser.parse_args(arguments)


def _of_killed(found: Killed) -> str:
    return f"Kills with SIGKILL: {found.rounds}. Lost: {found.lost} of {found.acked:,}. Duplicated: {found.twice}."


def _of_writing(found: Writing) -> Iterator[str]:
    memory_us, disk_us = median(found.memory_us), median(found.disk_us)
    p50_ms, p99_ms = found.commit_p50_p99_ms
    yield f"| CPU time to store a window of 500 events | {memory_us:,.0f} us | {disk_us:,.0f} us |"
    yield f"| duration of a commit, p50 | | {p50_ms:.1f} ms |"
    yield f"| duration of a commit, p99 | | {p99_ms:.1f} ms |"


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the measurements and return the exit status."""
    options = _parsed(arguments)

    def tell(text: str) -> None:
        print(text, file=sys.stderr, flush=True)

    print(f"{datetime.now(UTC).date().isoformat()}, {machine()}", flush=True)
    print("| measurement | in memory | on disk |", flush=True)
    status, rounds = 0, min(MAX_ROUNDS, options.rounds)
    with TemporaryDirectory(prefix="vizd-durability-", dir=options.directory) as place:
        directory = Path(place)
        if "writing" in options.only:
            _print(_of_writing(write_times(options.minutes, rounds, directory)))
        if "beside" in options.only:
            _print(late_with(options.seconds, directory))
        if "killed" in options.only:
            killed = kill_rounds(options.rounds, directory, tell)
            print(_of_killed(killed), flush=True)
            status = int(killed.lost > 0 or killed.twice > 0)
    return status


def _print(rows: Iterator[str]) -> None:
    for row in rows:
        print(row, flush=True)


if __name__ == "__main__":
    sys.exit(main())
