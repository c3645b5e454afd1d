"""The last time in which the daemon did not run: it was stopped, or frozen.

That time is no evidence about nodes. It counts towards no wait, and nothing is known to have ended in it. Other modules
ask the questions below, and do not read its times. For the stream of a node, they ask its ``Member``.
"""

from typing import NamedTuple

__all__ = ["MIN_PAUSE_MS", "NO_PAUSE", "READING_MS", "RECONNECT_MS", "Pause"]

MIN_PAUSE_MS = 5_000
"""A running daemon makes a window in each second. If two windows are further apart than this, it did not run."""
READING_MS = 2_000
"""A daemon that was frozen reads what has waited in its connections within this time."""
RECONNECT_MS = 10_000
"""The time for a node to connect again after the daemon has ended its stream: twice the longest delay of publishers."""
_STOPPING_MS = 3_000
"""A daemon ends its streams at most this long before its last window."""
_PATIENCE_MS = 10_000
"""A publisher keeps its connection to a daemon that does not answer for at least this time."""


class Pause(NamedTuple):
    """The time from one window to the end of the next."""

    pause_from_ms: int
    pause_to_ms: int

    def observed_from_ms(self, from_ms: int) -> int:
        """Return from when a wait counts that began at an instant: at the earliest from the end of the pause."""
        return max(from_ms, self.pause_to_ms)

    def ends_after(self, at_ms: int) -> bool:
        """Return whether an instant is in the pause, or before it."""
        return at_ms < self.pause_to_ms

    def has_missed(self, due_ms: int) -> bool:
        """Return whether something was due in the pause."""
        return self.pause_from_ms < due_ms <= self.pause_to_ms

    def is_inside(self, at_ms: int) -> bool:
        """Return whether an instant is between the two windows. Only a buffered event can date something so."""
        return self.pause_from_ms < at_ms < self.pause_to_ms

    def part_of(self, from_ms: int, to_ms: int | None) -> tuple[int, int]:
        """Return the part of a time range that is in the pause.

        :param to_ms: ``None`` if the range has not ended.
        """
        return max(from_ms, self.pause_from_ms), min(to_ms or self.pause_to_ms, self.pause_to_ms)

    @property
    def reconnected_ms(self) -> int:
        """By when each node that runs has connected again; 0 without a pause."""
        return self.pause_to_ms and self.pause_to_ms + RECONNECT_MS

    def may_be_from_ms(self, now_ms: int) -> int:
        """Return the earliest time of what the daemon reads now. Just after the pause, that is its start."""
        return self.pause_from_ms if self._is_reading(now_ms) else now_ms

    def may_have_lasted_ms(self, ended_ms: int) -> int:
        """Return until when something may have lasted that has seemed to end. A stop of the daemon ends evidence."""
        has_ended_with_stop = self.pause_from_ms - _STOPPING_MS <= ended_ms < self.pause_to_ms
        return self.pause_to_ms if has_ended_with_stop else ended_ms

    def may_have_closed(self, opened_ms: int, now_ms: int) -> bool:
        """Return whether a publisher may have closed a stream, as the daemon reads now, only because of the pause.

        :param opened_ms: when it had opened that stream.
        """
        is_long = self.pause_to_ms - self.pause_from_ms >= _PATIENCE_MS
        return is_long and opened_ms <= self.pause_from_ms and self._is_reading(now_ms)

    def _is_reading(self, now_ms: int) -> bool:
        return now_ms - self.pause_to_ms <= READING_MS


NO_PAUSE = Pause(0, 0)
"""That of a log which has had none."""
