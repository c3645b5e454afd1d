"""Spans of time that may still last: how to compare them, join them, and add them up."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

__all__ = ["ProblemSpan", "Stopwatch", "earliest", "exact_spans", "join_spans", "overlap"]

ProblemSpan = tuple[int, int | None]
"""A start and an end, in milliseconds. The end is ``None`` while the span lasts."""
_EndedSpan = tuple[int, int]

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


def _common_ms(one: Sequence[_EndedSpan], other: Sequence[_EndedSpan]) -> int:
    """Return the time that is in both of two lists. The spans within a list must not overlap."""
    return _covered_ms(one) + _covered_ms(other) - _covered_ms([*one, *other])


def _covered_ms(spans: Iterable[_EndedSpan]) -> int:
    """Return the time that is in at least one of some spans."""
    covered_ms = 0
    reached_ms = 0
    for from_ms, to_ms in sorted(spans):
        covered_ms += max(0, to_ms - max(from_ms, reached_ms))
        reached_ms = max(reached_ms, to_ms)
    return covered_ms


def _join_ended(spans: Iterable[_EndedSpan]) -> tuple[_EndedSpan, ...]:
    return tuple((from_ms, to_ms) for from_ms, to_ms in join_spans(spans) if to_ms is not None)


class Stopwatch(NamedTuple):
    """Adds up the time in which at least one of several problems lasts. Each instant counts once.

    :ivar total_ms: the time that was counted before ``running_since_ms``.
    :ivar running_since_ms: ``None`` while it is paused.
    :ivar paused_ms: when it was last paused.
    :ivar counted: the spans of which ``total_ms`` is the sum, as far as ``join_spans`` keeps them.
    """

    total_ms: int = 0
    running_since_ms: int | None = None
    paused_ms: int = 0
    counted: tuple[_EndedSpan, ...] = ()

    @classmethod
    def of_spans(cls, spans: Sequence[_EndedSpan]) -> Stopwatch:
        """Return a paused stopwatch that has counted some spans. There must be at least one."""
        paused_ms = max(to_ms for _, to_ms in spans)
        return cls(_covered_ms(spans), None, paused_ms, _join_ended(spans))

    def follow(self, starts_ms: Sequence[int], now_ms: int) -> Stopwatch:
        """Return the stopwatch running if a problem lasts, and paused if none does.

        :param starts_ms: the start of each problem that lasts now.
        """
        if starts_ms and self.running_since_ms is None:
            # A problem is found some time after its start, and counts from there. But if it started before the last
            # pause, it has not lasted all the time, so it counts from now.
            since_pause_ms = (start_ms for start_ms in starts_ms if start_ms >= self.paused_ms)
            return self._replace(running_since_ms=min(since_pause_ms, default=now_ms))
        if not starts_ms and self.running_since_ms is not None:
            return self.until(now_ms)
        return self

    def until(self, end_ms: int) -> Stopwatch:
        """Return the stopwatch as if it had been paused at this instant for the last time."""
        spans = list(self.counted)
        if self.running_since_ms is not None:
            spans.append((self.running_since_ms, end_ms))
        kept = [(from_ms, min(to_ms, end_ms)) for from_ms, to_ms in spans if from_ms < end_ms]
        return Stopwatch(self._unlisted_ms + _covered_ms(kept), None, end_ms, _join_ended(kept))

    def including(self, other: Stopwatch) -> Stopwatch:
        """Return one stopwatch in place of two. It runs if one of the two does, since the earlier start."""
        spans = [*self.counted, *other.counted]
        # The times that are no longer listed may overlap, so only the longer one counts.
        total_ms = _covered_ms(spans) + max(self._unlisted_ms, other._unlisted_ms)
        paused = Stopwatch(total_ms, None, max(self.paused_ms, other.paused_ms), _join_ended(spans))
        running_since_ms = earliest(self.running_since_ms, other.running_since_ms)
        if running_since_ms is None:
            return paused
        return paused.until(running_since_ms)._replace(running_since_ms=running_since_ms)

    def without(self, other: Stopwatch) -> Stopwatch:
        """Return the stopwatch without the time that another one counts too. Only its total and its start are valid."""
        if other.running_since_ms is not None:
            own = self.until(other.running_since_ms)
        elif self.running_since_ms is not None and self.running_since_ms < other.paused_ms:
            own = self.until(other.paused_ms)._replace(running_since_ms=other.paused_ms)
        else:
            own = self
        return own._replace(total_ms=own.total_ms - _common_ms(own.counted, other.counted))

    @property
    def _unlisted_ms(self) -> int:
        return self.total_ms - _covered_ms(self.counted)
