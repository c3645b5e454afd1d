"""Units of time, Unix times as people give them, and durations in words."""

import re
from collections.abc import Callable
from decimal import Decimal

from vizd.util.rounding import round_up

__all__ = [
    "DAY_MS",
    "duration_text",
    "exact_duration_text",
    "parse_unix_time",
    "two_units_text",
    "unix_time_ms",
    "upper_bound_text",
]

DAY_MS = 86_400_000
_UNIT_S = {"s": 1, "min": 60, "h": 3_600, "d": 86_400}
"""The length of each unit of a duration, in seconds."""
_SECONDS_SHOWN_BELOW_MINUTES = 10
"""In a longer duration, the seconds do not matter."""
_UNIX_TIME_FORM = re.compile(r"[0-9]{1,100}(\.[0-9]{1,100})?([eE][+-]?[0-9]{1,3})?")
"""A number as programs print it. The limits keep the cost of a conversion small."""


def parse_unix_time(text: str) -> Decimal | None:
    """Return the number in a text such as ``1765000000000.5`` or ``1.765E12``; ``None`` if the text is no number."""
    return Decimal(text) if _UNIX_TIME_FORM.fullmatch(text) else None


def unix_time_ms(number: Decimal) -> int:
    """Return a Unix time as whole milliseconds, rounded down. ``number`` is in seconds if it has ten digits.

    As seconds, these numbers are the years 2001 to 2286. As milliseconds they would be in 1970, which is never meant.
    """
    is_seconds = 10**9 <= number < 10**10
    return int(number * 1_000 if is_seconds else number)


def duration_text(duration_ms: int) -> str:
    """Return a duration such as "4 s", "1 min 20 s", "25 min" or "2 h 5 min"."""
    if duration_ms >= _SECONDS_SHOWN_BELOW_MINUTES * 60_000:
        duration_ms -= duration_ms % 60_000
    return two_units_text(duration_ms)


def upper_bound_text(duration_ms: int, format_duration: Callable[[int], str] = duration_text) -> str:
    """Return a duration rounded up, with a function that rounds down. A bound must not be less than the truth."""
    for unit_ms in 100, 1_000, 60_000, 3_600_000:
        rounded_ms = round_up(duration_ms, unit_ms)
        shows_unit = format_duration(rounded_ms - 1) != format_duration(rounded_ms)
        if shows_unit:
            return format_duration(rounded_ms)
    return format_duration(duration_ms)


def two_units_text(duration_ms: float) -> str:
    """Return a duration in its two largest units, rounded down: "4 s", "25 min 10 s" or "2 h 5 min"."""
    seconds = max(0, int(duration_ms // 1_000))
    if seconds < _UNIT_S["min"]:
        return f"{seconds} s"
    if seconds < _UNIT_S["h"]:
        return _in_two_units(seconds, "min", "s")
    if seconds < _UNIT_S["d"]:
        return _in_two_units(seconds, "h", "min")
    return _in_two_units(seconds, "d", "h")


def exact_duration_text(duration_ms: int) -> str:
    """Return "35.0 s", rounded down. From 10 minutes on, return the same as ``duration_text``."""
    if duration_ms >= _SECONDS_SHOWN_BELOW_MINUTES * 60_000:
        return duration_text(duration_ms)
    tenths = duration_ms // 100
    return f"{tenths / 10:.1f} s"


def _in_two_units(seconds: int, large_unit: str, small_unit: str) -> str:
    """Return a text such as "2 h 5 min", rounded down. The small unit is left out if its count is 0."""
    large_count, rest_s = divmod(seconds, _UNIT_S[large_unit])
    small_count = rest_s // _UNIT_S[small_unit]
    if small_count == 0:
        return f"{large_count} {large_unit}"
    return f"{large_count} {large_unit} {small_count} {small_unit}"
