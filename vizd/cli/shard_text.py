"""Shards as text: the verdict about one shard, and the table of all. The code is pure.

A *status* is an item of ``/api/cluster``. An item of ``/api/shards`` is a status with measurements added. Either can be
a *row* of the table.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import IntEnum, auto
from typing import Any, cast

from rich.cells import cell_len
from rich.text import Text

from vizd.cli.event_text import NameOf
from vizd.cli.table_text import UNKNOWN, count_text, ms_text, percent_text, table_lines
from vizd.client.incidents import Incident
from vizd.messages.statuses import MeasuredReplica, MeasuredShard, Shards, ShardStatus
from vizd.util.name_order import NameKey, name_order
from vizd.util.printable import escape_unprintable
from vizd.util.time_units import two_units_text

__all__ = [
    "SHARD_COLUMNS",
    "WRITES_TEXTS",
    "ShardTable",
    "measured_spans_text",
    "shard_problems",
    "shard_text",
    "writes_of",
]

SHARD_COLUMNS = ("shard", "writes", "leader", "replicas", "elections", "fsync", "stalls", "heat", "load")
WRITES_TEXTS = {
    "no": "no writes",
    "at-risk": "probably no writes",
    "failing": "writes may fail",
    "unknown": "writes not known",
}
"""The words for the results of ``writes_of`` other than ``yes``."""

_DROPPED_FIRST = ("elections", "replicas", "heat", "load", "leader", "stalls", "fsync")
"""The columns that a narrow table loses, in this order."""
_WRITES_CELLS = {"no": "none", "at-risk": "at risk", "failing": "at risk"}
"""The shorter words that the table has in place of ``WRITES_TEXTS``."""
_UNUSED_REASONS = ("not-open", "partly-open", "left")
"""With these values of ``writes_reason``, a shard is not in use, which is no problem. For example, NoriKV opens a shard
only at its first request."""

type Row = MeasuredShard | ShardStatus


def writes_of(status: Row) -> str:
    """Return whether a shard takes writes: ``yes`` or a key of ``WRITES_TEXTS``."""
    if not status["at_risk"]:
        return status["writes"]
    # The reason ``failing`` gets milder words: nodes have counted failed writes, but other writes may succeed.
    if status["writes_reason"] == "failing":
        return "failing"
    return "at-risk"


def shard_text(status: Row, name_of: NameOf) -> str:
    """Return why a shard takes no writes, or may not take them; an empty string if it takes writes."""
    writes = writes_of(status)
    if writes not in WRITES_TEXTS:
        return ""
    text = WRITES_TEXTS[writes]
    if status["leader"] is not None:
        text += f", led by {name_of(status['leader'])}"
    return f"{text}: {escape_unprintable(status['writes_detail'])}"


def shard_problems(incidents: Iterable[Incident]) -> dict[int, str]:
    """Return the ongoing problem of each shard, such as ``two leaders``. Problems of its nodes are not included."""
    problems = {}
    for incident in incidents:
        # If an incident names nodes, the problem is theirs, and its shards only suffer from it.
        if incident["nodes"]:
            continue
        cause = incident["cause"].replace("-", " ")
        ongoing_steps = [step for step in incident["steps"] if not step["over"]]
        for step in ongoing_steps:
            for shard in _shards_in(step["subject"]):
                problems[shard] = cause
    return problems


def _shards_in(subject: Mapping[str, Any]) -> Sequence[int]:
    """Return the shards that the ``subject`` of a step names."""
    if subject.get("shards"):
        return subject["shards"]
    if subject.get("shard") is not None:
        return [subject["shard"]]
    return []


def measured_spans_text(answer: Shards) -> str:
    """Return the spans that an answer of ``/api/shards`` covers, such as ``elections of 10 min, storage of 1 min``."""
    elections = two_units_text(answer["to_ms"] - answer["elections_from_ms"])
    storage = two_units_text(answer["to_ms"] - answer["from_ms"])
    return f"elections of {elections}, storage of {storage}"


class _Condition(IntEnum):
    """How a shard is doing, the worst first."""

    NO_WRITES = auto()
    AT_RISK = auto()
    HAS_PROBLEM = auto()
    NOT_KNOWN = auto()
    HAS_STALLED = auto()
    WELL = auto()
    UNUSED = auto()


_STYLES = {
    _Condition.NO_WRITES: "red",
    _Condition.AT_RISK: "red",
    _Condition.HAS_PROBLEM: "yellow",
    _Condition.HAS_STALLED: "yellow",
}


class ShardTable:
    """Sorts and formats the rows of shards."""

    def __init__(
        self,
        labels: Mapping[int, str],
        states: Mapping[int, str],
        problems: Mapping[int, str],
        names: Mapping[int, str | None] | None = None,
    ) -> None:
        """
        :param labels: the text to show for each node, by its number.
        :param states: the ``state_word`` of each node, by its number.
        :param problems: the result of ``shard_problems``.
        :param names: the whole name of each node, for the order of shortened labels.
        """
        self._labels = labels
        self._names = names or {}
        self._states = states
        self._problems = problems

    def sort(self, rows: Iterable[Row], column: str = "writes") -> list[Row]:
        """Return the rows sorted by one of ``SHARD_COLUMNS``, and equal ones by their shard.

        The worst value is first. Leaders are sorted by name, after the shards that have none.
        """
        return sorted(rows, key=lambda row: (self._sort_key(row, column), row["shard"]))

    def _sort_key(self, row: Row, column: str) -> tuple[Any, ...]:
        # An empty key comes before any other. Rows with the same key are left to the order of their shards.
        match column:
            case "shard":
                return ()
            case "writes":
                return self._condition(row), _highest_first(_measured(row).get("fsync_p99_ms"))
            case "leader":
                return () if row["leader"] is None else (self._name_order(row["leader"]),)
            case "replicas":
                # The fewer replicas are up, the worse. Among equals, the shard that should have more is worse.
                return self._up_count(row), -len(row["replicas"])
            case "fsync":
                return _highest_first(_measured(row).get("fsync_p99_ms"))
            case "load":
                load = _load(row)
                return _highest_first(sum(load) if load else None)
            case "elections":
                return _highest_first(_measured(row).get("elections"))
            case "stalls":
                return _highest_first(_measured(row).get("stalls"))
            case _:
                return _highest_first(_measured(row).get("heat"))

    def _condition(self, row: Row) -> _Condition:
        writes = writes_of(row)
        if writes == "no":
            return _Condition.NO_WRITES
        if writes in ("at-risk", "failing"):
            return _Condition.AT_RISK
        if row["writes_reason"] in _UNUSED_REASONS:
            return _Condition.UNUSED
        if row["shard"] in self._problems:
            return _Condition.HAS_PROBLEM
        if writes != "yes":
            return _Condition.NOT_KNOWN
        if _measured(row).get("stalls"):
            return _Condition.HAS_STALLED
        return _Condition.WELL

    def lines(self, rows: Sequence[Row], width: int, kept_column: str | None = None) -> list[Text]:
        """Return the heading and the rows. If they are too wide, cells get shorter, and then columns are left out.

        :param kept_column: a column that is not left out, such as the one by which the rows are sorted.
        """
        long_rows = [self._cells(row, is_short=False) for row in rows]
        is_counted = any(_load(row) for row in rows)
        columns = [column for column in SHARD_COLUMNS if column != "load" or is_counted]
        lines = table_lines(columns, long_rows, width)
        if max(map(cell_len, lines)) > width:
            short_rows = [self._cells(row, is_short=True) for row in rows]
            droppable = [column for column in _DROPPED_FIRST if column != kept_column and column in columns]
            lines = table_lines(columns, short_rows, width, droppable)
        row_styles = [_STYLES.get(self._condition(row), "") for row in rows]
        heading, *row_lines = lines
        styled_rows = [Text(line, style) for line, style in zip(row_lines, row_styles, strict=True)]
        return [Text(heading, "bold"), *styled_rows]

    def _cells(self, row: Row, is_short: bool) -> dict[str, str]:
        return {
            "shard": str(row["shard"]),
            "writes": self._writes_cell(row),
            "leader": self._leader_cell(row),
            "replicas": self._replicas_cell(row, is_short),
            "elections": count_text(_measured(row).get("elections")),
            "fsync": ms_text(_measured(row).get("fsync_p99_ms")),
            "stalls": self._stalls_cell(row),
            "heat": percent_text(_measured(row).get("heat")),
            "load": _load_cell(row),
        }

    def _writes_cell(self, row: Row) -> str:
        # A shard that takes writes can still have a problem, such as two leaders.
        if row["writes"] == "yes":
            return self._problems.get(row["shard"], "yes")
        verdict = _WRITES_CELLS.get(writes_of(row), "not known")
        reason = row["writes_reason"].replace("-", " ")
        return f"{verdict}, {reason}"

    def _leader_cell(self, row: Row) -> str:
        if row["state"] == "none":
            return "none"
        if row["leader"] is None:
            return "?"
        return self._label(row["leader"])

    def _replicas_cell(self, row: Row, is_short: bool) -> str:
        nodes = _replica_nodes(row)
        if not nodes:
            return UNKNOWN
        if is_short:
            return f"{self._up_count(row)}/{len(nodes)} up"
        nodes.sort(key=self._name_order)
        return ", ".join(map(self._label_with_state, nodes))

    def _stalls_cell(self, row: Row) -> str:
        count = count_text(_measured(row).get("stalls"))
        # The replicas of a status are only numbers, without measurements.
        measured_replicas = [replica for replica in row["replicas"] if isinstance(replica, dict)]
        stalled_nodes = [replica["node"] for replica in measured_replicas if replica["stalls"]]
        if not stalled_nodes:
            return count
        if len(stalled_nodes) == 1:
            return f"{count} on {self._label(stalled_nodes[0])}"
        return f"{count} on {len(stalled_nodes)} nodes"

    def _name_order(self, node: int) -> NameKey:
        return name_order(self._label(node), self._names.get(node))

    def _label(self, node: int) -> str:
        return self._labels.get(node, f"node {node}")

    def _label_with_state(self, node: int) -> str:
        state = self._states.get(node, "up")
        if state == "up":
            return self._label(node)
        return f"{self._label(node)} ({state})"

    def _up_count(self, row: Row) -> int:
        """Return the number of the shard's replicas whose node is known to be up."""
        states = [self._states.get(node) for node in _replica_nodes(row)]
        return states.count("up")


