"""Reads a history over as many connections as it needs.

The daemon closes a connection from which nothing is read for a minute, as when the output waits in a pager.
"""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any

from vizd.cli.lookup import read_totals
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.messages.history import Batch, HistoryItem

__all__ = ["resumed_history"]


async def resumed_history(
    api: Api, filter_lists: dict[str, Any], *, from_ms: int | None, to_ms: int | None, limit: int | None
) -> AsyncGenerator[HistoryItem]:
    """Yield the items of ``Api.history``, and continue after the last one if the connection is lost.

    Only a request that has advanced in the range is followed by another one, so the range limits their number.

    :raises DaemonError: a request has failed before it has advanced, or in a way that is not retryable.
    """
    end_ms = to_ms
    if end_ms is None:
        # Further requests end where the log ends now. Otherwise a slow reader would never reach the end.
        stats = await api.stats()
        end_ms = stats["newest_event_ms"] or 0
    progress = _Progress(from_ms or 0, end_ms, limit)
    items = api.history(from_ms=from_ms, to_ms=to_ms, **filter_lists, limit=limit)
    while True:
        requested_ms = progress.reached_ms
        try:
            async with aclosing(items):
                async for item in items:
                    progress.advance(item)
                    yield item
            return
        except DaemonError as error:
            if not error.retryable or progress.reached_ms <= requested_ms:
                raise
        items = _remaining_items(api, filter_lists, progress)


class _Progress:
    """How much of a history has been read.

    :ivar reached_ms: the end of the last batch or gap. Windows do not overlap, so the next one does not start earlier.
    """

    def __init__(self, from_ms: int, end_ms: int, limit: int | None) -> None:
        self.from_ms = from_ms
        self.reached_ms = from_ms
        self.end_ms = end_ms
        self.limit = limit
        self.event_count = 0

    def advance(self, item: HistoryItem) -> None:
        if "gap" in item:
            self.reached_ms = item["gap"]["to_ms"] or self.reached_ms
        elif "events" in item:
            self.reached_ms = item["window_end"]
            self.event_count += len(item["events"])

    def exceeds_limit(self, batch: Batch) -> bool:
        """Return whether the limit leaves out this batch. It never leaves out the first."""
        if self.limit is None or self.event_count == 0:
            return False
        return self.event_count + len(batch["events"]) > self.limit


async def _remaining_items(api: Api, filter_lists: dict[str, Any], progress: _Progress) -> AsyncGenerator[HistoryItem]:
    """Yield the items after ``progress``, which the caller advances, and then the totals of the whole history."""
    # The first answer can have windows after ``end_ms``.
    to_ms = max(progress.reached_ms, progress.end_ms)
    next_from = None
    limit = None if progress.limit is None else max(1, progress.limit - progress.event_count)
    items = api.history(from_ms=progress.reached_ms, to_ms=to_ms, **filter_lists, limit=limit)
    async with aclosing(items):
        async for item in items:
            if "total_events" in item:
                totals = item
            elif next_from is not None:
                continue  # After the limit, only the totals are needed.
            elif "events" in item and progress.exceeds_limit(item):
                next_from = item["window_start"]
            else:
                yield item
    next_from = next_from or totals["next_from"]
    # The earlier answers were cut off before their totals, and this one may reach beyond the limit.
    whole_range = await read_totals(api, progress.from_ms, next_from or to_ms, filter_lists["nodes"])
    # The history has had a gap for what is outside the log.
    whole_range.pop("outside", None)
    yield whole_range | {"total_events": progress.event_count, "next_from": next_from}
