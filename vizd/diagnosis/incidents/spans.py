"""Spans of time that may still last: how to compare them, join them, and add them up."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

__all__ = ["ProblemSpan", "Stopwatch", "earliest", "exact_spans", "join_spans", "overlap"]

ProblemSpan = tuple[int, int | None]
"""A start and an end, in milliseconds. The end is ``None`` while the span lasts."""

_MAX_SPANS = 100
"""``join_spans`` returns at most this many spans, because each version of an incident stores its outages as spans."""


def earliest(*times_ms: int | None) -> int | None:
    """Return the earliest time that is not ``None``; ``None`` if there is none."""
    return min((time_ms for time_ms in times_ms if time_ms is not None), default=None)


def overlap(one: ProblemSpan, other: ProblemSpan) -> bool:
    """Return whether two spans have an instant in common."""
    one_from_ms, one_to_ms = one
    other_from_ms, other_to_ms = other
    if one_to_ms is not None and one_to_ms < other_from_ms:
        return False
    return other_to_ms is None or one_from_ms <= other_to_ms


def join_spans(spans: Iterable[ProblemSpan]) -> list[ProblemSpan]:
    """Return the spans in order, with those joined that overlap.

    Beyond ``_MAX_SPANS``, the oldest are left out. The first one stays, because it shows the cause of an incident.
    """
    joined: list[ProblemSpan] = []
    for span in sorted(spans, key=lambda span: span[0]):
        if joined and overlap(joined[-1], span):
            joined[-1] = _cover(joined[-1], span)
        else:
            joined.append(span)
    excess = len(joined) - _MAX_SPANS
    if excess > 0:
        del joined[1 : excess + 1]
    return joined


def exact_spans(stored: Sequence[ProblemSpan]) -> Sequence[ProblemSpan]:
    """Return a stored result of ``join_spans``, without a first span that may be too long.

    Up to version 1.0.0, the first span of a full list covered all that were left out, and the time between them.
    """
    return stored[1:] if len(stored) >= _MAX_SPANS else stored


def _cover(earlier: ProblemSpan, later: ProblemSpan) -> ProblemSpan:
    """Return the shortest span that covers both. ``later`` must not start before ``earlier``."""
    from_ms, earlier_to_ms = earlier
    _, later_to_ms = later
    if earlier_to_ms is None or later_to_ms is None:
        return from_ms, None
    return from_ms, max(earlier_to_ms, later_to_ms)


class Stopwatch(NamedTuple):
    """Adds up the time in which at least one of several problems lasts.

    :ivar total_ms: the time that was counted before ``running_since_ms``.
    :ivar running_since_ms: ``None`` while it is paused.
    :ivar paused_ms: when it was last paused.
    """

    total_ms: int
    running_since_ms: int | None
    paused_ms: int

    def follow(self, starts_ms: Sequence[int], now_ms: int) -> "Stopwatch":
        """Return the stopwatch running if a problem lasts, and paused if none does.

        :param starts_ms: the start of each problem that lasts now.
        """
        if starts_ms and self.running_since_ms is None:
            # A problem is found some time after its start, and counts from there. But if it started before the last
            # pause, it has not lasted all the time, so it counts from now.
            since_pause_ms = (start_ms for start_ms in starts_ms if start_ms >= self.paused_ms)
            return self._replace(running_since_ms=min(since_pause_ms, default=now_ms))
        if not starts_ms and self.running_since_ms is not None:
            total_ms = self.total_ms + now_ms - self.running_since_ms
            return Stopwatch(total_ms, running_since_ms=None, paused_ms=now_ms)
        return self

    def adding(self, from_ms: int, to_ms: int) -> "Stopwatch":
        """Return the stopwatch with a past time added, as far as that lies within its last pause."""
        from_ms = max(from_ms, self.paused_ms)
        if self.running_since_ms is not None:
            to_ms = min(to_ms, self.running_since_ms)
        if to_ms <= from_ms:
            return self
        return self._replace(total_ms=self.total_ms + to_ms - from_ms, paused_ms=to_ms)

    def including(self, other: "Stopwatch") -> "Stopwatch":
        """Return one stopwatch in place of two. Their times may overlap, so only the larger total counts.

        It runs if one of the two does, since the earlier start. Its ``paused_ms`` is that of this stopwatch.
        """
        return self._replace(
            total_ms=max(self.total_ms, other.total_ms),
            running_since_ms=earliest(self.running_since_ms, other.running_since_ms),
        )
