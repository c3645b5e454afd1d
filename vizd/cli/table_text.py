"""Tables as lines of text, and the values in their cells, with the words and units of the built-in page.

The functions are pure. They serve all tables of ``vizctl``. Rich's own tables take 0.6 ms for each row.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest
from urllib.parse import urlsplit

from rich.cells import cell_len, chop_cells

from vizd.cli.text import LOCAL_HOSTS
from vizd.util.printable import escape_unprintable
from vizd.util.time_units import two_units_text

__all__ = [
    "UNKNOWN",
    "count_text",
    "list_lines",
    "ms_text",
    "next_steps",
    "padded",
    "percent_text",
    "rate_text",
    "state_word",
    "table_lines",
    "watched_note",
    "wrapped_rows",
]

UNKNOWN = "-"
"""The cell for a value that is ``None``."""
_SEPARATOR = "  "
_LIST_INDENT = "  "
_MIN_WIDTH = 2
"""The least width to which a text is wrapped, because some characters are this wide."""
_HEADINGS = {"fsync": "fsync p99"}
"""The headings that differ from the names of their columns."""
_LEFT_ALIGNED = ("node", "state", "writes", "leader", "replicas")
"""The columns with words, in both tables. The others have numbers, and are aligned to the right."""
_STATE_WORDS = {"not-reporting": "no data", "connected": "up", "disconnected": "no data", "": UNKNOWN}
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

    :param state: the daemon's verdict about the node.
    """
    return _STATE_WORDS.get(state, state)


def watched_note(url: str) -> str:
    """Return the note below a table with watched nodes. It links to the manual of the daemon at ``url``."""
    return (
        "Storage measurements are not available for watched nodes."
        f" Add the Rust publisher: {url.rstrip('/')}/static/manual/connecting-a-node.html"
    )


def next_steps(url: str) -> list[str]:
    """Return the three ways to connect nodes to the daemon at ``url``, as the empty page has them."""
    url = url.rstrip("/")
    parts = urlsplit(url if "//" in url else f"//{url}")
    before, after = f" --url {url}", ""
    if parts.scheme == "https" or parts.hostname not in LOCAL_HOSTS:
        # Such a daemon has tokens, and its gRPC port can't be found through its URL.
        host = f"[{parts.hostname}]" if ":" in str(parts.hostname) else parts.hostname
        ca = " --ca FILE" if parts.scheme == "https" else ""
        before, after = "", f" --grpc {host}:9091{ca} --publish-token-file FILE"
    return [
        f"Watch unmodified nodes: vizctl{before} watch HOST,HOST,HOST{after}",
        f"Or add the Rust publisher to each: {url}/static/manual/connecting-a-node.html",
        f"Without a cluster, simulate one: vizctl{before} simulate{after}",
    ]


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


def wrapped_rows(rows: Iterable[Sequence[str]], width: int) -> list[str]:
    """Return the text of each row, aligned to the left. The widest columns are wrapped until the table fits."""
    table = [list(map(escape_unprintable, row)) for row in rows]
    widths = [max(map(_text_width, column)) for column in zip(*table, strict=True)]
    room = width - len(_SEPARATOR) * (len(widths) - 1)
    while sum(widths) > room and max(widths) > _MIN_WIDTH:
        widths[widths.index(max(widths))] -= 1

    texts = []
    for row in table:
        wrapped_cells = map(_wrap_cell, row, widths, strict=False)
        lines = [
            _SEPARATOR.join(map(padded, parts, widths, strict=False)).rstrip()
            for parts in zip_longest(*wrapped_cells, fillvalue="")
        ]
        texts.append("\n".join(lines))
    return texts


def list_lines(columns: Sequence[str], rows: Iterable[Sequence[str]], width: int) -> list[str]:
    """Return each cell after the name of its column. All but the first line of a row are indented."""
    text_width = max(_MIN_WIDTH, width - len(_LIST_INDENT))
    lines = []
    for row in rows:
        indent = ""
        for column, cell in zip(columns, row, strict=True):
            text = escape_unprintable(f"{column} {cell}".strip())
            for line in _wrap_cell(text, text_width):
                lines.append(indent + line)
                indent = _LIST_INDENT
    return lines


def _text_width(text: str) -> int:
    # Nearly all cells are ASCII, and this is several times faster for them.
    return len(text) if text.isascii() else cell_len(text)


def padded(text: str, width: int) -> str:
    """Return ``text`` with spaces up to ``width`` cells of a terminal. ``str.ljust`` would count characters."""
    return text + " " * (width - _text_width(text))


def _wrap_cell(text: str, width: int) -> list[str]:
    """Return the lines of a cell. They end at spaces, or within a word that is too long. ``textwrap`` is too slow."""
    lines = []
    while _text_width(text) > width:
        fitting = width if text.isascii() else len(chop_cells(text, width)[0])
        last_space = text.rfind(" ", 0, fitting + 1)
        end = last_space if last_space > 0 else max(1, fitting)
        lines.append(text[:end])
        text = text[end:].lstrip(" ")
    return [*lines, text]
