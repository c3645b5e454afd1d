"""The commands ``history`` and ``tail``, which print one event per line.

``history`` reads past events from ``/api/history``. ``tail`` reads new events from the live stream.
``history --follow`` reads the live stream, too, but starts it at a position in the past.
"""

import math
import os
import stat
import sys
import time
from collections import deque
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from http import HTTPStatus
from typing import Any

import click

from vizd.cli.filters import FilterOptions, resolve_filter, with_filter_options
from vizd.cli.lookup import daemon_now_ms, load_node_names, read_state_without_events, resolve_span, resolve_time
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.progress import progress_bar
from vizd.cli.running import STDOUT_FD, run_to_end
from vizd.cli.spreadsheet import EVENT_COLUMNS
from vizd.cli.text import quantity_text
from vizd.cli.times import TIME_TYPE, Time, span_text
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Batch, Disconnected, Error, Event, Gap
from vizd.client.subscription import Subscription
from vizd.client.timestamps import MAX_MS

__all__ = ["history", "tail"]

MAX_LAST = 100_000
"""The highest value of ``--last``. Its events are kept in memory, and this many take about 100 MB."""
MAX_POSITION_ATTEMPTS = 3
"""The most requests for a position. A request fails if the log has just deleted the window that it asks for."""
NAMES_INTERVAL_S = 5.0
"""The minimum time between two requests for node names. Until then, a new node is shown by its number."""
_FIRST_SPAN_MS = 1_000
"""``--last`` first reads a span of this length at the end of the log."""
_SPAN_GROWTH = 4
"""If a span has too few events for ``--last``, the next one is this many times as long."""
_GAP_FIELDS = ("from_ms", "to_ms", "windows", "events", "reason")
"""The fields of a gap in ``/api/history``. A gap of the live stream is printed with the same fields."""

_Item = dict[str, Any]
"""An item of ``Api.history``: a batch, a gap, or the totals at the end."""


@click.command()
@with_filter_options
@with_common_options
def tail(options: CommonOptions, filter_options: FilterOptions) -> None:
    """Show new events, until Ctrl-C."""
    run_to_end(_print_stream(options, Subscription(state="none"), filter_options), is_endless=True)


@click.command()
@click.option(
    "--from", "start", type=TIME_TYPE, metavar="TIME", help="start: 18:51, -5m, ISO 8601 or Unix time  [oldest]"
)
@click.option("--to", "end", type=TIME_TYPE, metavar="TIME", help="end, in the same form  [now]")
@click.option("--limit", type=click.IntRange(1), metavar="N", help="stop after the window with the Nth event")
@click.option("--last", type=click.IntRange(1, MAX_LAST), metavar="N", help="only the newest N events")
@click.option("--follow", is_flag=True, help="continue with new events, until Ctrl-C")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_filter_options
@with_common_options
def history(
    options: CommonOptions,
    start: Time | None,
    end: Time | None,
    limit: int | None,
    last: int | None,
    follow: bool,
    is_csv: bool,
    filter_options: FilterOptions,
) -> None:
    """Show past events."""
    if follow and (end or limit or last):
        raise click.UsageError("--follow cannot be used with --to, --limit or --last")
    if follow and is_csv:
        raise click.UsageError("--follow cannot be used with --csv")
    if limit and last:
        raise click.UsageError("--last cannot be used with --limit")
    if follow:
        # 0 means no limit on the lag. With a limit, the daemon would skip the past events as too old.
        subscription = Subscription(state="none", max_lag_ms=0)
        # Without --from, the earliest possible time makes the stream start at the oldest window.
        start = start or Time("fixed", 0)
        run_to_end(_print_stream(options, subscription, filter_options, start), is_endless=True)
    else:
        columns = EVENT_COLUMNS if is_csv else ()
        output = Output(options.is_json, columns)
        run_to_end(_print_past(options, output, filter_options, start=start, end=end, limit=limit, last=last))


# Past events.


async def _print_past(
    options: CommonOptions,
    output: Output,
    filter_options: FilterOptions,
    *,
    start: Time | None,
    end: Time | None,
    limit: int | None,
    last: int | None,
) -> None:
    """Print the events from ``start`` to ``end``, and then their number. ``limit`` and ``last`` are the options."""
    async with options.api() as api:
        if not output.is_json:
            await load_node_names(output, api)
        from_ms, to_ms = await resolve_span(api, start, end)
        filter_lists = await resolve_filter(output, api, filter_options)
        query = {"from_ms": from_ms, "to_ms": to_ms, **filter_lists}
        if last:
            items = _newest_items(api, query, last)
        else:
            items = api.history(**query, limit=limit)
        async with aclosing(items):
            totals = await _print_items(output, api, items, from_ms, to_ms)
    _print_totals(output, totals, span_text(from_ms, to_ms))


async def _print_items(
    output: Output, api: Api, items: AsyncGenerator[_Item, None], from_ms: int | None, to_ms: int | None
) -> _Item:
    """Print the batches and gaps of a history, and return its totals.

    There is a progress bar only if the events go to a file. In a terminal, the events themselves show the progress.
    The reader of a pipe may write to the terminal, where its lines would mix with the bar.
    """
    has_bar = sys.stderr.isatty() and _is_output_a_file()
    bar_end_ms = to_ms or 0
    if has_bar and not bar_end_ms:
        bar_end_ms = await daemon_now_ms(api)
    bar_start_ms = from_ms
    totals: _Item = {}
    output.print_csv_header()
    with progress_bar(has_bar) as update_progress:
        async for item in items:
            if "gap" in item:
                output.print_gap(item["gap"])
            elif "events" in item:
                # Without --from, the bar starts at the first batch.
                bar_start_ms = bar_start_ms or item["window_start"]
                update_progress(item["window_start"], bar_start_ms, bar_end_ms)
                for event in item["events"]:
                    output.print_event(event)
            else:
                totals = item
    return totals


