"""Makes the text of other programs safe to print."""

import re

__all__ = ["escape_unprintable", "find_control"]

_CONTROL = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")


def find_control(text: str) -> str | None:
    """Return the first control character, line separator, or character that changes the direction of the text."""
    control = _CONTROL.search(text)
    return control[0] if control else None


def escape_unprintable(text: str) -> str:
    """Return ``text`` with unprintable characters escaped.

    Any publisher can choose the name of its node, and control characters in a name would be executed by the terminal.
    """
    if text.isprintable():
        return text
    return "".join(map(_escape_character, text))


def _escape_character(character: str) -> str:
    if character.isprintable():
        return character
    return character.encode("unicode_escape").decode()
