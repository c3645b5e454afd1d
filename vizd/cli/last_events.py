"""The option ``--last``: the newest events of a history, and where the live stream continues after them."""

from collections import deque
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Any, cast

import click

from vizd.cli.output import Output
from vizd.client.api import Api
from vizd.client.messages import Batch, Event
from vizd.messages.history import HistoryItem, Totals

__all__ = ["LAST_TYPE", "LastEvents", "newest_items"]

MAX_LAST = 100_000
"""The highest value of ``--last``. Its events are kept in memory, and this many take about 100 MB."""


class _EventCountType(click.IntRange):
    """A number of events. Its error also helps a user who has typed a duration, as in ``--last 5m``."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        try:
            count = int(value)
        except ValueError:
            advice = "for a time range, use a command such as vizctl history --from -5m"
            self.fail(f"{value!r}: --last counts events, as in --last 100; {advice}", param, ctx)
        return super().convert(count, param, ctx)


LAST_TYPE = _EventCountType(1, MAX_LAST)
"""The type of ``--last``."""


async def newest_items(items: AsyncGenerator[HistoryItem], count: int) -> AsyncGenerator[HistoryItem]:
    """Yield the last items of a history, with at most ``count`` events. The totals count only these.

    The daemon sends whole windows, so its answer can have more.
    """
    kept = deque[HistoryItem]()
    kept_events = 0
    async with aclosing(items):
        async for item in items:
            kept.append(item)
            kept_events += _event_count(item)
            # The oldest item is needed only while the others have too few events.
            while kept_events - _event_count(kept[0]) >= count:
                kept_events -= _event_count(kept.popleft())
    totals = cast(Totals, kept[-1])
    totals["total_events"] = min(kept_events, count)
    excess = kept_events - count
    oldest = kept[0]
    if excess > 0 and "events" in oldest:
        del oldest["events"][:excess]
    # A request with this time would skip the events that are cut off here.
    totals.pop("next_to", None)
    for item in kept:
        yield item


def _event_count(item: HistoryItem) -> int:
    return len(item["events"]) if "events" in item else 0


class LastEvents:
    """Prints the newest events before a live stream, and keeps the stream from repeating them.

    A history has no position. So the stream starts at one from before the history was read, and the two can overlap.
    """

    def __init__(self, api: Api, filter_lists: dict[str, Any]) -> None:
        self._api = api
        self._filter_lists = filter_lists
        self._history_to_ms = 0
        """The windows that start before this time belong to the history."""

    async def print_newest(self, output: Output, count: int, from_ms: int | None) -> None:
        """Print the newest ``count`` events from this time on, and the gaps between them."""
        history = self._api.history(from_ms=from_ms, **self._filter_lists, last=count)
        async for item in newest_items(history, count):
            if "gap" in item:
                output.print_history_gap(item["gap"], from_ms)
            elif "events" in item:
                self._history_to_ms = item["window_start"] + 1
                output.print_events(item["events"])
            else:
                output.warn_if_events_are_missing(item)
                if item["total_events"] < count:
                    output.warn_if_start_is_missing(item, from_ms)

    async def new_events_of(self, batch: Batch) -> Sequence[Event]:
        """Return the events of a live batch that are after the history."""
        start_ms = batch.data.window_start
        if start_ms >= self._history_to_ms:
            return batch.data.events
        # A batch can have several windows, and does not say which events belong to each.
        overlap = self._api.history(from_ms=start_ms, to_ms=self._history_to_ms, **self._filter_lists)
        old_count = sum([_event_count(item) async for item in overlap])
        return batch.data.events[old_count:]
