"""``python -m bench``: compare the daemon with reference servers that do the same work in the same run.

Print each row of the table when it is measured, and update the manual and the README. ``--guard`` compares some
ratios with limits, and ``--durations`` the durations of steps in tests. They write nothing, and exit with status 1 if a
limit is exceeded.
"""

import argparse
import sys
import time
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path

from bench.harness.machine import machine, versions
from bench.speed import guard, record
from bench.speed.document import results_text, with_figures, with_generated
from bench.speed.durations import check_durations
from bench.speed.measurements import MEASUREMENTS, Extent
from bench.speed.parsers import check_parsers
from bench.speed.plot import draw_curve
from bench.speed.record import Measured

__all__ = ["main"]

_BENCH = Path(__file__).parent
_DOCS = _BENCH.parent / "docs"


def _parsed(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--guard", action="store_true", help="compare some ratios with their limits")
    parser.add_argument("--durations", action="store_true", help="compare steps of the tests with their time limits")
    parser.add_argument(
        "--only", nargs="+", choices=MEASUREMENTS, metavar="NAME", default=list(MEASUREMENTS),
        help=f"run only some of {', '.join(MEASUREMENTS)}, and keep the other results",
    )  # fmt: skip
    parser.add_argument("--rounds", type=int, default=3, help="number of rounds; results are medians (%(default)s)")
    parser.add_argument("--seconds", type=float, default=4.0, help="duration of a single measurement (%(default)s)")
    parser.add_argument("--no-peers", action="store_true", help="do not measure websockets, ws, picows and Centrifugo")
    parser.add_argument("--day-directory", type=Path, metavar="PATH", help="keep the day of history here, and reuse it")
    parser.add_argument("--dry", action="store_true", help="do not write the results")
    return parser.parse_args(arguments)


def _measured(name: str, extent: Extent, run: str) -> Measured:
    began_s = time.monotonic()
    today = datetime.now(UTC).date().isoformat()
    found = Measured(today, machine(), versions(), 0, rounds=extent.rounds, run=run)
    for row in MEASUREMENTS[name](extent, lambda text: print(text, file=sys.stderr, flush=True)):
        found.rows.append(row)
        print(row, flush=True)
    found.seconds = time.monotonic() - began_s
    return found


def _write(measured: dict[str, Measured]) -> None:
    path = _BENCH / "measured.json"
    known = record.read(path) | measured
    known = {name: known[name] for name in MEASUREMENTS if name in known and known[name].rows}
    record.write(path, known)
    page = _DOCS / "reference" / "performance.md"
    page.write_text(with_generated(page.read_text(), results_text(known)))
    readme = _BENCH.parent / "README.md"
    readme.write_text(with_figures(readme.read_text(), known))
    if "flood-curve" in known:
        (_DOCS / "pictures" / "accepted-events.svg").write_text(draw_curve(known["flood-curve"].rows[0].points))


def _checked(options: argparse.Namespace) -> Iterator[tuple[str, bool]]:
    if options.guard:
        yield from ((guard.line(row, is_kept), is_kept) for row, is_kept in guard.guard())
        yield from check_parsers()
    if options.durations:
        yield from check_durations()


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the measurements and return the exit status."""
    options = _parsed(arguments)
    if options.guard or options.durations:
        kept = []
        for line, is_kept in _checked(options):
            kept.append(is_kept)
            print(line, flush=True)
        return 0 if all(kept) else 1
    extent = Extent(options.rounds, options.seconds, not options.no_peers, options.day_directory)
    run = datetime.now(UTC).isoformat(timespec="seconds")
    measured = {}
    for name in options.only:
        measured[name] = _measured(name, extent, run)
        if not options.dry:
            _write({name: measured[name]})
    return 0


if __name__ == "__main__":
    sys.exit(main())
