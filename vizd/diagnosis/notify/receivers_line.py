"""Splits a line of ``--notify-file`` into its parts: ``TAG = URL, URL # COMMENT``. ``line_checks`` judges them."""

import re
from typing import NamedTuple

from vizd.diagnosis.notify.plugins import load_plugin

__all__ = ["Line", "split_line"]

_TAG = re.compile(r"(?P<tag>[^=/]*)=\s*")
"""Matches a tag and its ``=``. In a URL, the slashes after the scheme come before any ``=``."""
_BEFORE_NEXT_URL = re.compile(r"([,;][,;\s]*)(?=[\w+.-]*(?::/|//))")
"""Matches the separator before a URL, also if its scheme or its ``://`` is mistyped."""


class Line(NamedTuple):
    """A line that has more than a comment. Each part may be a secret.

    :ivar tag: in lower case; ``None`` if it has none.
    :ivar urls: at least one, although it can be empty or invalid.
    :ivar ending: the commas and semicolons after the last URL.
    :ivar comment: from the ``#`` on; or empty.
    """

    number: int
    tag: str | None
    urls: list[str]
    ending: str
    comment: str


def split_line(number: int, content: str, comment: str) -> Line:
    """Return the parts of a line whose comment is already separate."""
    tagged = _TAG.match(content)
    tag = tagged["tag"].strip().lower() if tagged else None
    rest = content[tagged.end() :] if tagged else content
    listed = rest.rstrip(",;")
    return Line(number, tag, _split_urls(listed), ending=rest.removeprefix(listed), comment=comment)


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
