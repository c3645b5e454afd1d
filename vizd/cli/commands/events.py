"""The commands ``history`` and ``tail``, which print one event per line."""

import sys
import time
from contextlib import aclosing
from http import HTTPStatus
from typing import Any

import click

from vizd.cli.options import CommonOptions, load_node_names, with_common_options, with_filter_options
from vizd.cli.output import Output, progress_bar, run_to_end
from vizd.cli.spreadsheet import EVENT_COLUMNS
from vizd.cli.times import INSTANT, now_ms
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Batch, Disconnected, Error, Gap
from vizd.client.subscription import Subscription

__all__ = ["history", "tail"]

MAX_POSITION_ATTEMPTS = 3
"""The log may delete its oldest window while the position of this window is requested."""
NAMES_INTERVAL_S = 5.0
"""The minimum time between two requests for node names. Until then, a new node is shown by its number."""


@click.command()
@with_filter_options
@with_common_options
def tail(options: CommonOptions, nodes: tuple[int, ...], types: tuple[str, ...], shards: tuple[int, ...]) -> None:
    """Show new events, until Ctrl-C."""
    run_to_end(_print_stream(options, Subscription(nodes, types, shards, state="none")), is_endless=True)


@click.command()
@click.option("--from", "from_ms", type=INSTANT, metavar="TIME", help="start: milliseconds, ISO 8601 or -5m  [oldest]")
@click.option("--to", "to_ms", type=INSTANT, metavar="TIME", help="end, in the same form  [now]")
@click.option("--limit", type=click.IntRange(1), metavar="N", help="stop after the window with the Nth event")
@click.option("--follow", is_flag=True, help="continue with new events, until Ctrl-C")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_filter_options
@with_common_options
def history(
    options: CommonOptions,
    from_ms: int | None,
    to_ms: int | None,
    limit: int | None,
    follow: bool,
    is_csv: bool,
    nodes: tuple[int, ...],
    types: tuple[str, ...],
    shards: tuple[int, ...],
) -> None:
    """Show past events."""
    if follow and (to_ms is not None or limit is not None):
        raise click.UsageError("--follow cannot be used with --to or --limit")
    if follow and is_csv:
        raise click.UsageError("--follow cannot be used with --csv")
    output = Output(options.is_json, EVENT_COLUMNS if is_csv else ())

    async def print_past() -> None:
        async with options.api() as api:
            if not options.is_json:
                await load_node_names(output, api)
            output.print_columns()
            whole = api.history(from_ms=from_ms, to_ms=to_ms, nodes=nodes, types=types, shards=shards, limit=limit)
            begin_ms = from_ms
            async with aclosing(whole) as items:
                # If the events are printed to the terminal, they show the progress.
                with progress_bar(is_enabled=not sys.stdout.isatty()) as tell:
                    async for item in items:
                        if start_ms := item.get("window_start"):
                            begin_ms = begin_ms or start_ms
                            tell(start_ms, begin_ms, to_ms or now_ms())
                        _print_item(output, item)

    if follow:
        subscription = Subscription(nodes, types, shards, state="none", max_lag_ms=0)
        run_to_end(_print_stream(options, subscription, from_ms or 0), is_endless=True)
    else:
        run_to_end(print_past())


def _print_item(output: Output, item: dict[str, Any]) -> None:
    if "gap" in item:
        output.print_gap(item["gap"])
    elif "events" in item:
        for event in item["events"]:
            output.print_event(event)
    elif output.is_json:
        output.print_json(item)
    else:
        rest = "" if item["next_from"] is None else f"; continue with --from {item['next_from']}"
        output.print_message(f"{item['total_events']:,} events{rest}")


async def _print_stream(options: CommonOptions, subscription: Subscription, from_ms: int | None = None) -> None:
    output = Output(options.is_json)
    async with options.api() as api:
        known_s = float("-inf")
        if not options.is_json:
            await load_node_names(output, api)
            known_s = time.monotonic()
        stream = options.subscriber(subscription)
        if from_ms is not None:
            stream.course.position = await _position_at(api, from_ms)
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
            # Only the position is needed. No event has this shard, so the answer is small.
            found = await api.state(at_ms=at_ms, types=("shard",), shards=(2**32 - 1,))
        except DaemonError as why:
            if why.status != HTTPStatus.GONE or not tries_left:
                raise
            continue
        return str(found["position"])
    raise AssertionError
