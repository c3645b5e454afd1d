"""What the daemon has seen of writes over time, as periods with one state each.

Adjacent periods with the same state are joined, so a day without an outage is one period.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from typing import Literal, NamedTuple

__all__ = ["Period", "Record", "State"]

State = Literal["yes", "no", "risk", "unknown"]
"""Whether the cluster takes writes. The first of these that applies counts:

- ``no``: at least one shard takes none.
- ``risk``: at least one shard probably takes none.
- ``yes``: all shards that are in use take writes.
- ``unknown``: the daemon runs, but lacks the evidence for any of these.
"""


class Period(NamedTuple):
    """A time of the log with one state. ``to_ms`` is not a part of it."""

    from_ms: int
    to_ms: int
    state: State


class Record:
    """Periods in the order of time, which do not overlap. Between them, the daemon saw nothing.

    :cvar MAX_PERIODS: beyond this number the oldest are dropped, and their time is no longer known. A full record needs
        about 1.5 MB of memory. It holds 30 days with 150 outages a day, if each outage is one period.
    """

    MAX_PERIODS = 10_000

    def __init__(self, periods: Iterable[Period] = ()) -> None:
        self.periods: list[Period] = []
        for period in periods:
            self.add(period)

    def add(self, period: Period) -> None:
        """Add a period. It replaces what was known about its time. An empty one is ignored."""
        if period.to_ms <= period.from_ms:
            return
        # Nearly every window only makes the newest period longer.
        newest = self.periods[-1] if self.periods else None
        if newest is not None and newest.to_ms == period.from_ms and newest.state == period.state:
            self.periods[-1] = Period(newest.from_ms, period.to_ms, period.state)
            return
        # Periods that only touch the new one are included, so that they are joined with it.
        first = bisect_left(self.periods, period.from_ms, key=_end_of)
        end = bisect_right(self.periods, period.to_ms, key=_start_of)
        touched = self.periods[first:end]
        before = _cut(touched, 0, period.from_ms)
        after = []
        if touched:
            after = _cut(touched, period.to_ms, touched[-1].to_ms)
        self.periods[first:end] = _joined([*before, period, *after])
        excess = len(self.periods) - self.MAX_PERIODS
        if excess > 0:
            del self.periods[:excess]

    def trim(self, before_ms: int) -> None:
        """Forget the time before ``before_ms``."""
        count = bisect_right(self.periods, before_ms, key=_end_of)
        del self.periods[:count]
        if self.periods and self.periods[0].from_ms < before_ms:
            self.periods[0] = self.periods[0]._replace(from_ms=before_ms)

    def between(self, from_ms: int, to_ms: int) -> list[Period]:
        """Return the periods between two times. The first and the last one are cut to these."""
        first = bisect_right(self.periods, from_ms, key=_end_of)
        end = bisect_left(self.periods, to_ms, key=_start_of)
        return _cut(self.periods[first:end], from_ms, to_ms)


def _start_of(period: Period) -> int:
    return period.from_ms


def _end_of(period: Period) -> int:
    return period.to_ms


def _cut(periods: Sequence[Period], from_ms: int, to_ms: int) -> list[Period]:
    """Return the parts of the periods that are within a time."""
    parts = (Period(max(period.from_ms, from_ms), min(period.to_ms, to_ms), period.state) for period in periods)
    return [part for part in parts if part.from_ms < part.to_ms]


def _joined(periods: Sequence[Period]) -> list[Period]:
    """Join the neighbours that have the same state. There must be at least one period, and no time between them."""
    joined = [periods[0]]
    for period in periods[1:]:
        if period.state == joined[-1].state:
            joined[-1] = joined[-1]._replace(to_ms=period.to_ms)
        else:
            joined.append(period)
    return joined
