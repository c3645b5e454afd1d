"""A scheduler with simulated time: it makes calls in the order of their due times.

There is no clock. The caller advances the time, in whole milliseconds since the Unix epoch.
"""

from collections.abc import Callable
from heapq import heappop, heappush

__all__ = ["Timeline"]


class Timeline:
    """Scheduled calls. Calls that are due at the same time are made in the order in which they were scheduled.

    :ivar now_ms: the current time.
    """

    def __init__(self, start_ms: int) -> None:
        """:param start_ms: the time at the start."""
        self.now_ms = start_ms
        self._due: list[tuple[int, int, Callable[[], object]]] = []
        self._scheduled_count = 0

    def after(self, delay_ms: float, call: Callable[[], object]) -> None:
        """Schedule ``call`` in ``delay_ms``, rounded to whole milliseconds."""
        self._scheduled_count += 1
        heappush(self._due, (self.now_ms + max(0, round(delay_ms)), self._scheduled_count, call))

    def next_due_ms(self) -> int | None:
        """Return when the next call is due; ``None`` if there is none."""
        return self._due[0][0] if self._due else None

    def run_next_call(self) -> None:
        """Advance to the time of the next call and make it.

        :raises IndexError: if no call is scheduled.
        """
        self.now_ms, _, call = heappop(self._due)
        call()

    def postpone(self, by_ms: int) -> None:
        """Let ``by_ms`` pass without calls. All scheduled calls become due later by this time."""
        self.now_ms += by_ms
        self._due = [(due_ms + by_ms, order, call) for due_ms, order, call in self._due]
