"""The implementation of ``export``: it writes what the daemon sends to a file, a pipe or standard output."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import BinaryIO

from vizd.cli.lookup import daemon_now_ms, resolve_span
from vizd.cli.options import CommonOptions
from vizd.cli.output import Output
from vizd.cli.progress import progress_bar
from vizd.cli.running import STDOUT_FD, exit_with_error
from vizd.cli.spooled_pipe import SpooledPipe
from vizd.cli.text import file_name_text, quantity_text
from vizd.cli.times import Time
from vizd.client.api import Api
from vizd.client.timestamps import time_text
from vizd.incident_file.atomic_file import new_file
from vizd.incident_file.content import Exported
from vizd.incident_file.export import download, export

__all__ = ["export_file", "is_standard_output"]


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


async def export_file(
    options: CommonOptions, name: str, *, start: Time | None, end: Time | None, incident_id: str | None, force: bool
) -> None:
    """Export a time span or an incident, and print the result. Exit if the file cannot be written.

    :param name: the file to write; ``-`` is standard output.
    :param incident_id: export this incident; ``None``: the span from ``start`` to ``end``.
    :param force: replace an existing file.
    :raises DaemonError: a request has failed, or the daemon has nothing to export.
    :raises ValueError: an option is invalid.
    """
    with _open_destination(name, force) as destination, progress_bar() as update_bar:
        async with options.api() as api:
            from_ms, to_ms = await resolve_span(api, start, end)
            bar_end_ms = await _end_of_bar_ms(api, to_ms)

            def show_progress(at_ms: int, start_ms: int) -> None:
                destination.reached_ms = at_ms
                update_bar(at_ms, start_ms, bar_end_ms)

            if incident_id is None:
                exported = await export(api, destination, from_ms=from_ms, to_ms=to_ms, progress=show_progress)
            else:
                exported = await download(api, incident_id, destination, show_progress)
        await destination.drain()
    output = Output(options.is_json)
    _print_result(output, exported, destination.size_bytes)
    if exported.pending_from_ms is not None:
        end_text = time_text(exported.pending_from_ms)
        output.print_warning(f"the file ends at {end_text}, because the rest is not final: export it again later")


async def _end_of_bar_ms(api: Api, to_ms: int | None) -> int:
    """Return the time at which the progress bar is full: ``to_ms``, or else now; 0 if the bar is not shown anyway."""
    if to_ms:
        return to_ms
    # Only a terminal shows the bar, so only then is the daemon's time worth a request.
    if sys.stderr.isatty():
        return await daemon_now_ms(api)
    return 0


@contextmanager
def _open_destination(name: str, force: bool) -> Iterator[_Destination]:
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
    except (OSError, ValueError):
        return False


def _is_stream(name: str) -> bool:
    """Return whether a file is standard output or a pipe.

    These are written directly. Any other file is written under a temporary name, and then renamed.
    """
    try:
        return is_standard_output(name) or Path(name).is_fifo()
    except OSError:
        # The name is too long, or the user may not read its directory. Opening the file reports this.
        return False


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


def _print_result(output: Output, exported: Exported, size_bytes: int) -> None:
    if output.is_json:
        output.print_json(asdict(exported) | {"bytes": size_bytes})
        return
    output.print_message(
        f"{quantity_text(exported.events, 'event')} in {quantity_text(exported.windows, 'window')} "
        f"from {time_text(exported.from_ms)} to {time_text(exported.to_ms)}, "
        f"{quantity_text(exported.keys, 'key')} in the state before; {size_bytes:,} bytes"
    )
    if exported.gaps == 1:
        output.print_message("1 part is missing, because the daemon no longer had it; the file lists it")
    elif exported.gaps:
        output.print_message(
            f"{exported.gaps} parts are missing, because the daemon no longer had them; the file lists them"
        )
