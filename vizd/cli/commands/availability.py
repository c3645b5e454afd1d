"""The command ``availability``, which prints for how long all shards took writes."""

from typing import Final

import click

from vizd.cli.lookup import resolve_span
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output, print_start_of_csv
from vizd.cli.running import run_to_end
from vizd.cli.times import DATE, TIME_TYPE, Time, with_span
from vizd.client.timestamps import time_text
from vizd.messages.availability import Availability, Times
from vizd.util.time_units import DAY_MS, two_units_text

__all__ = ["availability"]

_COLUMNS = ("day (UTC)", "share", "with writes", "no writes", "at risk", "not known")
_DURATION_FIELDS: Final = ("with_writes_ms", "no_writes_ms", "at_risk_ms", "not_known_ms")
"""The fields of the answer that fill the last four columns."""


@click.command()
@click.option("--from", "start", type=TIME_TYPE, metavar="TIME", help="default: -30d; without an archive, the history")
@click.option("--to", "end", type=TIME_TYPE, metavar="TIME", help="a date means its start; default: now")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_reading_options
def availability(options: CommonOptions, start: Time | None, end: Time | None, is_csv: bool) -> None:
    """Show for how long all shards took writes, on each day and in total.

    Time at risk, and time of which the daemon knows nothing, never count as time with writes.
    """
    if is_csv and options.is_json:
        raise click.UsageError("--csv cannot be used with --json")
    run_to_end(_print_availability(options, start, end, is_csv=is_csv))


async def _print_availability(options: CommonOptions, start: Time | None, end: Time | None, *, is_csv: bool) -> None:
    csv = None
    async with options.api() as api:
        from_ms, to_ms = await resolve_span(api, start, end)
        # The JSON is requested even for CSV, because only it tells whether the daemon has stopped storing events.
        answer = await api.availability(from_ms=from_ms, to_ms=to_ms)
        if is_csv:
            csv = await api.availability_csv(from_ms=from_ms, to_ms=to_ms)
    output = Output(options.is_json)
    output.warn_if_stale(answer)
    if csv is not None:
        print_start_of_csv(csv)
    elif output.is_json:
        output.print_json(answer)
    else:
        _print_days(output, answer)
    if to_ms is not None and to_ms % DAY_MS == 0 and to_ms == answer["total"]["to_ms"]:
        left_out = time_text(to_ms)[DATE]
        next_day = time_text(to_ms + DAY_MS)[DATE]
        output.print_message(f"{left_out} is left out. To include it, use --to {next_day}.")


def _print_days(output: Output, answer: Availability) -> None:
    rows = []
    for day in answer["days"]:
        date = time_text(day["from_ms"])[DATE]
        rows.append(_row(date, day))
    rows.append(_row("total", answer["total"]))
    output.print_table(_COLUMNS, rows)
    output.print_message(_total_text(answer["total"]))


def _row(name: str, times: Times) -> list[str]:
    """Return the cells of ``_COLUMNS`` for a day, or for the total."""
    durations = [_duration_cell(times[field]) for field in _DURATION_FIELDS]
    return [name, _share_text(times["share"]), *durations]


def _total_text(total: Times) -> str:
    if total["share"] is None:
        text = "The daemon could judge no time"
    else:
        share = _share_text(total["share"])
        judged = _duration_cell(total["judged_ms"])
        text = f"All shards took writes in {share} of the {judged} that the daemon could judge"
    return with_span(text, total["from_ms"], total["to_ms"]) + "."


def _share_text(share: float | None) -> str:
    """Return a share in percent, rounded down to three decimals, so that 100 % means that there was no outage."""
    if share is None:
        return "-"
    # The share is a whole number of millionths, but as a float it can be slightly less. So it is rounded to that number
    # first, or rounding down would lose a whole step.
    millionths = round(share * 1_000_000)
    thousandths_of_percent = millionths // 10
    percent = thousandths_of_percent / 1_000
    return f"{percent:g} %"


def _duration_cell(duration_ms: int) -> str:
    """Return ``-`` for no time at all, and ``< 1 s`` for a short time, which would be rounded down to 0 s."""
    if not duration_ms:
        return "-"
    if duration_ms < 1_000:
        return "< 1 s"
    return two_units_text(duration_ms)
