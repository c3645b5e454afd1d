"""What the sections of the screen of ``top`` are made of: headings, paragraphs, lists and the marks of severities."""

from rich.text import Text

from vizd.cli.text import wrap

__all__ = ["INDENT", "STYLES", "heading", "list_item", "more_line", "paragraph", "symbol", "titled"]

STYLES = {"critical": "bold red", "warning": "yellow", "unknown": "magenta", "well": "green"}
"""The style of a line, by the severity of its ``Verdict``, finding or list of shards."""
_SYMBOLS = {"critical": "!!", "warning": "! ", "unknown": "? ", "well": "ok"}
"""The start of such a line, which shows the severity even without colours."""
INDENT = 3
"""The width of a symbol with its space."""


def heading(title: str) -> Text:
    """Return the first line of a section."""
    return Text(title, "bold cyan")


def more_line(command: str) -> Text:
    """Return the last line of an incomplete section, with the command that shows all of it."""
    return Text(f"   more: {command}", "dim")


def titled(title: str, lines: list[Text]) -> list[Text]:
    """Return ``lines`` below a heading. Without lines, there is no heading either."""
    if not lines:
        return []
    return [heading(title), *lines]


def paragraph(text: str, width: int, indent: int, style: str = "") -> list[Text]:
    """Return ``text`` wrapped to ``width``. All lines but the first start with ``indent`` spaces."""
    return [Text(line, style) for line in wrap(text, width, indent)]


def list_item(bullet: str, text: str, width: int, style: str = "") -> list[Text]:
    """Return an item of a list, with a hanging indent."""
    return paragraph(f"{bullet} {text}", width, len(bullet) + 1, style)


def symbol(severity: str) -> str:
    """Return the symbol of a severity. One that has none, such as ``info``, is shown as a warning."""
    return _SYMBOLS.get(severity, _SYMBOLS["warning"])
