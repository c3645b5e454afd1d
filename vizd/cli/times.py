"""Times in ``vizctl``: how a user types them, how they are printed, and the clock that they refer to."""

import re
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any, Literal, NamedTuple

import click

from vizd.client.messages import Connected
from vizd.client.timestamps import MAX_MS, time_text
from vizd.util.time_units import DAY_MS, parse_unix_time, unix_time_ms

__all__ = [
    "DATE",
    "START_TYPE",
    "TIME_OF_DAY",
    "TIME_TYPE",
    "UNITS_MS",
    "AmbiguousUnit",
    "DaemonClock",
    "Time",
    "parse_duration_ms",
    "with_span",
    "with_span_options",
]

# The parts of a ``time_text`` such as 2026-01-31T12:00:00.000Z.
DATE = slice(0, 10)
TIME_OF_DAY = slice(11, 19)

UNITS_MS = {"ms": 1, "s": 1_000, "sec": 1_000, "m": 60_000, "min": 60_000, "h": 3_600_000, "d": DAY_MS, "w": 7 * DAY_MS}
"""The milliseconds in each unit that a user can type."""
_DURATION_PART = re.compile(r"(\d{1,20}(?:\.\d+)?) ?(ms|sec|min|[smhdw]) ?", re.IGNORECASE | re.ASCII)
"""A number with its unit. ``1h30m`` has two parts, and so has ``1 h 30 min``, which ``vizctl`` prints."""
_AGO_PREFIX = re.compile(r"\A(now ?)?- ?", re.IGNORECASE)
"""What may stand before a duration that means a past time."""
_AHEAD_PREFIX = re.compile(r"\A(now ?)?\+ ?", re.IGNORECASE)
"""The same for a future time."""
_UTC_SUFFIX = re.compile(r" ?UTC(?: on (?P<date>[\d-]{10}))?\Z", re.IGNORECASE)
"""The end of the times in incidents and notifications."""
_OF_DAY_FORM = re.compile(r"(?P<hours>[01]?\d|2[0-3]):(?P<minutes>[0-5]\d)(?::(?P<seconds>[0-5]\d(?:\.\d+)?))?Z?")
"""Such as ``18:51`` or ``18:51:07.5Z``."""
_MAX_QUOTE_LENGTH = 60
"""An error message quotes at most this many characters of an invalid time."""


class AmbiguousUnit(ValueError):
    """A duration has the unit ``M``, which is a month in Grafana."""


