"""The commands ``history`` and ``tail``, which print one event per line."""

import os
import stat
import sys
import time
from collections import deque
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import replace
from http import HTTPStatus
from typing import Any

import click

from vizd.cli.lookup import (
    Filter,
    daemon_now_ms,
    load_node_names,
    read_state_without_events,
    resolve_filter,
    resolve_span,
    resolve_time,
)
from vizd.cli.options import CommonOptions, with_common_options, with_filter_options
from vizd.cli.output import Output, progress_bar, run_to_end
from vizd.cli.spreadsheet import EVENT_COLUMNS
from vizd.cli.times import INSTANT, Time, span_text
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Batch, Disconnected, Error, Gap
from vizd.client.subscription import Subscription
from vizd.client.timestamps import MAX_MS

__all__ = ["history", "tail"]

MAX_LAST = 100_000
"""These events are kept in memory, about 100 MB."""
MAX_POSITION_ATTEMPTS = 3
"""The log may delete its oldest window while the position of this window is requested."""
NAMES_INTERVAL_S = 5.0
"""The minimum time between two requests for node names. Until then, a new node is shown by its number."""


@click.command()
@with_filter_options
@with_common_options
def tail(options: CommonOptions, typed: Filter) -> None:
    """Show new events, until Ctrl-C."""
    run_to_end(_print_stream(options, Subscription(state="none"), typed), is_endless=True)


@click.command()
@click.option(
    "--from", "begin", type=INSTANT, metavar="TIME", help="start: 18:51, -5m, ISO 8601 or Unix time  [oldest]"
)
@click.option("--to", "end", type=INSTANT, metavar="TIME", help="end, in the same form  [now]")
@click.option("--limit", type=click.IntRange(1), metavar="N", help="stop after the window with the Nth event")
@click.option("--last", type=click.IntRange(1, MAX_LAST), metavar="N", help="only the newest N events")
@click.option("--follow", is_flag=True, help="continue with new events, until Ctrl-C")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_filter_options
@with_common_options
def history(
    options: CommonOptions,
    begin: Time | None,
    end: Time | None,
    limit: int | None,
    last: int | None,
    follow: bool,
    is_csv: bool,
    typed: Filter,
) -> None:
    """Show past events."""
    if follow and (end or limit or last):
        raise click.UsageError("--follow cannot be used with --to, --limit or --last")
    if follow and is_csv:
        raise click.UsageError("--follow cannot be used with --csv")
    if limit and last:
        raise click.UsageError("--last cannot be used with --limit")
    output = Output(options.is_json, EVENT_COLUMNS if is_csv else ())

    async def print_past() -> None:
        async with options.api() as api:
            if not options.is_json:
                await load_node_names(output, api)
            from_ms, to_ms = await resolve_span(api, begin, end)
            asked = {"from_ms": from_ms, "to_ms": to_ms, **await resolve_filter(output, api, typed)}
            # In a terminal, the events show the progress. The reader of a pipe may write to the terminal, too.
            has_bar = sys.stderr.isatty() and stat.S_ISREG(os.fstat(1).st_mode)
            bar_from_ms, bar_to_ms = from_ms, to_ms or (await daemon_now_ms(api) if has_bar else 0)
            output.print_columns()
            async with aclosing(_newest(api, asked, last) if last else api.history(**asked, limit=limit)) as items:
                with progress_bar(has_bar) as tell:
                    async for item in items:
                        if start_ms := item.get("window_start"):
                            bar_from_ms = bar_from_ms or start_ms
                            tell(start_ms, bar_from_ms, bar_to_ms)
                        _print_item(output, item)
        _print_totals(output, item, span_text(from_ms, to_ms))

    if follow:
        subscription = Subscription(state="none", max_lag_ms=0)
        run_to_end(_print_stream(options, subscription, typed, begin or Time("fixed", 0)), is_endless=True)
    else:
        run_to_end(print_past())


