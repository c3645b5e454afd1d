"""The command ``report``, which prints incidents in Markdown: from a daemon, or from an incident file."""

import re
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from vizd.cli.options import CommonOptions, with_file_options
from vizd.cli.output import Output
from vizd.cli.running import exit_with_error, run_to_end
from vizd.cli.text import file_name_text
from vizd.incident_file.chunks import NotAnIncident

if TYPE_CHECKING:
    from vizd.daemon.loaded_file import LoadedFile

__all__ = ["report"]

_ID_FORM = re.compile(r"\w[\w.-]{0,127}", re.ASCII)
"""What the id of an incident can look like. Any other argument is a file."""
_MAX_LISTED_IDS = 5
"""A message about an unknown incident lists at most this many known ones."""


@click.command()
@click.argument("source", metavar="ID|FILE", required=False)
@click.option("--incident", "incident_id", metavar="ID", help="only this incident of FILE")
@with_file_options
def report(options: CommonOptions, source: str | None, incident_id: str | None) -> None:
    """Print the report of an incident in Markdown, or those of all incidents in FILE; - is standard input."""
    output = Output(options.is_json)
    if len(options.files) > 1:
        raise click.UsageError("this command reads only one --file")
    if options.files:
        source, incident_id = options.files[0], source or incident_id
    elif source is None:
        raise click.UsageError("name an incident by its ID, or a FILE")
    # --incident selects from a file, so with it the argument is always a file.
    if options.files or incident_id or _is_file(source):
        loaded = _load_file(output, source)
        reports = _reports_in_file(loaded, source, incident_id)
        run_to_end(_print_reports(output, reports))
        if loaded.info.damage:
            sys.exit(1)
    else:
        run_to_end(_print_report_of_daemon(options, output, source))


def _is_file(source: str) -> bool:
    """Return whether the argument means a file, and not the id of an incident."""
    return not _ID_FORM.fullmatch(source) or source.endswith(".vizd") or Path(source).exists()


async def _print_report_of_daemon(options: CommonOptions, output: Output, incident_id: str) -> None:
    async with options.api() as api:
        markdown = await api.incident_report(incident_id)
    output.print_report(markdown)


async def _print_reports(output: Output, reports: Sequence[str]) -> None:
    """Print reports with empty lines between them. It is a coroutine so that ``run_to_end`` handles a closed pipe."""
    for index, markdown in enumerate(reports):
        if index > 0 and not output.is_json:
            click.echo()
        output.print_report(markdown)


def _reports_in_file(loaded: LoadedFile, name: str, incident_id: str | None) -> list[str]:
    """Return the reports of the incidents in a file, the oldest first. Exit if there are none.

    :param incident_id: only this incident; ``None``: all.
    """
    # Imported here because it loads the code of the daemon, which is slow.
    from vizd.diagnosis.incidents.text.report import report as report_text
    from vizd.diagnosis.incidents.text.report import with_damage_note

    incidents = loaded.folds.incidents
    oldest_first = sorted(incidents.between(from_ms=None, to_ms=None), key=lambda incident: incident.from_ms)
    all_ids = [incident.id for incident in oldest_first]
    wanted_ids = [incident_id] if incident_id else all_ids
    # ``get`` also finds an incident that has become a part of another one, and is not in the list.
    wanted = filter(None, map(incidents.get, wanted_ids))
    reports = [report_text(incident, account=loaded.folds.deliveries.account_of(incident)) for incident in wanted]
    is_damaged = bool(loaded.info.damage)
    if not reports:
        subject = f"the readable part of {file_name_text(name)}" if is_damaged else file_name_text(name)
        exit_with_error(_no_incident_text(subject, incident_id, all_ids))
    if is_damaged:
        return [with_damage_note(markdown, loaded.info.to_ms) for markdown in reports]
    return reports


def _no_incident_text(subject: str, wanted_id: str | None, all_ids: Sequence[str]) -> str:
    if not all_ids:
        return f"{subject} has no incident"
    listed_ids = ", ".join(all_ids[:_MAX_LISTED_IDS])
    if len(all_ids) > _MAX_LISTED_IDS:
        listed_ids += ", ..."
    return f"{subject} has no incident {wanted_id!r}; it has {listed_ids}"


def _load_file(output: Output, name: str) -> LoadedFile:
    """Load an incident file, and print what is wrong with it. Exit if it cannot be loaded."""
    # Imported here because it loads the code of the daemon, which is slow.
    from vizd.daemon.loaded_file import load_path

    try:
        loaded = load_path(name)
    except OSError as error:
        exit_with_error(f"{file_name_text(name)} cannot be read: {error.strerror or error}")
    except NotAnIncident as error:
        exit_with_error(f"{file_name_text(name)} cannot be read: {error}")
    # With --json, only warnings are printed.
    print_defect = output.print_warning if output.is_json else output.print_message
    for damage in loaded.info.damage:
        print_defect(f"{file_name_text(name)} is damaged: {damage}")
    if not loaded.info.exact:
        print_defect(f"{file_name_text(name)} has no verdicts of its daemon, so they were inferred from its events")
    return loaded
