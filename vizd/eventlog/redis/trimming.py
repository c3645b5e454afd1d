"""Finds the entries of the stream that are too old, so that Redis deletes them with the next append.

The id of an entry contains the time of Redis, but can't be used for this: after a step of that clock, all entries would
seem too old, or none. So the daemon remembers some ids with the times of their windows.
"""

from collections import deque
from typing import NamedTuple

__all__ = ["StreamLimits", "TrimPoints"]

INTERVAL_MS = 60_000
"""The least time between two points. With a shorter one, old entries would be deleted sooner, for more memory."""


class StreamLimits(NamedTuple):
    """What the stream has to keep, in the form of the script ``APPEND``.

    :ivar oldest_id: earlier entries are deleted; ``"0"``: none is too old.
    :ivar max_windows: the oldest entries beyond this number are deleted too; 0: no limit.
    :ivar kept_seq: ``max_windows`` spares this window and the later ones.
    """

    oldest_id: str
    max_windows: int
    kept_seq: int


class _Point(NamedTuple):
    end_ms: int
    entry_id: str


class TrimPoints:
    """The *points* at which the stream can be trimmed: the ids of a few entries, with the ends of their windows."""

    def __init__(self) -> None:
        self._points: deque[_Point] = deque()

    def add_entry(self, end_ms: int, entry_id: str) -> None:
        """Note the next entry of the stream, whose window ends at ``end_ms``."""
        if not self._points or end_ms - self._points[-1].end_ms >= INTERVAL_MS:
            self._points.append(_Point(end_ms, entry_id))

    def last_ended_entry(self, end_ms: int) -> str | None:
        """Return the id of the newest point whose window ends at or before ``end_ms``; ``None`` if there is none.

        The points before the result are forgotten. A later call with a lower ``end_ms`` may therefore find none.
        """
        points = self._points
        while len(points) > 1 and points[1].end_ms <= end_ms:
            points.popleft()
        if points and points[0].end_ms <= end_ms:
            return points[0].entry_id
        return None
