"""Makes the events about the requests of a watched node. It has no clock and no socket.

``/metrics`` has totals since the start of the process. An event has the difference between two such readings.
"""

from collections import deque

from vizd.watch.answers import Outcomes, RequestTotals
from vizd.wire.vizd_pb2 import RequestsEvt, VizEvent

__all__ = ["RequestCounter"]

_MAX_INTERVAL_MS = 15_000
"""Longer than any pause between two questions. The requests of a longer interval would be shown at a wrong time."""
_MAX_COUNT = 2**31 - 1
"""The sum of the writes and the reads has to fit into a u32."""
_OPEN_READINGS = 3
"""Requests count as unanswered when that many were open in this number of readings in a row."""
_LEVEL_READINGS = 30
"""A number of open requests that was reached within this many readings is usual, and does not count again."""


class _OutcomeCounter:
    """The differences between the totals of the writes, or of the reads, of one process."""

    def __init__(self, first: Outcomes) -> None:
        self._last = first
        self._open_counts = deque([first.open], maxlen=_OPEN_READINGS)
        self._levels = deque([first.open], maxlen=_LEVEL_READINGS)

    def difference(self, totals: Outcomes) -> Outcomes | None:
        """Return what the next totals add; ``None`` if they can't be of the same process."""
        # A busy node always has some open requests. Those that hang show as a lowest number that rises.
        self._open_counts.append(totals.open)
        level = min(self._open_counts)
        usual_level = max(self._levels)
        added = Outcomes(
            succeeded=totals.succeeded - self._last.succeeded,
            not_leader=totals.not_leader - self._last.not_leader,
            failed=totals.failed - self._last.failed,
            open=max(0, level - usual_level),
        )
        self._levels.append(level)
        self._last = totals
        if not all(0 <= count <= _MAX_COUNT for count in added):
            return None
        return added


class RequestCounter:
    """Makes the events about the requests of one process, from the differences of its totals."""

    def __init__(self, node: int) -> None:
        self._node = node
        self._start_from(RequestTotals(), now_ms=None)

    def _start_from(self, totals: RequestTotals, now_ms: int | None) -> None:
        self._writes = _OutcomeCounter(totals.writes)
        self._reads = _OutcomeCounter(totals.reads)
        self._total_ms = totals.total_ms
        self._last_ms = now_ms

    def events(self, totals: RequestTotals, now_ms: int) -> list[VizEvent]:
        """Return the event for the time since the last totals; none if these are too old, or from another process."""
        interval_ms = 0
        if self._last_ms is not None:
            interval_ms = now_ms - self._last_ms
        writes = self._writes.difference(totals.writes)
        reads = self._reads.difference(totals.reads)
        if writes is None or reads is None or not 0 < interval_ms <= _MAX_INTERVAL_MS:
            self._start_from(totals, now_ms)
            return []
        total_ms = totals.total_ms - self._total_ms
        self._total_ms = totals.total_ms
        self._last_ms = now_ms
        requests = RequestsEvt(
            node=self._node,
            interval_ms=interval_ms,
            succeeded=writes.succeeded + reads.succeeded,
            not_leader=writes.not_leader + reads.not_leader,
            failed=writes.failed + reads.failed,
            total_ms=round(max(0.0, total_ms), 3),
            writes_succeeded=writes.succeeded,
            writes_not_leader=writes.not_leader,
            writes_failed=writes.failed,
            writes_unanswered=writes.open,
            reads_succeeded=reads.succeeded,
            reads_not_leader=reads.not_leader,
            reads_failed=reads.failed,
            reads_unanswered=reads.open,
        )
        return [VizEvent(requests=requests)]
