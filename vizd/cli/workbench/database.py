"""The tables of some runs in DuckDB. The events stay in Parquet files in a private folder, and not in memory."""

import asyncio
import gc
import glob
import os
import re
import tempfile
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import duckdb
import msgspec
import zstandard

from vizd.cli.progress import progress_bar
from vizd.cli.workbench.run import Run
from vizd.cli.workbench.tables import COLUMNS, TIME, field_types, other_rows
from vizd.cli.workbench.temporary import explaining_write_errors, temporary_file_error
from vizd.client.timestamps import MAX_MS
from vizd.events.catalogue import KINDS, Kind
from vizd.stream.filter import Filter

__all__ = ["Database", "Result", "open_database"]

_PARQUET_OPTIONS = "FORMAT parquet, DICTIONARY_SIZE_LIMIT 1024, WRITE_BLOOM_FILTER false, KV_METADATA {pandas: $pandas}"
"""By default, DuckDB prepares a large dictionary for each column, although most are nearly empty."""
_INTERRUPT_EVERY_S = 0.1
_PANDAS_TYPES = {
    "BIGINT": ("int64", "Int64"),
    "UBIGINT": ("uint64", "UInt64"),
    "BOOLEAN": ("bool", "boolean"),
    "DOUBLE": ("float64", "float64"),
    "VARCHAR": ("unicode", "object"),
    TIME: ("datetimetz", "datetime64[us, UTC]"),
}
"""The ``pandas_type`` and the ``numpy_type`` for the metadata of a file. Without it, pandas reads integers with NULL as
floats, which rounds large ones. Its engine fastparquet needs every column there."""
_PLANNED_STATEMENTS = (duckdb.StatementType.SELECT, duckdb.StatementType.CREATE, duckdb.StatementType.COPY)
"""These read only the tables in their plan. Others, such as EXPORT DATABASE, can read any."""
_QUOTED_ERROR = re.compile(r'\{"exception_type":"IO","exception_message":("(?:[^"\\]|\\.)*")')

_encode_lines = msgspec.json.Encoder().encode_lines


@contextmanager
def open_database() -> Iterator[Database]:
    """Yield a database with empty tables. Its folder is deleted afterwards.

    :raises ValueError: DuckDB has failed, for example because of a wrong query, or the folder cannot be written.
    """
    with explaining_write_errors():
        parent = tempfile.gettempdir()
        if _printable(parent) != parent:
            raise temporary_file_error("DuckDB needs a path in UTF-8")
        temporary = tempfile.TemporaryDirectory(prefix="vizctl-")
    # By default, DuckDB downloads extensions, and moves what does not fit into memory to the current folder.
    config: dict[str, Any] = {"autoinstall_known_extensions": False, "temp_directory": f"{temporary.name}/spill"}
    try:
        with temporary, duckdb.connect(config=config) as connection:
            yield Database(connection, Path(temporary.name))
    except duckdb.Error as error:
        raise _explained(error, temporary.name) from None


def _explained(error: duckdb.Error, folder: str) -> ValueError:
    """Return an error of DuckDB as one line. One about a file in ``folder`` gets the advice about TMPDIR."""
    # The last lines quote the query, and point into it.
    message, _, _ = str(error).partition("\n\nLINE ")
    # The failure of a write in the background is quoted as JSON.
    if quoted := _QUOTED_ERROR.search(message):
        message = f"IO Error: {msgspec.json.decode(quoted[1])}"
    if isinstance(error, duckdb.IOException) and folder in message:
        _, _, reason = message.rpartition(": ")
        return temporary_file_error(reason)
    return ValueError(" ".join(message.split()))


