"""The time by which the archive deletes old incidents. Pure.

A clock that is wrong for a minute must not delete a month of incidents. So this time never advances faster than a
monotonic clock. To delete late costs little, because the size of the archive has its own limit.
"""

__all__ = ["AgeClock"]

_SETTLE_MS = 3_600_000
"""At the start, a wrong clock looks the same as a long stop. A machine synchronises its clock well within this time."""


class AgeClock:
    """Follows the wall clock back, and goes forward only at the pace of a monotonic clock."""

    def __init__(self, monotonic_ms: int) -> None:
        """:param monotonic_ms: the time of the start."""
        self._started_ms = monotonic_ms
        self._offset_ms: int | None = None

    def read(self, wall_ms: int, monotonic_ms: int) -> int:
        """Return the time in milliseconds since the Unix epoch.

        :param wall_ms: the wall clock, which may jump.
        """
        offset_ms = wall_ms - monotonic_ms
        if self._offset_ms is None or offset_ms < self._offset_ms:
            self._offset_ms = offset_ms
        return monotonic_ms + self._offset_ms

    def has_settled(self, monotonic_ms: int) -> bool:
        """Return whether a wall clock that was wrong at the start has had the time to be corrected."""
        return monotonic_ms - self._started_ms >= _SETTLE_MS
