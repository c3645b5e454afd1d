"""The command ``history``, which prints past events from ``/api/history``, one per line.

With ``--follow``, the command reads the live stream as ``tail`` does, but starts it at a position in the past. It
does so again after a restart of the daemon.
"""

import os
import stat
import sys
from collections.abc import AsyncGenerator
from contextlib import aclosing

import click

from vizd.cli.commands.tail import print_stream
from vizd.cli.filters import FilterOptions, resolve_filter, with_filter_options
from vizd.cli.last_events import LAST_TYPE, newest_items
from vizd.cli.lookup import daemon_now_ms, load_node_names, resolve_span
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.progress import progress_bar
from vizd.cli.resumed_history import resumed_history
from vizd.cli.running import STDOUT_FD, run_to_end
from vizd.cli.spreadsheet import EVENT_COLUMNS
from vizd.cli.text import quantity_text
from vizd.cli.times import Time, with_span, with_span_options
from vizd.client.api import Api
from vizd.client.subscription import Subscription
from vizd.messages.history import HistoryItem, Totals

__all__ = ["history"]


@click.command()
@with_span_options
@click.option(
    "--limit", type=click.IntRange(1), metavar="N", help="at most N events, in whole windows; at least one window"
)
@click.option("--last", type=LAST_TYPE, metavar="N", help="only the newest N events")
@click.option("--follow", is_flag=True, help="continue with new events, until Ctrl-C")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_filter_options
@with_reading_options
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
    if follow and (end or limit):
        raise click.UsageError("--follow cannot be used with --to or --limit")
    if follow and is_csv:
        raise click.UsageError("--follow cannot be used with --csv")
    if limit and last:
        raise click.UsageError("--last cannot be used with --limit")
    if follow:
        if start is None and last is None:
            # The earliest possible time makes the stream start at the oldest window.
            start = Time("fixed", 0)
        printing = print_stream(options, Subscription(state="none"), filter_options, start, last, fills_restarts=True)
        run_to_end(printing, is_endless=True)
    else:
        columns = EVENT_COLUMNS if is_csv else ()
        output = Output(options.is_json, columns)
        run_to_end(_print_past(options, output, filter_options, start=start, end=end, limit=limit, last=last))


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
    """Print the events from ``start`` to ``end``, and then their number.

    :param limit: the maximum number of events, unless the first window has more.
    :param last: print only this many events, the newest ones.
    """
    async with options.api() as api:
        if not output.is_json:
            await load_node_names(output, api)
        from_ms, to_ms = await resolve_span(api, start, end)
        filter_lists = await resolve_filter(output, api, filter_options)
        if last:
            # The whole answer is read before anything is printed, so a slow reader does not delay it.
            answer = api.history(from_ms=from_ms, to_ms=to_ms, **filter_lists, last=last)
            items = newest_items(answer, last)
        else:
            items = resumed_history(api, filter_lists, from_ms=from_ms, to_ms=to_ms, limit=limit)
        async with aclosing(items):
            totals = await _print_items(output, api, items, from_ms, to_ms)
    _print_totals(output, totals, from_ms, to_ms)
    output.warn_if_events_are_missing(totals)
    # If --last has found all its events, the start of the range does not matter.
    if totals["total_events"] != last:
        output.warn_if_start_is_missing(totals, from_ms)


async def _print_items(
    output: Output, api: Api, items: AsyncGenerator[HistoryItem], from_ms: int | None, to_ms: int | None
) -> Totals:
    """Print the batches and gaps of a history, and return its totals.

    There is a progress bar only if the events go to a file. In a terminal, the events themselves show the progress.
    The reader of a pipe may write to the terminal, where its lines would mix with the bar.
    """
    has_bar = sys.stderr.isatty() and _is_output_a_file()
    bar_end_ms = to_ms or 0
    if has_bar and not bar_end_ms:
        bar_end_ms = await daemon_now_ms(api)
    bar_start_ms = from_ms
    output.print_csv_header()
    with progress_bar(has_bar) as update_progress:
        async for item in items:
            if "gap" in item:
                output.print_history_gap(item["gap"], from_ms)
            elif "events" in item:
                # Without --from, the bar starts at the first batch.
                bar_start_ms = bar_start_ms or item["window_start"]
                update_progress(item["window_start"], bar_start_ms, bar_end_ms)
                output.print_events(item["events"])
            else:
                totals = item
    return totals


def _is_output_a_file() -> bool:
    return stat.S_ISREG(os.fstat(STDOUT_FD).st_mode)


def _print_totals(output: Output, totals: Totals, from_ms: int | None, to_ms: int | None) -> None:
    """Print the last item of a history, with the time range that was requested."""
    if output.is_json:
        output.print_json(totals)
    text = with_span(quantity_text(totals["total_events"], "event"), from_ms, to_ms)
    if totals["next_from"] is not None:
        text += f"; continue with --from {totals['next_from']}"
    output.print_message(text)
