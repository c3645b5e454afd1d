"""The table of nodes on the screen of ``top``. The functions are pure."""

from collections.abc import Sequence

from rich.text import Text

from vizd.cli.table_text import UNKNOWN, count_text, ms_text, name_order, percent_text, rate_text, table_lines
from vizd.cli.top.lines import heading
from vizd.cli.top.model import Model
from vizd.cli.top.node_row import NodeRow
from vizd.util.time_units import two_units_text

__all__ = ["node_lines"]

_COLUMNS = (
    "node",
    "state",
    "leads",
    "fsync",
    "write pressure",
    "requests",
    "failed",
    "writes unanswered",
    "writes not leader",
    "mean latency",
    "compacts",
    "lost",
)
_DROPPED_FIRST = (
    "compacts",
    "lost",
    "mean latency",
    "write pressure",
    "writes not leader",
    "failed",
    "writes unanswered",
    "leads",
    "fsync",
    "requests",
)
"""The columns that a narrow table loses, in this order."""
_STATE_RANKS = {"dead": 0, "unreachable": 1, "partitioned": 2, "left": 4}
"""The order of the nodes that have a problem, by their ``state_word``. The lowest rank is first."""
_OTHER_STATE_RANK = 3
"""Any other problem, such as ``no data``, still comes before a node that has left the cluster on purpose."""
_MIN_LABEL_WIDTH = 12
"""A label is shortened to a third of the table's width, but never to fewer characters than this."""


def node_lines(model: Model, now_ms: int, width: int, *, scroll: int, max_rows: int) -> list[Text]:
    """Return the section with the nodes. Those with a problem come first.

    :param scroll: the number of nodes to skip. The last node is never skipped.
    :param max_rows: the most nodes that could fit on the screen. Further ones are not formatted, which saves time.
    """
    labels = model.labels
    led_counts = model.led_counts()
    label_width = max(_MIN_LABEL_WIDTH, width // 3)

    def order(node: NodeRow) -> tuple[bool, int, tuple[int, str]]:
        return node.is_healthy, _STATE_RANKS.get(node.state_word, _OTHER_STATE_RANK), name_order(labels[node.number])

    def row(node: NodeRow) -> dict[str, str]:
        label = _shorten_label(labels[node.number], node.number, label_width)
        leads = count_text(led_counts[node.number]) if model.has_statuses else UNKNOWN
        measurements = _measurement_cells(node, model.compaction_count(node))
        return {"node": label, "state": _state_cell(node, now_ms), "leads": leads, **measurements}

    nodes = sorted(model.members, key=order)
    first = max(0, min(scroll, len(nodes) - 1))
    shown = nodes[first : first + max(0, max_rows)]
    rows = [row(node) for node in shown]
    column_names, *row_texts = table_lines(_useful_columns(shown), rows, width, droppable=_DROPPED_FIRST)

    lines = [heading(f"nodes ({len(nodes)})"), Text(column_names, "bold")]
    for node, text in zip(shown, row_texts, strict=True):
        style = "" if node.is_healthy else "red"
        lines.append(Text(text, style))
    return lines


def _useful_columns(nodes: Sequence[NodeRow]) -> list[str]:
    """Return the columns without those that would say nothing about any of these nodes."""
    unused = set()
    # Only a watcher counts requests.
    if not any(node.is_watched or "requests" in node.measures for node in nodes):
        unused |= {"requests", "failed", "mean latency"}
    # A watcher can't see the storage. The column of fsyncs stays, so that its cells can say "not available".
    if nodes and all(node.is_watched for node in nodes):
        unused |= {"write pressure", "compacts"}
    if not any(node.measure("writes_unanswered") for node in nodes):
        unused.add("writes unanswered")
    if not any(node.measure("writes_not_leader") for node in nodes):
        unused.add("writes not leader")
    return [column for column in _COLUMNS if column not in unused]


def _shorten_label(label: str, number: int, width: int) -> str:
    """Return a label that fits. A shortened one ends with the number of its node, so that it stays unique."""
    if len(label) <= width:
        return label
    suffix = f"#{number}"
    kept_length = max(1, width - len(suffix))
    return label[:kept_length] + suffix


def _state_cell(node: NodeRow, now_ms: int) -> str:
    """Return the state of a node. A problem is followed by its age in the largest unit: ``dead, 3 min``."""
    if node.is_healthy or node.since_ms is None:
        return node.state_word
    age_ms = now_ms - node.since_ms
    # Less than a second would be printed as "0 s".
    if age_ms < 1_000:
        return node.state_word
    # Of "3 min 25 s", only the first two words are kept.
    amount, unit, *_ = two_units_text(age_ms).split()
    return f"{node.state_word}, {amount} {unit}"


def _measurement_cells(node: NodeRow, compaction_count: int) -> dict[str, str]:
    """Return the cells from ``fsync`` to ``lost``, by column."""
    fsync = "not available" if node.is_watched else ms_text(node.measure("fsync_p99"))
    if node.has_no_writes and not node.is_watched:
        fsync = "no writes"
    reports_compactions = node.sends_data and not node.is_watched
    compactions = count_text(compaction_count) if reports_compactions else UNKNOWN
    return {
        "fsync": fsync,
        "write pressure": percent_text(node.measure("pressure")),
        "requests": rate_text(node.measure("requests")),
        "failed": rate_text(node.measure("requests_failed")),
        "writes unanswered": rate_text(node.measure("writes_unanswered")),
        "writes not leader": rate_text(node.measure("writes_not_leader")),
        "mean latency": ms_text(node.measure("request_mean_ms")),
        "compacts": compactions,
        "lost": count_text(node.lost),
    }
