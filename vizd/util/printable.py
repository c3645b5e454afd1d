"""Makes the text of other programs safe to print."""

__all__ = ["escape_unprintable"]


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
