"""Parses and formats times."""

import re
import time
from datetime import UTC, datetime
from typing import Any, Literal, NamedTuple

import click

from vizd.client.messages import Connected
from vizd.client.timestamps import MAX_MS, time_text
from vizd.util.time_units import DAY_MS

__all__ = ["INSTANT", "DaemonClock", "Time", "duration_text", "span_text"]

_UNITS_MS = {"ms": 1, "s": 1_000, "m": 60_000, "h": 3_600_000, "d": DAY_MS}
_TIME_AGO = re.compile(r"-?(\d{1,20}(?:\.\d+)?)(ms|s|m|h|d)")
_TIME_OF_DAY = re.compile(r"([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d(?:\.\d+)?))?Z?")
_SECONDS = range(10**9, 10**10)
"""The years 2001 to 2286. As milliseconds, these numbers would be in 1970."""


class DaemonClock:
    """The clock of the daemon, continued from one reading."""

    def __init__(self) -> None:
        self.set(time.time_ns() // 1_000_000)

    def set(self, now_ms: int, is_running: bool = True) -> None:
        """Store a reading, in milliseconds since the Unix epoch."""
        self._read_ms, self._read_s, self._is_running = now_ms, time.monotonic(), is_running

    def follow(self, connected: Connected) -> None:
        """Store the reading in the first message of a connection. The clock of a file stands still."""
        if connected.server_time_ms:
            self.set(connected.server_time_ms, connected.file is None)

    def now_ms(self) -> int:
        """Return the current time in milliseconds since the Unix epoch."""
        return self._read_ms + self._is_running * round((time.monotonic() - self._read_s) * 1_000)


class Time(NamedTuple):
    """A time as it was typed.

    :ivar ms: since the Unix epoch, before now, or since midnight in UTC.
    """

    kind: Literal["fixed", "ago", "of-day"]
    ms: int

    def resolve(self, now_ms: int, after_ms: int | None = None) -> int:
        """Return milliseconds since the Unix epoch. A time of day is the last one, or the next after ``after_ms``."""
        if self.kind == "of-day":
            if after_ms is not None:
                return after_ms + (self.ms - after_ms) % DAY_MS
            return now_ms - (now_ms - self.ms) % DAY_MS
        return self.ms if self.kind == "fixed" else max(0, now_ms - self.ms)


class Instant(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.2.
    """Milliseconds or seconds since the Unix epoch, ISO 8601, ``18:51``, ``now``, or ``-5m``. The default is UTC."""

    name = "time"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Time:
        text = str(value).strip()
        if text == "now":
            return Time("ago", 0)
        if text.isascii() and text.isdigit() and len(text) <= 100 and (number := int(text)) <= MAX_MS:
            return Time("fixed", number * 1_000 if number in _SECONDS else number)
        if ago := _TIME_AGO.fullmatch(text):
            return Time("ago", round(float(ago[1]) * _UNITS_MS[ago[2]]))
        if day := _TIME_OF_DAY.fullmatch(text):
            return Time("of-day", (int(day[1]) * 60 + int(day[2])) * 60_000 + round(float(day[3] or 0) * 1_000))
        try:
            moment = datetime.fromisoformat(text)
            return Time("fixed", round((moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp() * 1_000))
        except (ValueError, OverflowError):
            forms = "Unix time, 18:51 (UTC), 2026-01-31T12:00:00Z, now, or -5m (ms, s, m, h, d)"
            self.fail(f"{text[:60]!r}: use {forms}", param, ctx)


INSTANT = Instant()


def span_text(from_ms: int | None, to_ms: int | None) -> str:
    """Return `` from A to B``, or the part of it that is given."""
    return "".join(f" {word} {time_text(ms)}" for word, ms in (("from", from_ms), ("to", to_ms)) if ms is not None)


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
