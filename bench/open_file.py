"""Measure how long ``vizctl open`` takes for a file with a million events, and how long a daemon is blocked by files.

    python -m bench.open_file [--events 1000000] [--rates 300,10000] [--rounds 3] [--fallbacks]

The time is from the start of the process until it has answered the first requests of the page. The reference is the
time in which this process decodes all events of the file. The exit status is 1 if a complete file takes too long.
"""

import argparse
import gc
import io
import json
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Coroutine
from functools import partial
from itertools import pairwise
from pathlib import Path
from statistics import median
from typing import Any

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock

from bench.harness.daemon import rss_bytes
from bench.harness.logged import Filler
from tests.support.processes.vizctl import VIZCTL
from tests.support.web.served_log import serve_log, without_folds
from vizd.daemon.opened_file import open_file
from vizd.eventlog.memory import MemoryLog
from vizd.folds import Folds, Settings
from vizd.incident_file.reader import IncidentReader
from vizd.web.admission import Admission
from vizd.web.file_export import write_file

LIMIT_S = 5.0
DAY_MS = 86_400_000
MIB = 1 << 20
FIRST_REQUESTS = ("", "api/incidents", "api/cluster", "api/state", "api/coverage", "api/timeline")


def longest_slice_ms(work: Callable[[Callable[[], Any]], Coroutine[Any, Any, Any]], clock: Clock) -> float:
    """Run work that awaits its argument between slices. Return the CPU time of the longest slice."""
    gc.freeze()  # Otherwise a collection would include the objects of the simulation.
    times_s = [time.process_time()]

    async def wait() -> None:
        times_s.append(time.process_time())

    errors: list[Any] = []
    ensureDeferred(work(wait)).addErrback(errors.append)
    clock.advance(0)  # An export waits for its turn to compute an earlier state.
    for each in errors:
        each.raiseException()
    return 1_000 * max(after - before for before, after in pairwise([*times_s, time.process_time()]))


def make_file(events: int, rate: int) -> tuple[bytes, float]:
    """Return a file with this many events, and the longest slice of its export in ms."""
    folds = Folds(Settings(DAY_MS))
    log = MemoryLog("bench", DAY_MS, 1 << 40, keyframe=folds.state_pieces)
    folds.subscribe_to(log)
    filler, minutes = Filler(log, rate, minute_s=20), 0.0
    while log.head.total_events < events:
        minutes += 1 / 60
        filler.fill(minutes)
    file, served = io.BytesIO(), serve_log(log, folds)
    slice_ms = longest_slice_ms(lambda wait: write_file(served.parts, file, None, None, wait), served.clock)
    return file.getvalue(), slice_ms


def open_once(path: Path) -> tuple[float, int, int]:
    """Return the seconds until the page has its data, the events in the file, and the memory of the process."""
    began_s = time.perf_counter()
    command = [VIZCTL, "open", "--no-browser", "--json", str(path)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        try:
            assert process.stdout is not None
            said = json.loads(process.stdout.readline())
            for each in FIRST_REQUESTS:
                with urllib.request.urlopen(said["url"] + each) as answer:
                    answer.read()
            return time.perf_counter() - began_s, said["events"], rss_bytes(process.pid)
        finally:
            process.terminate()


def measure(name: str, content: bytes, rounds: int) -> float:
    """Print the results for one file, and return its median time."""
    began_s = time.perf_counter()
    for _ in IncidentReader(io.BytesIO(content)).items():
        pass
    reference_s = time.perf_counter() - began_s
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "incident.vizd"
        path.write_bytes(content)
        results = [open_once(path) for _ in range(rounds)]
    took_s, (_, events, memory) = median(each[0] for each in results), results[-1]
    print(
        f"{name}: {events:,} events, {len(content) / MIB:.1f} MiB; opens in {took_s:.2f} s,"
        f" {took_s / reference_s:.2f} times the reference; {memory / MIB:.0f} MiB of memory",
        flush=True,
    )
    return took_s


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.open_file", description=__doc__.partition("\n")[0])
    parser.add_argument("--events", type=int, default=1_000_000)
    parser.add_argument("--rates", default="300,10000", help="events per second, with commas")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--fallbacks", action="store_true", help="also a file without its end, and one without folds")
    options = parser.parse_args()
    times_s, admission = [], Admission()
    for rate in map(int, options.rates.split(",")):
        content, export_ms = make_file(options.events, rate)
        times_s.append(measure(f"{rate:,} events/s", content, options.rounds))
        for _ in range(2):  # The first time includes the files of the page, which a daemon has made at its start.
            clock = Clock()
            load_ms = longest_slice_ms(partial(open_file, io.BytesIO(content), admission, clock), clock)
        print(f"  longest slice in a daemon: {export_ms:.0f} ms to write it, {load_ms:.0f} ms to open it", flush=True)
        if options.fallbacks:
            measure("  without its end", content[: len(content) * 99 // 100], 1)
            measure("  without folds", without_folds(content), 1)
    return int(max(times_s) > LIMIT_S)


if __name__ == "__main__":
    sys.exit(main())
