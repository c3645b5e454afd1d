"""Makes the name of a node safe as the value of a label in ``/metrics``.

Publishers choose their names, and alerts repeat labels in terminals and chats. Prometheus itself escapes only quotes,
backslashes and line feeds.
"""

import re

__all__ = ["escape_controls"]

_CONTROLS = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
"""Control characters, line separators, and characters that change the direction of the text after them."""


def escape_controls(name: str) -> str:
    r"""Return the name with its control characters as escapes, such as ``\x1b``."""
    return _CONTROLS.sub(lambda match: ascii(match[0]).strip("'"), name)
