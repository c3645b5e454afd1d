"""Finds the newest events of a history, for ``history --last``.

The daemon can only read its log forwards. To avoid reading all of it, the search reads a short span at the end of the
log, and then longer ones, until a span has enough events.
"""

from collections import deque
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Any

from vizd.client.api import Api
from vizd.client.timestamps import MAX_MS

__all__ = ["HistoryItem", "last_items"]

_FIRST_SPAN_MS = 1_000
"""The length of the first span. It is short, because a busy cluster has enough events in it."""
_SPAN_GROWTH = 4
"""If a span has too few events, the next one is this many times as long."""

HistoryItem = dict[str, Any]
"""An item of ``Api.history``: a batch, a gap, or the totals at the end."""


async def last_items(api: Api, query: Mapping[str, Any], count: int) -> AsyncGenerator[HistoryItem, None]:
    """Yield items as ``Api.history`` does, but with only the newest ``count`` events.

    :param query: the arguments for ``Api.history``. It has ``from_ms`` and ``to_ms``, which can be ``None``.
    :raises DaemonError: a request has failed.
    """
    for item in await _search_last_events(api, query, count):
        yield item


async def _search_last_events(api: Api, query: Mapping[str, Any], count: int) -> deque[HistoryItem]:
    """Return the items with the newest ``count`` events of a history, or all its items if it has fewer."""
    stats = await api.stats()
    oldest_ms = max(query["from_ms"] or 0, stats["oldest_event_ms"] or 0)
    newest_ms = min(query["to_ms"] or MAX_MS, stats["newest_event_ms"] or 0)
    span_ms = _FIRST_SPAN_MS
    while newest_ms - span_ms > oldest_ms:
        items = await _read_last_events(api, {**query, "from_ms": newest_ms - span_ms}, count)
        totals = items[-1]
        if totals["total_events"] == count:
            return items
        span_ms *= _SPAN_GROWTH
    return await _read_last_events(api, query, count)


async def _read_last_events(api: Api, query: Mapping[str, Any], count: int) -> deque[HistoryItem]:
    """Read a history, and return its last items with at most ``count`` events. The totals count only these.

    :param count: at least 1, so that the newest item is always kept.
    """
    kept = deque[HistoryItem]()
    kept_events = 0
    async with aclosing(api.history(**query)) as items:
        async for item in items:
            kept.append(item)
            kept_events += _event_count(item)
            # The oldest item is needed only while the others have too few events.
            while kept_events - _event_count(kept[0]) >= count:
                kept_events -= _event_count(kept.popleft())
    excess = kept_events - count
    if excess > 0:
        oldest_batch = kept[0]
        del oldest_batch["events"][:excess]
    totals = kept[-1]
    totals["total_events"] = min(kept_events, count)
    return kept


def _event_count(item: HistoryItem) -> int:
    return len(item.get("events", ()))
