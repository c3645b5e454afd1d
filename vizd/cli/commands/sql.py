"""The command ``sql``, which runs a query of DuckDB over a daemon's log or over incident files."""

import codecs
import re
import shutil
import sys
from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import click

from vizd.cli.acting import check_texts
from vizd.cli.options import CommonOptions, with_file_options
from vizd.cli.output import Output, print_start_of_csv
from vizd.cli.running import run_to_end
from vizd.cli.spreadsheet import csv_line
from vizd.cli.table_text import list_lines
from vizd.cli.text import quantity_text
from vizd.cli.times import Time, with_span_options
from vizd.cli.workbench.cells import as_text
from vizd.cli.workbench.lines import Lines
from vizd.cli.workbench.sources import read_runs, require_duckdb, warn_about_gaps
from vizd.cli.workbench.tables import COLUMNS

if TYPE_CHECKING:
    from vizd.cli.workbench.database import Result

__all__ = ["sql"]

_MIN_COLUMN_WIDTH = 10
"""If a terminal has less for each column, as after ``SELECT *``, a row becomes a list of its values."""
_ROWS_OF_A_TABLE = 10_000
_LINES_AT_ONCE = 2_048
"""DuckDB makes so many rows in one step."""
_LEADING_COMMENT = re.compile(r"--([^=]*\s|[^\n]*\n\s*\S)")
"""Matches a query that starts with a comment. The name of an option has no space, and its value has only one line."""


class _QueryCommand(click.Command):
    """Does not take a query that starts with ``--`` for an option."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return super().parse_args(ctx, [f" {each}" if _LEADING_COMMENT.match(each) else each for each in args])


@click.command(cls=_QueryCommand)
@click.argument("query", required=False)
@with_span_options
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_file_options
def sql(options: CommonOptions, query: str | None, start: Time | None, end: Time | None, is_csv: bool) -> None:
    """Run a query over the events, spans and incidents; without QUERY, list the tables.

    The dialect is that of DuckDB. --file can be repeated; the column run tells the files apart.
    """
    if options.is_json and is_csv:
        raise click.UsageError("--csv cannot be used with --json")
    check_texts("QUERY", query or "")
    require_duckdb()
    output = Output(options.is_json)
    if query is None:
        run_to_end(_print_tables(output, is_csv=is_csv))
    else:
        run_to_end(_print_query(options, output, query, start, end, is_csv=is_csv))


async def _print_tables(output: Output, *, is_csv: bool) -> None:
    rows = [(table, name, sql_type) for table, columns in COLUMNS.items() for name, sql_type in columns.items()]
    columns = ("table", "column", "type")
    if output.is_json:
        output.print_json_lines(dict(zip(columns, row, strict=True)) for row in rows)
    elif is_csv:
        print_start_of_csv("".join(map(csv_line, [columns, *rows])))
    else:
        _print_table(output, columns, rows)


async def _print_query(
    options: CommonOptions, output: Output, query: str, start: Time | None, end: Time | None, *, is_csv: bool
) -> None:
    from vizd.cli.workbench.database import open_database  # Imported here because it needs the extra.

    with open_database() as database:
        # Before the conversion, which can take a minute.
        database.check(query)
        tables = database.tables_of(query)
        async for run in read_runs(options, start, end, output):
            await database.add(run, tables)
            warn_about_gaps(output, run)
        is_first = True
        async for result in database.results(query):
            if is_csv:
                header = csv_line(_distinct(result.columns))
                # Only the start of the output may have a byte-order mark.
                if is_first:
                    print_start_of_csv(header)
                else:
                    click.echo(header.encode(), nl=False)
            is_first = False
            row_count = await (_print_lines if is_csv or output.is_json else _print_as_tables)(output, result)
            output.print_message(quantity_text(row_count, "row"))


async def _print_lines(output: Output, result: Result) -> int:
    """Print the rows as JSON, or else as CSV, and return their number."""
    lines = Lines(_distinct(result.columns), result.types, is_json=output.is_json)
    # CSV is UTF-8 whatever the encoding of standard output is.
    is_utf8 = not output.is_json or codecs.lookup(sys.stdout.encoding).name == "utf-8"
    row_count = 0
    async for rows in result.batches(_LINES_AT_ONCE, lines.expressions):
        for piece in lines.encode(rows):
            click.echo(piece if is_utf8 else piece.decode(), nl=False)
        row_count += len(rows)
    return row_count


async def _print_as_tables(output: Output, result: Result) -> int:
    """Print the rows, and return their number. Each batch is a table, so that a result need not fit into memory."""
    columns = _distinct(result.columns)
    row_count = 0
    async for rows in result.batches(_ROWS_OF_A_TABLE):
        _print_table(output, columns, rows)
        row_count += len(rows)
    if row_count == 0:
        _print_table(output, columns, [])
    return row_count


def _distinct(names: Sequence[str]) -> list[str]:
    """Return the names of columns with a number after each repeated one, as in ``node:2``. JSON would lose those."""
    counts = Counter[str]()
    distinct = []
    for name in names:
        counts[name] += 1
        distinct.append(name if counts[name] == 1 else f"{name}:{counts[name]}")
    return distinct


def _print_table(output: Output, columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
    if sys.stdout.isatty() and (width := shutil.get_terminal_size().columns) < _MIN_COLUMN_WIDTH * len(columns):
        for row in rows:
            cells = {name: as_text(value) for name, value in zip(columns, row, strict=True) if value is not None}
            click.echo("\n".join(list_lines(list(cells), [list(cells.values())], width)))
    else:
        output.print_table(columns, [list(map(as_text, row)) for row in rows])
