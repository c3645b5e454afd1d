"""The colours of the dashboard. Red and orange mean trouble, green means health, and grey means not known.

All other colours only tell series apart. Grafana's default palette is not used, because it has red and green.
"""

import itertools
import re
from collections.abc import Iterable, Mapping

__all__ = [
    "CRITICAL",
    "HEALTHY",
    "NEUTRAL",
    "NODES",
    "RESULTS",
    "SECOND_NEUTRAL",
    "SEVERITIES",
    "STATUSES",
    "UNKNOWN",
    "VERDICTS",
    "WARNING",
    "neutral_colors",
    "patterns",
]

CRITICAL = "red"
WARNING = "orange"
HEALTHY = "green"
UNKNOWN = "#8e8e8e"
NEUTRAL = "blue"
SECOND_NEUTRAL = "purple"

_CYAN, _DARK_CYAN = "#2bc4d9", "#178a99"
_MAGENTA, _DARK_MAGENTA = "#e36bd0", "#a83e98"
_NEUTRAL_PALETTE = (
    NEUTRAL,
    "yellow",
    SECOND_NEUTRAL,
    _CYAN,
    _MAGENTA,
    "dark-blue",
    "super-light-yellow",
    "dark-purple",
    _DARK_CYAN,
    _DARK_MAGENTA,
)

VERDICTS = {
    "up": HEALTHY,
    "partitioned": "dark-orange",
    "not-reporting": WARNING,
    "unreachable": "dark-red",
    "dead": CRITICAL,
    "left": NEUTRAL,
    "stale": UNKNOWN,
}
SEVERITIES = {"critical": CRITICAL, "warning": WARNING, "info": NEUTRAL, "unknown": UNKNOWN}
RESULTS = {"sent": HEALTHY, "failed": CRITICAL, "dropped": "dark-red", "withheld": WARNING}
STATUSES = {"success": HEALTHY, "not_leader": NEUTRAL, "error": CRITICAL, "unanswered": WARNING}


def neutral_colors(values: Iterable[str]) -> dict[str, str]:
    """Return a colour without a meaning for each value. After ten values, the colours repeat."""
    return dict(zip(values, itertools.cycle(_NEUTRAL_PALETTE), strict=False))


NODES = neutral_colors(rf"\d*{digit}" for digit in "1234567890")
"""By the last digit of a node's number, so that a node has the same colour in all panels."""


def patterns(legend: str, label: str, colors: Mapping[str, str]) -> dict[str, str]:
    """Return colours by a regular expression for the names of series.

    :param legend: the format of these names, such as ``{{severity}}: {{rule}}``.
    :param colors: by a regular expression for the value of ``label``.
    """
    # The parts with an odd index are the names of labels.
    parts = re.split(r"\{\{(\w+)\}\}", legend)

    def pattern(value: str) -> str:
        text = ""
        for index, part in enumerate(parts):
            if index % 2 == 0:
                text += re.escape(part)
            else:
                text += value if part == label else ".*"
        return f"/^{text}$/"

    return {pattern(value): color for value, color in colors.items()}