def _measured(row: Row) -> MeasuredShard:
    """Return a row so that its measurements can be read with ``get``. A plain status lacks them."""
    return cast(MeasuredShard, row)


def _load(row: Row) -> tuple[float, float] | None:
    """Return the reads and the writes per second, if they are counted."""
    reads_per_s = _measured(row).get("reads_per_s")
    writes_per_s = _measured(row).get("writes_per_s")
    return None if writes_per_s is None else (reads_per_s or 0, writes_per_s)


def _load_cell(row: Row) -> str:
    load = _load(row)
    if load is None:
        return UNKNOWN
    reads_per_s, writes_per_s = load
    return f"{_load_text(reads_per_s)} reads/s, {_load_text(writes_per_s)} writes/s"


def _load_text(per_s: float) -> str:
    """Return ``1,240`` or ``0.25``. A load below 1 has up to two decimals, so that a quiet shard does not look idle."""
    if per_s < 1:
        return f"{round(per_s, 2):g}"
    return f"{per_s:,.0f}"


def _highest_first(value: float | None) -> tuple[bool, float]:
    """Return a sort key that puts the highest value first, and unknown values last."""
    if value is None:
        return True, 0
    return False, -value


def _replica_nodes(row: Row) -> list[int]:
    return [_node_of(replica) for replica in row["replicas"]]


def _node_of(replica: int | MeasuredReplica) -> int:
    """Return the node of a replica, which is just a number in a status, and a map in ``/api/shards``."""
    return replica if isinstance(replica, int) else replica["node"]
