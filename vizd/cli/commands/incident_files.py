"""The commands for incident files: ``export``, ``replay`` and ``open``.

This module has their options and their help. The modules ``export``, ``convert``, ``replay`` and ``open_file`` do the
work. The last three load gRPC or Twisted, so each is imported only when it is needed.
"""

from pathlib import Path
from typing import Any

import click

from vizd.cli.commands.export import export_file, is_standard_output
from vizd.cli.filters import FilterOptions, with_filter_options
from vizd.cli.grpc_options import with_force, with_publish_token
from vizd.cli.options import CommonOptions, with_common_options, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.times import Time, with_span_options
from vizd.cli.workbench.sources import require_duckdb

__all__ = ["export", "open_command", "replay"]

_FORMATS_BY_SUFFIX = {".parquet": "parquet", ".trace.json": "trace"}
MAX_SPEED = 60.0
"""The highest numeric ``--speed``: a minute in each second."""
_FILE = click.Path(dir_okay=False, allow_dash=True, readable=False)
"""The type of the argument FILE. Click does not check that it is readable: the commands report that themselves."""


@click.command()
@click.argument("file", type=_FILE)
@with_span_options
@click.option("--incident", "incident_id", metavar="ID", help="the time span of this incident; see vizctl incidents")
@click.option("--part", metavar="PART", help="only this part of the incident in the archive: begin, outage-1, .., end")
@click.option(
    "--format",
    "file_format",
    type=click.Choice(("incident", "parquet", "trace")),
    help="by default parquet for *.parquet, trace for *.trace.json, and otherwise incident",
)
@click.option("--force", is_flag=True, help="replace existing files")
@with_filter_options
@with_reading_options
def export(
    options: CommonOptions,
    file: str,
    start: Time | None,
    end: Time | None,
    incident_id: str | None,
    part: str | None,
    file_format: str | None,
    force: bool,
    filter_options: FilterOptions,
) -> None:
    """Write a time span to FILE, as an incident file, Parquet or a trace; - is standard output.

    An incident file has all events and verdicts, so the filters apply only to the other formats. If the log has
    deleted the start of the incident, its other parts in the archive are saved beside FILE.
    """
    if part is not None and incident_id is None:
        raise click.UsageError("--part needs --incident")
    if incident_id is not None and (start or end):
        raise click.UsageError("--incident cannot be used with --from or --to")
    if options.is_json and is_standard_output(file):
        raise click.UsageError("--json cannot be used if the file goes to standard output")
    file_format = file_format or _format_of(file)
    scope: dict[str, Any] = {"start": start, "end": end, "incident_id": incident_id, "part": part, "force": force}
    if file_format == "incident":
        if not filter_options.is_empty:
            raise click.UsageError("an incident file cannot be filtered, because its verdicts need all events")
        run_to_end(export_file(options, file, **scope))
        return
    if file_format == "parquet":
        require_duckdb()
    from vizd.cli.commands.convert import (
        convert_run,  # Imported here because it loads the daemon's code, which is slow.
    )

    run_to_end(convert_run(options, file, file_format, filter_options, **scope))


def _format_of(name: str) -> str:
    for suffix, file_format in _FORMATS_BY_SUFFIX.items():
        if name.lower().endswith(suffix):
            return file_format
    return "incident"


class _Speed(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.4.
    """The type of ``--speed``: a multiple of real time, or ``None`` for ``max``."""

    name = "speed"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float | None:
        if value == "max":
            return None
        advice = f"{value!r}: use a number above 0 and up to {MAX_SPEED:g}, or max"
        try:
            speed = float(value)
        except TypeError, ValueError:
            self.fail(advice, param, ctx)
        if not 0 < speed <= MAX_SPEED:
            self.fail(advice, param, ctx)
        return speed


@click.command()
@click.argument("file", type=_FILE)
@click.option(
    "--grpc", "target", required=True, metavar="HOST:PORT", help="gRPC port of the daemon, such as 127.0.0.1:9091"
)
@click.option(
    "--speed", type=_Speed(), default="1", metavar="N", help=f"multiple of real time, up to {MAX_SPEED:g}; or max  [1]"
)
@click.option("--keep-times", is_flag=True, help="keep the times of the events; otherwise the incident begins now")
@with_force
@with_publish_token
@with_common_options
def replay(
    options: CommonOptions,
    file: str,
    target: str,
    speed: float | None,
    keep_times: bool,
    force: bool,
    publish_token_file: Path | None,
) -> None:
    """Publish the events in FILE, as the nodes that published them; - is standard input.

    The daemon judges a replay by its own clock. So if --speed makes it faster than real time, durations and incidents
    can differ from the original ones. vizctl open FILE shows the original ones.

    The daemon must not have a connection to one of these nodes. Without --ca, the connection to the gRPC port is not
    encrypted.
    """
    from vizd.cli.commands.replay import replay_file  # Imported here because it loads gRPC, which is slow.

    replay_file(
        options,
        file,
        target=target,
        speed=speed,
        keep_times=keep_times,
        force=force,
        publish_token_file=publish_token_file,
    )


@click.command("open")
@click.argument("file", type=_FILE)
@click.option("--port", type=click.IntRange(0, 65_535), default=0, metavar="PORT", help="of 127.0.0.1  [a free one]")
@click.option("--no-browser", is_flag=True, help="only print the URL")
@with_common_options
def open_command(options: CommonOptions, file: str, port: int, no_browser: bool) -> None:
    """Show FILE in the browser, as the daemon saw that time; - is standard input.

    The page and the HTTP API are served to this machine until Ctrl-C. No daemon is needed.
    """
    from vizd.cli.commands.open_file import serve_file  # Imported here because it loads Twisted, which is slow.

    serve_file(Output(options.is_json), file, port, opens_browser=not no_browser)