class Database:
    """One connection. Its statements run in a thread, so that Ctrl-C can interrupt them."""

    def __init__(self, connection: duckdb.DuckDBPyConnection, folder: Path) -> None:
        self._connection = connection
        self._folder = folder
        self._event_files: list[str] = []
        connection.execute("SET TimeZone = 'UTC'; SET enable_progress_bar = false")
        # Otherwise a name that is no table would be looked up among the variables of this module.
        connection.execute("SET python_enable_replacements = false")
        for table, columns in COLUMNS.items():
            nulls = ", ".join(f'NULL::{sql_type} AS "{name}"' for name, sql_type in columns.items())
            connection.execute(f"CREATE {_kind_of(table)} {table} AS SELECT {nulls} LIMIT 0")

    def check(self, query: str) -> None:
        """Raise the errors of a query that need no data, without running it."""
        statements = self._connection.extract_statements(query)
        if not statements:
            raise ValueError("the query is empty; without one, this command lists the tables")
        # A later statement can depend on an earlier one.
        if statements[0].type == duckdb.StatementType.SELECT:
            self._connection.sql(statements[0])

    def tables_of(self, query: str) -> list[str]:
        """Return the tables that a query may read, without running it."""
        statements = self._connection.extract_statements(query)
        if any(statement.type not in _PLANNED_STATEMENTS for statement in statements):
            return list(COLUMNS)
        return [table for table in COLUMNS if not self._can_plan_without(table, statements)]

    def _can_plan_without(self, table: str, statements: Sequence[duckdb.Statement]) -> bool:
        # A search for the name would miss ``query_table``, and take the column ``events`` of ``gaps`` for the table.
        self._connection.execute(f"BEGIN; DROP {_kind_of(table)} {table}")
        try:
            for statement in statements:
                self._connection.execute(f"EXPLAIN {statement.query}")
        except duckdb.Error:
            # The statement may also depend on an earlier one. Then it is not known what it reads.
            return False
        finally:
            self._connection.rollback()
        return True

    async def results(self, query: str) -> AsyncIterator[Result]:
        """Run the statements of a user's query, and yield each result. Read its rows before the next one.

        A statement such as CREATE only reports its success or a count. That is a result only for the last one.
        """
        statements = self._connection.extract_statements(query)
        for number, statement in enumerate(statements, 1):
            with progress_bar():
                relation = await self._in_thread(partial(self._connection.sql, _bare_text(statement)))
            is_report = statement.type != duckdb.StatementType.SELECT and relation.columns in (["Success"], ["Count"])
            if not is_report or number == len(statements):
                yield Result(self, relation)

    async def execute(self, query: str, parameters: object = None) -> list[str]:
        """Run a query, and return the names of its columns. ``batches`` then has the rows."""
        await self._in_thread(lambda: self._connection.execute(query, parameters))
        return [column[0] for column in self._connection.description or ()]

    async def batches(self, size: int = 10_000) -> AsyncIterator[list[tuple[Any, ...]]]:
        """Yield the rows of the last query, ``size`` at a time."""
        while rows := await self._in_thread(lambda: self._connection.fetchmany(size)):
            yield rows

    async def _in_thread[T](self, work: Callable[[], T]) -> T:
        running = asyncio.get_running_loop().run_in_executor(None, work)
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            # The folder must not be deleted while the thread writes into it.
            ended = asyncio.gather(running, return_exceptions=True)
            while not ended.done():
                # This has no effect before the statement has begun, so it is repeated.
                self._connection.interrupt()
                await asyncio.wait([ended], timeout=_INTERRUPT_EVERY_S)
            raise

    async def add(self, run: Run, tables: Collection[str] = tuple(COLUMNS)) -> None:
        """Add the rows of a run to these tables."""
        if "events" in tables:
            events_path, _ = await self.write_events(run, Filter.of())
            self._event_files.append(_pattern(events_path))
            self._connection.read_parquet(self._event_files, hive_partitioning=False).create_view("events")
        else:
            await run.find_missing_windows()
        path = self._folder / "rows.json"
        for table, rows in (await other_rows(run, tables)).items():
            with explaining_write_errors():
                path.write_bytes(_encode_lines(rows))
            columns = COLUMNS[table]
            json_types = {name: "BIGINT" if sql_type == TIME else sql_type for name, sql_type in columns.items()}
            values = {name: _time(name) if sql_type == TIME else name for name, sql_type in columns.items()}
            select = f"SELECT {', '.join((values | {'run': '$run'}).values())} FROM {_READ_LINES}"
            parameters = {
                "run": _printable(run.name),
                "lines": _pattern(path),
                "compression": "uncompressed",
                "types": json_types,
            }
            await self.execute(f"INSERT INTO {table} {select}", parameters)

    async def write_events(self, run: Run, wanted: Filter) -> tuple[Path, int]:
        """Write the table ``events`` of a run as Parquet. Return its path in the private folder, and its rows.

        DuckDB parses and flattens the JSON of the events, which is several times faster than doing that in Python.
        """
        lines_path = self._folder / "events.json.zst"
        count = await _write_lines(run, wanted, lines_path)
        path = self._folder / f"events-{len(self._event_files)}.parquet"
        names = run.names()
        # Each field that DuckDB looks for costs time, even if no event has it.
        types = run.loaded.log.types
        kinds = [kind for kind in KINDS if types >> kind.type.index & 1]
        parameters = {
            "lines": _pattern(lines_path),
            "compression": "zstd",
            "types": _event_json_types(kinds),
            "nodes": list(names),
            "names": list(names.values()),
            "run": _printable(run.name),
            "path": str(path),
            "pandas": _pandas_metadata(COLUMNS["events"]),
        }
        select = f"SELECT {', '.join(_event_values(kinds))} FROM {_READ_LINES}"
        # Each further thread would keep its own rows in memory until their turn to be written.
        await self.execute("SET threads = 1")
        with progress_bar():
            await self.execute(f"COPY ({select}) TO $path ({_PARQUET_OPTIONS})", parameters)
        await self.execute("RESET threads")
        lines_path.unlink()
        return path, count