async def _newest(api: Api, asked: dict[str, Any], count: int) -> AsyncGenerator[dict[str, Any], None]:
    """Yield the items of a history with only its newest events. The span that is read grows until it has enough."""
    stats = await api.stats()
    oldest_ms = max(asked["from_ms"] or 0, stats["oldest_event_ms"] or 0)
    end_ms, span_ms = min(asked["to_ms"] or MAX_MS, stats["newest_event_ms"] or 0), 1_000
    while True:
        is_whole = end_ms - span_ms <= oldest_ms
        kept = deque[dict[str, Any]]()
        total = 0
        async with aclosing(api.history(**(asked if is_whole else asked | {"from_ms": end_ms - span_ms}))) as items:
            async for item in items:
                kept.append(item)
                total += len(item.get("events", ()))
                while total - len(kept[0].get("events", ())) >= count:
                    total -= len(kept.popleft().get("events", ()))
        if is_whole or total >= count:
            break
        span_ms *= 4
    if total > count:
        del kept[0]["events"][: total - count]
    kept[-1]["total_events"] = min(total, count)
    for item in kept:
        yield item


def _print_item(output: Output, item: dict[str, Any]) -> None:
    if "gap" in item:
        output.print_gap(item["gap"])
    elif "events" in item:
        for event in item["events"]:
            output.print_event(event)


def _print_totals(output: Output, totals: dict[str, Any], span: str) -> None:
    if output.is_json:
        output.print_json(totals)
    rest = "" if totals["next_from"] is None else f"; continue with --from {totals['next_from']}"
    output.print_message(f"{totals['total_events']:,} event{'s' * (totals['total_events'] != 1)}{span}{rest}")
    output.print_outside(totals)


async def _print_stream(
    options: CommonOptions, subscription: Subscription, typed: Filter, begin: Time | None = None
) -> None:
    output = Output(options.is_json)
    async with options.api() as api:
        known_s = float("-inf")
        if not options.is_json:
            await load_node_names(output, api)
            known_s = time.monotonic()
        stream = options.subscriber(replace(subscription, **await resolve_filter(output, api, typed)))
        if (from_ms := await resolve_time(api, begin)) is not None:
            stream.subscription.position = await _position_at(api, from_ms)
        is_stalled = False
        async with stream:
            async for message in stream:
                match message:
                    case Batch(provisional=True):
                        if not is_stalled:
                            output.print_message(
                                "the daemon cannot store events now; new events are shown when they are stored"
                            )
                        is_stalled = True
                    case Batch(data=windows):
                        is_stalled = False
                        is_new = any(event["node"] not in output.node_names for event in windows.events)
                        if is_new and not options.is_json and time.monotonic() - known_s > NAMES_INTERVAL_S:
                            known_s = time.monotonic()
                            await _update_names(output, api)
                        for event in windows.events:
                            output.print_event(event)
                        sys.stdout.flush()
                    case Gap():
                        output.print_gap(
                            {
                                name: getattr(message, name)
                                for name in ("from_ms", "to_ms", "windows", "events", "reason")
                            }
                        )
                    case Disconnected():
                        output.print_disconnected(message)
                    case Error():
                        raise DaemonError(f"{options.url}: {message.message}")


async def _update_names(output: Output, api: Api) -> None:
    try:
        await load_node_names(output, api)
    except DaemonError:  # If the daemon is not available, the stream reports it.
        return


async def _position_at(api: Api, from_ms: int) -> str:
    """Return the position before the first window that ends after ``from_ms`` and is still in the log."""
    for tries_left in reversed(range(MAX_POSITION_ATTEMPTS)):
        oldest_ms = (await api.stats())["oldest_event_ms"]
        at_ms = None if oldest_ms is None else max(from_ms, oldest_ms)
        try:
            found = await read_state_without_events(api, at_ms)
        except DaemonError as why:
            if why.status != HTTPStatus.GONE or not tries_left:
                raise
            continue
        return str(found["position"])
    raise AssertionError
