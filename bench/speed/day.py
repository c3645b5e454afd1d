"""Measures a daemon with a day of history on disk: its start, the first data of the page, and earlier states.

The reference is a daemon with a few minutes of the same events. Each round uses a copy of the directory, because a
daemon changes it. So the files are in the cache of the system.
"""

import os
import shutil
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from bench.durability.writing import size_bytes
from bench.harness.daemon import rss_bytes
from bench.harness.fresh import in_fresh_process
from bench.speed.day_directory import DAY_MS, MAX_MB, REAL_MINUTES, write_directory
from bench.speed.servers import daemon
from bench.speed.table import Row
from tests.support.page.chromium import open_page

__all__ = ["measure"]

DAY_MINUTES = DAY_MS // 60_000
SHORT_MINUTES = REAL_MINUTES + 1
START_S, PAGE_S, STATE_S = 3.0, 1.0, 0.5
"""The targets."""
INSTANTS = 8
"""How many are spread over the whole log; as many again are spread over its last two minutes."""
MIB = 1 << 20


@dataclass(frozen=True, slots=True)
class Times:
    """The results of one daemon. :ivar state_s: the longest of all instants."""

    start_s: float
    page_s: float
    state_s: float
    rss_bytes: int


def measure(rounds: int, kept: Path | None, tell: Callable[[str], None]) -> Iterator[Row]:
    """Yield the rows of the table.

    :param kept: a directory in which the day is kept for the runs of the next hour.
    """
    with TemporaryDirectory(prefix="vizd-day-") as name:
        work = Path(name)
        day, short = kept or work / "day", work / "short"
        ends_ms = _written(day, DAY_MINUTES), _written(short, SHORT_MINUTES)
        found = []
        for number in range(rounds):
            found.append((_times(day, ends_ms[0], DAY_MINUTES, work), _times(short, ends_ms[1], SHORT_MINUTES, work)))
            tell(f"  round {number + 1}: {found[-1]}")
        memory = median(each.rss_bytes for each, _ in found)
        note = f"{size_bytes(day) / MIB:,.0f} MiB on disk, {memory / MIB:.0f} MiB of memory"
    for field, limit_s in (("start", START_S), ("page", PAGE_S), ("state", STATE_S)):
        ours, theirs = (median(getattr(each, f"{field}_s") for each in side) for side in zip(*found, strict=True))
        yield Row(f"day-{field}", f"{ours:.2f} s", f"{theirs:.2f} s", ours / theirs, note, score=ours / limit_s)
        note = ""


def _written(directory: Path, minutes: int) -> int:
    """Write the directory unless it exists. Return the end of its log, in milliseconds since the Unix epoch."""
    end = directory / "end_ms"
    if not end.exists():
        end_ms = time.time_ns() // 1_000_000
        in_fresh_process(write_directory, directory, end_ms - minutes * 60_000, minutes)
        end.write_text(str(end_ms))
    return int(end.read_text())


def _times(directory: Path, end_ms: int, minutes: int, work: Path) -> Times:
    data = shutil.copytree(directory, work / "copy")
    os.sync()  # Otherwise the first commit would wait for the whole copy.
    began_s = time.monotonic()
    with daemon(work, f"--data-dir={data}", f"--buffer-mb={MAX_MB}", f"--buffer-minutes={DAY_MINUTES}") as running:
        running.get("/ready")
        start_s = time.monotonic() - began_s
        page = open_page(f"http://127.0.0.1:{running.http_port}/")
        try:
            page_s = page.first_data_ms() / 1_000
        finally:
            page.close()
        state_s = 0.0
        for span_ms in (minutes * 57_000, 120_000):  # The oldest part of the day has expired by now.
            for number in range(INSTANTS):
                began_s = time.monotonic()
                running.get(f"/api/state?at={end_ms - span_ms * (2 * number + 1) // (2 * INSTANTS + 1)}")
                state_s = max(state_s, time.monotonic() - began_s)
        times = Times(start_s, page_s, state_s, rss_bytes(running.pid))
    shutil.rmtree(data)
    return times
