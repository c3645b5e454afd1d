"""The command ``availability``, which prints for how long all shards took writes."""

import codecs
import sys
from collections.abc import Iterator
from typing import Any

import click

from vizd.cli.lookup import resolve_span
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output, run_to_end
from vizd.cli.times import INSTANT, Time, duration_text, span_text
from vizd.client.timestamps import time_text

__all__ = ["availability"]

_COLUMNS = ("day (UTC)", "share", "with writes", "no writes", "at risk", "not known")
_DURATIONS = ("with_writes_ms", "no_writes_ms", "at_risk_ms", "not_known_ms")


@click.command()
@click.option("--from", "begin", type=INSTANT, metavar="TIME", help="default: -30d; without an archive, the history")
@click.option("--to", "end", type=INSTANT, metavar="TIME", help="default: now")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_common_options
def availability(options: CommonOptions, begin: Time | None, end: Time | None, is_csv: bool) -> None:
    """Show for how long all shards took writes, on each day and in total.

    Time at risk, and time of which the daemon knows nothing, never count as time with writes.
    """
    if is_csv and options.is_json:
        raise click.UsageError("--csv cannot be used with --json")
    output = Output(options.is_json)

    async def print_availability() -> None:
        async with options.api() as api:
            from_ms, to_ms = await resolve_span(api, begin, end)
            answer = await api.availability(from_ms=from_ms, to_ms=to_ms)
            csv = await api.availability_csv(from_ms=from_ms, to_ms=to_ms) if is_csv else None
        output.print_stale(answer)
        if csv is not None:
            # The same mark as in the CSV of other commands.
            click.echo((b"" if sys.stdout.isatty() else codecs.BOM_UTF8) + csv.encode(), nl=False)
        elif options.is_json:
            output.print_json(answer)
        else:
            output.print_table(_COLUMNS, _rows(answer))
            output.print_message(_total_text(answer["total"]))

    run_to_end(print_availability())


def _rows(answer: dict[str, Any]) -> Iterator[list[str]]:
    named = [(time_text(day["from_ms"])[:10], day) for day in answer["days"]]
    for name, times in (*named, ("total", answer["total"])):
        yield [name, _share_text(times["share"]), *(_duration_text(times[field]) for field in _DURATIONS)]


def _total_text(total: dict[str, Any]) -> str:
    span = span_text(total["from_ms"], total["to_ms"])
    if total["share"] is None:
        return f"The daemon could judge no time{span}."
    share = _share_text(total["share"])
    judged = _duration_text(total["judged_ms"])
    return f"All shards took writes in {share} of the {judged} that the daemon could judge{span}."


def _share_text(share: float | None) -> str:
    """Return a share in percent, rounded down, so that 100 % means that there was no outage."""
    if share is None:
        return "-"
    thousandths = round(share * 1_000_000) // 10
    return f"{thousandths / 1_000:g} %"


def _duration_text(duration_ms: int) -> str:
    if not duration_ms:
        return "-"
    return "< 1 s" if duration_ms < 1_000 else duration_text(duration_ms)
