"""The commands ``export``, ``open`` and ``replay``, for incident files."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Any, BinaryIO

import click

from vizd.cli.lookup import daemon_now_ms, resolve_span
from vizd.cli.options import CommonOptions, with_common_options, with_publishing_options
from vizd.cli.output import Output, exit_with_error, progress_bar, run_to_end
from vizd.cli.text import file_text, quantity_text
from vizd.cli.times import INSTANT, Time
from vizd.client.timestamps import time_text
from vizd.incident_file.atomic_file import new_file
from vizd.incident_file.content import Exported
from vizd.incident_file.export import download
from vizd.incident_file.export import export as write_incident

__all__ = ["export", "open_command", "replay"]

FASTEST = 60.0
_FILE = click.Path(dir_okay=False, allow_dash=True, readable=False)


@click.command()
@click.argument("file", type=_FILE)
@click.option(
    "--from", "begin", type=INSTANT, metavar="TIME", help="start: 18:51, -5m, ISO 8601 or Unix time  [oldest]"
)
@click.option("--to", "end", type=INSTANT, metavar="TIME", help="end, in the same form  [now]")
@click.option("--incident", "incident_id", metavar="ID", help="the time span of this incident; see vizctl incidents")
@click.option("--force", is_flag=True, help="replace an existing file")
@with_common_options
def export(
    options: CommonOptions, file: str, begin: Time | None, end: Time | None, incident_id: str | None, force: bool
) -> None:
    """Write a time span with its events and verdicts to FILE; - is standard output."""
    if incident_id is not None and (begin or end):
        raise click.UsageError("--incident cannot be used with --from or --to")

    is_stream = _is_stream(file)
    if options.is_json and _is_standard_output(file):
        raise click.UsageError("--json cannot be used if the file goes to standard output")

    async def work() -> None:
        at_ms = end_ms = 0
        try:
            with progress_bar() as tell, _open_stream(file) if is_stream else new_file(Path(file), force) as out:
                counted = _CountedFile(out)

                def progress(now_at_ms: int, began_ms: int) -> None:
                    nonlocal at_ms
                    at_ms = now_at_ms
                    tell(at_ms, began_ms, end_ms)

                async with options.api() as api:
                    from_ms, to_ms = await resolve_span(api, begin, end)
                    end_ms = to_ms or (await daemon_now_ms(api) if sys.stderr.isatty() else 0)
                    if incident_id is None:
                        done = await write_incident(api, counted, from_ms=from_ms, to_ms=to_ms, progress=progress)
                    else:
                        done = await download(api, incident_id, counted, progress)
        except FileExistsError as why:
            exit_with_error(str(why))
        except BrokenPipeError:
            raise
        except OSError as why:
            reached = f"; the export had reached {time_text(at_ms)}" if at_ms else ""
            deleted = "; the incomplete file is deleted" if at_ms and not is_stream else ""
            exit_with_error(f"{file_text(file, 'output')} cannot be written: {why.strerror or why}{reached}{deleted}")
        _print_exported(Output(options.is_json), done, counted.size_bytes)

    run_to_end(work())


def _is_standard_output(name: str) -> bool:
    try:
        return name == "-" or os.path.samestat(Path(name).stat(), os.fstat(1))
    except (OSError, ValueError):
        return False


def _is_stream(name: str) -> bool:
    """Return whether a file is written directly, because it cannot be replaced by another one."""
    return _is_standard_output(name) or Path(name).is_fifo()


@contextmanager
def _open_stream(name: str) -> Iterator[BinaryIO]:
    with os.fdopen(os.dup(1), "wb") if _is_standard_output(name) else Path(name).open("wb") as file:
        if file.isatty():
            raise OSError("it is a terminal; use a file or a pipe")
        yield file


class _CountedFile:
    def __init__(self, file: BinaryIO) -> None:
        self.size_bytes = 0
        self._file = file

    def write(self, data: bytes) -> None:
        self.size_bytes += self._file.write(data)


def _print_exported(output: Output, exported: Exported, size_bytes: int) -> None:
    if output.is_json:
        output.print_json(asdict(exported) | {"bytes": size_bytes})
        return
    output.print_message(
        f"{quantity_text(exported.events, 'event')} in {quantity_text(exported.windows, 'window')} "
        f"from {time_text(exported.from_ms)} to {time_text(exported.to_ms)}, "
        f"{quantity_text(exported.keys, 'key')} in the state before; {size_bytes:,} bytes"
    )
    if exported.gaps:
        missing, them = ("1 part is", "it") if exported.gaps == 1 else (f"{exported.gaps} parts are", "them")
        output.print_message(f"{missing} missing, because the daemon no longer had {them}; the file lists {them}")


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
@click.argument("file", type=_FILE)
@click.option("--grpc", required=True, metavar="HOST:PORT", help="gRPC port of the daemon, such as 127.0.0.1:9091")
@click.option("--speed", type=_Speed(), default="1", metavar="N", help="multiple of real time, up to 60; or max  [1]")
@click.option("--keep-times", is_flag=True, help="keep the times of the events; otherwise the incident begins now")
@with_publishing_options
@with_common_options
def replay(
    options: CommonOptions,
    file: str,
    grpc: str,
    speed: float | None,
    keep_times: bool,
    force: bool,
    publish_token_file: Path | None,
) -> None:
    """Publish the events in FILE, as the nodes that published them; - is standard input.

    The daemon must not have a connection to one of these nodes. This is checked at --url, by default port 9090 of the
    host in --grpc. --ca is for both ports; without --ca the connection to the gRPC port is not encrypted.
    """
    from vizd.cli.commands.replay import replay_file  # Imported here because it loads gRPC, which is slow.

    replay_file(options, file, grpc, speed, keep_times, force, publish_token_file)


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
