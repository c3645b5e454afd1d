"""Prints the results of a command, as text, JSON or CSV.

Results go to standard output. Messages and warnings go to standard error, so that a pipe receives only results.
"""

import codecs
import json
import shutil
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, TextIO

import click
import msgspec
from rich.console import Console

from vizd.cli.event_text import TYPE_LABELS, event_class_of, event_text_with_reporter, subject_text, with_known_nodes
from vizd.cli.incident_text import DETAIL_INDENT, SEVERITY_WIDTH, is_shell_command
from vizd.cli.missing_text import lost_text, unrecorded_text
from vizd.cli.spreadsheet import csv_line, event_line, event_row, gap_row
from vizd.cli.table_text import list_lines, next_steps, padded, wrapped_rows
from vizd.cli.text import wrap
from vizd.cli.times import TIME_OF_DAY, DaemonClock, with_span
from vizd.client.messages import Disconnected
from vizd.client.timestamps import time_text
from vizd.events.catalogue import EventClass
from vizd.messages.history import Gap, MissingEvents, Totals
from vizd.messages.limits import MayBeIncomplete, MayBeOutside, MayBeStale, MayBeUnrecorded, Stale
from vizd.util.printable import escape_unprintable

__all__ = ["Output", "encode_json", "is_real_terminal", "json_text", "new_console", "print_start_of_csv"]

_EVENT_COLOURS: dict[EventClass | None, str] = {EventClass.TRANSITION: "yellow", EventClass.PHASE: "cyan"}
_SEVERITY_COLOURS = {"critical": "red", "warning": "yellow"}
_GREY = "bright_black"
"""The colour of messages, and of problems that have ended."""
_SUBJECT_WIDTH = 12
_NARROW_WIDTH = 60
"""In a narrower terminal, the lines of events are shorter, and tables become lists."""

encode_json = msgspec.json.Encoder(decimal_format="number").encode


