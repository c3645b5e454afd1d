"""Events and incidents as rows of CSV that a spreadsheet opens safely. The functions are pure."""

import csv
import io
import re
from collections.abc import Iterable, Mapping
from typing import Any

from vizd.cli.event_text import NameOf, event_text, kind_of
from vizd.cli.text import escape_unprintable
from vizd.client.incidents import Incident
from vizd.client.timestamps import time_text
from vizd.events.catalogue import KINDS

__all__ = ["EVENT_COLUMNS", "INCIDENT_COLUMNS", "csv_line", "event_row", "gap_row", "incident_row"]

_FIELDS = [field.name for kind in KINDS for field in (*kind.type.fields, *kind.fields)]
EVENT_COLUMNS = tuple(dict.fromkeys(("time", "publisher", "publisher_name", "type", "kind", "shard", "text", *_FIELDS)))
INCIDENT_COLUMNS = (
    "id", "severity", "cause", "open", "archived", "from", "to", "duration_s", "shards_without_writes", "no_writes_s",
    "may_have_lost_data", "title", "rest", "shards_at_risk", "at_risk_s",
)  # fmt: skip
_MAX_EXACT = 10**15 - 1
"""Spreadsheets round numbers with more digits."""
_FORMULA = re.compile(r"""(^|;)(?=[\s"]*[=+\-@\uff1d\uff0b\uff0d\uff20])""")
"""Also after a semicolon, where spreadsheets in many countries begin a cell, and in the wide forms of East Asia."""
_ISOLATES = re.compile("[\u2068\u2069]")
"""The daemon puts these invisible marks around a name that is written from right to left."""
_NUMERIC = re.compile(r"\s*[\d.,][\d\s.,:/eE+%-]*")
"""Text that a spreadsheet would change into a number or a date."""


def event_row(event: Mapping[str, Any], names: Mapping[int, str], name_of: NameOf) -> dict[str, Any]:
    """Return the values of an event by column."""
    data = event["event"]["data"]
    return {
        **data,
        **(data["kind"] if isinstance(data.get("kind"), dict) else {}),
        "time": time_text(event["ts"]),
        "publisher": event["node"],
        "publisher_name": names.get(event["node"]),
        "type": event["event"]["type"],
        "kind": kind_of(event),
        "shard": event.get("shard", data.get("shard")),
        "text": event_text(event, name_of),
    }


def gap_row(gap: Mapping[str, Any], text: str) -> dict[str, Any]:
    """Return the values of a gap, in the columns of events."""
    time = None if gap.get("from_ms") is None else time_text(gap["from_ms"])
    return {"time": time, "type": "gap", "kind": gap["reason"], "text": text}


def incident_row(incident: Incident) -> dict[str, Any]:
    """Return the values of an incident by column."""
    row: dict[str, Any] = {**incident, "from": time_text(incident["from_ms"])}
    if (to_ms := incident["to_ms"]) is not None:
        row |= {"to": time_text(to_ms), "duration_s": (to_ms - incident["from_ms"]) / 1_000}
    if impact := incident["impact"]:
        row |= {"shards_without_writes": impact["shards"], "no_writes_s": impact["no_writes_ms"] / 1_000}
        row["may_have_lost_data"] = impact["may_have_lost_data"]
        if "unknown_shards" in impact:  # Older daemons do not know it.
            row |= {"shards_at_risk": impact["unknown_shards"], "at_risk_s": impact["unknown_ms"] / 1_000}
    return row


def csv_line(values: Iterable[Any]) -> str:
    """Return a line as in RFC 4180. An apostrophe precedes values that a spreadsheet would run or change."""
    line = io.StringIO()
    csv.writer(line).writerow(map(_cell, values))
    return line.getvalue()


def _cell(value: Any) -> Any:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, int) and abs(value) > _MAX_EXACT:
        return f"'{value}"
    if value is None or isinstance(value, int | float):
        return value
    text = escape_unprintable(_ISOLATES.sub("", str(value)))
    return f"'{text}" if _NUMERIC.fullmatch(text) else _FORMULA.sub(r"\1'", text)
