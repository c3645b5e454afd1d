"""The command ``sql``, which runs a query of DuckDB over a daemon's log or over incident files."""

import shutil
import sys
from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import click
import msgspec

from vizd.cli.acting import check_texts
from vizd.cli.options import CommonOptions, with_file_options
from vizd.cli.output import Output, print_start_of_csv
from vizd.cli.progress import progress_bar
from vizd.cli.running import run_to_end
from vizd.cli.spreadsheet import csv_line
from vizd.cli.table_text import list_lines
from vizd.cli.text import quantity_text
from vizd.cli.times import Time, with_span_options
from vizd.cli.workbench.sources import read_runs, require_duckdb, warn_about_gaps
from vizd.cli.workbench.tables import COLUMNS

__all__ = ["sql"]

_MIN_COLUMN_WIDTH = 10
"""If a terminal has less for each column, as after ``SELECT *``, a row becomes a list of its values."""


@click.command()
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
    _print_rows(output, ("table", "column", "type"), rows, is_csv=is_csv, is_first=True)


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
        # The progress of a query is not known, so the bar only pulses.
        with progress_bar():
            columns = _distinct(await database.execute(query))
        row_count = 0
        async for rows in database.batches():
            _print_rows(output, columns, rows, is_csv=is_csv, is_first=row_count == 0)
            row_count += len(rows)
        if row_count == 0:
            _print_rows(output, columns, [], is_csv=is_csv, is_first=True)
    output.print_message(quantity_text(row_count, "row"))


def _distinct(names: Sequence[str]) -> list[str]:
    """Return the names of columns with a number after each repeated one, as in ``node:2``. JSON would lose those."""
    counts = Counter[str]()
    distinct = []
    for name in names:
        counts[name] += 1
        distinct.append(name if counts[name] == 1 else f"{name}:{counts[name]}")
    return distinct


def _print_rows(
    output: Output, columns: Sequence[str], rows: Sequence[Sequence[Any]], *, is_csv: bool, is_first: bool
) -> None:
    """Print a batch of rows. As text, each batch is a table, so that a large result need not fit into memory."""
    plain_rows = [list(map(_plain, row)) for row in rows]
    if output.is_json:
        output.print_json_lines([dict(zip(columns, row, strict=True)) for row in plain_rows])
    elif is_csv:
        if is_first:
            print_start_of_csv(csv_line(columns))
        lines = [csv_line(map(_csv_value, row)) for row in plain_rows]
        click.echo("".join(lines).encode(), nl=False)
    elif sys.stdout.isatty() and (width := shutil.get_terminal_size().columns) < _MIN_COLUMN_WIDTH * len(columns):
        for row in plain_rows:
            cells = {name: _cell_text(value) for name, value in zip(columns, row, strict=True) if value is not None}
            click.echo("\n".join(list_lines(list(cells), [list(cells.values())], width)))
    else:
        output.print_table(columns, [list(map(_cell_text, row)) for row in plain_rows])


def _plain(value: Any) -> Any:
    """Return a value of DuckDB in the types of JSON. A time has the form in which ``vizctl`` prints all times."""
    match value:
        case None | int() | float() | str():
            return value
        case datetime():
            precision = "microseconds" if value.microsecond % 1_000 else "milliseconds"
            if value.tzinfo is None:
                return value.isoformat(timespec=precision)
            return value.astimezone(UTC).isoformat(timespec=precision).replace("+00:00", "Z")
        case Decimal():
            return float(value)
        case list() | tuple():
            return list(map(_plain, value))
        case dict():
            return {str(key): _plain(item) for key, item in value.items()}
    return str(value)


def _csv_value(value: Any) -> Any:
    return _cell_text(value) if isinstance(value, list | dict) else value


def _cell_text(value: Any) -> str:
    if value is None:
        return "NULL"
    return str(value) if isinstance(value, str | float) else msgspec.json.encode(value).decode()
