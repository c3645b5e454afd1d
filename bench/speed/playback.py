"""Measures the CPU time of playback from a data directory with 1,024 shards and 10,000 events/s.

The reference decompresses the JSON of all events, and searches it for one shard. The time of a history is proportional
to its length, so the log is much shorter than an hour.
"""

import time
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from bench.harness.daemon import Daemon, cpu_s
from bench.harness.figures import MIB
from bench.harness.fresh import in_fresh_process
from bench.speed.day_directory import append_minutes
from bench.speed.servers import daemon
from bench.speed.table import Row
from vizd.eventlog.zstd import compress, decompress

__all__ = ["measure"]

RATE = 10_000
SECONDS = 90
SHARDS = (7, 500, 1_000)
INSTANTS = 8


def measure(rounds: int, tell: Callable[[str], None]) -> Iterator[Row]:
    """Yield the rows of the table."""
    with TemporaryDirectory(prefix="vizd-playback-") as name:
        data = Path(name) / "data"
        # The daemon compresses all windows of this age as soon as it has started.
        begin_ms = time.time_ns() // 1_000_000 - 2 * SECONDS * 1_000
        in_fresh_process(append_minutes, data, begin_ms, SECONDS / 60, RATE)
        found = []
        with daemon(Path(name), f"--data-dir={data}", "--keep-incidents-days=0") as running:
            for number in range(rounds):
                found.append(_round(running, begin_ms))
                tell(f"  round {number + 1}: {found[-1]}")
    reference_s = median(times["reference"] for times in found)
    for key in ("shard", "all", "state"):
        used_s = median(times[key] for times in found)
        yield Row(f"playback-{key}", f"{used_s:.2f} s", f"{reference_s:.2f} s", used_s / reference_s)


def _round(running: Daemon, begin_ms: int) -> dict[str, float]:
    """Return the CPU seconds of each row, and of the reference."""
    step_ms = SECONDS * 1_000 // INSTANTS
    instants = [begin_ms + (number + 1) * step_ms for number in range(INSTANTS)]
    text = running.get("/api/history")
    blocks = [compress(text[start : start + MIB]) for start in range(0, len(text), MIB)]
    # These alternate, because the speed of a shared machine changes within seconds.
    references_s = []
    shards_s = []
    for shard in SHARDS:
        references_s.append(_search_s(blocks))
        shards_s.append(_answer_s(running, f"/api/history?shards={shard}"))
    return {
        "reference": median(references_s),
        "shard": median(shards_s),
        "all": _answer_s(running, "/api/history"),
        "state": max(_answer_s(running, f"/api/state?at={at_ms}") for at_ms in instants),
    }


def _answer_s(running: Daemon, path: str) -> float:
    before_s = cpu_s(running.pid)
    running.get(path)
    return cpu_s(running.pid) - before_s


def _search_s(blocks: list[bytes]) -> float:
    before_s = time.process_time()
    for block in blocks:
        decompress(block).count(b'shard":7,')
    return time.process_time() - before_s
