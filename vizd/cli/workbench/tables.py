"""The tables of ``vizctl sql``: their columns with the types of DuckDB, and the rows of all but ``events``."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from vizd.cli.spreadsheet import EVENT_COLUMNS, incident_row
from vizd.diagnosis.engines.span_history import ELECTION
from vizd.diagnosis.verdicts.storage.span import COMPACTION, DONE, FLUSH, STALL
from vizd.events.catalogue import KINDS, Field
from vizd.messages.storage import Mark, Span

if TYPE_CHECKING:
    from vizd.cli.workbench.run import Run

__all__ = ["COLUMNS", "TIME", "field_types", "other_rows"]

TIME = "TIMESTAMPTZ"
"""In a row, such a column has milliseconds since the Unix epoch."""
_SQL_TYPES = {
    "u8": "BIGINT",  # Signed, so that a difference can be negative.
    "u32": "BIGINT",
    "u64": "UBIGINT",
    "f32": "DOUBLE",  # Its JSON is the shortest decimal. As a FLOAT, 0.3 would be printed as 0.30000001192092896.
    "f64": "DOUBLE",
    "bool": "BOOLEAN",
    "string": "VARCHAR",
    "reason": "VARCHAR",
}
_WIDEST_FIRST = ("VARCHAR", "DOUBLE", "UBIGINT", "BIGINT", "BOOLEAN")


def field_types(fields: Iterable[Field]) -> dict[str, str]:
    """Return the type of each name. If fields with one name differ, as ``threshold`` does, it is the widest."""
    types_by_name = defaultdict(list)
    for field in fields:
        types_by_name[field.name].append(_SQL_TYPES[field.value_type])
    return {name: min(types, key=_WIDEST_FIRST.index) for name, types in types_by_name.items()}


def _columns(text: str) -> dict[str, str]:
    """Parse names with their types. Each table also has ``run``."""
    return dict(column.split() for column in f"{text}, run VARCHAR".split(", "))


_EVENT_TYPES = field_types(field for kind in KINDS for field in kind.all_fields) | _columns(
    f"time {TIME}, publisher BIGINT, publisher_name VARCHAR, type VARCHAR, kind VARCHAR"
)
COLUMNS = {
    "events": {name: _EVENT_TYPES[name] for name in (*EVENT_COLUMNS, "run") if name != "text"},
    "spans": _columns(
        f"kind VARCHAR, node BIGINT, shard BIGINT, level BIGINT, from_time {TIME}, to_time {TIME}, until_time {TIME},"
        " ms BIGINT, outcome VARCHAR, start_unknown BOOLEAN, reason VARCHAR, in_bytes UBIGINT, out_bytes UBIGINT,"
        " entries UBIGINT, file_count UBIGINT, max_file_count UBIGINT, threshold UBIGINT, term UBIGINT"
    ),
    "incidents": _columns(
        f"id VARCHAR, severity VARCHAR, cause VARCHAR, open BOOLEAN, from_time {TIME}, to_time {TIME},"
        " duration_s DOUBLE, shards_without_writes BIGINT, no_writes_s DOUBLE, may_have_lost_data BOOLEAN,"
        " shards_at_risk BIGINT, at_risk_s DOUBLE, title VARCHAR, rest VARCHAR, nodes BIGINT[], shards BIGINT[]"
    ),
    "nodes": _columns("node BIGINT, name VARCHAR"),
    "gaps": _columns(f"node BIGINT, from_time {TIME}, to_time {TIME}, reason VARCHAR, events UBIGINT"),
}
"""The type of each column, by table."""


async def other_rows(run: Run, tables: Collection[str]) -> dict[str, Iterable[Mapping[str, Any]]]:
    """Return the rows of these tables, except for ``events``, without ``run``. A row can have other keys, or lack some.

    Call it after the windows of the run have been read.
    """
    rows: dict[str, Iterable[Mapping[str, Any]]] = {}
    # Reading the spans also finds out whether some are missing.
    if "spans" in tables or "gaps" in tables:
        rows["spans"] = [_span_row(span) async for span in run.storage((FLUSH, COMPACTION, STALL, ELECTION))]
    rows["incidents"] = [_with_times(incident_row(incident)) for incident in run.incidents()]
    rows["nodes"] = [{"node": node, "name": name} for node, name in run.names().items()]
    rows["gaps"] = [_with_times(gap._asdict()) for gap in run.gaps()]
    return {table: rows[table] for table in rows if table in tables}


def _with_times(row: Mapping[str, Any]) -> dict[str, Any]:
    return {**row, "from_time": row["from_ms"], "to_time": row["to_ms"]}


def _span_row(span: Span | Mark) -> dict[str, Any]:
    if "at_ms" in span:
        times = dict.fromkeys(("from_time", "to_time", "until_time"), span["at_ms"])
        return {**span, **times, "outcome": DONE, "start_unknown": False}
    is_start_unknown = span.get("start_unknown", False)
    end_ms = None if is_start_unknown else span["to_ms"]
    return _with_times(span) | {
        "until_time": span["until_ms"],
        "ms": None if end_ms is None else end_ms - span["from_ms"],
        "outcome": span["end"],
        "start_unknown": is_start_unknown,
    }
