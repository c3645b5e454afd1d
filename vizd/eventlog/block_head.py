"""The header of a block: what a reader needs to skip the block, or to find a time in it.

Headers are small and stay in memory, wherever their blocks are stored.
"""

from array import array
from collections.abc import Sequence

from vizd.eventlog.window import Position, Summary, known_counts

__all__ = ["BlockHead"]


class BlockHead:
    """The header of consecutive windows. Immutable.

    :ivar before: the position before the first window.
    :ivar behind: the position after the last window.
    :ivar latest_before_ms: the latest end of all earlier windows.
    :ivar latest_ms: the latest end of all windows up to the last one. After a step of the clock, an earlier window may
        have it.
    :ivar origins: ``origin`` of each window.
    :ivar starts: ``start_ms`` of each window.
    :ivar ends: ``end_ms`` of each window.
    :ivar counts_by_type: the number of events of each type, for one window after the other. A stored block has
        the types of the version that wrote it.
    :ivar everything: the summary of all events.
    :ivar common: the summary of the events that are not rare.
    :ivar memory_bytes: the estimated size of the block, where it is stored.
    """

    __slots__ = (
        "before",
        "behind",
        "common",
        "counts_by_type",
        "ends",
        "everything",
        "latest_before_ms",
        "latest_ms",
        "memory_bytes",
        "origins",
        "starts",
    )

    def __init__(
        self,
        before: Position,
        latest_before_ms: int,
        origins: Sequence[str],
        starts: "array[int]",
        ends: "array[int]",
        counts_by_type: "array[int]",
        everything: Summary,
        common: Summary,
        memory_bytes: int,
    ) -> None:
        """For the parameters see the attributes."""
        self.before = before
        self.latest_before_ms = latest_before_ms
        self.latest_ms = max(latest_before_ms, *ends)
        self.origins = origins
        self.starts = starts
        self.ends = ends
        self.counts_by_type = counts_by_type
        self.everything = everything
        self.common = common
        self.memory_bytes = memory_bytes
        self.behind = Position(before.seq + len(starts), before.total_events + sum(counts_by_type), ends[-1])

    def __len__(self) -> int:
        return len(self.starts)

    @property
    def _width(self) -> int:
        """The number of counts of one window."""
        return len(self.counts_by_type) // len(self.starts)

    def bounds(self, window: int) -> tuple[int, int]:
        """Return ``start_ms`` and ``end_ms`` of the window with this index."""
        return self.starts[window], self.ends[window]

    def counts(self, window: int) -> Sequence[int]:
        """Return the number of events of each type in the window with this index."""
        width = self._width
        return known_counts(self.counts_by_type[window * width : (window + 1) * width])

    def position(self, window: int) -> Position:
        """Return the position after the window with this index; -1: the position before the first window."""
        if window < 0:
            return self.before
        events = sum(self.counts_by_type[: (window + 1) * self._width])
        return Position(self.before.seq + window + 1, self.before.total_events + events, self.ends[window])
