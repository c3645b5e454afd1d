"""The clock of a log. It advances steadily, even if the wall clock jumps.

Windows are ordered by time, so the time of a log can't go back. If it followed each step of the wall clock, it would
stand still after a step back until the wall clock has caught up, and a step ahead by mistake would be permanent.
"""

__all__ = ["LogClock"]

MAX_CORRECTION_MS = 1_000
"""A running wall clock is corrected by up to this difference. Within it, the log follows the wall clock immediately."""
STEP_FOLLOWED_AFTER_MS = 60_000
"""A greater step of the wall clock counts after it has lasted for this time."""
SLOWDOWN_DIVISOR = 8
"""While the log is ahead of the wall clock, its time advances slower by 1/SLOWDOWN_DIVISOR."""


class LogClock:
    """Compute the time of a log from two clocks, which the caller reads."""

    def __init__(self, now_ms: int, monotonic_ms: int) -> None:
        """:param now_ms: the first time of the log, in milliseconds since the Unix epoch."""
        self._now_ms = now_ms
        self._monotonic_ms = monotonic_ms
        self._offset_ms: int | None = None
        self._offset_since_ms = 0

    def read(self, wall_ms: int, monotonic_ms: int, log_end_ms: int = 0) -> int:
        """Return the time of the log, in milliseconds since the Unix epoch. It never decreases.

        :param wall_ms: the wall clock, which may jump.
        :param monotonic_ms: a clock that does not jump.
        :param log_end_ms: the end of the newest window. Other daemons may have moved the log ahead of this clock.
        """
        passed_ms = monotonic_ms - self._monotonic_ms
        steady_ms = self._now_ms + passed_ms
        if log_end_ms - steady_ms > MAX_CORRECTION_MS:
            steady_ms = log_end_ms
        ahead_ms = steady_ms - wall_ms
        if not self._follows_wall_clock(ahead_ms, wall_ms - monotonic_ms, monotonic_ms):
            now_ms = steady_ms
        elif ahead_ms > 0:
            now_ms = steady_ms - min(ahead_ms, passed_ms // SLOWDOWN_DIVISOR)
        else:
            now_ms = wall_ms
        self._now_ms, self._monotonic_ms = now_ms, monotonic_ms
        return now_ms

    def _follows_wall_clock(self, ahead_ms: int, offset_ms: int, monotonic_ms: int) -> bool:
        """Return whether the wall clock is near, or has kept its distance from the monotonic clock for long enough."""
        if abs(ahead_ms) <= MAX_CORRECTION_MS:
            self._offset_ms = None
            return True
        if self._offset_ms is None or abs(offset_ms - self._offset_ms) > MAX_CORRECTION_MS:
            self._offset_ms, self._offset_since_ms = offset_ms, monotonic_ms
        return monotonic_ms - self._offset_since_ms >= STEP_FOLLOWED_AFTER_MS
