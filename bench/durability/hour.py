"""Measures how long a daemon with an hour of history on disk needs to start and to answer queries."""

import http.client
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from twisted.internet.task import Clock

from bench.durability.writing import RATE, Inline, size_bytes
from bench.harness.daemon import Daemon
from bench.harness.fresh import in_fresh_process
from bench.harness.logged import Filler
from vizd.eventlog.disk.log import DiskLog
from vizd.folds import PART_RETENTION_MS, Folds

__all__ = ["Hour", "hour"]

MAX_AGE_MS = 24 * 3_600_000
"""The longest possible retention, because the hour is not recent when it is read."""
MAX_MB = 100_000
ANSWER_TIMEOUT_S = 300.0
QUERIES = {
    "nothing matches": "/api/history?nodes=4000000",
    "one type (Raft)": "/api/history?types=raft",
    "state now": "/api/state",
}
MIB = 1 << 20


@dataclass(slots=True)
class Hour:
    """The results.

    :ivar start_s: time until a daemon with the whole history is ready.
    :ivar empty_start_s: the same with an empty directory.
    :ivar query_s: durations of each query, by name.
    :ivar answer_bytes: size of the answer, by name.
    """

    minutes: float
    events: int = 0
    size_bytes: int = 0
    start_s: list[float] = field(default_factory=list)
    empty_start_s: list[float] = field(default_factory=list)
    query_s: dict[str, list[float]] = field(default_factory=dict)
    answer_bytes: dict[str, int] = field(default_factory=dict)


def hour(minutes: float, starts: int, directory: Path, tell: Callable[[str], None]) -> Hour:
    """Write ``minutes`` of history to a directory, and query this number of daemons that start with it in turn."""
    found = Hour(minutes)
    data = directory / "data"
    begin_ms = time.time_ns() // 1_000_000 - int(minutes * 60_000)
    began_s = time.monotonic()
    found.events = in_fresh_process(_fill, minutes, data, begin_ms)
    found.size_bytes = size_bytes(data)
    tell(f"  {found.events:,} events use {found.size_bytes / MIB:,.0f} MiB, made in {time.monotonic() - began_s:.0f} s")
    for number in range(starts):
        with _started(directory, directory / f"empty-{number}", found.empty_start_s):
            pass
        with _started(directory, data, found.start_s) as daemon:
            instants = {
                f"state at {share:.0%}": f"/api/state?at={begin_ms + int(minutes * 60_000 * share)}"
                for share in (0.1, 0.5, 0.9)
            }
            everything = {"everything": "/api/history"} if number == 0 else {}
            for name, path in {**QUERIES, **instants, **everything}.items():
                answered_s, found.answer_bytes[name] = _ask(daemon, path)
                found.query_s.setdefault(name, []).append(answered_s)
        tell(f"  start {found.start_s[-1]:.2f} s, empty {found.empty_start_s[-1]:.2f} s")
    for name, times in found.query_s.items():
        tell(f"  {name}: {median(times):.3f} s, {found.answer_bytes[name]:,} bytes")
    return found


def _fill(minutes: float, data: Path, begin_ms: int) -> int:
    """Append events as a daemon does, with folds and keyframes, on a simulated clock. Return the number of events."""
    folds = Folds(MAX_AGE_MS)
    log = DiskLog(data, "bench", MAX_AGE_MS, MAX_MB * MIB, Clock(), folds.keyframe_parts, PART_RETENTION_MS)
    folds.subscribe_to(log)
    log._start(Inline(), [Inline()])
    log._log_writer._connection.execute("PRAGMA synchronous = OFF")  # Faster, and this data may be lost.
    Filler(log, RATE, begin_ms, min(60, minutes * 60)).fill(minutes)
    log._log_writer.close()
    return log.head.total_events


@contextmanager
def _started(directory: Path, data: Path, took_s: list[float]) -> Iterator[Daemon]:
    began_s = time.monotonic()
    daemon = Daemon(directory, f"--data-dir={data}", f"--buffer-mb={MAX_MB}", "--buffer-minutes=1440")
    try:
        daemon.get("/ready")
        took_s.append(time.monotonic() - began_s)
        yield daemon
    finally:
        daemon.kill()


def _ask(daemon: Daemon, path: str) -> tuple[float, int]:
    """Send a request and return the duration in seconds and the size in bytes."""
    began_s = time.monotonic()
    connection = http.client.HTTPConnection("127.0.0.1", daemon.http_port, timeout=ANSWER_TIMEOUT_S)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        taken = 0
        while piece := answer.read(MIB):
            taken += len(piece)
    finally:
        connection.close()
    if answer.status != 200:
        raise RuntimeError(f"GET {path}: {answer.status}")
    return time.monotonic() - began_s, taken