class Output:
    """Prints the results of a command.

    A command fills ``node_names``, ``node_labels`` and ``clock`` from the daemon if its output needs them.

    :ivar is_json: whether results are printed as JSON, one item per line.
    :ivar csv_columns: the columns, if results are printed as CSV; otherwise empty.
    :ivar node_names: the name of each node, by its number.
    :ivar node_labels: the text to print in place of a name that is long or not unique, by the number of the node.
    :ivar clock: the daemon's clock, which tells for how long an open problem has lasted.
    """

    def __init__(self, is_json: bool, csv_columns: Sequence[str] = ()) -> None:
        """:raises click.UsageError: both JSON and CSV are requested."""
        if is_json and csv_columns:
            raise click.UsageError("--csv cannot be used with --json")
        self.is_json = is_json
        self.csv_columns = csv_columns
        self.node_names: dict[int, str] = {}
        self.node_labels: dict[int, str] = {}
        self.clock = DaemonClock()
        self._is_narrow = shutil.get_terminal_size().columns < _NARROW_WIDTH

    def node_name(self, node: int) -> str:
        """Return what to print for a node: its label, or else its name, or else its number as ``node 2``."""
        name = self.node_labels.get(node) or self.node_names.get(node) or f"node {node}"
        return escape_unprintable(name)

    # Standard output.

    def print_json(self, item: Any) -> None:
        """Print a line of JSON. If standard output can't encode one of its characters, the line is escaped to ASCII."""
        click.echo(json_text(item))

    def print_json_lines(self, items: Iterable[Any]) -> None:
        """As ``print_json`` for each item, with one write."""
        click.echo("".join(f"{json_text(item)}\n" for item in items), nl=False)

    def print_csv_header(self) -> None:
        """Print the first line of CSV, if the output is CSV."""
        if self.csv_columns:
            print_start_of_csv(csv_line(self.csv_columns))

    def print_csv_row(self, row: Mapping[str, Any]) -> None:
        """Print a line of CSV, from the values by column."""
        line = csv_line(map(row.get, self.csv_columns))
        # As bytes, so that it is UTF-8 whatever the encoding of standard output is.
        click.echo(line.encode(), nl=False)

    def print_events(self, events: Iterable[Mapping[str, Any]]) -> None:
        """Print each event as one line of text, JSON or CSV, with one write."""
        if self.csv_columns:
            lines = (event_line(event_row(event, self.node_names, self.node_name)) for event in events)
            click.echo("".join(lines).encode(), nl=False)
        elif self.is_json:
            self.print_json_lines(events)
        else:
            lines = (self._event_line(with_known_nodes(event, self.node_names)) + "\n" for event in events)
            click.echo("".join(lines), nl=False)

    def _event_line(self, event: Mapping[str, Any]) -> str:
        """Return the time, the type, the subject and the text of an event, in columns."""
        time = time_text(event["ts"])
        subject = subject_text(event, self.node_name)
        colour = _EVENT_COLOURS.get(event_class_of(event))
        text = _coloured(event_text_with_reporter(event, self.node_name), colour)
        if self._is_narrow:
            return f"{time[TIME_OF_DAY]} {subject} {text}"
        if "shard" in event:
            subject += f" s{event['shard']}"
        type_name = event["event"]["type"]
        # A newer daemon can send a type that has no label here.
        type_label = TYPE_LABELS.get(type_name) or escape_unprintable(type_name)
        return f"{time}  {type_label:<5} {padded(subject, _SUBJECT_WIDTH)} {text}"

    def print_gap(self, gap: Gap, remark: str = "") -> None:
        """Print that events are missing. A line of text ends with ``remark``."""
        if self.is_json:
            self.print_json({"gap": gap})
        elif self.csv_columns:
            self.print_csv_row(gap_row(gap, _gap_text(gap)))
        else:
            reason = escape_unprintable(gap["reason"])
            click.echo(_coloured(f"-- {_gap_text(gap)} ({reason}){remark}", "red"))

    def print_history_gap(self, gap: Gap, from_ms: int | None) -> None:
        """Print a gap of a history that starts at ``from_ms``. Call ``warn_if_start_is_missing`` at its end."""
        # That warning says the same, in words that also fit the first start of a daemon.
        is_before_log = gap["reason"] == "restart" and gap["from_ms"] == from_ms
        is_for_programs = self.is_json or self.csv_columns
        if is_for_programs or not is_before_log:
            self.print_gap(gap)

    def print_finding(self, text: str, severity: str, is_open: bool) -> None:
        """Print the line of a finding, or the title of an incident, in the colour of its severity while it is open.

        :param text: starts with the severity, padded to ``SEVERITY_WIDTH``. Further lines are indented as far.
        """
        colour = _SEVERITY_COLOURS.get(severity) if is_open else _GREY
        wrapped = _wrapped(text, sys.stdout, indent=SEVERITY_WIDTH)
        click.echo(_coloured(wrapped, colour))

    def print_incident(self, title: str, details: Iterable[str], severity: str, is_open: bool) -> None:
        """Print the title of an incident, and the lines with its details."""
        self.print_finding(title, severity, is_open)
        for line in details:
            # A command is not wrapped, so that it can be copied.
            if is_shell_command(line):
                click.echo(escape_unprintable(line))
            else:
                click.echo(_wrapped(line, sys.stdout, indent=DETAIL_INDENT))

    def print_report(self, markdown: str) -> None:
        """Print a report. Only a terminal gets escapes for unprintable characters; a file or a pipe gets UTF-8."""
        if self.is_json:
            self.print_json({"report": markdown})
        elif sys.stdout.isatty():
            lines = map(escape_unprintable, markdown.split("\n"))
            click.echo("\n".join(lines), nl=False)
        else:
            click.echo(markdown.encode(), nl=False)

    def print_table(self, columns: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
        """Print a table that fits into the terminal. In a narrow terminal, each cell gets a line of its own."""
        # A file or a pipe has no width, so each row is one line there.
        width = shutil.get_terminal_size(fallback=(sys.maxsize, 0)).columns
        # A table of two columns stays a table, because a list would be just as wide.
        if self._is_narrow and len(columns) > 2:
            click.echo("\n".join(list_lines(columns, rows, width)))
        else:
            heading, *row_texts = wrapped_rows([columns, *rows], width)
            click.echo("\n".join([click.style(heading, bold=True), *row_texts]))

    # Standard error.

    def print_message(self, text: str) -> None:
        """Print a remark about the results, such as their number. With ``--json``, nothing is printed."""
        if not self.is_json:
            click.echo(_coloured(_wrapped(text, sys.stderr), _GREY), err=True)

    def print_next_steps(self, url: str) -> None:
        """Print how to connect nodes to the daemon at ``url``, which has none."""
        for step in next_steps(url):
            self.print_message(step)

    def print_warning(self, text: str) -> None:
        """Print why the results may not be what the user expects. This is printed even with ``--json``."""
        click.echo(_wrapped(f"vizctl: warning: {text}", sys.stderr), err=True)

    def warn_if_incomplete(self, answer: MayBeIncomplete) -> None:
        """Print a warning if a limit of the daemon has removed a part of an answer."""
        if "complete_from_ms" in answer:
            since = time_text(answer["complete_from_ms"])
            self.print_warning(f"there were more changes than the daemon keeps: some data before {since} is missing")

    def warn_if_unrecorded(self, answer: MayBeUnrecorded) -> None:
        """Warn if the answer is about times of which the daemon has no record."""
        if periods := answer.get("unrecorded"):
            self.print_warning(unrecorded_text(periods))

    def warn_if_events_are_missing(self, totals: MissingEvents) -> None:
        """Warn if the totals of a history have unrecorded times, or nodes that have lost events."""
        self.warn_if_unrecorded(totals)
        if losses := totals.get("lost"):
            self.print_warning(lost_text(losses, self.node_name))
        if totals.get("truncated"):
            self.print_warning("further events may have been lost: the daemon's record of losses has reached its limit")

    def warn_if_stale(self, answer: MayBeStale) -> None:
        """Warn if the answer says that the daemon stores no new events. Call it before the answer is printed."""
        stale = answer.get("stale")
        if stale:
            self.print_stale_warning(stale)

    def print_stale_warning(self, stale: Stale) -> None:
        """Warn that the daemon stores no new events, from the field ``stale`` of an answer or a summary."""
        self.print_warning(f"nothing is known about the time after {time_text(stale['since_ms'])}. {stale['text']}")

    def warn_if_outside_history(self, answer: MayBeOutside) -> None:
        """Warn if the answer says that its time range is outside the daemon's history."""
        outside = answer.get("outside")
        if outside:
            requested = with_span("the time", outside["from_ms"], outside["to_ms"])
            warning = f"{requested} is outside the daemon's history, which is"
            self.print_warning(with_span(warning, outside["stored_from_ms"], outside["stored_to_ms"]))

    def warn_if_start_is_missing(self, totals: Totals, from_ms: int | None) -> None:
        """Warn if a range is outside the daemon's log, or begins before it.

        A ``from_ms`` of ``None`` or 0 asks for the whole log. Then only an empty result needs the warning: it would
        suggest that no such event has occurred, although the log may have deleted one.
        """
        log_from_ms = totals["log_from_ms"]
        start_matters = bool(from_ms) or totals["total_events"] == 0
        if "outside" in totals:
            self.warn_if_outside_history(totals)
        elif start_matters and (from_ms or 0) < log_from_ms:
            self.print_warning(f"the daemon's log begins at {time_text(log_from_ms)}: it knows nothing before that")

    def print_disconnected(self, message: Disconnected) -> None:
        """Report a lost connection."""
        self.print_message(f"{message.reason}; reconnecting in {message.retry_s:.1f} s")


def print_start_of_csv(text: str) -> None:
    """Print the first lines of CSV. A file or a pipe gets a byte-order mark, without which Excel misreads UTF-8."""
    encoded = text.encode()
    if not sys.stdout.isatty():
        encoded = codecs.BOM_UTF8 + encoded
    click.echo(encoded, nl=False)


def new_console() -> Console:
    """Return a console for standard output that obeys ``--no-color``."""
    context = click.get_current_context(silent=True)
    if context is not None and context.color is False:
        return Console(highlight=False, no_color=True)
    return Console(highlight=False)


def is_real_terminal(console: Console) -> bool:
    """Return whether a console writes to a terminal, and Rich treats it as one."""
    # With FORCE_COLOR or TTY_COMPATIBLE, ``is_terminal`` is also true for a pipe or a file.
    return console.is_terminal and console.file.isatty()


def _gap_text(gap: Gap) -> str:
    """Return the times of a gap and the number of its events, as far as they are known."""
    span = ""
    if gap.get("from_ms") is not None:
        span = f" from {time_text(gap['from_ms'])} to {time_text(gap.get('to_ms'))}"
    if gap["reason"] == "pending":
        return f"not final{span}: ask for this time again later"
    if gap.get("events") is None:
        return f"missing{span}: unknown number of events"
    return f"missing{span}: {gap['events']:,} events in {gap['windows']:,} windows"


def json_text(item: Any) -> str:
    """Return JSON that standard output can encode, and in which no character controls the terminal."""
    text = encode_json(item).decode()
    # JSON allows some characters that could control the terminal.
    if not text.isprintable():
        text = "".join(character if character.isprintable() else _json_escape(character) for character in text)
    try:
        text.encode(sys.stdout.encoding or "ascii")
    except UnicodeEncodeError:
        return "".join(character if character.isascii() else _json_escape(character) for character in text)
    return text


def _json_escape(character: str) -> str:
    return json.dumps(character).strip('"')


def _wrapped(text: str, stream: TextIO, indent: int = 0) -> str:
    """Return ``text`` with unprintable characters escaped. If ``stream`` is a terminal, it is wrapped to its width."""
    if not stream.isatty():
        return escape_unprintable(text)
    return "\n".join(wrap(text, shutil.get_terminal_size().columns, indent))


def _coloured(text: str, colour: str | None) -> str:
    return click.style(text, fg=colour) if colour else text
