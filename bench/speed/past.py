"""Measures the effect of a client that reads an hour of history on the daemon's memory and on live clients.

The daemon starts with an hour of history, which its own process creates with a simulated clock. Then a cluster
publishes, and live clients are measured alternately without and with a client that reads all of ``/api/history``.
"""

import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from bench.harness.cores import CLIENTS, on
from bench.harness.daemon import Daemon, rss_bytes, rss_peak_bytes
from bench.harness.figures import MIB, spread
from bench.harness.logged import Filler
from bench.speed.crowd import Crowd
from bench.speed.publisher import Publisher
from bench.speed.servers import daemon, with_filled_log
from bench.speed.table import Row
from vizd.eventlog.memory import MemoryLog

__all__ = ["Beside", "measure", "put_an_hour_into", "rows"]

MINUTES = 60
PAST_RATE = 1_000
LIVE_RATE = 2_000
"""Events per second."""
LIVE_CLIENTS = 10
LIVE_QUERY = "json=true&state=false&max_lag_ms=0"
SECONDS = 8.0
SETTLE_S = 2.0
ADDED_MIB = 64
"""The permitted increase."""
_READ_FOR_EVER = """
import sys, time, urllib.request
while True:
    began_s, size = time.monotonic(), 0
    with urllib.request.urlopen(sys.argv[1]) as answer:
        while piece := answer.read(1 << 20):
            size += len(piece)
    print(time.monotonic() - began_s, size, flush=True)
"""


@dataclass(slots=True)
class Beside:
    """The results by round.

    :ivar added_bytes: the daemon's peak memory during the read, minus its memory before.
    :ivar idle_ms: p99 lateness of live frames without a read.
    :ivar beside_ms: the same during continuous reads.
    :ivar reads: duration in seconds and size in bytes of each answer.
    :ivar events: number of events in the log.
    """

    events: int
    added_bytes: list[int] = field(default_factory=list)
    idle_ms: list[float] = field(default_factory=list)
    beside_ms: list[float] = field(default_factory=list)
    reads: list[tuple[float, int]] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        """The ratio of the medians of the lateness."""
        return median(self.beside_ms) / median(self.idle_ms)


def put_an_hour_into(log: MemoryLog) -> MemoryLog:
    """Append the events of the last hour. This runs in the daemon's process."""
    Filler(log, PAST_RATE, time.time_ns() // 1_000_000 - MINUTES * 60_000).fill(MINUTES)
    return log


def measure(rounds: int, tell: Callable[[str], None]) -> Beside:
    """Run the measurement described by the module."""
    before = with_filled_log(put_an_hour_into)
    with (
        Crowd() as crowd,
        TemporaryDirectory(prefix="vizd-past-") as directory,
        daemon(Path(directory), "--buffer-mb=4096", "--buffer-minutes=120", before=before) as running,
        Publisher(running.grpc_port) as publisher,
    ):
        found = Beside(running.stats()["buffer_events"])
        publisher.publish(LIVE_RATE)
        crowd.connect(running.http_port, [LIVE_QUERY] * LIVE_CLIENTS)
        time.sleep(SETTLE_S)
        for number in range(rounds):
            found.idle_ms.append(_p99_ms(crowd))
            _beside_a_reader(running, crowd, found)
            tell(
                f"  round {number + 1}: p99 {found.idle_ms[-1]:.1f} ms idle, {found.beside_ms[-1]:.1f} during"
                f" reads; {found.added_bytes[-1] / MIB:+.1f} MiB; {len(found.reads)} answers so far"
            )
    return found


def _p99_ms(crowd: Crowd) -> float:
    counts = crowd.over(SECONDS)
    late = spread(counts.late_ms)
    if late is None or counts.gaps or counts.closed:
        raise RuntimeError(f"live clients: {counts.gaps} gaps, {counts.closed} closed, {len(counts.late_ms)} frames")
    return late.p99


def _beside_a_reader(running: Daemon, crowd: Crowd, found: Beside) -> None:
    # Reset the kernel's record of the peak memory.
    Path(f"/proc/{running.pid}/clear_refs").write_text("5")
    before_bytes = rss_bytes(running.pid)
    command = [sys.executable, "-c", _READ_FOR_EVER, f"http://127.0.0.1:{running.http_port}/api/history"]
    with on(CLIENTS):
        reader = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    try:
        found.beside_ms.append(_p99_ms(crowd))
        found.added_bytes.append(rss_peak_bytes(running.pid) - before_bytes)
    finally:
        reader.kill()
        said, _ = reader.communicate()
    for line in said.splitlines():
        seconds, size = line.split()
        found.reads.append((float(seconds), int(size)))


def rows(found: Beside) -> list[Row]:
    """Return the rows of the table."""
    added = median(found.added_bytes) / MIB
    note = f"{found.events:,} events"
    if found.reads:
        seconds = median(each for each, _ in found.reads)
        note += f", {found.reads[0][1] / MIB:,.0f} MiB of JSON in {seconds:.1f} s"
    idle, beside = f"{median(found.idle_ms):.1f} ms", f"{median(found.beside_ms):.1f} ms"
    return [
        Row("past-memory", f"{added:+.1f} MiB", f"{ADDED_MIB} MiB", added / ADDED_MIB, note),
        Row("past-lateness", beside, idle, found.ratio, f"{LIVE_CLIENTS} live clients without a filter"),
    ]
