"""Events and incidents as rows of CSV that a spreadsheet opens safely. The functions are pure.

Anybody who can publish chooses the names of nodes, and a spreadsheet would run a name such as ``=1+1`` as a formula. It
would also round long numbers. An apostrophe at the start of a cell prevents both.
"""

import csv
import io
import re
from collections import Counter
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any

from vizd.cli.event_text import NameOf, event_text, fields_of, kind_of, with_known_nodes
from vizd.cli.text import without_isolates
from vizd.client.incidents import Incident
from vizd.client.timestamps import time_text
from vizd.events.catalogue import KINDS
from vizd.messages.history import Gap
from vizd.messages.notifications import PAGE, SENT, Notification, receiver_identity
from vizd.util.printable import escape_unprintable

__all__ = [
    "EVENT_COLUMNS",
    "INCIDENT_COLUMNS",
    "MAX_EXACT_NUMBER",
    "NOTIFICATION_COLUMNS",
    "csv_cell",
    "csv_line",
    "event_line",
    "event_row",
    "gap_row",
    "incident_row",
    "page_cells",
]

_COMMON_COLUMNS = ("time", "publisher", "publisher_name", "type", "kind", "shard", "text")
_FIELD_COLUMNS = [field.name for kind in KINDS for field in kind.all_fields]
EVENT_COLUMNS = tuple(dict.fromkeys([*_COMMON_COLUMNS, *_FIELD_COLUMNS]))
"""The common columns, and one for each field of any kind of event. Fields with the same name share a column."""
_EVENT_INDEXES = {name: index for index, name in enumerate(EVENT_COLUMNS)}
INCIDENT_COLUMNS = (
    "id",
    "severity",
    "cause",
    "open",
    "archived",
    "from",
    "to",
    "duration_s",
    "shards_without_writes",
    "no_writes_s",
    "may_have_lost_data",
    "title",
    "rest",
    "shards_at_risk",
    "at_risk_s",
    "pages",
    "first_page",
    "acknowledged",
)
"""Each is either a field of ``Incident``, or computed by ``incident_row`` or ``page_cells``."""
NOTIFICATION_COLUMNS = ("time", "incident", "kind", "receiver", "result", "reason", "attempts", "title", "receiver_id")

MAX_EXACT_NUMBER = 10**15 - 1
"""Spreadsheets round numbers with more digits."""
_FORMULA_START = re.compile(r"""(^|;)(?=[\s"]*[=+\-@\uff1d\uff0b\uff0d\uff20])""")
"""Matches the start of a cell that a spreadsheet would take for a formula: one that starts with ``=``, ``+``, ``-`` or
``@``, or with the full-width form of one. In many countries, spreadsheets also start a new cell after a semicolon."""
_NUMERIC = re.compile(r"\s*[\d.,][\d\s.,:/eE+%-]*")
"""Text that a spreadsheet would change into a number or a date."""


def event_row(event: Mapping[str, Any], names: Mapping[int, str], name_of: NameOf) -> dict[str, Any]:
    """Return the values of an event by column. The fields are as published; only ``text`` corrects wrong node numbers.

    :param names: the full names of the nodes, for the column ``publisher_name``.
    :param name_of: returns the short name of a node, for the column ``text``.
    """
    data = event["event"]["data"]
    return {
        **fields_of(event),
        "time": time_text(event["ts"]),
        "publisher": event["node"],
        "publisher_name": names.get(event["node"]),
        "type": event["event"]["type"],
        "kind": kind_of(event),
        "shard": event.get("shard", data.get("shard")),
        "text": event_text(with_known_nodes(event, names), name_of),
    }


def gap_row(gap: Gap, text: str) -> dict[str, Any]:
    """Return the values of a gap by column, for the CSV of events.

    :param text: describes the gap, in the column ``text``.
    """
    row = {"type": "gap", "kind": gap["reason"], "text": text}
    if gap.get("from_ms") is not None:
        row["time"] = time_text(gap["from_ms"])
    return row


def incident_row(incident: Incident) -> dict[str, Any]:
    """Return the values of an incident by column.

    The map lacks the columns that have no value, and it also has the incident's fields that are no columns.
    """
    row: dict[str, Any] = {**incident, "from": time_text(incident["from_ms"])}
    to_ms = incident["to_ms"]
    if to_ms is not None:
        row["to"] = time_text(to_ms)
        row["duration_s"] = (to_ms - incident["from_ms"]) / 1_000
    impact = incident["impact"]
    if impact:
        row["shards_without_writes"] = impact["shards"]
        row["no_writes_s"] = impact["no_writes_ms"] / 1_000
        row["may_have_lost_data"] = impact["may_have_lost_data"]
        row["shards_at_risk"] = impact["unknown_shards"]
        row["at_risk_s"] = impact["unknown_ms"] / 1_000
    acknowledged_ms = [action["at_ms"] for action in incident.get("actions", ()) if action["kind"] == "acknowledged"]
    if acknowledged_ms:
        row["acknowledged"] = time_text(min(acknowledged_ms))
    return row


def page_cells(items: Iterable[Notification]) -> dict[str, Any]:
    """Return the values of ``pages`` and ``first_page`` for all notifications about one incident."""
    pages = [item for item in items if item["kind"] == PAGE and item["result"] == SENT]
    if not pages:
        return {"pages": 0}
    # The receiver with the most pages has got each, so a page to several receivers counts once.
    counts = Counter(map(receiver_identity, pages))
    return {"pages": max(counts.values()), "first_page": time_text(min(page["at_ms"] for page in pages))}


def csv_line(values: Iterable[Any]) -> str:
    """Return a line as in RFC 4180. An apostrophe precedes values that a spreadsheet would run or change."""
    line = io.StringIO()
    csv.writer(line).writerow(map(_cell, values))
    return line.getvalue()


def event_line(row: Mapping[str, Any]) -> str:
    """Return the ``csv_line`` of an ``event_row``. It is faster, because it skips the many columns without a value."""
    cells = [""] * len(EVENT_COLUMNS)
    for name, value in row.items():
        index = _EVENT_INDEXES.get(name)
        if index is not None and value is not None:
            cells[index] = csv_cell(value)
    return ",".join(cells) + "\r\n"


def csv_cell(value: Any) -> str:
    """Return a cell as it is in a line of ``csv_line``."""
    if type(value) is int and abs(value) <= MAX_EXACT_NUMBER:
        return str(value)
    return _quoted_text(value) if isinstance(value, str) else _quoted(value)


def _quoted(value: Any) -> str:
    text = str(_cell(value))
    return '"' + text.replace('"', '""') + '"' if "," in text or '"' in text else text


_quoted_text = lru_cache(maxsize=4_096)(_quoted)
"""Most texts repeat, and the checks for a formula take longer than all else."""


def _cell(value: Any) -> Any:
    """Return a value in a form that a spreadsheet neither runs nor changes."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, int) and abs(value) > MAX_EXACT_NUMBER:
        return f"'{value}"
    if value is None or isinstance(value, int | float):
        return value
    text = escape_unprintable(without_isolates(str(value)))
    if _NUMERIC.fullmatch(text):
        return f"'{text}"
    # The group keeps the semicolon, if there is one.
    return _FORMULA_START.sub(r"\1'", text)
