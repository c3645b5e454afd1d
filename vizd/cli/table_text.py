"""Tables as lines of text, and the values in their cells, with the words and units of the built-in page.

The functions are pure. They serve the table of nodes in ``top``, and the table of shards.
"""

from collections.abc import Iterable, Mapping, Sequence

from rich.cells import cell_len

from vizd.cli.text import escape_unprintable
from vizd.cli.times import two_units_text

__all__ = [
    "UNKNOWN",
    "count_text",
    "ms_text",
    "name_order",
    "percent_text",
    "rate_text",
    "state_word",
    "table_lines",
    "watched_note",
]

UNKNOWN = "-"
"""The cell for a value that is ``None``."""
_SEPARATOR = "  "
_HEADINGS = {"fsync": "fsync p99"}
"""The headings that differ from the names of their columns."""
_LEFT_ALIGNED = ("node", "state", "writes", "leader", "replicas")
"""The columns with words, in both tables. The others have numbers, and are aligned to the right."""
_STATE_WORDS = {"not-reporting": "no data", "alive": "up", "connected": "up", "disconnected": "no data", "": UNKNOWN}
"""The words that the page shows for some verdicts and states of nodes. Any other is shown as it is."""
_MAX_EXACT_MS = 10_000
"""From this duration on, a cell has seconds instead of milliseconds."""


def count_text(count: int | None) -> str:
    """Return a text such as ``1,240``."""
    if count is None:
        return UNKNOWN
    return f"{count:,}"


def ms_text(ms: float | None) -> str:
    """Return a text such as ``1,240 ms``, or ``12 s`` from 10 s on."""
    if ms is None:
        return UNKNOWN
    if ms < _MAX_EXACT_MS:
        return f"{ms:,.0f} ms"
    return two_units_text(ms)


def percent_text(ratio: float | None) -> str:
    """Return ``26 %`` for 0.26."""
    if ratio is None:
        return UNKNOWN
    return f"{ratio * 100:.0f} %"


def rate_text(per_s: float | None) -> str:
    """Return a text such as ``0.5/s`` or ``1,240/s``. Only a rate below 10 can have a decimal."""
    if per_s is None:
        return UNKNOWN
    if per_s < 10:
        return f"{round(per_s, 1):g}/s"
    return f"{per_s:,.0f}/s"


def state_word(state: str) -> str:
    """Return the word that a table shows for a node, such as ``up``.

    :param state: the daemon's verdict about the node. An older daemon gives no verdict, so it is the node's state.
    """
    return _STATE_WORDS.get(state, state)


def watched_note(url: str) -> str:
    """Return the note below a table with watched nodes. It links to the manual of the daemon at ``url``."""
    return (
        "Storage measurements are not available for watched nodes."
        f" Add the Rust publisher: {url}/static/manual/connecting-a-node.html"
    )


def name_order(label: str) -> tuple[int, str]:
    """Return a key that sorts shorter names first, so that ``db-9`` comes before ``db-10``."""
    return len(label), label


def table_lines(
    columns: Sequence[str], rows: Sequence[Mapping[str, str]], width: int, droppable: Iterable[str] = ()
) -> list[str]:
    """Return the heading and a line for each row.

    :param rows: the text of each cell, by column.
    :param droppable: the columns that are left out, in this order, until the lines fit into ``width``. If that is not
        enough, the lines are wider.
    """
    heading = {column: _HEADINGS.get(column, column) for column in columns}
    printable_rows = [{column: escape_unprintable(row[column]) for column in columns} for row in rows]
    table = [heading, *printable_rows]
    widths = {column: max(cell_len(row[column]) for row in table) for column in columns}
    for column in droppable:
        line_width = sum(widths.values()) + len(_SEPARATOR) * (len(widths) - 1)
        if line_width <= width:
            break
        # ``_line`` prints only the columns that have a width.
        widths.pop(column, None)
    return [_line(row, widths) for row in table]


def _line(row: Mapping[str, str], widths: Mapping[str, int]) -> str:
    cells = []
    for column, width in widths.items():
        # ``str.ljust`` counts characters, but some characters are twice as wide in a terminal.
        padding = " " * (width - cell_len(row[column]))
        if column in _LEFT_ALIGNED:
            cells.append(row[column] + padding)
        else:
            cells.append(padding + row[column])
    return _SEPARATOR.join(cells).rstrip()
