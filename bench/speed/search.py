"""Measures searches among two million events of the real mix, against a read of all of them from the same daemon.

The daemon on disk has just been started on its directory, so it has had to learn the kinds of its blocks again.
"""

import json
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from urllib.request import urlopen

from bench.harness.daemon import Daemon
from bench.harness.figures import MIB
from bench.harness.fresh import in_fresh_process
from bench.harness.logged import Filler
from bench.speed.day_directory import append_minutes
from bench.speed.servers import daemon, with_filled_log
from bench.speed.table import Row
from vizd.eventlog.memory import MemoryLog
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["fill", "measure"]

RATE = 10_000
SECONDS = 200
STALL = VizEvent(owner_shard=7, lsm={"node": 1, "l0_stall": {"file_count": 13, "threshold": 12}})
"""The only event of its kind, at the start of the log."""
SEARCHES = {"last": ("last=200", 200), "stall": ("last=1&types=Lsm.L0Stall", 1)}
"""The query of each row, and how many events it has to find at least."""


def measure(rounds: int, tell: Callable[[str], None]) -> Iterator[Row]:
    """Yield the rows of the table."""
    with TemporaryDirectory(prefix="vizd-search-") as name:
        work = Path(name)
        with daemon(work, before=with_filled_log(fill)) as running:
            yield from _rows(running, "memory", rounds, tell)
        in_fresh_process(_write_directory, work / "data")
        with daemon(work, f"--data-dir={work / 'data'}", "--keep-incidents-days=0") as running:
            yield from _rows(running, "disk", rounds, tell)


def fill(log: MemoryLog) -> MemoryLog:
    """Append the events. This runs in the daemon's process."""
    Filler(log, RATE, _begin_ms(), minute_s=10, is_real_mix=True, first_event=STALL).fill(SECONDS / 60)
    return log


def _write_directory(directory: Path) -> None:
    append_minutes(directory, _begin_ms(), SECONDS / 60, RATE, first_event=STALL)


def _begin_ms() -> int:
    return time.time_ns() // 1_000_000 - SECONDS * 1_000


def _rows(running: Daemon, place: str, rounds: int, tell: Callable[[str], None]) -> Iterator[Row]:
    full_s = []
    searches_s: dict[str, list[float]] = {key: [] for key in SEARCHES}
    for number in range(rounds):
        full_s.append(_full_read_s(running))
        for key, (query, least_events) in SEARCHES.items():
            began_s = time.perf_counter()
            body = running.get(f"/api/history?{query}")
            searches_s[key].append(time.perf_counter() - began_s)
            if json.loads(body)["total_events"] < least_events:
                raise RuntimeError(f"{query} has found fewer than {least_events} events")
        last_ms = ", ".join(f"{key} {times[-1] * 1_000:.1f} ms" for key, times in searches_s.items())
        tell(f"  {place}, round {number + 1}: everything {full_s[-1]:.2f} s, {last_ms}")
    reference_s = median(full_s)
    for key, times in searches_s.items():
        search_s = median(times)
        measured, reference = f"{search_s * 1_000:.1f} ms", f"{reference_s * 1_000:.0f} ms"
        yield Row(f"search-{key}-{place}", measured, reference, search_s / reference_s)


def _full_read_s(running: Daemon) -> float:
    """Return the seconds for all events. The client keeps none, so that its own work counts little."""
    began_s = time.perf_counter()
    with urlopen(f"http://127.0.0.1:{running.http_port}/api/history") as answer:
        while answer.read(MIB):
            pass
    return time.perf_counter() - began_s
