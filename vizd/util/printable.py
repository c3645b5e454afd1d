"""Makes the text of other programs safe to print."""

import re
import unicodedata

__all__ = ["escape_unprintable", "find_control"]

_JOINERS = "\u200c\u200d"
"""Persian needs the first, and many emoji the second."""
_CONTROL = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")


def find_control(text: str) -> str | None:
    """Return the first control character, line separator, or character that changes the direction of the text."""
    control = _CONTROL.search(text)
    return control[0] if control else None


def _is_shown_as_typed(character: str) -> bool:
    """Return whether a character is printable, is a space of any width, or joins letters or emoji."""
    return character.isprintable() or character in _JOINERS or unicodedata.category(character) == "Zs"


def escape_unprintable(text: str) -> str:
    """Return ``text`` with unprintable characters escaped.

    Any publisher can choose the name of its node, and control characters in a name would be executed by the terminal.
    """
    if text.isprintable():
        return text
    return "".join(map(_escape_character, text))


def _escape_character(character: str) -> str:
    if _is_shown_as_typed(character):
        return character
    return character.encode("unicode_escape").decode()
