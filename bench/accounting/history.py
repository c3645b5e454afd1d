"""Compares ``/api/history`` of the last minute with the events that were received live, window by window."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from bench.accounting.tally import WindowSeen, digest_of_lines
from bench.harness.daemon import Daemon

__all__ = ["Compared", "compare_last_minute"]

EVENTS_PER_PAGE = 20_000
"""A page has about 3 MB, which limits the memory of this process and the length of the daemon's reactor iterations."""


class _Batch(msgspec.Struct):
    window_start: int
    window_end: int
    events: list[msgspec.Raw]


class _Page(msgspec.Struct):
    batches: list[_Batch]
    gaps: list[dict[str, Any]]
    total_events: int
    next_from: int | None


_PAGE = msgspec.json.Decoder(_Page)


@dataclass(slots=True)
class Compared:
    """The result of the comparison.

    :ivar live_events: events that the reference received live in this range.
    :ivar events: events in the pages of the history.
    """

    from_ms: int
    to_ms: int
    live_events: int
    events: int = 0
    pages: int = 0
    faults: list[str] = field(default_factory=list)


def compare_last_minute(daemon: Daemon, windows: Sequence[WindowSeen], oldest_ms: int) -> Compared | None:
    """Compare the history with ``windows``. Return ``None`` if nothing was received live.

    :param windows: all batches of the reference, in order. One batch can contain several windows of the log.
    :param oldest_ms: start of the oldest window in the log.
    """
    if not windows:
        return None
    to_ms = windows[-1].end_ms
    recent = [each for each in windows if each.start_ms >= max(oldest_ms, to_ms - 60_000)]
    compared = Compared(recent[0].start_ms, to_ms, sum(each.events for each in recent))
    past = _Past(recent, compared.faults)
    next_from: int | None = compared.from_ms
    while next_from is not None:
        page = _PAGE.decode(daemon.get(f"/api/history?from={next_from}&to={to_ms}&limit={EVENTS_PER_PAGE}"))
        compared.pages += 1
        compared.events += page.total_events
        if page.gaps:
            compared.faults.append(f"history declares gaps: {page.gaps[:3]}")
        if page.total_events != sum(len(each.events) for each in page.batches):
            compared.faults.append(f"history from {next_from}: total_events {page.total_events} is not correct")
        for batch in page.batches:
            past.add(batch)
        if page.next_from is not None and page.next_from <= next_from:
            compared.faults.append(f"history from {next_from}: next_from {page.next_from} is not later")
            break
        next_from = page.next_from
    past.end()
    return compared


class _Past:
    """Assigns the log's windows to the live batches that contained them, and compares their events."""

    def __init__(self, live: Sequence[WindowSeen], faults: list[str]) -> None:
        self._live = live
        self._at = 0
        self._lines: list[msgspec.Raw] = []
        self._faults = faults

    def add(self, batch: _Batch) -> None:
        while self._at < len(self._live) and batch.window_start >= self._live[self._at].end_ms:
            # The next window begins at this end, or before it if both windows began within one millisecond.
            self._close()
        if self._at + 1 < len(self._live) and batch.window_start >= self._live[self._at + 1].start_ms:
            self._close()
        self._lines += batch.events

    def end(self) -> None:
        while self._at < len(self._live):
            self._close()

    def _close(self) -> None:
        live = self._live[self._at]
        if len(self._lines) != live.events or digest_of_lines(self._lines) != live.digest:
            self._faults.append(
                f"history of [{live.start_ms}, {live.end_ms}): {len(self._lines)} events, "
                f"live {live.events}{'' if len(self._lines) != live.events else ', with different content'}"
            )
        self._lines = []
        self._at += 1
