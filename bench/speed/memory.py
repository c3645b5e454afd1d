"""Measures the resident memory per buffered event, compared with Python dicts and with a Rust struct."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from itertools import islice

from bench.harness.figures import spread
from bench.harness.fresh import in_fresh_process, settled_rss_bytes
from bench.harness.logged import Filler, unbounded_log
from bench.speed.table import Row

__all__ = ["MINUTES", "RUST_STRUCT_BYTES", "Buffered", "bytes_per_event", "row"]

RUST_STRUCT_BYTES = 67
"""The size of an event in the original implementation, from the project's target."""
MINUTES = {10_000: 30, 1_000: 60}
"""The length of the log, by events per second. The table has the first one. Lower rates have fewer events per block."""
REAL_MIX = 10_000, 30
"""Events per second and minutes of a further log, with the events of ``BusyCluster``."""
REPEATED_S = 20.0
"""The length of the repeated part. It is longer than a block, and each block is compressed separately."""
DICTS = 100_000
DICTS_RATE = 10_000


@dataclass(frozen=True, slots=True)
class Buffered:
    """Bytes per event.

    :ivar rss: growth of the process.
    :ivar own: estimate of the log itself.
    """

    rate: int
    events: int
    rss: float
    own: float
    is_real_mix: bool


def bytes_per_event(rate: int, minutes: float, tell: Callable[[str], None], *, is_real_mix: bool = False) -> Buffered:
    """Measure a log with this rate and length in a process of its own."""
    found, appended = in_fresh_process(_buffered, rate, minutes, is_real_mix)
    tell(f"  {found.events:,} events at {rate:,}/s: {found.rss:.1f} bytes of RSS, {found.own:.1f} by its own count")
    tell(f"  an append: {appended} ms")
    return found


def _buffered(rate: int, minutes: float, is_real_mix: bool) -> tuple[Buffered, str]:
    log = unbounded_log()
    filler = Filler(log, rate, minute_s=REPEATED_S, is_real_mix=is_real_mix)
    filler.fill(0.01)  # Allocate everything that is created only once.
    before_bytes, before = settled_rss_bytes(), log.head.total_events
    filler.fill(minutes)
    grown_bytes, total = settled_rss_bytes() - before_bytes, log.head.total_events
    appended = str(spread(filler.appended_ms))
    return Buffered(rate, total, grown_bytes / (total - before), log.memory_bytes / total, is_real_mix), appended


def _dict_bytes(events: int) -> float:
    filler = Filler(unbounded_log(), DICTS_RATE, minute_s=events / DICTS_RATE)
    fragments = list(islice(filler.fragments(), events))
    before_bytes = settled_rss_bytes()
    dicts = [json.loads(fragment) for fragment in fragments]
    return (settled_rss_bytes() - before_bytes) / len(dicts)


def row(buffered: list[Buffered]) -> Row:
    """Return the row of the table for the first log. Its details have all logs."""
    first = buffered[0]
    dicts = in_fresh_process(_dict_bytes, DICTS)
    details = [("for comparison: RSS of one event as Python dicts", f"{dicts:,.0f} B")]
    for each in buffered:
        events = f"{'real mix' if each.is_real_mix else 'simulator'} at {each.rate:,} events/s"
        if each is not first:
            details.append((f"{events}: RSS per stored event", f"{each.rss:.1f} B"))
        details.append((f"{events}: bytes per event that count towards `--buffer-mb`", f"{each.own:.1f} B"))
    ratio = first.rss / RUST_STRUCT_BYTES
    note = f"simulator at {first.rate:,} events/s"
    return Row("memory", f"{first.rss:.1f} B", f"{RUST_STRUCT_BYTES} B", ratio, note, details=tuple(details))
