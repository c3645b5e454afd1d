"""Turns the daemon's timestamps into the form that ``vizctl`` prints: ISO 8601 in UTC, with milliseconds."""

from datetime import UTC, datetime
from functools import lru_cache

__all__ = ["MAX_MS", "time_text"]

MAX_MS = 253_402_300_799_999
"""The end of the year 9999, in milliseconds since the Unix epoch. ``datetime`` has no later time."""


def time_text(ms: int | None) -> str:
    """Return milliseconds since the Unix epoch as ``2026-01-31T12:00:00.000Z``; ``-`` for ``None``.

    A number that is no such time is returned as it is, with its unit.
    """
    if ms is None:
        return "-"
    # The clock of a node can show any time.
    if not 0 <= ms <= MAX_MS:
        return f"{ms} ms"
    seconds, milliseconds = divmod(ms, 1_000)
    return f"{_second_text(seconds)}.{milliseconds:03d}Z"


# Consecutive events mostly have the same second, and formatting it is the slow part.
@lru_cache(maxsize=64)
def _second_text(seconds: int) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}"
