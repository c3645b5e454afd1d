"""Find the entries of the stream that can be trimmed, by the time of the log.

The ids of entries contain the time of Redis. After a step of its clock, all entries would seem too old, or none.
"""

from collections import deque

__all__ = ["TrimPoints"]

INTERVAL_MS = 60_000
"""The time between two points. A day of history has 1,700 of them."""


class TrimPoints:
    """Entries of the stream, about one a minute, with the time at which their windows end."""

    def __init__(self) -> None:
        self._points: deque[tuple[int, str]] = deque()

    def add_entry(self, end_ms: int, entry_id: str) -> None:
        """Add the next entry of the stream, whose window ends at ``end_ms``."""
        if not self._points or end_ms - self._points[-1][0] >= INTERVAL_MS:
            self._points.append((end_ms, entry_id))

    def last_ended_entry(self, end_ms: int) -> str | None:
        """Return the id of an entry before which all windows had ended at ``end_ms``; ``None`` if there is none.

        :param end_ms: must not decrease, because earlier points are forgotten.
        """
        while len(self._points) > 1 and self._points[1][0] <= end_ms:
            self._points.popleft()
        return self._points[0][1] if self._points and self._points[0][0] <= end_ms else None
