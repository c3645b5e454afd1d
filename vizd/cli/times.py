"""Parses and formats times."""

import re
import time
from datetime import UTC, datetime
from typing import Any

import click

from vizd.client.timestamps import MAX_MS

__all__ = ["INSTANT", "duration_text", "now_ms"]


_UNITS_MS = {"ms": 1, "s": 1_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}


_TIME_AGO = re.compile(r"-?(\d+(?:\.\d+)?)(ms|s|m|h|d)")


def now_ms() -> int:
    """Return the current time in milliseconds since the Unix epoch."""
    return time.time_ns() // 1_000_000


class Instant(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.2.
    """Milliseconds since the Unix epoch, ISO 8601 (UTC if it has no time zone), ``now``, or ``-5m``."""

    name = "time"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        text = str(value).strip()
        if text == "now":
            return now_ms()
        if text.isascii() and text.isdigit() and int(text) <= MAX_MS:
            return int(text)
        if ago := _TIME_AGO.fullmatch(text):
            return max(0, now_ms() - round(float(ago[1]) * _UNITS_MS[ago[2]]))
        try:
            moment = datetime.fromisoformat(text)
            return round((moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp() * 1_000)
        except (ValueError, OverflowError):
            self.fail(f"{text!r}: use milliseconds, 2026-01-31T12:00:00Z, now, or -5m (ms, s, m, h, d)", param, ctx)


INSTANT = Instant()


def duration_text(ms: float) -> str:
    """Return a duration as text, rounded down: ``4 s``, ``1 min 25 s``, ``2 h 5 min``."""
    seconds = max(0, int(ms // 1_000))
    if seconds < 60:
        return f"{seconds} s"
    for unit, size, smaller, name in ((60, 3_600, 1, ("min", "s")), (3_600, 86_400, 60, ("h", "min"))):
        if seconds < size:
            rest = seconds % unit // smaller
            return f"{seconds // unit} {name[0]}" + (f" {rest} {name[1]}" if rest else "")
    rest = seconds % 86_400 // 3_600
    return f"{seconds // 86_400} d" + (f" {rest} h" if rest else "")
