"""The time of a log. It follows the wall clock, but never goes back, and ignores a jump that is soon undone.

Windows are ordered by time, so the time of a log can't go back. If it followed each step of the wall clock, it would
stand still after a step back until the wall clock has caught up, and a step ahead by mistake would be permanent.

A suspend of the machine is no such step. The monotonic clock that the caller passes has to include it.
"""

__all__ = ["MAX_CORRECTION_MS", "SLOWDOWN_DIVISOR", "STEP_FOLLOWED_AFTER_MS", "LogClock"]

MAX_CORRECTION_MS = 1_000
"""Up to this difference from the log, the wall clock is only being corrected, and the log follows without waiting."""
STEP_FOLLOWED_AFTER_MS = 60_000
"""A greater difference is a step. It may be a mistake, so the log follows only after it has lasted for this time."""
SLOWDOWN_DIVISOR = 8
"""To follow a wall clock that is behind, the time of the log advances more slowly by 1/SLOWDOWN_DIVISOR."""


class LogClock:
    """Computes the time of a log from a wall clock and a monotonic clock, which the caller reads."""

    def __init__(self, now_ms: int, monotonic_ms: int) -> None:
        """
        :param now_ms: the first time of the log, in milliseconds since the Unix epoch.
        :param monotonic_ms: the monotonic clock at that time.
        """
        self._now_ms = now_ms
        self._monotonic_ms = monotonic_ms
        self._step_offset_ms: int | None = None
        """After a step, the wall clock minus the monotonic clock. It stays the same until the next step."""
        self._step_since_ms = 0
        """When that step was noticed, by the monotonic clock."""

    def read(self, wall_ms: int, monotonic_ms: int, log_end_ms: int = 0) -> int:
        """Return the time of the log, in milliseconds since the Unix epoch. It never decreases.

        :param wall_ms: the wall clock, which may jump.
        :param monotonic_ms: a clock that does not jump, and continues during a suspend.
        :param log_end_ms: the end of the newest window. Other daemons may have moved the log ahead of this clock.
        """
        passed_ms = monotonic_ms - self._monotonic_ms
        # The time of the log if the wall clock is ignored.
        steady_ms = self._now_ms + passed_ms
        if log_end_ms - steady_ms > MAX_CORRECTION_MS:
            steady_ms = log_end_ms

        ahead_ms = steady_ms - wall_ms
        self._track_step(ahead_ms, wall_ms, monotonic_ms)
        is_step_recent = (
            self._step_offset_ms is not None and monotonic_ms - self._step_since_ms < STEP_FOLLOWED_AFTER_MS
        )
        if is_step_recent:
            now_ms = steady_ms
        elif ahead_ms > 0:
            # The time can't go back, so it slows down until the wall clock has caught up.
            now_ms = steady_ms - min(ahead_ms, passed_ms // SLOWDOWN_DIVISOR)
        else:
            now_ms = wall_ms

        self._now_ms = now_ms
        self._monotonic_ms = monotonic_ms
        return now_ms

    def _track_step(self, ahead_ms: int, wall_ms: int, monotonic_ms: int) -> None:
        """Note a new step of the wall clock, or forget the last one if the log is near the wall clock again.

        :param ahead_ms: the time of the log minus the wall clock.
        """
        if abs(ahead_ms) <= MAX_CORRECTION_MS:
            self._step_offset_ms = None
            return
        offset_ms = wall_ms - monotonic_ms
        is_new_step = self._step_offset_ms is None or abs(offset_ms - self._step_offset_ms) > MAX_CORRECTION_MS
        if is_new_step:
            self._step_offset_ms = offset_ms
            self._step_since_ms = monotonic_ms
