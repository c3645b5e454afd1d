"""Makes the events about the requests of a watched node. It has no clock and no socket.

``/metrics`` has totals since the start of the process. An event has the difference between two such readings.

A busy node always has some open requests, so their number says little. But requests that hang raise the *floor*: the
lowest number of open requests in the last few readings. A rise of the floor is reported as unanswered requests.
"""

from collections import deque

from vizd.watch.answers import Outcomes, RequestTotals
from vizd.wire.vizd_pb2 import RequestsEvt, VizEvent

__all__ = ["RequestCounter"]

_MAX_INTERVAL_MS = 15_000
"""Two readings that are further apart give no event, because it would report old requests as recent ones. The usual
pauses between two readings are shorter."""
_MAX_COUNT = 2**31 - 1
"""The highest difference that is believed. The sum of the writes and the reads has to fit into a u32 of the event."""
_FLOOR_READINGS = 3
"""The floor is taken over this many readings. With more, hanging requests would be reported later. With fewer,
requests that are merely slow would be reported, too."""
_USUAL_FLOOR_READINGS = 30
"""A rise of the floor counts only above the highest floor of this many readings, so it is not reported twice."""


class _OutcomeCounter:
    """The differences between the totals of the writes, or of the reads, of one process."""

    def __init__(self, first: Outcomes) -> None:
        self._last = first
        self._open_counts = deque([first.open], maxlen=_FLOOR_READINGS)
        self._floors = deque([first.open], maxlen=_USUAL_FLOOR_READINGS)

    def advance(self, totals: Outcomes) -> Outcomes | None:
        """Store the next totals, and return how much they have grown; ``None`` if they can't be of the same process.

        In the result, ``open`` is the number of requests that now count as unanswered.
        """
        self._open_counts.append(totals.open)
        floor = min(self._open_counts)
        usual_floor = max(self._floors)
        added = Outcomes(
            succeeded=totals.succeeded - self._last.succeeded,
            not_leader=totals.not_leader - self._last.not_leader,
            failed=totals.failed - self._last.failed,
            open=max(0, floor - usual_floor),
        )
        self._floors.append(floor)
        self._last = totals
        if not all(0 <= count <= _MAX_COUNT for count in added):
            return None
        return added


class _Series:
    """Readings of one process that follow each other closely."""

    def __init__(self, first: RequestTotals, now_ms: int) -> None:
        self._writes = _OutcomeCounter(first.writes)
        self._reads = _OutcomeCounter(first.reads)
        self._total_ms = first.total_ms
        self._read_at_ms = now_ms

    def advance(self, totals: RequestTotals, now_ms: int) -> RequestsEvt | None:
        """Store the next totals, and return the requests since the last ones; ``None`` if the series has ended."""
        interval_ms = now_ms - self._read_at_ms
        if not 0 < interval_ms <= _MAX_INTERVAL_MS:
            return None
        writes = self._writes.advance(totals.writes)
        reads = self._reads.advance(totals.reads)
        if writes is None or reads is None:
            return None
        added_ms = totals.total_ms - self._total_ms
        self._total_ms = totals.total_ms
        self._read_at_ms = now_ms
        return RequestsEvt(
            interval_ms=interval_ms,
            succeeded=writes.succeeded + reads.succeeded,
            not_leader=writes.not_leader + reads.not_leader,
            failed=writes.failed + reads.failed,
            total_ms=round(max(0.0, added_ms), ndigits=3),
            writes_succeeded=writes.succeeded,
            writes_not_leader=writes.not_leader,
            writes_failed=writes.failed,
            writes_unanswered=writes.open,
            reads_succeeded=reads.succeeded,
            reads_not_leader=reads.not_leader,
            reads_failed=reads.failed,
            reads_unanswered=reads.open,
        )


class RequestCounter:
    """Makes the events about the requests of one node, from the differences of its totals."""

    def __init__(self, node: int) -> None:
        """:param node: the node's number in the events."""
        self._node = node
        self._series: _Series | None = None

    def advance(self, totals: RequestTotals, now_ms: int) -> list[VizEvent]:
        """Store the next totals, and return a list with the event for the time since the last ones.

        The list is empty for the first totals, or if the last ones are too old or from another process.

        :param now_ms: when the totals were read, by a monotonic clock.
        """
        requests = self._series.advance(totals, now_ms) if self._series else None
        if requests is None:
            self._series = _Series(totals, now_ms)
            return []
        requests.node = self._node
        return [VizEvent(requests=requests)]
