"""The table of nodes on the screen of ``top``. The code is pure."""

from collections import Counter
from collections.abc import Mapping, Sequence

from rich.text import Text

from vizd.cli.table_text import UNKNOWN, count_text, ms_text, percent_text, rate_text, table_lines
from vizd.cli.top.lines import heading
from vizd.cli.top.model import Model
from vizd.cli.top.node_row import NodeRow
from vizd.util.name_order import NameKey, name_order
from vizd.util.time_units import two_units_text

__all__ = ["LINES_ABOVE_ROWS", "NodeTable"]

LINES_ABOVE_ROWS = 2
"""The heading of the section, and the names of the columns."""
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


class NodeTable:
    """The section with the nodes. Those that are not up come first, and then those with an open finding.

    It sorts the nodes once, because a screen may need the section in two lengths.
    """

    def __init__(self, model: Model, now_ms: int, width: int, *, has_unicode: bool = True) -> None:
        self._model = model
        self._now_ms = now_ms
        self._width = width
        self._labels = model.labels
        self._led_counts = model.led_counts()
        self._with_findings = model.nodes_with_findings
        self._nodes = sorted(model.members, key=self._order)
        self._problem_count = sum(map(self._has_problem, self._nodes))
        member_labels = {node.number: self._labels[node.number] for node in self._nodes}
        label_width = max(_MIN_LABEL_WIDTH, width // 3)
        self._short_labels = _shorten_labels(member_labels, label_width, ellipsis="…" if has_unicode else "...")

    def lines(self, *, scroll: int, max_rows: int) -> list[Text]:
        """Return the heading and the table.

        :param scroll: the number of nodes to skip. No more are skipped than the last node needs to be shown.
        :param max_rows: the most nodes to show. The heading says if there are more.
        """
        node_count = len(self._nodes)
        row_count = max(0, min(max_rows, node_count))
        first = max(0, min(scroll, node_count - row_count))
        positions = range(first, first + row_count)
        shown = [self._nodes[position] for position in positions]
        hidden_problems = self._problem_count - sum(map(self._has_problem, shown))
        rows = [self._row(node) for node in shown]
        column_names, *row_texts = table_lines(_useful_columns(shown), rows, self._width, droppable=_DROPPED_FIRST)

        lines = [_heading(node_count, positions, hidden_problems, self._width), Text(column_names, "bold")]
        for node, text in zip(shown, row_texts, strict=True):
            style = "" if node.is_healthy else "red"
            lines.append(Text(text, style))
        return lines

    def _order(self, node: NodeRow) -> tuple[bool, int, NameKey]:
        name_key = name_order(self._labels[node.number], node.name)
        if node.is_healthy:
            return True, node.number not in self._with_findings, name_key
        return False, _STATE_RANKS.get(node.state_word, _OTHER_STATE_RANK), name_key

    def _has_problem(self, node: NodeRow) -> bool:
        is_down = not node.is_healthy and node.state_word != "left"
        return is_down or node.number in self._with_findings

    def _row(self, node: NodeRow) -> dict[str, str]:
        leads = count_text(self._led_counts[node.number]) if node.verdict else UNKNOWN
        state = _state_cell(node, self._now_ms)
        measurements = _measurement_cells(node, self._model.compaction_count(node))
        return {"node": self._short_labels[node.number], "state": state, "leads": leads, **measurements}


def _heading(node_count: int, positions: range, hidden_problems: int, width: int) -> Text:
    """Return the longest form of the heading that fits. A form that is cut could end in a wrong number.

    :param positions: those of the nodes that are shown, from 0.
    :param hidden_problems: the number of other nodes that have a problem.
    """
    title = heading(f"nodes ({node_count})")
    if len(positions) == node_count:
        return title

    rows = "no rows"
    if len(positions) == 1:
        rows = f"row {positions.stop}"
    elif positions:
        rows = f"rows {positions.start + 1}-{positions.stop}"
    notes = [rows]
    if hidden_problems:
        subject = "1 hidden node has" if hidden_problems == 1 else f"{hidden_problems} hidden nodes have"
        short = f"! {hidden_problems} hidden"
        notes = [
            f"{rows}; {subject} a problem",
            f"{rows}; {hidden_problems} hidden with a problem",
            f"{rows}; {short}",
            short,
        ]
    style = "red" if hidden_problems else "dim"
    forms = (Text.assemble(title, (f"  {note}", style)) for note in notes)
    return next((form for form in forms if form.cell_len <= width), title)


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


def _shorten_labels(labels: Mapping[int, str], width: int, *, ellipsis: str) -> dict[int, str]:
    """Return labels that fit and differ, by node. One that a cut would make ambiguous ends with its node's number."""
    short_labels = {number: _cut_middle(label, width, ellipsis) for number, label in labels.items()}
    counts = Counter(short_labels.values())
    for number, label in labels.items():
        if len(label) > width and counts[short_labels[number]] > 1:
            suffix = f"#{number}"
            start = label[: max(1, width - len(suffix))]
            short_labels[number] = start.replace("…", ellipsis) + suffix
    return short_labels


def _cut_middle(label: str, width: int, ellipsis: str) -> str:
    """Return a label with at most ``width`` characters. Its end keeps the larger half, because names differ there."""
    if len(label) <= width:
        return label.replace("…", ellipsis)
    kept_length = width - len(ellipsis)
    # The daemon may have cut the name already. The two cuts then become one.
    start, _, _ = label[: kept_length // 2].partition("…")
    _, _, end = label[len(start) - kept_length :].rpartition("…")
    return start + ellipsis + end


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
