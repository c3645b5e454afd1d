"""A list of time spans. ``coverage`` keeps in it when a node has lost events, and when it was disconnected."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from vizd.state.columns import pack_column, unpack_column

__all__ = ["UNKNOWN_COUNT", "CoverageSpan", "CoverageSpans", "merge_adjacent"]

UNKNOWN_COUNT = 0
"""``CoverageSpan.events`` if the number is not known. Keyframes store it; a known number is at least 1."""
_MAX_EVENTS = 2**64 - 1
"""The highest count that a span can store. Nodes report their own losses, so a sum can be higher."""


class CoverageSpan(NamedTuple):
    """The time [from_ms, to_ms), and the number of events that belong to it."""

    from_ms: int
    to_ms: int
    events: int = UNKNOWN_COUNT

    @property
    def has_count(self) -> bool:
        """Whether the number of events is known."""
        return self.events != UNKNOWN_COUNT


class CoverageSpans:
    """Spans that do not overlap, in order. They are stored as columns."""

    def __init__(self) -> None:
        self._from_ms = array("Q")
        self._to_ms = array("Q")
        self._events = array("Q")

    def __iter__(self) -> Iterator[CoverageSpan]:
        return map(CoverageSpan, self._from_ms, self._to_ms, self._events, strict=True)

    def __len__(self) -> int:
        return len(self._from_ms)

    def to_columns(self) -> tuple[bytes, bytes, bytes]:
        """Return the content for a keyframe."""
        return pack_column(self._from_ms), pack_column(self._to_ms), pack_column(self._events)

    @classmethod
    def from_columns(cls, from_ms: bytes, to_ms: bytes, events: bytes) -> CoverageSpans:
        """Return the spans for which ``to_columns`` has returned these values."""
        spans = cls()
        spans._from_ms = unpack_column("Q", from_ms)
        spans._to_ms = unpack_column("Q", to_ms)
        spans._events = unpack_column("Q", events)
        return spans

    def add_span(self, from_ms: int, to_ms: int, events: int = UNKNOWN_COUNT) -> None:
        """Add a span that does not start before the newest one. If the two overlap, they are merged."""
        if self._to_ms and from_ms < self._to_ms[-1]:
            self._to_ms[-1] = max(self._to_ms[-1], to_ms)
            self._events[-1] = _total_events([self._events[-1], events])
            return
        self._from_ms.append(from_ms)
        self._to_ms.append(to_ms)
        self._events.append(min(events, _MAX_EVENTS))

    def trim(self, before_ms: int) -> None:
        """Delete the spans that end at or before ``before_ms``."""
        count = bisect_right(self._to_ms, before_ms)
        del self._from_ms[:count]
        del self._to_ms[:count]
        del self._events[:count]

    def before(self, at_ms: int) -> CoverageSpans:
        """Return a copy with the spans that start before ``at_ms``, without cutting them."""
        count = bisect_left(self._from_ms, at_ms)
        spans = CoverageSpans()
        spans._from_ms = self._from_ms[:count]
        spans._to_ms = self._to_ms[:count]
        spans._events = self._events[:count]
        return spans

    def end_of_excess_ms(self, max_spans: int) -> int:
        """Return the time for ``trim`` that leaves ``max_spans``; 0 if there are no more than that."""
        return self._to_ms[-max_spans - 1] if len(self) > max_spans else 0

    def overlapping(self, from_ms: int, to_ms: int) -> list[CoverageSpan]:
        """Return the spans that overlap [from_ms, to_ms), without cutting them."""
        rows = self._rows(from_ms, to_ms)
        return list(map(CoverageSpan, self._from_ms[rows], self._to_ms[rows], self._events[rows], strict=True))

    def total(self, from_ms: int, to_ms: int) -> CoverageSpan | None:
        """Return the ``overlapping`` spans as one, with the sum of the known counts; ``None`` if that sum is 0."""
        rows = self._rows(from_ms, to_ms)
        events = sum(self._events[rows])
        if not events:
            return None
        return CoverageSpan(self._from_ms[rows.start], self._to_ms[rows.stop - 1], min(events, _MAX_EVENTS))

    def _rows(self, from_ms: int, to_ms: int) -> slice:
        if from_ms >= to_ms:
            return slice(0, 0)
        first = bisect_right(self._to_ms, from_ms)
        return slice(first, bisect_left(self._from_ms, to_ms, lo=first))


def merge_adjacent(spans: Iterable[CoverageSpan]) -> list[CoverageSpan]:
    """Return the spans, with those merged that have no time between them.

    A span with a known number of events stays apart from one without, because merging would lose the number.
    """
    merged: list[CoverageSpan] = []
    for span in spans:
        if merged and merged[-1].to_ms == span.from_ms and merged[-1].has_count == span.has_count:
            merged[-1] = _merge([merged[-1], span])
        else:
            merged.append(span)
    return merged


def _merge(spans: Sequence[CoverageSpan]) -> CoverageSpan:
    events = _total_events([span.events for span in spans])
    return CoverageSpan(spans[0].from_ms, spans[-1].to_ms, events)


def _total_events(counts: Sequence[int]) -> int:
    if UNKNOWN_COUNT in counts:
        return UNKNOWN_COUNT
    return min(sum(counts), _MAX_EVENTS)
