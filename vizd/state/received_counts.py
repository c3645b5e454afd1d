"""Counts how many events of one node were received in a time range. ``coverage`` reports it beside the lost ones."""

from array import array
from bisect import bisect_left, bisect_right

from vizd.state.columns import pack_column, unpack_column
from vizd.util.rounding import round_down

__all__ = ["SLOT_MS", "ReceivedCounts"]

SLOT_MS = 10_000
"""The resolution. An hour of one node takes 6 kB."""


class ReceivedCounts:
    """Counts events in slots of ``SLOT_MS``.

    A slot stores the total of all earlier events, so any range needs only two lookups.

    ``trim`` bounds the size: the longest log, of 24 hours, needs 140 kB.
    """

    def __init__(self) -> None:
        self._starts_ms = array("Q")
        self._totals_before = array("Q")
        self._total = 0

    def to_columns(self) -> tuple[int, bytes, bytes]:
        """Return the content for a keyframe."""
        return self._total, pack_column(self._starts_ms), pack_column(self._totals_before)

    @classmethod
    def from_columns(cls, total: int, starts_ms: bytes, totals_before: bytes) -> ReceivedCounts:
        """Return the counts for which ``to_columns`` has returned these values."""
        counts = cls()
        counts._total = total
        counts._starts_ms = unpack_column("Q", starts_ms)
        counts._totals_before = unpack_column("Q", totals_before)
        return counts

    def add(self, at_ms: int, events: int) -> None:
        """Add events that were received at ``at_ms``, which is not before that of the previous call."""
        # ``round_down``, without a call: this runs for each message.
        slot_ms = at_ms - at_ms % SLOT_MS
        if not self._starts_ms or self._starts_ms[-1] != slot_ms:
            self._starts_ms.append(slot_ms)
            self._totals_before.append(self._total)
        self._total += events

    def trim(self, before_ms: int) -> None:
        """Delete the slots that end at or before ``before_ms``."""
        count = bisect_right(self._starts_ms, before_ms - SLOT_MS)
        del self._starts_ms[:count]
        del self._totals_before[:count]

    def before(self, at_ms: int) -> ReceivedCounts:
        """Return a copy with the slots that start before ``at_ms``."""
        count = bisect_left(self._starts_ms, at_ms)
        counts = ReceivedCounts()
        counts._starts_ms = self._starts_ms[:count]
        counts._totals_before = self._totals_before[:count]
        counts._total = self._total_before(at_ms)
        return counts

    def count_between(self, from_ms: int, to_ms: int) -> int:
        """Return the number of events in [from_ms, to_ms), with the whole slots at both ends."""
        if from_ms >= to_ms:
            return 0
        return self._total_before(to_ms) - self._total_before(round_down(from_ms, SLOT_MS))

    def _total_before(self, at_ms: int) -> int:
        """Return the number of events in all slots that start before ``at_ms``."""
        index = bisect_left(self._starts_ms, at_ms)
        if index == len(self._starts_ms):
            return self._total
        return self._totals_before[index]