class Result:
    """The result of a statement.

    :ivar columns: their names, which can repeat.
    :ivar types: their types.
    """

    def __init__(self, database: Database, relation: duckdb.DuckDBPyRelation) -> None:
        self._database = database
        self._relation = relation
        self.columns = relation.columns
        self.types = list(map(str, relation.types))

    async def batches(self, size: int, expressions: Sequence[str] = ()) -> AsyncIterator[list[tuple[Any, ...]]]:
        """Yield the rows, ``size`` at a time.

        :param expressions: select these instead of the columns, of which ``#1`` is the first.
        """
        relation = self._relation.project(", ".join(expressions)) if expressions else self._relation
        # The relation itself would keep all rows in memory. The progress is not known, so the bar only pulses.
        with progress_bar():
            await self._database.execute(relation.sql_query())
        async for rows in self._database.batches(size):
            yield rows


def _bare_text(statement: duckdb.Statement) -> str:
    """Return a statement without the semicolons and comments at its end, which are invalid in a subquery."""
    text = statement.query.encode()
    for offset, token_type in reversed(duckdb.tokenize(statement.query)):
        if token_type != duckdb.token_type.comment and not text.startswith(b";", offset):
            break
        text = text[:offset]
    return text.decode()


def _kind_of(table: str) -> str:
    return "VIEW" if table == "events" else "TABLE"


async def _write_lines(run: Run, wanted: Filter, path: Path) -> int:
    """Write the events as compressed lines of JSON, and return their number.

    A pipe would need no file, but DuckDB keeps all that it has read from one in memory.
    """
    count = 0
    # Events have no cycles, and searching them for some would take a third of the time.
    gc.disable()
    try:
        with explaining_write_errors(), zstandard.open(path, "wb", cctx=zstandard.ZstdCompressor(level=1)) as file:
            async for lines, line_count in run.event_lines(wanted):
                file.write(_with_enum_kinds(lines))
                count += line_count
    finally:
        gc.enable()
    return count


