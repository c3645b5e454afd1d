"""The commands ``export`` and ``replay``, for incident files."""

from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from vizd.cli.options import CommonOptions, with_common_options, with_publishing_options
from vizd.cli.output import Output, exit_with_error, progress_bar, run_to_end
from vizd.cli.times import INSTANT, now_ms
from vizd.client.timestamps import clock
from vizd.incident_file.export import Exported, download, new_file
from vizd.incident_file.export import export as write_incident

__all__ = ["export", "replay"]

FASTEST = 60.0


@click.command()
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
@click.option("--from", "from_ms", type=INSTANT, metavar="TIME", help="start: milliseconds, ISO 8601 or -5m  [oldest]")
@click.option("--to", "to_ms", type=INSTANT, metavar="TIME", help="end, in the same form  [now]")
@click.option("--incident", "incident_id", metavar="ID", help="the time span of this incident; see vizctl incidents")
@click.option("--force", is_flag=True, help="replace an existing file")
@with_common_options
def export(
    options: CommonOptions, file: Path, from_ms: int | None, to_ms: int | None, incident_id: str | None, force: bool
) -> None:
    """Write the events of a time span, and the state before it, to FILE."""
    if incident_id is not None and (from_ms is not None or to_ms is not None):
        raise click.UsageError("--incident cannot be used with --from or --to")

    async def work() -> None:
        at_ms = 0
        try:
            with progress_bar() as tell, new_file(file, force) as out:

                def progress(now_at_ms: int, began_ms: int) -> None:
                    nonlocal at_ms
                    at_ms = now_at_ms
                    tell(at_ms, began_ms, to_ms or now_ms())

                async with options.api() as api:
                    if incident_id is None:
                        done = await write_incident(api, out, from_ms=from_ms, to_ms=to_ms, progress=progress)
                    else:
                        done = await download(api, incident_id, out)
        except FileExistsError as why:
            exit_with_error(str(why))
        except OSError as why:
            reached = f"; the export had reached {clock(at_ms)}; the incomplete file is deleted" if at_ms else ""
            exit_with_error(f"{str(file)!r} cannot be written: {why.strerror or why}{reached}")
        _print_exported(Output(options.is_json), done, file.stat().st_size)  # noqa: ASYNC240 -- no other task is running.

    run_to_end(work())


def _print_exported(output: Output, exported: Exported, size_bytes: int) -> None:
    if output.is_json:
        output.print_json(asdict(exported) | {"bytes": size_bytes})
        return
    output.print_message(
        f"{exported.events:,} events in {exported.windows:,} windows "
        f"from {clock(exported.from_ms)} to {clock(exported.to_ms)}, "
        f"{exported.keys:,} keys in the state before; {size_bytes:,} bytes"
    )
    if exported.gaps:
        output.print_message(
            f"{exported.gaps} parts are missing, because the daemon no longer had them; the file lists them"
        )


class _Speed(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.2.
    name = "speed"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float | None:
        if value == "max":
            return None
        try:
            speed = float(value)
        except (TypeError, ValueError):
            speed = 0.0
        if not 0 < speed <= FASTEST:
            self.fail(f"{value!r}: use a number above 0 and up to {FASTEST:g}, or max", param, ctx)
        return speed


@click.command()
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
@click.option("--grpc", required=True, metavar="HOST:PORT", help="gRPC port of the daemon, such as 127.0.0.1:9091")
@click.option("--speed", type=_Speed(), default="1", metavar="N", help="multiple of real time, up to 60; or max  [1]")
@click.option("--keep-times", is_flag=True, help="keep the times of the events; otherwise the incident begins now")
@with_publishing_options
@with_common_options
def replay(
    options: CommonOptions,
    file: Path,
    grpc: str,
    speed: float | None,
    keep_times: bool,
    force: bool,
    publish_token_file: Path | None,
) -> None:
    """Publish the events in FILE, as the nodes that published them.

    The daemon must not have a connection to one of these nodes. This is checked at --url, by default port 9090 of the
    host in --grpc. --ca is for both ports; without --ca the connection to the gRPC port is not encrypted.
    """
    from vizd.cli.commands.replay import replay_file  # Imported here because it loads gRPC, which is slow.

    replay_file(options, file, grpc, speed, keep_times, force, publish_token_file)
