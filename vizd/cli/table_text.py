"""Tables of nodes and shards as lines of text, with the words and units of the page. The functions are pure."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from rich.cells import cell_len
from rich.text import Text

from vizd.cli.event_text import writes_of
from vizd.cli.text import escape_unprintable
from vizd.cli.times import duration_text
from vizd.client.incidents import Incident

__all__ = [
    "SHARD_COLUMNS",
    "UNKNOWN",
    "ShardTable",
    "count_text",
    "ms_text",
    "name_order",
    "percent_text",
    "rate_text",
    "shard_problems",
    "spans_text",
    "state_word",
    "table_lines",
]

UNKNOWN = "-"
SHARD_COLUMNS = ("shard", "writes", "leader", "replicas", "elections", "fsync", "stalls", "heat")
_DROPPED_FIRST = ("elections", "replicas", "heat", "leader", "stalls", "fsync")
_TITLES = {"fsync": "fsync p99"}
_WORDS = ("node", "state", "writes", "leader", "replicas")
"""The columns that are aligned to the left."""
_UNUSED = ("not-open", "partly-open", "left")
"""NoriKV opens a shard at its first request, so these are no problem."""
_STATE_WORDS = {"not-reporting": "no data", "alive": "up", "connected": "up", "disconnected": "no data", "": UNKNOWN}
_OLD_WRITES = {"none": "no leader", "unknown": "leader not known"}

Row = Mapping[str, Any]


def count_text(count: int | None) -> str:
    """Return a text such as ``1,240``."""
    return UNKNOWN if count is None else f"{count:,}"


def ms_text(ms: float | None) -> str:
    """Return a text such as ``1,240 ms``, or ``12 s`` from 10 s on."""
    return UNKNOWN if ms is None else f"{ms:,.0f} ms" if ms < 10_000 else duration_text(ms)


def percent_text(ratio: float | None) -> str:
    """Return ``26 %`` for 0.26."""
    return UNKNOWN if ratio is None else f"{ratio * 100:.0f} %"


def rate_text(per_s: float | None) -> str:
    """Return a text such as ``0.5/s`` or ``1,240/s``."""
    return UNKNOWN if per_s is None else f"{round(per_s, 1):g}/s" if per_s < 10 else f"{per_s:,.0f}/s"


def name_order(label: str) -> tuple[int, str]:
    """Return a key by which ``db-9`` comes before ``db-10``."""
    return len(label), label


def state_word(state: str) -> str:
    """Return the word for the verdict about a node, or for its state from an older daemon."""
    return _STATE_WORDS.get(state, state)


def table_lines(
    columns: Sequence[str], rows: Sequence[Mapping[str, str]], width: int, droppable: Iterable[str] = ()
) -> list[str]:
    """Return the heading and a line for each row.

    :param droppable: the columns that are left out, in this order, until the lines fit into ``width``.
    """
    cells = {each: [_TITLES.get(each, each), *(escape_unprintable(row[each]) for row in rows)] for each in columns}
    widths = {each: max(map(cell_len, texts)) for each, texts in cells.items()}
    for each in droppable:
        if sum(widths.values()) + 2 * (len(widths) - 1) > width:
            widths.pop(each, None)

    def pad(column: str, text: str) -> str:
        spaces = " " * (widths[column] - cell_len(text))
        return text + spaces if column in _WORDS else spaces + text

    return ["  ".join(pad(each, cells[each][index]) for each in widths).rstrip() for index in range(len(rows) + 1)]


def shard_problems(incidents: Iterable[Incident]) -> dict[int, str]:
    """Return the cause of each lasting incident that is about shards themselves, and not their nodes; by shard."""
    return {
        shard: incident["cause"].replace("-", " ")
        for incident in incidents
        if not incident["nodes"]
        for step in incident["steps"]
        if not step["over"]
        for shard in step["subject"].get("shards") or [step["subject"].get("shard")]
        if shard is not None
    }


def spans_text(answer: Row) -> str:
    """Return the times that the numbers in an answer of ``/api/shards`` refer to."""
    elections, storage = (duration_text(answer["to_ms"] - answer[each]) for each in ("elections_from_ms", "from_ms"))
    return f"elections of {elections}, storage of {storage}"


class ShardTable:
    """Sorts and formats the items of ``/api/shards``. Statuses of ``/api/cluster`` are rows without measurements."""

    def __init__(self, labels: Mapping[int, str], states: Mapping[int, str], problems: Mapping[int, str]) -> None:
        """
        :param states: the ``state_word`` of each node.
        :param problems: see ``shard_problems``.
        """
        self._labels, self._states, self._problems = labels, states, problems

    def sort(self, rows: Iterable[Row], column: str = "writes") -> list[Row]:
        """Return the rows by one of ``SHARD_COLUMNS``: numbers and names rise, of all else the worst is first."""

        def highest(name: str) -> Callable[[Row], Any]:
            return lambda row: (row.get(name) is None, -(row.get(name) or 0))

        keys: dict[str, Callable[[Row], Any]] = {
            "shard": lambda row: 0,
            "writes": lambda row: (self._rank(row), highest("fsync_p99_ms")(row)),
            "leader": lambda row: () if row["leader"] is None else name_order(self._label(row["leader"])),
            "replicas": lambda row: (self._up_count(row), -len(row.get("replicas", ()))),
            "fsync": highest("fsync_p99_ms"),
        }
        key = keys.get(column) or highest(column)
        return sorted(rows, key=lambda row: (key(row), row["shard"]))

    def lines(self, rows: Sequence[Row], width: int, kept: str = "") -> list[Text]:
        """Return the heading and the rows. If they are too wide, cells get shorter, and then columns are left out.

        :param kept: a column that is not left out.
        """
        lines = table_lines(SHARD_COLUMNS, [self._cells(row, is_short=False) for row in rows], width)
        if max(map(cell_len, lines)) > width:
            cells = [self._cells(row, is_short=True) for row in rows]
            lines = table_lines(SHARD_COLUMNS, cells, width, (each for each in _DROPPED_FIRST if each != kept))
        styles = ("red", "red", "yellow", "", "yellow", "", "")
        return list(map(Text, lines, ["bold", *(styles[self._rank(row)] for row in rows)]))

    def _rank(self, row: Row) -> int:
        """Return 0 for the worst."""
        writes = writes_of(row) or {"none": "no", "led": "yes"}.get(row["state"])
        is_unused = row.get("writes_reason") in _UNUSED
        in_order = (
            writes == "no",
            writes == "at-risk",
            row["shard"] in self._problems and not is_unused,
            writes != "yes" and not is_unused,
            bool(row.get("stalls")) and not is_unused,
            not is_unused,
            True,
        )
        return in_order.index(True)

    def _label(self, node: int) -> str:
        return self._labels.get(node, f"node {node}")

    def _up_count(self, row: Row) -> int:
        return sum(self._states.get(each) == "up" for each in _replica_nodes(row))

    def _cells(self, row: Row, is_short: bool) -> dict[str, str]:
        nodes = sorted(_replica_nodes(row), key=lambda node: name_order(self._label(node)))
        replicas = ", ".join(
            self._label(node) + ("" if (state := self._states.get(node, "up")) == "up" else f" ({state})")
            for node in nodes
        )
        stalled = [each["node"] for each in row.get("replicas", ()) if isinstance(each, dict) and each["stalls"]]
        where = f" on {self._label(stalled[0]) if len(stalled) == 1 else f'{len(stalled)} nodes'}" if stalled else ""
        return {
            "shard": str(row["shard"]),
            "writes": self._writes_text(row),
            "leader": {"none": "none", "unknown": "?"}.get(row["state"]) or self._label(row["leader"]),
            "replicas": (f"{self._up_count(row)}/{len(nodes)} up" if is_short else replicas) if nodes else UNKNOWN,
            "elections": count_text(row.get("elections")),
            "fsync": ms_text(row.get("fsync_p99_ms")),
            "stalls": count_text(row.get("stalls")) + where,
            "heat": percent_text(row.get("heat")),
        }

    def _writes_text(self, row: Row) -> str:
        if "writes" not in row:  # An older daemon.
            return _OLD_WRITES.get(row["state"], UNKNOWN)
        if row["writes"] == "yes":
            return self._problems.get(row["shard"], "yes")
        verdict = {"no": "none", "at-risk": "at risk"}.get(writes_of(row) or "", "not known")
        return f"{verdict}, {row['writes_reason'].replace('-', ' ')}"


def _replica_nodes(row: Row) -> list[int]:
    return [each["node"] if isinstance(each, dict) else each for each in row.get("replicas", ())]
