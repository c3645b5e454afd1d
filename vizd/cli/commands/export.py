"""The implementation of ``export``: it writes what the daemon sends to a file, a pipe or standard output."""

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

from vizd.cli.export_parts import part_file_name, select_files
from vizd.cli.lookup import daemon_now_ms, load_node_names, read_totals, resolve_span
from vizd.cli.options import CommonOptions
from vizd.cli.output import Output
from vizd.cli.progress import progress_bar
from vizd.cli.running import STDOUT_FD, exit_with_error
from vizd.cli.spooled_pipe import SpooledPipe
from vizd.cli.text import file_name_text, quantity_text
from vizd.cli.times import Time
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.timestamps import time_text
from vizd.incident_file.atomic_file import check_target, new_file
from vizd.incident_file.content import Exported, Progress
from vizd.incident_file.export import download, export

__all__ = ["export_file", "is_standard_output", "open_destination"]


class _Destination:
    """Writes to an open file, and records how far the export has come.

    :ivar size_bytes: the number of bytes written. A pipe can't tell its size afterwards.
    :ivar reached_ms: the time that the export has reached, for an error message; 0 until it is known.
    """

    def __init__(self, file: BinaryIO) -> None:
        self.size_bytes = 0
        self.reached_ms = 0
        self._file = file if file.seekable() else SpooledPipe(file)

    def write(self, data: bytes) -> None:
        self._file.write(data)
        self.size_bytes += len(data)

    async def drain(self) -> None:
        """Wait until a pipe has taken all data."""
        if isinstance(self._file, SpooledPipe):
            await self._file.drain()


class _Saved(NamedTuple):
    """A file that has been written."""

    exported: Exported
    size_bytes: int

    def fields(self) -> dict[str, Any]:
        return asdict(self.exported) | {"bytes": self.size_bytes}


async def export_file(
    options: CommonOptions,
    name: str,
    *,
    start: Time | None,
    end: Time | None,
    incident_id: str | None,
    part: str | None,
    force: bool,
) -> None:
    """Export a time span or an incident, and print the result. Exit if a file cannot be written.

    :param name: the file to write; ``-`` is standard output.
    :param incident_id: export this incident; ``None``: the span from ``start`` to ``end``.
    :param part: only this part of the incident.
    :param force: replace existing files.
    :raises DaemonError: a request has failed, or the daemon has nothing to export.
    :raises ValueError: an option is invalid.
    """
    other_parts: list[str] = []
    with open_destination(name, force) as destination, progress_bar() as update_bar:
        async with options.api() as api:
            from_ms, to_ms = await resolve_span(api, start, end)
            show_progress = _progress_of(destination, update_bar, await _end_of_bar_ms(api, to_ms))
            if incident_id is None:
                exported = await export(api, destination, from_ms=from_ms, to_ms=to_ms, progress=show_progress)
            else:
                main_part, other_parts = await select_files(api, incident_id, part, is_stream=_is_stream(name))
                # Before the first file is written, so that a name that is taken changes nothing.
                for other_part in other_parts:
                    check_target(Path(part_file_name(name, other_part)), force)
                exported = await download(api, incident_id, destination, show_progress, part=main_part)
        await destination.drain()
    output = Output(options.is_json)
    saved = _Saved(exported, destination.size_bytes)
    _print_content(output, saved)
    if exported.pending_from_ms is not None:
        end_text = time_text(exported.pending_from_ms)
        output.print_warning(f"the file ends at {end_text}, because the rest is not final: export it again later")
    await _warn_if_events_are_missing(options, output, exported)

    saved_parts = []
    if incident_id is not None and other_parts:
        saved_parts = await _save_parts(options, output, incident_id, other_parts, beside=name, force=force)
    if output.is_json:
        output.print_json(saved.fields() | {"parts": saved_parts})
    if len(saved_parts) < len(other_parts):
        exit_with_error("some parts of the incident are not saved")


def _progress_of(destination: _Destination, update_bar: Callable[[int, int, int], None], bar_end_ms: int) -> Progress:
    def show_progress(at_ms: int, start_ms: int) -> None:
        destination.reached_ms = at_ms
        update_bar(at_ms, start_ms, bar_end_ms)

    return show_progress


