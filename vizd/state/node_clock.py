"""Tells a node whose clock is behind from one whose events arrive late. Both send timestamps that seem old.

The *skew* of a message is too low by the time for which the message was delayed. So a lower skew counts as a delay,
until the timestamps show that the clock has changed.
"""

import msgspec

from vizd.eventlog.marks import PublisherMark

__all__ = ["NodeClock"]

_STEP_MS = 1_000
"""Threads report their events slightly out of order. A timestamp that goes back by more shows that the clock has."""
_BEHIND_MS = 250
"""Events that seem newer than this are in time."""
_STEADY_MS = 30_000
_STEADY_SKEW_MS = 500
_STEADY_AGE_MS = 5_000
"""Old timestamps come from the clock if, in ``_STEADY_MS``, the skew and their age vary by less than these. The skew of
a busy node varies more, and so does the age of the events from a buffer."""


class NodeClock(msgspec.Struct, array_like=True):
    """The clock of one process. Keyframes store it.

    :ivar ahead_ms: this clock minus that of the log.
    :ivar last_ts: the timestamp of the last event.
    :ivar behind: since when all events have seemed old, and of the first one the ``ahead_ms`` that would explain
        it, and the skew.
    """

    ahead_ms: int
    last_ts: int = 0
    behind: tuple[int, int, int] | None = None

    def measure(self, mark: PublisherMark, skew_ms: int, ts: int, now_ms: int) -> None:
        """Process a message whose last event has the timestamp ``ts``, and has arrived by ``now_ms``."""
        if ts < self.last_ts - _STEP_MS and not mark.is_waiting:
            self.ahead_ms = min(self.ahead_ms, skew_ms)
        self.last_ts = ts
        # The skew alone can be too high, because the log does not follow the daemon's clock back at once.
        least_ahead_ms = min(skew_ms, ts - now_ms)
        if least_ahead_ms > self.ahead_ms:
            self.ahead_ms = least_ahead_ms

        if mark.is_waiting or least_ahead_ms > self.ahead_ms - _BEHIND_MS:
            self.behind = None
            return
        self.behind = self.behind or (now_ms, least_ahead_ms, skew_ms)
        since_ms, first_ahead_ms, first_skew_ms = self.behind
        if abs(skew_ms - first_skew_ms) > _STEADY_SKEW_MS or abs(least_ahead_ms - first_ahead_ms) > _STEADY_AGE_MS:
            self.behind = None
        elif now_ms - since_ms >= _STEADY_MS:
            self.ahead_ms = least_ahead_ms
