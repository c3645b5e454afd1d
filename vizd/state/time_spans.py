"""A bounded list of time spans. ``coverage`` keeps in it when a node has lost events, and when it was disconnected.

If there are too many, neighbouring spans are merged, and the time between them becomes part of the merged span. So a
complete time can be reported as lossy or disconnected, but never the other way round. A merged span has the sum of the
events. If the number of one part is unknown, so is the sum.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from vizd.state.columns import pack_column, unpack_column

__all__ = ["UNKNOWN_COUNT", "Span", "Spans", "merge_adjacent"]

UNKNOWN_COUNT = 0
"""``Span.events`` if the number is not known. Keyframes store it; a known number is at least 1."""
_MAX_EVENTS = 2**64 - 1
"""The highest count that a span can store. Nodes report their own losses, so a sum can be higher."""
_FIRST_CELL_MS = 2_000
"""The width of the cells in the first round of merging. Two spans of lost events, of a second each, fit into one."""


class Span(NamedTuple):
    """The time [from_ms, to_ms), and the number of events that belong to it."""

    from_ms: int
    to_ms: int
    events: int = UNKNOWN_COUNT

    @property
    def has_count(self) -> bool:
        """Whether the number of events is known."""
        return self.events != UNKNOWN_COUNT


class Spans:
    """Spans that do not overlap, in order. They are stored as columns.

    :cvar MAX: the maximum number of spans, about 15 kB. An hour with a loss every 10 s fits without merging.
    """

    MAX = 600

    def __init__(self) -> None:
        self._from_ms = array("Q")
        self._to_ms = array("Q")
        self._events = array("Q")

    def __iter__(self) -> Iterator[Span]:
        return map(Span, self._from_ms, self._to_ms, self._events)

    def __len__(self) -> int:
        return len(self._from_ms)

    def to_columns(self) -> tuple[bytes, bytes, bytes]:
        """Return the content for a keyframe."""
        return pack_column(self._from_ms), pack_column(self._to_ms), pack_column(self._events)

    @classmethod
    def from_columns(cls, from_ms: bytes, to_ms: bytes, events: bytes) -> "Spans":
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
        self._append(from_ms, to_ms, min(events, _MAX_EVENTS))
        if len(self) > self.MAX:
            self._merge_neighbours()

    def trim(self, before_ms: int) -> None:
        """Delete the spans that end at or before ``before_ms``."""
        self._delete_oldest(bisect_right(self._to_ms, before_ms))

    def overlapping(self, from_ms: int, to_ms: int) -> list[Span]:
        """Return the spans that overlap [from_ms, to_ms), without cutting them."""
        if from_ms >= to_ms:
            return []
        first = bisect_right(self._to_ms, from_ms)
        end = bisect_left(self._from_ms, to_ms, lo=first)
        return list(map(Span, self._from_ms[first:end], self._to_ms[first:end], self._events[first:end]))

    def _append(self, from_ms: int, to_ms: int, events: int) -> None:
        self._from_ms.append(from_ms)
        self._to_ms.append(to_ms)
        self._events.append(events)

    def _delete_oldest(self, count: int) -> None:
        del self._from_ms[:count]
        del self._to_ms[:count]
        del self._events[:count]

    def _merge_neighbours(self) -> None:
        """Merge spans until at most half of ``MAX`` are left, so that this is rarely necessary.

        The time is divided into cells, and the spans that start in one cell are merged. The cells get wider in each
        round, so distant spans are merged last.
        """
        spans = list(self)
        cell_ms = _FIRST_CELL_MS
        while len(spans) > self.MAX // 2:
            cells = groupby(spans, key=lambda span: span.from_ms // cell_ms)
            spans = [_merge(list(group)) for _, group in cells]
            cell_ms *= 2
        self._delete_oldest(len(self))
        for span in spans:
            self._append(*span)


def merge_adjacent(spans: Iterable[Span]) -> list[Span]:
    """Return the spans, with those merged that have no time between them.

    A span with a known number of events stays apart from one without, because merging would lose the number.
    """
    merged: list[Span] = []
    for span in spans:
        if merged and merged[-1].to_ms == span.from_ms and merged[-1].has_count == span.has_count:
            merged[-1] = _merge([merged[-1], span])
        else:
            merged.append(span)
    return merged


def _merge(spans: Sequence[Span]) -> Span:
    events = _total_events([span.events for span in spans])
    return Span(spans[0].from_ms, spans[-1].to_ms, events)


def _total_events(counts: Sequence[int]) -> int:
    if UNKNOWN_COUNT in counts:
        return UNKNOWN_COUNT
    return min(sum(counts), _MAX_EVENTS)