class DaemonClock:
    """Estimates the daemon's time: it adds the time that has passed to the last reading of the daemon's clock.

    Until it is given a reading, it shows the time of this machine.
    """

    def __init__(self) -> None:
        self.set(time.time_ns() // 1_000_000)

    def set(self, now_ms: int, *, is_running: bool = True) -> None:
        """Store a reading, in milliseconds since the Unix epoch.

        :param is_running: false stops the clock at this reading.
        """
        self._reading_ms = now_ms
        self._read_at_s = time.monotonic()
        self._is_running = is_running

    def set_from(self, connected: Connected) -> None:
        """Store the reading in the first message of a connection. If the daemon serves a file, the clock stops."""
        # The field is 0 if the daemon has not sent its time.
        if connected.server_time_ms:
            self.set(connected.server_time_ms, is_running=connected.file is None)

    def now_ms(self) -> int:
        """Return the current time in milliseconds since the Unix epoch."""
        if not self._is_running:
            return self._reading_ms
        elapsed_s = time.monotonic() - self._read_at_s
        return self._reading_ms + round(elapsed_s * 1_000)


class Time(NamedTuple):
    """A time as it was typed. Unless it is ``fixed``, its meaning depends on the daemon's clock.

    :ivar kind: ``fixed`` for a date or a Unix time, ``ago`` for ``-5m`` or ``now``, and ``of-day`` for ``18:51``.
    :ivar ms: for ``fixed``, since the Unix epoch; for ``ago``, before now, and negative after it; for ``of-day``,
        since midnight in UTC.
    """

    kind: Literal["fixed", "ago", "of-day"]
    ms: int

    def resolve(self, now_ms: int, after_ms: int | None = None) -> int:
        """Return the time in milliseconds since the Unix epoch.

        :param after_ms: a time of day means its first occurrence at or after this time; ``None``: its last occurrence
            up to ``now_ms``.
        """
        if self.kind == "fixed":
            return self.ms
        if self.kind == "ago":
            return max(0, now_ms - self.ms)
        if after_ms is None:
            return now_ms - (now_ms - self.ms) % DAY_MS
        return after_ms + (self.ms - after_ms) % DAY_MS


class _TimeType(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.4.
    """Converts the text of an option into a ``Time``."""

    name = "time"

    def __init__(self, parse: Callable[[str], Time], forms: str) -> None:
        """:param forms: the valid ones, for the message of an error."""
        self._parse = parse
        self._forms = forms

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Time:
        text = str(value).strip()
        quote = repr(text[:_MAX_QUOTE_LENGTH])
        try:
            return self._parse(text)
        except AmbiguousUnit as error:
            self.fail(f"{quote}: {error}", param, ctx)
        except ValueError, OverflowError:
            self.fail(f"{quote}: use {self._forms}", param, ctx)


def parse_duration_ms(text: str) -> int | None:
    """Return a duration such as ``30min`` or ``1h30m``; ``None`` if the text is none.

    :raises AmbiguousUnit: it has the unit ``M``. Other capitals have only one meaning.
    """
    if not text or _DURATION_PART.sub("", text):
        return None
    parts = _DURATION_PART.findall(text)
    if any(unit == "M" for _, unit in parts):
        raise AmbiguousUnit("M can mean a minute or a month: use m for minutes, or d for days")
    return round(sum(float(number) * UNITS_MS[unit.lower()] for number, unit in parts))


def _parse_time(text: str) -> Time:
    """Parse ``now``, Unix time in milliseconds or seconds, ``-5m``, ``18:51``, or ISO 8601. The default zone is UTC.

    :raises ValueError: the text has none of these forms.
    :raises OverflowError: the time is out of range.
    """
    if text.lower() == "now":
        return Time("ago", 0)
    number = parse_unix_time(text)
    # A small number with a point, such as 18.51, is a mistyped time of day.
    if number is not None and number <= MAX_MS and (text.isdigit() or number >= 10**9):
        # A small number is a Unix time too, as in ``--from 0``. So 1851 and 20260131 are in January 1970. A user who
        # meant 18:51 or a date sees that year in the time range that ``history`` and ``incidents`` print.
        return Time("fixed", unix_time_ms(number))
    ago_ms = parse_duration_ms(_AGO_PREFIX.sub("", text))
    if ago_ms is not None:
        return Time("ago", ago_ms)
    if suffix := _UTC_SUFFIX.search(text):
        text = text[: suffix.start()]
        if suffix["date"]:
            text = f"{suffix['date']}T{text}"
    if match := _OF_DAY_FORM.fullmatch(text):
        minutes = int(match["hours"]) * 60 + int(match["minutes"])
        seconds = float(match["seconds"] or 0)
        return Time("of-day", minutes * 60_000 + round(seconds * 1_000))
    moment = datetime.fromisoformat(text)
    if moment.tzinfo is None:
        moment = moment.replace(tzinfo=UTC)
    return Time("fixed", round(moment.timestamp() * 1_000))


def _parse_start(text: str) -> Time:
    """As ``_parse_time``, but a duration without a minus, such as ``2h`` or ``+2h``, is that long after now."""
    ahead_ms = parse_duration_ms(_AHEAD_PREFIX.sub("", text))
    return _parse_time(text) if ahead_ms is None else Time("ago", -ahead_ms)


TIME_TYPE = _TimeType(_parse_time, "Unix time, 18:51 (UTC), 2026-01-31T12:00:00Z, now, or -5m (ms, s, m, h, d, w)")
"""The type of an option with a ``Time``."""
START_TYPE = _TimeType(_parse_start, "22:00 (UTC), 2026-01-31T22:00:00+01:00, or a duration from now such as 2h")
"""The same for a time in the future."""


def with_span_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add ``--from`` and ``--to`` for a range of the log. The command receives them as ``start`` and ``end``."""
    start_help = "start: 18:51, -5m, ISO 8601 or Unix time  [oldest]"
    with_start = click.option("--from", "start", type=TIME_TYPE, metavar="TIME", help=start_help)
    with_end = click.option(
        "--to", "end", type=TIME_TYPE, metavar="TIME", help="end, in the same form  [newest stored]"
    )
    return with_start(with_end(command))


def with_span(text: str, from_ms: int | None, to_ms: int | None) -> str:
    """Return ``text``, followed by ``from A to B``. A time that is ``None`` is left out with its word."""
    if from_ms is not None:
        text += f" from {time_text(from_ms)}"
    if to_ms is not None:
        text += f" to {time_text(to_ms)}"
    return text
