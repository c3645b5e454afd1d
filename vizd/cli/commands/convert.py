"""The formats of ``export`` that other programs read: Parquet and the Trace Event Format."""

import shutil
from pathlib import Path

from vizd.cli.commands.export import open_destination
from vizd.cli.export_parts import select_files
from vizd.cli.filters import FilterOptions, resolve_filter
from vizd.cli.options import CommonOptions
from vizd.cli.output import Output
from vizd.cli.text import quantity_text
from vizd.cli.times import Time, with_span
from vizd.cli.workbench.run import Run, incident_run
from vizd.cli.workbench.sources import read_runs, warn_about_gaps
from vizd.cli.workbench.trace import write_trace
from vizd.incident_file.chunks import Writable
from vizd.stream.filter import Filter

__all__ = ["convert_run"]

_LARGE_TRACE_BYTES = 256 * 1024 * 1024
"""Chrome does not open a larger trace."""


async def convert_run(
    options: CommonOptions,
    name: str,
    file_format: str,
    filter_options: FilterOptions,
    *,
    start: Time | None,
    end: Time | None,
    incident_id: str | None,
    part: str | None,
    force: bool,
) -> None:
    """Write a time span or an incident as ``parquet`` or ``trace``. The other parameters are as for ``export_file``.

    :raises DaemonError: a request has failed.
    :raises ValueError: an option is invalid, or there is nothing to export.
    """
    output = Output(options.is_json)
    with open_destination(name, force) as destination:
        wanted = await _filter_of(options, output, filter_options)
        if incident_id is None:
            [run] = [run async for run in read_runs(options, start, end, output=None)]
        else:
            run = await _run_of_incident(options, output, incident_id, part)
        if file_format == "trace":
            noun, count = "item", await write_trace(run, wanted, destination)
        else:
            noun, count = "event", await _write_parquet(run, wanted, destination)
        if not run.active_ms:
            raise ValueError("there are no events in this time span")
        await destination.drain()

    size_bytes = destination.size_bytes
    output.print_message(f"{with_span(quantity_text(count, noun), run.first_ms, run.last_ms)}; {size_bytes:,} bytes")
    if output.is_json:
        output.print_json({"from_ms": run.first_ms, "to_ms": run.last_ms, f"{noun}s": count, "bytes": size_bytes})
    warn_about_gaps(output, run)
    if file_format == "trace" and size_bytes > _LARGE_TRACE_BYTES:
        output.print_warning("a viewer may refuse so large a trace: use --from and --to, or --types=-Wal.Fsync")


async def _filter_of(options: CommonOptions, output: Output, filter_options: FilterOptions) -> Filter:
    # Without a request, a file need not be served.
    if filter_options.is_empty and not filter_options.empty_options:
        return Filter.of()
    async with options.api() as api:
        return Filter.of(**await resolve_filter(output, api, filter_options))


async def _run_of_incident(options: CommonOptions, output: Output, incident_id: str, part: str | None) -> Run:
    async with options.api() as api:
        main_part, other_parts = await select_files(api, incident_id, part, is_stream=False)
        run = await incident_run(api, incident_id, main_part)
    if other_parts:
        output.print_warning(f"this is only the end of the incident; --part selects {', '.join(other_parts)}")
    run.name = options.files[0] if options.files else run.name
    return run


async def _write_parquet(run: Run, wanted: Filter, file: Writable) -> int:
    """Write the events that pass a filter, and return their number."""
    from vizd.cli.workbench.database import open_database  # Imported here because it needs the extra.

    with open_database() as database:
        path, count = await database.write_events(run, wanted)
        _copy(path, file)
    return count


def _copy(path: Path, file: Writable) -> None:
    with path.open("rb") as source:
        shutil.copyfileobj(source, file)
