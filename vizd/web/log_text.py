"""What log lines show of a client. They show none of its own texts, because it may put a token in the wrong place."""

import re
from typing import Any

__all__ = ["host_of", "without_quoted"]

_QUOTED = re.compile(r"""(?<!\w)['"].*['"]""", re.DOTALL)
"""From the first opening quote to the last quote, so that quotes within the text do not end it."""


def host_of(address: Any) -> str:
    """Return the IP address in one of Twisted's addresses. That of a Unix socket has none."""
    return str(getattr(address, "host", ""))


def without_quoted(error_text: str) -> str:
    """Return the text of an error without what it quotes of a request or a message."""
    return _QUOTED.sub("'...'", error_text)
