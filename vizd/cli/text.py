"""Small pieces of text that many commands need. The functions are pure."""

import re
from typing import Literal

from rich.cells import cell_len

from vizd.util.printable import escape_unprintable

__all__ = ["LOCAL_HOSTS", "file_name_text", "join_sentences", "quantity_text", "without_isolates", "wrap"]

LOCAL_HOSTS = ("127.0.0.1", "localhost", "::1")
"""With one of these hosts, ``--url`` names the same machine as the default of ``--grpc``."""

_NARROW_INDENT = 2
"""Replaces an indent that would take more than half of a line."""
_WORD = re.compile(r" *[^ ]+")
"""A word with the spaces before it."""


def without_isolates(text: str) -> str:
    """Remove the invisible characters that the daemon puts around a name that is written from right to left."""
    return text.replace("\N{FIRST STRONG ISOLATE}", "").replace("\N{POP DIRECTIONAL ISOLATE}", "")


def wrap(text: str, width: int, indent: int = 0) -> list[str]:
    """Return ``text`` as lines, with unprintable characters escaped. Only a long word makes a line exceed ``width``.

    :param width: in the cells of a terminal. Some characters take two, and ``textwrap`` would count them as one.
    :param indent: the number of spaces before each line but the first. It is reduced if it exceeds half of ``width``.
    """
    if width < 2 * indent:
        indent = _NARROW_INDENT
    lines: list[str] = []
    line_cells = 0
    for word in _WORD.findall(escape_unprintable(text)):
        line_cells += cell_len(word)
        if not lines:
            lines.append(word)
        elif line_cells <= width:
            lines[-1] += word
        else:
            lines.append(" " * indent + word.lstrip(" "))
            line_cells = cell_len(lines[-1])
    return lines


def join_sentences(*sentences: str) -> str:
    """Join the sentences that are not empty."""
    return " ".join(sentence for sentence in sentences if sentence)


def quantity_text(count: int, noun: str) -> str:
    """Return a text such as ``1 window`` or ``1,200 windows``, for a noun whose plural ends in a plain s."""
    if count == 1:
        return f"1 {noun}"
    return f"{count:,} {noun}s"


def file_name_text(name: str, direction: Literal["input", "output"] = "input") -> str:
    """Return a file name for a message: in quotes, or ``standard input`` or ``standard output`` for ``-``.

    :param direction: the standard stream that ``-`` stands for.
    """
    if name == "-":
        return f"standard {direction}"
    return repr(name)
