"""Measures how fast the history is read, compared with zstd alone on the same blocks in the same process."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from statistics import median

from bench.harness.fresh import in_fresh_process
from bench.harness.logged import Filler, unbounded_log
from bench.speed.table import Row
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.zstd import decompress
from vizd.events.catalogue import TYPES
from vizd.stream.filter import Filter
from vizd.stream.frames import select_events
from vizd.stream.history import EXCERPT_LIMITS
from vizd.web.history_formats import select_format

__all__ = ["Reading", "read_times", "rows"]

RATE = 10_000
MINUTES = 2
RARE = "Raft"
"""The type for the row of the table."""


@dataclass(slots=True)
class Reading:
    """Durations in seconds, by round, for a log with ``events`` events.

    :ivar alone: decompression with zstd only.
    :ivar everything: the whole log, formatted as in ``/api/history``.
    :ivar types: the same for each event type alone.
    :ivar longest_page_ms: the daemon reads a page in one reactor iteration.
    """

    events: int
    alone: list[float] = field(default_factory=list)
    everything: list[float] = field(default_factory=list)
    types: dict[str, list[float]] = field(default_factory=dict)
    found: dict[str, int] = field(default_factory=dict)
    longest_page_ms: float = 0.0

    @property
    def ratio(self) -> float:
        """The speed relative to zstd alone."""
        return median(self.alone) / median(self.everything)

    def times_faster(self, name: str) -> float:
        """Return how many times faster a type is read than all types."""
        return median(self.everything) / median(self.types[name])


def read_times(minutes: float, rounds: int, tell: Callable[[str], None]) -> Reading:
    """Measure in a process of its own."""
    reading = in_fresh_process(_read_times, minutes, rounds)
    tell(
        f"  {reading.events:,} events: zstd alone {median(reading.alone):.3f} s, everything"
        f" {median(reading.everything):.3f} s; longest page {reading.longest_page_ms:.1f} ms"
    )
    for name, times in reading.types.items():
        tell(
            f"  {name}: {reading.found[name]:,} events in {median(times):.4f} s,"
            f" {reading.times_faster(name):.1f} times faster than everything"
        )
    return reading


def _read_times(minutes: float, rounds: int) -> Reading:
    log = unbounded_log()
    Filler(log, RATE, minute_s=min(60, minutes * 60)).fill(minutes)
    reading = Reading(log.tail.total_events)
    for _ in range(rounds):
        reading.alone.append(_unpack(log))
        reading.everything.append(_read(log, Filter.of(), reading)[0])
        for each in TYPES:
            took_s, found = _read(log, Filter.of([each.name]), reading)
            reading.types.setdefault(each.name, []).append(took_s)
            reading.found[each.name] = found
    return reading


def _unpack(log: MemoryLog) -> float:
    began_s = time.perf_counter()
    for block in log._headers:
        decompress(block.events.events)
    return time.perf_counter() - began_s


def _read(log: MemoryLog, by: Filter, reading: Reading) -> tuple[float, int]:
    """Read all sealed windows in pages as ``/api/history`` does. Return duration in seconds and number of events."""

    async def pages() -> int:
        position, events = log.oldest, 0
        form = select_format([])
        while position.seq < log.tail.seq:
            page_s = time.perf_counter()
            page = await log.read_excerpt(position, log.tail, by.may_match, EXCERPT_LIMITS)
            parts = [part for window in page.windows if (part := select_events(window, by))]
            b"".join([piece for part in parts for piece in form.format_batch(part)])
            events += sum(part.events for part in parts)
            position = page.position
            reading.longest_page_ms = max(reading.longest_page_ms, (time.perf_counter() - page_s) * 1000)
        return events

    began_s = time.perf_counter()
    events = asyncio.run(pages())
    return time.perf_counter() - began_s, events


def rows(reading: Reading) -> list[Row]:
    """Return the rows of the table."""
    all_s, alone_s = median(reading.everything), median(reading.alone)
    types = ", ".join(f"{name} {reading.times_faster(name):.1f}" for name in reading.types if name != RARE)
    return [
        Row(
            "history-read", f"{reading.events / all_s / 1e6:.2f} M events/s",
            f"{reading.events / alone_s / 1e6:.2f} M events/s", reading.ratio,
            f"{reading.events:,} events; the longest step blocks the daemon for {reading.longest_page_ms:.1f} ms",
        ),
        Row(
            "one-type", f"{all_s * 1000:.0f} ms", f"{median(reading.types[RARE]) * 1000:.1f} ms",
            reading.times_faster(RARE),
            f"{reading.found[RARE]:,} events pass; ratios for the other types: {types}",
        ),
    ]  # fmt: skip
