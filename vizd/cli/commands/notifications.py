"""The command ``notifications``, which prints who was told what, and when."""

from collections import Counter
from collections.abc import Iterable

import click

from vizd.cli.lookup import resolve_span
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.spreadsheet import NOTIFICATION_COLUMNS
from vizd.cli.times import TIME_TYPE, Time, with_span
from vizd.client.timestamps import time_text
from vizd.messages.notifications import Notification

__all__ = ["notifications"]

_COLUMNS = ("time", "incident", "kind", "receiver", "result", "title")


@click.command()
@click.argument("incident", required=False)
@click.option("--from", "start", type=TIME_TYPE, metavar="TIME", help="18:51, -5m, ISO 8601 or Unix time")
@click.option("--to", "end", type=TIME_TYPE, metavar="TIME", help="default: now")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_reading_options
def notifications(
    options: CommonOptions, incident: str | None, start: Time | None, end: Time | None, is_csv: bool
) -> None:
    """Show the notifications that were sent, have failed, or were held back: all, or those about INCIDENT."""
    output = Output(options.is_json, NOTIFICATION_COLUMNS if is_csv else ())
    run_to_end(_print_notifications(options, output, incident, start, end))


async def _print_notifications(
    options: CommonOptions, output: Output, incident: str | None, start: Time | None, end: Time | None
) -> None:
    async with options.api() as api:
        from_ms, to_ms = await resolve_span(api, start, end)
        answer = await api.notifications(incident=incident, from_ms=from_ms, to_ms=to_ms)
    output.warn_if_stale(answer)
    output.warn_if_incomplete(answer)
    items: list[Notification] = answer["notifications"]
    output.print_csv_header()
    for item in items:
        if output.is_json:
            output.print_json(item)
        elif output.csv_columns:
            output.print_csv_row({**item, "time": time_text(item["at_ms"])})
    if items and not (output.is_json or output.csv_columns):
        shared_names = _shared_names(items)
        output.print_table(_COLUMNS, (_row(item, shared_names) for item in items))

    remark = answer.get("remark")
    if remark and output.is_json:
        output.print_warning(remark)
    elif remark:
        output.print_message(remark)
    elif not items:
        output.print_message(with_span("no notifications are recorded", from_ms, to_ms))


def _shared_names(items: Iterable[Notification]) -> set[str]:
    """Return the names that several receivers have had, as after lines without names were reordered."""
    receivers = {(item["receiver"], item["receiver_id"]) for item in items if "receiver_id" in item}
    counts = Counter(name for name, _ in receivers)
    return {name for name, count in counts.items() if count > 1}


def _row(item: Notification, shared_names: set[str]) -> list[str]:
    receiver = item["receiver"]
    if receiver in shared_names and "receiver_id" in item:
        receiver += f", id {item['receiver_id']}"
    result = item["result"]
    if item["attempts"] > 1:
        result += f" ({item['attempts']:,} attempts)"
    if item["reason"]:
        result += f": {item['reason']}"
    title = item["title"]
    if "failed_title" in item:
        title += f" (sent instead of: {item['failed_title']})"
    return [time_text(item["at_ms"]), item["incident"] or "-", item["kind"], receiver, result, title]