def _is_output_a_file() -> bool:
    return stat.S_ISREG(os.fstat(STDOUT_FD).st_mode)


def _print_totals(output: Output, totals: _Item, span: str) -> None:
    """Print the last item of a history. ``span`` is the ``span_text`` of its time range."""
    if output.is_json:
        output.print_json(totals)
    text = quantity_text(totals["total_events"], "event") + span
    if totals["next_from"] is not None:
        text += f"; continue with --from {totals['next_from']}"
    output.print_message(text)
    output.warn_if_outside_history(totals)


async def _newest_items(api: Api, query: Mapping[str, Any], count: int) -> AsyncGenerator[_Item, None]:
    """Yield items as ``Api.history`` does, but with only the newest ``count`` events."""
    for item in await _search_last_events(api, query, count):
        yield item


async def _search_last_events(api: Api, query: Mapping[str, Any], count: int) -> deque[_Item]:
    """Return the items with the newest ``count`` events of a history, or all its items if it has fewer.

    The daemon can only read forwards. So this reads a short span at the end, and longer ones until it has enough.
    """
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


async def _read_last_events(api: Api, query: Mapping[str, Any], count: int) -> deque[_Item]:
    """Read a history, and return its last items with at most ``count`` events. The totals count only these."""
    kept = deque[_Item]()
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


def _event_count(item: _Item) -> int:
    return len(item.get("events", ()))


# The live stream.


async def _print_stream(
    options: CommonOptions, subscription: Subscription, filter_options: FilterOptions, start: Time | None = None
) -> None:
    """Print the events of the live stream until the task is cancelled.

    :param start: the time of the first events to print; ``None``: only new events.
    :raises DaemonError: the daemon can't be reached at first, refuses the stream, or sends an error.
    """
    output = Output(options.is_json)
    async with options.api() as api:
        printer = _BatchPrinter(output, api)
        await printer.load_names()
        filter_lists = await resolve_filter(output, api, filter_options)
        subscription = replace(subscription, **filter_lists)
        from_ms = await resolve_time(api, start)
        if from_ms is not None:
            subscription = replace(subscription, position=await _position_at(api, from_ms))
        async with options.subscriber(subscription) as stream:
            async for message in stream:
                match message:
                    case Batch():
                        await printer.print_batch(message)
                    case Gap():
                        output.print_gap({name: getattr(message, name) for name in _GAP_FIELDS})
                    case Disconnected():
                        output.print_disconnected(message)
                    case Error():
                        raise DaemonError(f"{options.url}: {message.message}")


class _BatchPrinter:
    """Prints the batches of the live stream, and looks up the names of the nodes that appear in them."""

    def __init__(self, output: Output, api: Api) -> None:
        self._output = output
        self._api = api
        self._names_loaded_at_s = -math.inf
        """When the names were last requested, by ``time.monotonic``."""
        self._is_stalled = False
        """Whether the last batch was provisional. The user has then been told that the daemon can't store events."""

    async def load_names(self) -> None:
        """Request the names of all nodes, unless the output is JSON, which has only numbers."""
        if not self._output.is_json:
            self._names_loaded_at_s = time.monotonic()
            await load_node_names(self._output, self._api)

    async def print_batch(self, batch: Batch) -> None:
        """Print the events of a batch. A provisional batch is skipped, because the daemon sends its events again."""
        if batch.provisional and not self._is_stalled:
            self._output.print_message("the daemon cannot store events now; new events are shown when they are stored")
        self._is_stalled = batch.provisional
        if batch.provisional:
            return
        if self._needs_names(batch.data.events):
            # If this request fails, the new node is shown by its number. A lost connection is reported by the stream.
            with suppress(DaemonError):
                await self.load_names()
        for event in batch.data.events:
            self._output.print_event(event)
        sys.stdout.flush()

    def _needs_names(self, events: Sequence[Event]) -> bool:
        has_new_node = any(event["node"] not in self._output.node_names for event in events)
        may_request = time.monotonic() - self._names_loaded_at_s > NAMES_INTERVAL_S
        return has_new_node and may_request


async def _position_at(api: Api, from_ms: int) -> str:
    """Return the position before the first window that ends after ``from_ms`` and is still in the log."""
    for _ in range(MAX_POSITION_ATTEMPTS - 1):
        try:
            return await _request_position(api, from_ms)
        except DaemonError as error:
            if error.status != HTTPStatus.GONE:
                raise
    # The error of the last attempt is passed on.
    return await _request_position(api, from_ms)


async def _request_position(api: Api, from_ms: int) -> str:
    stats = await api.stats()
    oldest_ms = stats["oldest_event_ms"]
    # An empty log has only its present position.
    at_ms = None if oldest_ms is None else max(from_ms, oldest_ms)
    state = await read_state_without_events(api, at_ms)
    return str(state["position"])
