"""Splits a line of ``--notify-file`` into ``TAG "NAME" = URL, URL # COMMENT``. ``line_checks`` judges these parts."""

import re
from typing import NamedTuple

from vizd.diagnosis.notify.plugins import load_plugin
from vizd.util.text_file import split_comment

__all__ = ["Line", "split_line", "without_comment"]

_QUOTES = '"“”„«»'
"""Word processors replace the first one by the others."""
_NAMED = re.compile(
    rf"(?P<before>[^=/#{_QUOTES}]*)[{_QUOTES}](?P<name>[^{_QUOTES}]*)[{_QUOTES}](?P<after>[^=/#{_QUOTES}]*)=\s*"
)
"""Matches a name in quotes, a tag on either side of it, and the ``=``. In the quotes, a ``#`` begins no comment."""
_TAG = re.compile(r"(?P<tag>[^=/]*)=\s*")
"""Matches a tag and its ``=``. In a URL, the slashes after the scheme come before any ``=``."""
_BEFORE_NEXT_URL = re.compile(r"([,;][,;\s]*)(?=[\w+.-]*(?::/|//))")
"""Matches the separator before a URL, also if its scheme or its ``://`` is mistyped."""


class Line(NamedTuple):
    """A line that has more than a comment. Each part may be a secret.

    :ivar tag: in lower case; ``None`` if it has none.
    :ivar name: with single spaces between its words; ``None`` if it has none.
    :ivar urls: at least one, although it can be empty or invalid.
    :ivar ending: the commas and semicolons after the last URL.
    :ivar comment: from the ``#`` on; or empty.
    """

    number: int
    tag: str | None
    name: str | None
    urls: list[str]
    ending: str
    comment: str


def without_comment(text: str) -> str:
    """Return a line without its comment, and without white space at its ends."""
    named = _NAMED.match(text)
    start = named.end() if named else 0
    content, _ = split_comment(text[start:])
    return (text[:start] + content).strip()


def split_line(number: int, text: str) -> Line:
    """Return the parts of a line that has more than a comment."""
    tag = None
    name = None
    if named := _NAMED.match(text):
        tag = f"{named['before']} {named['after']}".strip().lower() or None
        name = " ".join(named["name"].split())
        rest, comment = split_comment(text[named.end() :])
    else:
        rest, comment = split_comment(text)
        if tagged := _TAG.match(rest):
            tag = tagged["tag"].strip().lower()
            rest = rest[tagged.end() :]
    listed = rest.rstrip(",;")
    return Line(number, tag, name, _split_urls(listed), ending=rest.removeprefix(listed), comment=comment)


def _split_urls(listed: str) -> list[str]:
    """Return the URLs of a list. As in Apprise, commas and semicolons separate them, but can also be a part of one."""
    first, *rest = _BEFORE_NEXT_URL.split(listed)
    urls = [first]
    for separator, piece in zip(rest[::2], rest[1::2], strict=True):
        if _is_link_in_parameter(piece, urls[-1]):
            urls[-1] += separator + piece
        else:
            urls.append(piece)
    # If no piece is a URL, the separator is a part of the only one, as in a password.
    return urls if any(load_plugin(url) is not None for url in urls) else [listed]


def _is_link_in_parameter(piece: str, url_before: str) -> bool:
    """Return whether a piece continues a parameter that is a list of links. A link to a known service does not."""
    is_link = piece.lower().startswith(("http://", "https://"))
    return is_link and "?" in url_before and load_plugin(piece) is None
