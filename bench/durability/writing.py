"""Measures the cost of a window on disk and in memory, in one process on a simulated clock and without folds."""

import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median, quantiles

from twisted.internet.defer import Deferred, execute
from twisted.internet.task import Clock

from bench.harness.fresh import in_fresh_process
from bench.harness.logged import Filler, unbounded_log
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.disk.writer import LogWriter, WriteBatch, WriteResult

__all__ = ["RATE", "Inline", "Writing", "size_bytes", "write_times"]

RATE = 10_000


class Inline:
    """Runs jobs immediately in the calling thread, so that the CPU clock of this thread includes all work."""

    def run[T](self, job: Callable[[], T]) -> Deferred[T]:
        """See ``IWorkerThread``."""
        return execute(job)

    def stop(self) -> None:
        """See ``IWorkerThread``."""


@dataclass(slots=True)
class Writing:
    """:ivar memory_us: CPU time per window, by round; ``disk_us`` too. :ivar commit_ms: duration of each commit."""

    windows: int = 0
    memory_us: list[float] = field(default_factory=list)
    disk_us: list[float] = field(default_factory=list)
    commit_ms: list[float] = field(default_factory=list)

    @property
    def commit_p50_p99_ms(self) -> tuple[float, float]:
        """The duration of a commit. Here each window has its own transaction."""
        return median(self.commit_ms), quantiles(self.commit_ms, n=100)[98]


def write_times(minutes: float, rounds: int, directory: Path) -> Writing:
    """Measure in a process of its own."""
    return in_fresh_process(_write_times, minutes, rounds, directory)


def _write_times(minutes: float, rounds: int, directory: Path) -> Writing:
    found, minute_s = Writing(), min(60, minutes * 60)
    write = LogWriter.write

    def timed(scribe: LogWriter, turn: WriteBatch) -> WriteResult:
        began_s = time.perf_counter()
        try:
            return write(scribe, turn)
        finally:
            if turn.entries:
                found.commit_ms.append((time.perf_counter() - began_s) * 1000)

    LogWriter.write = timed  # type: ignore[method-assign]
    for number in range(rounds):
        memory = unbounded_log()
        found.memory_us.append(_fill(Filler(memory, RATE, minute_s=minute_s), minutes))
        found.windows = memory.head.seq
        disk = DiskLog(directory / f"round-{number}", "bench", 10**12, 1 << 40, Clock(), tuple)
        disk._start(Inline(), [Inline()])
        found.disk_us.append(_fill(Filler(disk, RATE, minute_s=minute_s), minutes))
        disk._log_writer.close()
    return found


def _fill(filler: Filler, minutes: float) -> float:
    """Return the CPU time per window, in microseconds."""
    began_s = time.process_time()
    filler.fill(minutes)
    return (time.process_time() - began_s) * 1e6 / len(filler.appended_ms)


def size_bytes(directory: Path) -> int:
    """Return the disk space that the files of ``directory`` use."""
    return sum(each.stat().st_blocks * 512 for each in os.scandir(directory))