# From JSON lines to columns.

_READ_LINES = """read_json(
    $lines, format = 'newline_delimited', compression = $compression, columns = $types, hive_partitioning = false
) AS line"""
"""DuckDB would infer the compression from the path up to its first question mark."""


def _with_enum_kinds(lines: bytes) -> bytes:
    """Return events in which ``data.kind`` is always an object. Where it is a name, it becomes ``enum_kind``.

    The replacement can't change the text of a field, in which quotes are escaped.
    """
    return lines.replace(b',"kind":"', b',"enum_kind":"')


def _data_types(kinds: Sequence[Kind]) -> dict[str, str]:
    """Return the types of the fields in the ``data`` of these kinds."""
    fields = (field for kind in kinds for field in (kind.type.fields if kind.name else kind.all_fields))
    return {"shard": "BIGINT"} | field_types(fields)


def _kind_types(kinds: Sequence[Kind]) -> dict[str, str]:
    """Return the types of the fields in their ``data.kind``."""
    return field_types(field for kind in kinds if kind.name for field in kind.fields)


def _event_json_types(kinds: Sequence[Kind]) -> dict[str, str]:
    def struct(types: Mapping[str, str]) -> str:
        return "STRUCT(" + ", ".join(f'"{name}" {sql_type}' for name, sql_type in types.items()) + ")"

    kind = struct({"kind": "VARCHAR"} | _kind_types(kinds))
    data = struct({"kind": kind, "enum_kind": "VARCHAR"} | _data_types(kinds))
    return {"ts": "UBIGINT", "node": "BIGINT", "shard": "BIGINT", "event": struct({"type": "VARCHAR", "data": data})}


def _event_values(kinds: Sequence[Kind]) -> Iterator[str]:
    """Yield the expression of each column of ``events``, from the columns of ``_event_json_types``."""
    common = {
        "time": _time("ts"),
        "publisher": "line.node",
        "publisher_name": "($names::VARCHAR[])[list_position($nodes::BIGINT[], line.node)]",
        "type": "event.type",
        "kind": "coalesce(event.data.kind.kind, event.data.enum_kind)",
        "shard": "coalesce(line.shard, event.data.shard)",
        "run": "$run",
    }
    places = {"event.data.kind": _kind_types(kinds), "event.data": _data_types(kinds)}
    for name, sql_type in COLUMNS["events"].items():
        sources = [f'{place}."{name}"::{sql_type}' for place, types in places.items() if name in types]
        value = common.get(name) or f"coalesce({', '.join(sources) or 'NULL'})"
        yield f'({value})::{sql_type} AS "{name}"'


def _time(column: str) -> str:
    """Return the expression for milliseconds as a time. It is NULL after the year 9999: a clock can show any time."""
    return f"CASE WHEN {column} BETWEEN 0 AND {MAX_MS} THEN make_timestamptz({column}::BIGINT * 1000) END"


def _pattern(path: Path) -> str:
    """Return what DuckDB needs to read only this file. It takes ``*``, ``?`` and ``[`` for wildcards."""
    return glob.escape(str(path))


def _printable(name: str) -> str:
    """Return a path as UTF-8, which DuckDB needs. Other bytes become escapes."""
    return os.fsencode(name).decode(errors="backslashreplace")


def _pandas_metadata(columns: Mapping[str, str]) -> str:
    described = []
    for name, sql_type in columns.items():
        pandas_type, numpy_type = _PANDAS_TYPES[sql_type]
        types = {"pandas_type": pandas_type, "numpy_type": numpy_type}
        metadata = {"timezone": "UTC"} if sql_type == TIME else None
        described.append({"name": name, "field_name": name, **types, "metadata": metadata})
    return msgspec.json.encode({"index_columns": [], "column_indexes": [], "columns": described}).decode()