async def _warn_if_events_are_missing(options: CommonOptions, output: Output, exported: Exported) -> None:
    """Name the unrecorded times and the lost events of a saved file, as ``history`` does for its range."""
    try:
        async with options.api() as api:
            totals = await read_totals(api, exported.from_ms, exported.to_ms)
            if "lost" in totals:
                await load_node_names(output, api)
    except DaemonError as error:
        # The file is whole, so the command succeeds.
        output.print_warning(f"it is not known whether nodes have lost events in this time: {error}")
        return
    output.warn_if_events_are_missing(totals)


async def _save_parts(
    options: CommonOptions, output: Output, incident_id: str, parts: list[str], *, beside: str, force: bool
) -> list[dict[str, Any]]:
    """Save parts of an incident, and return the fields of each. Warn about those that the daemon can't send."""
    output.print_message("the log has deleted the start of the incident, so the archive's other parts follow")
    saved_parts = []
    async with options.api() as api:
        for part in parts:
            name = part_file_name(beside, part)
            try:
                with open_destination(name, force) as destination:
                    exported = await download(api, incident_id, destination, part=part)
            except DaemonError as error:
                # The other parts may be all that is left of the incident.
                output.print_warning(f"the part {part} is not saved: {error}")
                continue
            saved = _Saved(exported, destination.size_bytes)
            _print_content(output, saved, prefix=f"{file_name_text(name)}: ")
            saved_parts.append({"part": part, "file": name} | saved.fields())
    return saved_parts


async def _end_of_bar_ms(api: Api, to_ms: int | None) -> int:
    """Return the time at which the progress bar is full: ``to_ms``, or else now; 0 if the bar is not shown anyway."""
    if to_ms:
        return to_ms
    # Only a terminal shows the bar, so only then is the daemon's time worth a request.
    if sys.stderr.isatty():
        return await daemon_now_ms(api)
    return 0


@contextmanager
def open_destination(name: str, force: bool) -> Iterator[_Destination]:
    """Open the file of an export. Exit if it cannot be opened, written or completed."""
    is_stream = _is_stream(name)
    destination = None
    try:
        opening = _open_stream(name) if is_stream else new_file(Path(name), force)
        with opening as file:
            destination = _Destination(file)
            yield destination
    except FileExistsError as error:
        exit_with_error(str(error))
    except BrokenPipeError:
        # The reader of the pipe has ended. ``run_to_end`` then exits without a message.
        raise
    except OSError as error:
        reached_ms = destination.reached_ms if destination else 0
        exit_with_error(_write_error_text(name, error, reached_ms, is_deleted=not is_stream))


def is_standard_output(name: str) -> bool:
    """Return whether a file is standard output, as ``-`` or under another name such as ``/dev/stdout``."""
    if name == "-":
        return True
    try:
        return os.path.samestat(Path(name).stat(), os.fstat(STDOUT_FD))
    except OSError, ValueError:
        return False


def _is_stream(name: str) -> bool:
    """Return whether a file is standard output or a pipe.

    These are written directly. Any other file is written under a temporary name, and then renamed.
    """
    return is_standard_output(name) or Path(name).is_fifo()


@contextmanager
def _open_stream(name: str) -> Iterator[BinaryIO]:
    """Open standard output or a pipe for writing.

    :raises OSError: it can't be opened, or it is a terminal.
    """
    if is_standard_output(name):
        # A duplicate can be closed without closing standard output.
        stream = os.fdopen(os.dup(STDOUT_FD), "wb")
    else:
        stream = Path(name).open("wb")  # noqa: SIM115 -- the ``with`` below closes it
    with stream:
        if stream.isatty():
            raise OSError("it is a terminal; use a file or a pipe")
        yield stream


def _write_error_text(name: str, error: OSError, reached_ms: int, *, is_deleted: bool) -> str:
    text = f"{file_name_text(name, 'output')} cannot be written: {error.strerror or error}"
    if reached_ms:
        text += f"; the export had reached {time_text(reached_ms)}"
        if is_deleted:
            text += "; the incomplete file is deleted"
    return text


def _print_content(output: Output, saved: _Saved, prefix: str = "") -> None:
    exported = saved.exported
    output.print_message(
        f"{prefix}{quantity_text(exported.events, 'event')} in {quantity_text(exported.windows, 'window')} "
        f"from {time_text(exported.from_ms)} to {time_text(exported.to_ms)}, "
        f"{quantity_text(exported.keys, 'key')} in the state before; {saved.size_bytes:,} bytes"
    )
    if exported.gaps:
        output.print_message(
            f"{prefix}the file lists {quantity_text(exported.gaps, 'gap')}, where the log lacked events"
        )
