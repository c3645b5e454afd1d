"""The event rates that ``top`` shows: how many events of each type have arrived in each of the last seconds."""

from collections import Counter, deque
from collections.abc import Mapping
from typing import NamedTuple

from vizd.events.catalogue import TYPES

__all__ = ["RATES_KEPT_S", "EventRates"]

RATES_KEPT_S = 60
"""For how many seconds the counts are kept. This is the longest time that a sparkline can show."""
_TYPE_NAMES = {f"{event_type.count_name}_count": event_type.name for event_type in TYPES}
"""The name of the type for each key in the ``summary`` of a batch."""


class _Second(NamedTuple):
    """The events that have arrived in one second, by the name of their type."""

    unix_s: int
    counts: Counter[str]


class EventRates:
    """Counts the events of each type in each of the last ``RATES_KEPT_S`` seconds."""

    def __init__(self) -> None:
        self._seconds: deque[_Second] = deque()
        self._first_s: int | None = None
        """The second in which the stream has started. It is not counted, because its earlier events are missing."""

    def start(self, now_ms: int) -> None:
        """Note that the stream has connected. Only the first call counts: a later connection continues the stream."""
        if self._first_s is None:
            self._first_s = now_ms // 1_000

    def add(self, summary: Mapping[str, int], now_ms: int) -> None:
        """Add the counts of a batch to the current second, and forget the seconds that are too old.

        :param summary: the field of a batch that counts its events by type, even those that a budget has left out.
        :param now_ms: when the batch has arrived, in milliseconds since the Unix epoch.
        """
        now_s = now_ms // 1_000
        if now_s == self._first_s:
            return
        if not self._seconds or self._seconds[-1].unix_s != now_s:
            self._seconds.append(_Second(now_s, Counter()))
        counts = self._seconds[-1].counts
        for key, count in summary.items():
            # A newer daemon can have further types.
            if count and key in _TYPE_NAMES:
                counts[_TYPE_NAMES[key]] += count
        # The current second stays, so the queue never becomes empty.
        while self._seconds[0].unix_s < now_s - RATES_KEPT_S:
            self._seconds.popleft()

    def per_second(self, now_ms: int) -> dict[str, list[int]]:
        """Return the counts of the last ``RATES_KEPT_S`` complete seconds, oldest first, by the name of their type.

        A type is included only if one of the stored seconds has an event of it. The result is empty until the
        first complete second is over.
        """
        now_s = now_ms // 1_000
        if now_s - 1 == self._first_s:
            return {}
        counts_by_second = {second.unix_s: second.counts for second in self._seconds}
        history = [counts_by_second.get(unix_s, Counter()) for unix_s in range(now_s - RATES_KEPT_S, now_s)]
        seen_names = {name for counts in counts_by_second.values() for name in counts}
        # In the order of the catalogue, so that the lines of the screen keep their order.
        names = [event_type.name for event_type in TYPES if event_type.name in seen_names]
        return {name: [counts[name] for counts in history] for name in names}
