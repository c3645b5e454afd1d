"""The rows of a query as lines of CSV or JSON.

Python needs a minute for the cells of a million events. So DuckDB writes each line as a template, with the cells that
need no escaping: integers, booleans and times. It leaves ``%s`` for all others, which ``cells`` fills in.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from itertools import batched, chain
from typing import Any

from vizd.cli.output import json_text
from vizd.cli.spreadsheet import MAX_EXACT_NUMBER
from vizd.cli.workbench.cells import as_csv, as_json

__all__ = ["Lines"]

_INTEGERS = {sign + name for sign in ("", "U") for name in ("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT")}
_ROWS_OF_A_PIECE = 64
"""For a larger piece, the allocator would get new pages from the system, which costs as much as filling them."""
_CACHED_TEXTS = 4_096
"""Most texts repeat, such as the names of nodes and kinds."""


class Lines:
    """The form of the lines of one result.

    :ivar expressions: what to select from the result: the template, and then each value that is not in it.
    """

    def __init__(self, names: Sequence[str], types: Sequence[str], *, is_json: bool) -> None:
        """:param names: those of the columns; ``types`` has their types in DuckDB."""
        self._is_json = is_json
        # Readers of CSV skip an empty line, so an only cell is quoted if it is empty.
        self._null = "null" if is_json else '""' if len(names) == 1 else ""
        self._formats: list[Callable[[Any], bytes]] = []
        pieces = []
        values = []
        for number, (name, sql_type) in enumerate(zip(names, types, strict=True), 1):
            separator = "," if number > 1 else "{" if is_json else ""
            prefix = _literal(f"{separator}{json_text(name)}:" if is_json else separator)
            column = f"#{number}"
            cell = self._cell_expression(column, sql_type)
            if cell is None:
                pieces.append(f"{prefix} || '%s'")
                values.append(column)
                self._formats.append(self._format_of(sql_type))
            elif self._null:
                pieces.append(f"coalesce({prefix} || {cell}, {prefix} || {_literal(self._null)})")
            else:
                # ``concat`` skips NULL.
                pieces += [prefix, cell]
        pieces.append(_literal("}\n" if is_json else "\r\n"))
        self.expressions = [f"concat({', '.join(pieces)})", *values]

    def _cell_expression(self, column: str, sql_type: str) -> str | None:
        """Return the SQL for the text of a cell; ``None`` if Python has to write it."""
        if sql_type == "BOOLEAN" or (sql_type in _INTEGERS and self._is_json):
            return f"{column}::VARCHAR"
        if sql_type in _INTEGERS:
            lowest = 0 if sql_type.startswith("U") else -MAX_EXACT_NUMBER
            is_exact = f"{column} BETWEEN {lowest} AND {MAX_EXACT_NUMBER}"
            return f"CASE WHEN NOT {is_exact} THEN '''' || {column} ELSE {column}::VARCHAR END"
        if sql_type == "TIMESTAMP WITH TIME ZONE":
            # Without its zone, a time is formatted much faster, and stays in UTC whatever the query has set.
            utc = f"make_timestamp(epoch_us({column}))"
            with_ms, with_us = (f"strftime({utc}, '%Y-%m-%dT%H:%M:%S.{fraction}Z')" for fraction in ("%g", "%f"))
            finite = f"CASE WHEN epoch_us({column}) % 1000 = 0 THEN {with_ms} ELSE {with_us} END"
            time = f"CASE WHEN isfinite({column}) THEN {finite} ELSE {column}::VARCHAR END"
            return f"""'"' || {time} || '"'""" if self._is_json else time
        return None

    def _format_of(self, sql_type: str) -> Callable[[Any], bytes]:
        def cell_of(value: Any) -> bytes:
            cell = as_json(value) if self._is_json else as_csv(value) or self._null
            return cell.encode()

        return lru_cache(_CACHED_TEXTS)(cell_of) if sql_type == "VARCHAR" else cell_of

    def encode(self, rows: Sequence[tuple[Any, ...]]) -> Iterator[bytes]:
        """Yield the lines of some rows of ``expressions`` in pieces, as UTF-8."""
        return map(self._fill, batched(rows, _ROWS_OF_A_PIECE, strict=False))

    def _fill(self, rows: Sequence[tuple[Any, ...]]) -> bytes:
        null = self._null.encode()
        width = len(self.expressions)
        values = list(chain.from_iterable(rows))
        for index, cell_of in enumerate(self._formats, 1):
            values[index::width] = [null if value is None else cell_of(value) for value in values[index::width]]
        # Bytes are formatted several times faster than text.
        template = "".join(values[::width]).encode()
        del values[::width]
        return template % tuple(values)


def _literal(text: str) -> str:
    """Return the SQL for a fixed part of the template."""
    return "'" + text.replace("'", "''").replace("%", "%%") + "'"
