"""Runs a command: its text or JSON on standard output; progress and errors on standard error; its exit status."""

import asyncio
import codecs
import json
import os
import select
import shutil
import signal
import sys
import textwrap
from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NoReturn, TextIO, cast

import click
import msgspec
from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn
from rich.table import Table
from rich.text import Text

from vizd.cli.event_text import SHORT_TYPES, event_text, kind_of, subject_text, with_known_nodes
from vizd.cli.incident_text import DETAIL_INDENT
from vizd.cli.spreadsheet import csv_line, event_row, gap_row
from vizd.cli.text import escape_unprintable, wrap
from vizd.cli.times import DaemonClock, span_text
from vizd.client.errors import DaemonError
from vizd.client.messages import Disconnected
from vizd.client.timestamps import time_text
from vizd.events.catalogue import TYPES_BY_NAME, EventClass

__all__ = ["Output", "progress_bar", "INTERRUPTED", "PIPE_CLOSED", "exit_with_error", "run_to_end"]

_COLOURS = {EventClass.TRANSITION: "yellow", EventClass.PHASE: "cyan"}
_NARROW_COLUMNS = 60
"""In a terminal with fewer columns, the lines of events are shorter, and tables become lists."""


class Output:
    """Prints the results of a command.

    :ivar node_names: by the number of the node.
    :ivar node_labels: printed instead of some names.
    :ivar columns: those of the CSV that is printed; empty if the output is not CSV.
    """

    def __init__(self, is_json: bool, columns: Sequence[str] = ()) -> None:
        """:raises click.UsageError: both JSON and CSV are requested."""
        if is_json and columns:
            raise click.UsageError("--csv cannot be used with --json")
        self.is_json = is_json
        self.columns = columns
        self.node_names: dict[int, str] = {}
        self.node_labels: dict[int, str] = {}
        self.clock = DaemonClock()
        self._is_narrow = shutil.get_terminal_size((120, 24)).columns < _NARROW_COLUMNS

    def node_name(self, node: int) -> str:
        """Return the name of a node, in a form that can be printed."""
        return escape_unprintable(self.node_labels.get(node) or self.node_names.get(node) or f"node {node}")

    def print_json(self, item: Any) -> None:
        """Print a line of JSON, in ASCII if the encoding of standard output does not have all characters.

        Unprintable characters are escaped, also those that JSON allows: they could control the terminal.
        """
        text = msgspec.json.encode(item).decode()
        if not text.isprintable():
            text = "".join(each if each.isprintable() else json.dumps(each)[1:-1] for each in text)
        try:
            text.encode(sys.stdout.encoding or "ascii")
        except UnicodeEncodeError:
            text = json.dumps(json.loads(text), separators=(",", ":"))
        click.echo(text)

    def print_columns(self) -> None:
        """Print the first line of CSV, if the output is CSV. Without the byte-order mark, Excel misreads UTF-8."""
        if self.columns:
            click.echo((b"" if sys.stdout.isatty() else codecs.BOM_UTF8) + csv_line(self.columns).encode(), nl=False)

    def print_row(self, row: Mapping[str, Any]) -> None:
        """Print a line of CSV, from the values by column."""
        click.echo(csv_line(map(row.get, self.columns)).encode(), nl=False)

    def print_event(self, event: Mapping[str, Any]) -> None:
        """Print an event."""
        if self.columns:
            self.print_row(event_row(event, self.node_names, self.node_name))
            return
        if self.is_json:
            self.print_json(event)
            return
        event = with_known_nodes(event, self.node_names)
        name = event["event"]["type"]
        moment = time_text(event["ts"])
        event_class = _class_of(event)
        colour = None if event_class is None else _COLOURS.get(event_class)
        text = event_text(event, self.node_name)
        if self._is_narrow:
            click.echo(f"{moment[11:19]} {subject_text(event, self.node_name)} {_coloured(text, colour)}")
        else:
            subject = subject_text(event, self.node_name) + (f" s{event['shard']}" if "shard" in event else "")
            short_name = SHORT_TYPES.get(name, escape_unprintable(name))
            click.echo(f"{moment}  {short_name:<5} {subject:<12} {_coloured(text, colour)}")

    def print_gap(self, gap: dict[str, Any]) -> None:
        """Print a gap."""
        if self.is_json:
            self.print_json({"gap": gap})
            return
        events, windows = gap.get("events"), gap.get("windows")
        lost = "unknown number of events" if events is None else f"{events:,} events in {windows:,} windows"
        since = (
            "" if gap.get("from_ms") is None else f" from {time_text(gap['from_ms'])} to {time_text(gap.get('to_ms'))}"
        )
        if self.columns:
            self.print_row(gap_row(gap, f"missing{since}: {lost}"))
        else:
            click.echo(_coloured(f"-- missing{since}: {lost} ({escape_unprintable(gap['reason'])})", "red"))

    def print_finding(self, text: str, severity: str, is_open: bool) -> None:
        """Print a finding."""
        colour = {"critical": "red", "warning": "yellow"}.get(severity) if is_open else "bright_black"
        click.echo(_coloured(_wrapped(text, sys.stdout, len("critical ")), colour))

    def print_incident(self, title: str, details: Iterable[str], severity: str, is_open: bool) -> None:
        """Print the title of an incident, and the lines with its details."""
        self.print_finding(title, severity, is_open)
        for line in details:
            is_command = line[DETAIL_INDENT:].startswith("$ ")  # It stays one line, so that it can be copied.
            click.echo(escape_unprintable(line) if is_command else _wrapped(line, sys.stdout, DETAIL_INDENT))

    def print_report(self, markdown: str) -> None:
        """Print a report: in UTF-8, unless the output is a terminal."""
        if self.is_json:
            self.print_json({"report": markdown})
        elif sys.stdout.isatty():
            click.echo("\n".join(map(escape_unprintable, markdown.split("\n"))), nl=False)
        else:
            click.echo(markdown.encode(), nl=False)

    def print_message(self, text: str) -> None:
        """Print a message to standard error, but not with ``--json``."""
        if not self.is_json:
            click.echo(_coloured(_wrapped(text, sys.stderr), "bright_black"), err=True)

    def print_warning(self, text: str) -> None:
        """Print to standard error why the output may not be what the user expects, also with ``--json``."""
        click.echo(_wrapped(f"vizctl: warning: {text}", sys.stderr), err=True)

    def print_stale(self, answer: Mapping[str, Any]) -> None:
        """Warn if the daemon stores no new events. Call it before anything else of the answer is printed."""
        if stale := answer.get("stale"):
            self.print_warning(f"nothing is known about the time after {time_text(stale['since_ms'])}. {stale['text']}")

    def print_outside(self, answer: Mapping[str, Any]) -> None:
        """Warn if an answer is about a time range of which the daemon knows nothing."""
        if outside := answer.get("outside"):
            asked, stored = (span_text(outside[f"{of}from_ms"], outside[f"{of}to_ms"]) for of in ("", "stored_"))
            self.print_warning(f"the time{asked} is outside the daemon's history, which is{stored}")

    def print_disconnected(self, message: Disconnected) -> None:
        """Report a lost connection."""
        self.print_message(f"{message.reason}; reconnecting in {message.retry_s:.1f} s")

    def print_table(self, columns: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
        """Print a table that is as wide as the terminal. In a narrow terminal, each row has several lines."""
        if self._is_narrow and len(columns) > 2:
            self._print_list(columns, rows)
            return
        table = Table(box=None, pad_edge=False, header_style="bold")
        for column in columns:
            table.add_column(column, overflow="fold")
        for row in rows:
            table.add_row(*(Text(escape_unprintable(cell)) for cell in row))
        context = click.get_current_context(silent=True)
        is_plain = context is not None and context.color is False
        Console(no_color=is_plain or None, highlight=False).print(table)

    def _print_list(self, columns: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
        width = max(8, shutil.get_terminal_size().columns)
        for row in rows:
            for index, (column, cell) in enumerate(zip(columns, row, strict=True)):
                text = escape_unprintable(f"{column} {cell}".strip())
                for line in textwrap.wrap(text, width, initial_indent="  " if index else "", subsequent_indent="  "):
                    click.echo(line)


def _class_of(event: Mapping[str, Any]) -> EventClass | None:
    """Return the class of an event; ``None`` if only a newer daemon knows its type or kind."""
    found = TYPES_BY_NAME.get(event["event"]["type"].lower())
    kinds = () if found is None else found.kinds
    name = kind_of(event)
    return next((kind.event_class for kind in kinds if kind.name in ("", name)), None)


def _wrapped(text: str, stream: TextIO, indent: int = 0) -> str:
    """Return printable text. For a terminal, it has line breaks between words."""
    if not stream.isatty():
        return escape_unprintable(text)
    return "\n".join(wrap(text, shutil.get_terminal_size().columns, indent))


def _coloured(text: str, colour: str | None) -> str:
    return click.style(text, fg=colour) if colour else text


UpdateProgress = Callable[[int, int, int], None]
"""Arguments: the current time, the start and the end of the time span, in milliseconds since the Unix epoch."""


@contextmanager
def progress_bar(is_enabled: bool = True) -> Iterator[UpdateProgress]:
    """Show a progress bar if standard error is a terminal. Yield the function that updates it."""
    console = Console(stderr=True)
    if not (console.is_terminal and is_enabled):
        yield lambda at_ms, from_ms, to_ms: None  # A disabled ``Progress`` of some versions prints an empty line.
        return
    columns = (BarColumn(), TextColumn("{task.percentage:>3.0f}%"), TimeRemainingColumn())
    with Progress(*columns, console=console, transient=True, redirect_stdout=False) as progress:
        task = progress.add_task("", total=None)

        def tell(at_ms: int, from_ms: int, to_ms: int) -> None:
            progress.update(task, completed=at_ms - from_ms, total=max(1, to_ms - from_ms))

        yield tell


INTERRUPTED = 130
PIPE_CLOSED = 141
TERMINATED = 143
"""The exit status that a shell reports for a process that was ended by SIGINT, SIGPIPE or SIGTERM."""
READER_CHECK_S = 0.25
CANCEL_TIMEOUT_S = 2
"""After SIGTERM, a command has this long to end. It cannot be cancelled while it writes to a full pipe."""


def exit_with_error(text: str, status: int = 1) -> NoReturn:
    """Print an error, and exit."""
    click.echo(f"vizctl: {escape_unprintable(text)}", err=True)
    sys.exit(status)


def run_to_end(work: Coroutine[Any, Any, None], is_endless: bool = False) -> None:
    """Run ``work`` to its end. If it fails, exit with an error message.

    :param is_endless: whether the command runs until Ctrl-C, so that Ctrl-C is not an error.
    """
    try:
        asyncio.run(_cancel_on_sigterm(_until_reader_is_gone(work) if is_endless else work))
        sys.stdout.flush()
    except (DaemonError, ValueError) as why:
        exit_with_error(str(why))
    except KeyboardInterrupt:
        sys.exit(0 if is_endless else INTERRUPTED)
    except asyncio.CancelledError:
        sys.exit(TERMINATED)
    except BrokenPipeError:
        _discard_output()
        sys.exit(PIPE_CLOSED)
    except OSError as why:
        _discard_output()
        exit_with_error(f"standard output: {why.strerror or why}")


async def _until_reader_is_gone(work: Coroutine[Any, Any, None]) -> None:
    """Run ``work``, and raise ``BrokenPipeError`` when the reader of standard output ends, even without a write."""
    task = cast(asyncio.Task[None], asyncio.current_task())
    output = select.poll()
    output.register(1, 0)

    async def cancel_when_closed() -> None:
        while not any(events & (select.POLLERR | select.POLLHUP) for _, events in output.poll(0)):  # noqa: ASYNC110
            await asyncio.sleep(READER_CHECK_S)
        task.cancel()

    watching = asyncio.create_task(cancel_when_closed())
    try:
        await work
    except asyncio.CancelledError:
        if watching.done():
            raise BrokenPipeError from None
        raise
    finally:
        watching.cancel()


async def _cancel_on_sigterm(work: Coroutine[Any, Any, None]) -> None:
    """Run ``work``. SIGTERM cancels it at an ``await``, as Ctrl-C does, so that it deletes its temporary files.

    An exception from the signal handler could interrupt any statement, and Python ignores it in a finalizer.
    """
    task = cast(asyncio.Task[None], asyncio.current_task())
    # From now on each signal wakes the loop, also a Ctrl-C that another thread receives.
    task.get_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    signal.signal(signal.SIGTERM, _start_cancel_timeout)  # In addition, because this runs while the loop is blocked.
    try:
        await work
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGTERM, _exit_without_waiting)


def _start_cancel_timeout(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    signal.signal(signal.SIGALRM, _exit_without_waiting)
    signal.alarm(CANCEL_TIMEOUT_S)


def _exit_without_waiting(*_: object) -> NoReturn:
    _discard_output()
    sys.exit(TERMINATED)


def _discard_output() -> None:
    """Discard the remaining output. When Python exits, it flushes standard output, and would report another error."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
