"""What log lines show of a client. They show none of its values, because it may put a token in the wrong place."""

import re
from collections.abc import Sequence
from typing import Any

__all__ = ["host_of", "logged_names", "without_quoted"]

_MAX_LOGGED_NAMES = 3
"""The unknown names of one request or message that are logged. Finding the nearest name takes about 0.1 ms for each."""
_MAX_LOGGED_NAME_CHARS = 20
"""Longer than any known name."""
_QUOTED = re.compile(r"""(?<!\w)['"].*['"]""", re.DOTALL)
"""From the first opening quote to the last quote, so that quotes within the text do not end it."""


def host_of(address: Any) -> str:
    """Return the IP address in one of Twisted's addresses. That of a Unix socket has none."""
    return str(getattr(address, "host", ""))


def logged_names(unknown_names: Sequence[str]) -> list[str]:
    """Return the first few of the unknown names in a request or a message, shortened."""
    return [name[:_MAX_LOGGED_NAME_CHARS] for name in unknown_names[:_MAX_LOGGED_NAMES]]


def without_quoted(error_text: str) -> str:
    """Return the text of an error without what it quotes of a request or a message."""
    return _QUOTED.sub("'...'", error_text)
