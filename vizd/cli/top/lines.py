"""What the sections of the screen of ``top`` are made of: headings, paragraphs, lists, and their marks."""

from rich.cells import cell_len
from rich.text import Text

from vizd.cli.text import wrap

__all__ = [
    "INDENT",
    "STYLES",
    "fit_line",
    "heading",
    "list_item",
    "more_line",
    "paragraph",
    "symbol",
    "titled",
    "with_dots",
    "with_more",
]

STYLES = {"critical": "bold red", "warning": "yellow", "unknown": "magenta", "well": "green"}
"""The style of a line, by the severity of its ``Verdict``, finding or list of shards."""
_SYMBOLS = {"critical": "!!", "warning": "! ", "unknown": "? ", "well": "ok"}
"""The start of such a line, which shows the severity even without colours."""
INDENT = 3
"""The width of a symbol with its space."""
_DOTS = " ..."
"""Ends a paragraph that is cut."""
_ASCII_MARKS = str.maketrans({"→": "->", "…": "..."})
"""The sentences of the daemon can have these two characters."""
_SHORT_ASCII_MARKS = str.maketrans({"→": ">", "…": "~"})


class _UnfinishedLine(Text):
    """A line of a paragraph that continues in the next line."""


def heading(title: str) -> Text:
    """Return the first line of a section."""
    return Text(title, "bold cyan")


def more_line(command: str) -> Text:
    """Return the last line of an incomplete section, with the command that shows all of it."""
    return Text(f"   more: {command}", "dim")


def with_more(first_line: Text, command: str) -> Text:
    """Return the first line of an incomplete section, followed by the command that shows all of it."""
    return Text.assemble(first_line, more_line(command))


def with_dots(line: Text, width: int, *, may_lose_words: bool = False) -> Text:
    """Return the last line before a cut. It ends with dots if its paragraph continues, and they fit into ``width``.

    :param may_lose_words: the dots replace the last words if they need that room. The first word always stays.
    """
    if not isinstance(line, _UnfinishedLine):
        return line
    text = line.plain
    while cell_len(text + _DOTS) > width:
        text, _, _ = text.rpartition(" ")
        has_word = bool(text[INDENT:].strip())
        if not (may_lose_words and has_word):
            return line
    return Text(text + _DOTS, line.style)


def fit_line(line: Text, width: int, *, has_unicode: bool) -> None:
    """Change a line for the terminal: replace the marks that this can't show, and cut the line to ``width`` cells."""
    if not has_unicode:
        expanded = line.plain.translate(_ASCII_MARKS)
        # The line is already wrapped, so longer marks must not push a word out of it.
        line.plain = expanded if cell_len(expanded) <= width else line.plain.translate(_SHORT_ASCII_MARKS)
    line.truncate(width)


def titled(title: str, lines: list[Text]) -> list[Text]:
    """Return ``lines`` below a heading. Without lines, there is no heading either."""
    if not lines:
        return []
    return [heading(title), *lines]


def paragraph(text: str, width: int, indent: int, style: str = "") -> list[Text]:
    """Return ``text`` wrapped to ``width``. All lines but the first start with ``indent`` spaces."""
    texts = wrap(text, width, indent)
    unfinished = [_UnfinishedLine(line, style) for line in texts[:-1]]
    last = [Text(line, style) for line in texts[-1:]]
    return [*unfinished, *last]


def list_item(bullet: str, text: str, width: int, style: str = "") -> list[Text]:
    """Return an item of a list, with a hanging indent."""
    return paragraph(f"{bullet} {text}", width, len(bullet) + 1, style)


def symbol(severity: str) -> str:
    """Return the symbol of a severity. One that has none, such as ``info``, is shown as a warning."""
    return _SYMBOLS.get(severity, _SYMBOLS["warning"])
