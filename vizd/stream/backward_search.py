"""Finds where the newest events of a range begin, for ``/api/history?last=N``.

The search only counts events, from the end of the range backwards. The answer is then read forwards from the window
that it has found, like any other history. So neither step needs memory that grows with the number of events.
"""

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Position
from vizd.stream.filter import Filter
from vizd.stream.history import EXCERPT_LIMITS

__all__ = ["BackwardSearch"]


class BackwardSearch:
    """Searches for the fewest newest windows that have a number of passing events. Call ``step`` until ``is_done``.

    :ivar from_ms: the start of the oldest of these windows. It stays ``None`` if no older event passes, so that the
        answer is the whole range.
    """

    def __init__(
        self,
        log: ILog,
        start: Position,
        end: Position,
        event_filter: Filter,
        event_count: int,
        limit: int | None = None,
    ) -> None:
        """
        :param start: the position before the range; ``end`` is the one after it.
        :param event_count: at least 1.
        :param limit: the maximum number of events, unless the newest window has more.
        """
        self._log = log
        self._start = start
        self._filter = event_filter
        self._wanted_events = event_count
        self._limit = limit
        self._taken_events = 0
        self._oldest_taken_ms: int | None = None
        self.from_ms: int | None = None
        # The range is searched in stretches, the newest first. A log reads the excerpts of each stretch forwards.
        self._stretch_start = end
        self._stretch_end = end
        self._position = end
        self._stretch_counts: list[tuple[int, int]] = []
        """For each window of the stretch that has passing events: its ``start_ms``, and their number."""

    @property
    def is_done(self) -> bool:
        """Whether ``from_ms`` is final."""
        # The log may have trimmed the start of the range during the search.
        first_seq = max(self._start.seq, self._log.oldest.seq)
        is_exhausted = self._has_read_stretch and self._stretch_start.seq <= first_seq
        return self.from_ms is not None or is_exhausted

    @property
    def _has_read_stretch(self) -> bool:
        return self._position.seq >= self._stretch_end.seq

    async def step(self) -> None:
        """Read at most one excerpt."""
        if self._has_read_stretch:
            stretch = self._log.stretch_before(self._stretch_start, self._start, self._filter.may_match)
            self._stretch_start, self._stretch_end = stretch
            self._position = self._stretch_start
        if not self._has_read_stretch:
            await self._count_excerpt()
        if self._has_read_stretch:
            self._take_windows()

    async def _count_excerpt(self) -> None:
        excerpt = await self._log.read_excerpt(
            self._position, self._stretch_end, self._filter.may_match, EXCERPT_LIMITS
        )
        self._position = excerpt.position
        for window in excerpt.windows:
            counts = window.counts if self._filter.matches_all else window.count_events(self._filter.matches)
            if any(counts):
                self._stretch_counts.append((window.start_ms, sum(counts)))

    def _take_windows(self) -> None:
        """Take the windows of the stretch, the newest first, until they have enough events and another one follows."""
        while self._stretch_counts:
            start_ms, event_count = self._stretch_counts.pop()
            has_enough = self._taken_events >= self._wanted_events
            exceeds_limit = self._limit is not None and self._taken_events + event_count > self._limit
            # The newest window is always taken. Otherwise a client that follows ``next_to`` would never get past it.
            if has_enough or (exceeds_limit and self._taken_events > 0):
                self.from_ms = self._oldest_taken_ms
                return
            self._taken_events += event_count
            self._oldest_taken_ms = start_ms
