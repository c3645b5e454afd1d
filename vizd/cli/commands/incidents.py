"""The commands ``incidents`` and ``report``, which print what happened in the cluster."""

import re
from pathlib import Path
from typing import cast

import click
import msgspec

from vizd.cli.incident_text import FollowedIncidents, detail_lines, silence_text, title_line
from vizd.cli.lookup import daemon_now_ms, resolve_span, resolve_time
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output, exit_with_error, run_to_end
from vizd.cli.spreadsheet import INCIDENT_COLUMNS, incident_row
from vizd.cli.text import file_text, join_sentences
from vizd.cli.times import INSTANT, Time, span_text
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.incidents import Incident
from vizd.client.messages import Connected, Disconnected, IncidentUpdate, Summary
from vizd.client.subscription import Subscription

__all__ = ["incidents", "report"]

_ID = re.compile(r"\w[\w.-]{0,127}", re.ASCII)


@click.command()
@click.option("--at", "at", type=INSTANT, metavar="TIME", help="as they were then: 18:51, -5m, ISO 8601 or Unix time")
@click.option("--from", "begin", type=INSTANT, metavar="TIME", help="only incidents that lasted until then or longer")
@click.option("--to", "end", type=INSTANT, metavar="TIME", help="only incidents that had begun by then")
@click.option("--follow", is_flag=True, help="show open incidents, then each change, until Ctrl-C")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_common_options
def incidents(
    options: CommonOptions, at: Time | None, begin: Time | None, end: Time | None, follow: bool, is_csv: bool
) -> None:
    """Show what happened in the cluster.

    Open incidents are first, the most severe one before the others. Ended ones follow, the newest first. With
    --from, those in the daemon's archive are included.
    """
    if follow and (at or begin or end):
        raise click.UsageError("--follow cannot be used with --at, --from or --to")
    if follow and is_csv:
        raise click.UsageError("--follow cannot be used with --csv")
    output = Output(options.is_json, INCIDENT_COLUMNS if is_csv else ())
    if follow:
        run_to_end(_follow_incidents(options, output), is_endless=True)
    else:
        run_to_end(_print_incidents(options, output, begin, end, at))


async def _print_incidents(
    options: CommonOptions, output: Output, begin: Time | None, end: Time | None, at: Time | None
) -> None:
    async with options.api() as api:
        (from_ms, to_ms), at_ms = await resolve_span(api, begin, end), await resolve_time(api, at)
        answer = await api.incidents(from_ms=from_ms, to_ms=to_ms, at_ms=at_ms)
        now_ms = await daemon_now_ms(api)
    output.clock.set(now_ms if at_ms is None else min(at_ms, now_ms), is_running=False)
    output.print_stale(answer)
    output.print_columns()
    for incident in answer["incidents"]:
        _print_incident(output, incident, detail_lines(incident))
    count, span = len(answer["incidents"]), span_text(from_ms, to_ms)
    if span or not count:
        output.print_message(f"{count or 'no'} incident{'s' * (count != 1)}{span}")
    if not any(each["archived"] for each in answer["incidents"]):
        output.print_outside(answer)
    if from_ms is None and to_ms is None:
        summary = answer["summary"]
        output.print_message(join_sentences(summary["title"], summary["rest"], summary["also"]))
        for silence in summary.get("silences", ()):
            output.print_message(silence_text(silence))


def _print_incident(output: Output, incident: Incident, details: list[str]) -> None:
    if output.is_json:
        output.print_json(incident)
    elif output.columns:
        output.print_row(incident_row(incident))
    else:
        title = title_line(incident, output.clock.now_ms())
        output.print_incident(title, details, incident["severity"], incident["open"])


async def _follow_incidents(options: CommonOptions, output: Output) -> None:
    followed = FollowedIncidents()
    was_stale = False

    def print_changes(incident: Incident) -> None:
        details = followed.new_lines(incident)
        if details is not None or output.is_json:
            _print_incident(output, incident, details or [])

    async with options.api() as api:
        await api.incidents(only_open=True)  # An invalid address or an older daemon is reported immediately.
        async with options.subscriber(Subscription(state="none", incidents=True)) as stream:
            await stream.pause()
            async for message in stream:
                match message:
                    case Connected():
                        output.clock.follow(message)
                        for incident in await _ended_incidents(api, followed.open_ids):
                            print_changes(incident)
                    case IncidentUpdate():
                        print_changes(cast(Incident, msgspec.structs.asdict(message)))
                    case Summary(stale=None) if was_stale:
                        was_stale = False
                        output.print_message("the daemon stores events again")
                    case Summary(stale=stale) if stale and not was_stale:
                        was_stale = True
                        output.print_stale({"stale": stale})
                    case Disconnected():
                        output.print_disconnected(message)


async def _ended_incidents(api: Api, ids: set[str]) -> list[Incident]:
    """Return those of these incidents that have ended. The stream does not send them after a lost connection."""
    try:
        found = (await api.incidents())["incidents"] if ids else []
    except DaemonError:  # If the daemon is not available, the stream reports it.
        return []
    return [each for each in found if each["id"] in ids and not each["open"]]


@click.command()
@click.argument("source", metavar="ID|FILE")
@click.option("--incident", "incident_id", metavar="ID", help="only this incident of FILE")
@with_common_options
def report(options: CommonOptions, source: str, incident_id: str | None) -> None:
    """Print the report of an incident in Markdown, or those of all incidents in FILE; - is standard input."""
    output = Output(options.is_json)
    is_file = bool(incident_id) or not _ID.fullmatch(source) or source.endswith(".vizd") or Path(source).exists()
    reports = _reports_of_file(output, source, incident_id) if is_file else []

    async def print_reports() -> None:
        if not is_file:
            async with options.api() as api:
                reports.append(await api.incident_report(source))
        for index, each in enumerate(reports):
            output.print_report(f"\n{each}" if index and not options.is_json else each)

    run_to_end(print_reports())


def _reports_of_file(output: Output, name: str, incident_id: str | None) -> list[str]:
    """Return the reports of the incidents in a file, the oldest first."""
    # Imported here because they load the code of the daemon, which is slow.
    from vizd.daemon.loaded_file import load_path
    from vizd.incidents.report import report as report_of

    try:
        loaded = load_path(name)
    except (OSError, ValueError) as why:
        exit_with_error(f"{file_text(name)} cannot be read: {getattr(why, 'strerror', None) or why}")
    for each in loaded.info.damage:
        output.print_message(f"{file_text(name)} is damaged: {each}")
    if not loaded.info.exact:
        output.print_message(f"{file_text(name)} has no verdicts of its daemon, so they were inferred from its events")
    found = loaded.folds.incidents
    ids = [each.id for each in sorted(found.between(None, None), key=lambda each: each.from_ms)]
    reports = [report_of(each) for each in map(found.get, [incident_id] if incident_id else ids) if each]
    if not reports:
        others = f" {incident_id!r}; it has {', '.join(ids[:5])}" if ids else ""
        exit_with_error(f"{file_text(name)} has no incident{others}")
    return reports
