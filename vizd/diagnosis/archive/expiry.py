"""Decides which incidents of the archive are too old, without trusting the wall clock.

A clock that is wrong for a minute must not delete a month of incidents. So ages are measured by a time that follows the
wall clock back, but never advances faster than a monotonic clock. To delete late costs little, because the size of the
archive has its own limit.
"""

from collections.abc import Callable

from twisted.logger import Logger

from vizd.util.time_units import DAY_MS

__all__ = ["Expiry"]

_logger = Logger("vizd.archive")

_SETTLE_MS = 3_600_000
"""Nothing expires for this time after the start of the daemon.

At the start, a clock that is far ahead looks the same as a long stop. A machine corrects its clock well within this.
"""


class Expiry:
    """The limit of age of one archive."""

    def __init__(self, max_age_ms: int, wall_ms: Callable[[], int], monotonic_ms: Callable[[], int]) -> None:
        """
        :param wall_ms: the wall clock, which may jump. The clock of the log would not do: it stays ahead after the wall
            clock has been corrected.
        """
        self._max_age_ms = max_age_ms
        self._wall_ms = wall_ms
        self._monotonic_ms = monotonic_ms
        self._started_ms = monotonic_ms()
        self._least_offset_ms: int | None = None
        """The smallest difference so far between the wall clock and the monotonic one."""
        self._has_reported_jump = False

    def kept_from_ms(self) -> int:
        """Return the Unix time from which the archive is meant to have all incidents, by the wall clock."""
        return self._wall_ms() - self._max_age_ms

    def cutoff_ms(self, min_age_ms: int = 0) -> int:
        """Return the Unix time before which incidents are too old; 0 during ``_SETTLE_MS``.

        Each call also compares the two clocks. The first large jump forward is logged.

        :param min_age_ms: replaces the limit of age, if it is longer.
        """
        wall_ms = self._wall_ms()
        monotonic_ms = self._monotonic_ms()
        offset_ms = wall_ms - monotonic_ms
        if self._least_offset_ms is None or offset_ms < self._least_offset_ms:
            self._least_offset_ms = offset_ms
        trusted_now_ms = monotonic_ms + self._least_offset_ms
        self._report_jump(wall_ms - trusted_now_ms)
        if monotonic_ms - self._started_ms < _SETTLE_MS:
            return 0
        return trusted_now_ms - max(self._max_age_ms, min_age_ms)

    def _report_jump(self, jump_ms: int) -> None:
        if jump_ms >= DAY_MS and not self._has_reported_jump:
            self._has_reported_jump = True
            _logger.warn(
                "the clock has jumped forward by {days} days; this deletes no incident of the archive."
                " Check the clock. If it is right, the jump counts for their age after a restart",
                days=jump_ms // DAY_MS,
            )
