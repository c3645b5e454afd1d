"""Measure the CPU time in which ``vizctl`` converts, queries and prints a file with a million events.

    python -m bench.workbench [--events 1000000] [--rounds 3] [--tenfold]

The reference for Parquet is a process in which DuckDB converts the same events from JSON lines, without flattening
them. That for CSV is ``history --json``. A query without ``events`` is compared with ``check``, and all rows of
``events`` with their count. The exit status is 1 if a limit is exceeded.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from statistics import median
from typing import NamedTuple

from bench.open_file import make_file
from tests.support.processes.vizctl import VIZCTL
from vizd.daemon.loaded_file import load_path

RATE = 10_000
MAX_PARQUET_RATIO = 3.0
MAX_CSV_RATIO = 2.7
"""Half of the ratio of release 3.1.0."""
MAX_ALL_ROWS_RATIO = 3.0
MAX_TENFOLD_RATIO = 12.0
MAX_MEMORY_MIB = 1_024
REFERENCE = "import duckdb, sys; duckdb.read_json(sys.argv[1]).write_parquet(sys.argv[2])"


class Cost(NamedTuple):
    cpu_s: float
    memory_mib: float


def cost_of(folder: Path, *command: str | Path) -> Cost:
    """Run a program, and return its CPU time and its largest memory."""
    # As in an installation, modules are compiled only once.
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(folder / "compiled")}
    process = subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    with process.stderr:
        messages = process.stderr.read().decode()
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    # The simulated run need not pass ``check``.
    assert process.returncode == 0 or ("check" in command and not messages), (command, messages)
    return Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1_024)


def write_files(events: int, path: Path, lines_path: Path | None) -> None:
    """Write an incident file, and its events as JSON lines."""
    path.write_bytes(make_file(events, RATE)[0])
    if lines_path is not None:
        log = load_path(str(path)).log
        with lines_path.open("wb") as lines:
            for window in log.windows(log.oldest, log.head):
                lines.writelines(event + b"\n" for event in window.fragments)


def report(subject: str, value: float, limit: float) -> bool:
    """Print a result, and return whether it is within its limit."""
    print(f"{subject}: {value:,.2f}; at most {limit:,g}", flush=True)
    return value <= limit


def measure(folder: Path, events: int, rounds: int, *, has_tenfold: bool) -> bool:
    """Print the results, and return whether all are within their limits."""
    run, large_run, lines, target = (folder / name for name in ("run.vizd", "large.vizd", "run.ndjson", "run.parquet"))
    # In another process, because the largest memory of a child includes that of its parent at the fork.
    with ProcessPoolExecutor(1) as pool:
        pool.submit(write_files, events, run, lines).result()
        if has_tenfold:
            pool.submit(write_files, 10 * events, large_run, None).result()
    commands: dict[str, tuple[str | Path, ...]] = {
        "reference": (sys.executable, "-c", REFERENCE, lines, target),
        "parquet": (VIZCTL, "export", "--force", target, "--file", run),
        "json": (VIZCTL, "history", "--json", "--file", run),
        "csv": (VIZCTL, "history", "--csv", "--file", run),
        "check": (VIZCTL, "check", "--file", run),
        "incidents": (VIZCTL, "sql", "--file", run, "FROM incidents"),
        "count": (VIZCTL, "sql", "--file", run, "SELECT count(*) FROM events"),
        "rows as CSV": (VIZCTL, "sql", "--csv", "--file", run, "FROM events"),
        "rows as JSON": (VIZCTL, "sql", "--json", "--file", run, "FROM events"),
    }
    # This compiles the modules.
    cost_of(folder, *commands["parquet"])
    cost_of(folder, *commands["csv"], "--last", "1")
    cost_of(folder, *commands["check"])
    cost_of(folder, *commands["incidents"])
    cost_of(folder, sys.executable, "-c", "import duckdb")
    costs = [{name: cost_of(folder, *command) for name, command in commands.items()} for _ in range(rounds)]
    cpu_s = {name: median(each[name].cpu_s for each in costs) for name in commands}
    print("CPU time: " + ", ".join(f"{name} {seconds:.1f} s" for name, seconds in cpu_s.items()), flush=True)
    results = [
        report("Parquet, times the reference", cpu_s["parquet"] / cpu_s["reference"], MAX_PARQUET_RATIO),
        report("CSV, times JSON", cpu_s["csv"] / cpu_s["json"], MAX_CSV_RATIO),
        report("a query without events, times check", cpu_s["incidents"] / cpu_s["check"], 1),
    ]
    for name in ("rows as CSV", "rows as JSON"):
        results += [
            report(f"all {name}, times a count", cpu_s[name] / cpu_s["count"], MAX_ALL_ROWS_RATIO),
            report(f"all {name}, MiB of memory", max(each[name].memory_mib for each in costs), MAX_MEMORY_MIB),
        ]
    if has_tenfold:
        large = cost_of(folder, VIZCTL, "export", "--force", target, "--file", large_run)
        results += [
            report("ten times the events, times the CPU time", large.cpu_s / cpu_s["parquet"], MAX_TENFOLD_RATIO),
            report("ten times the events, MiB of memory", large.memory_mib, MAX_MEMORY_MIB),
        ]
    return all(results)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.workbench", description=__doc__.partition("\n")[0])
    parser.add_argument("--events", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--tenfold", action="store_true", help="also convert ten times as many events")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        return int(not measure(Path(folder), options.events, options.rounds, has_tenfold=options.tenfold))


if __name__ == "__main__":
    sys.exit(main())
