"""Reads the last minute of ``/api/history`` in pages, and compares it with what the reference received live."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import msgspec

from bench.harness.daemon import Daemon
from bench.invariants.events import Forms
from bench.invariants.log import Log
from bench.invariants.transcript import ID_BYTES

__all__ = ["History", "Window", "history_is_the_log", "read_last_minute", "read_page"]

MINUTE_MS = 60_000
EVENTS_PER_PAGE = 20_000
"""A page has about 3 MB, which limits the memory of this process and the length of the daemon's reactor iterations."""


class _Batch(msgspec.Struct):
    window_start: int
    events: msgspec.Raw


class _Page(msgspec.Struct):
    batches: list[_Batch]
    gaps: list[dict[str, Any]]
    total_events: int
    next_from: int | None


class Window(NamedTuple):
    """A window of the answer, with ``ids`` as in a transcript."""

    start_ms: int
    ids: bytes


@dataclass(slots=True)
class History:
    """The windows from ``from_ms`` to the end of the log, and the errors in the pages themselves."""

    from_ms: int
    windows: list[Window] = field(default_factory=list)
    faults: list[str] = field(default_factory=list)


def read_page(daemon: Daemon, forms: Forms, query: str) -> tuple[_Page, list[Window]]:
    """Return an answer of ``/api/history``, and its windows."""
    page = msgspec.json.decode(daemon.get(f"/api/history?{query}"), type=_Page)
    windows = [Window(batch.window_start, forms.ids_from_json(bytes(batch.events)).tobytes()) for batch in page.batches]
    return page, windows


def read_last_minute(daemon: Daemon, forms: Forms, now_ms: int) -> History:
    """Read the history of a daemon whose publishers have ended."""
    oldest_ms = daemon.stats()["oldest_event_ms"] or 0
    history = History(max(oldest_ms, now_ms - MINUTE_MS))
    from_ms: int | None = history.from_ms
    while from_ms is not None:
        page, windows = read_page(daemon, forms, f"from={from_ms}&to={now_ms}&limit={EVENTS_PER_PAGE}")
        history.windows += windows
        if page.gaps:
            history.faults.append(f"the page from {from_ms} has gaps: {page.gaps[:3]}")
        if page.total_events != sum(len(window.ids) for window in windows) // ID_BYTES:
            history.faults.append(f"the page from {from_ms}: total_events {page.total_events} is not correct")
        if page.next_from is not None and page.next_from <= from_ms:
            history.faults.append(f"the page from {from_ms}: next_from {page.next_from} is not later")
            break
        from_ms = page.next_from
    return history


def history_is_the_log(history: History, log: Log) -> Iterator[str]:
    """The history has the events of the log from its start on, each in the window in which it arrived live."""
    yield from history.faults
    start = log.before_start(history.from_ms)
    index = len(log) - sum(len(window.ids) for window in history.windows) // ID_BYTES
    if not start.first <= index <= start.last:
        yield f"it has {len(log) - index:,} events, and {len(log) - start.first:,} arrived live"
        return
    for window in history.windows:
        if not log.everything.matches(index, window.ids):
            yield f"the window at {window.start_ms} has other events than arrived live"
            return
        piece = log.piece_of(index)
        index += len(window.ids) // ID_BYTES
        if not log.starts_ms[piece] <= window.start_ms < log.ends_ms[piece] or index > log.behinds[piece]:
            yield f"the events of the window at {window.start_ms} arrived live in another one"
            return
