"""A histogram of durations, in the form that Prometheus expects. The daemon measures its ticks with it."""

from bisect import bisect_left
from collections.abc import Iterator
from itertools import accumulate

__all__ = ["BOUNDS_S", "DurationHistogram"]


BOUNDS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
"""The longest duration in each bucket: from that of a usual tick to one that makes the daemon unhealthy."""


class DurationHistogram:
    """Counts durations in the buckets of ``BOUNDS_S``, and all longer ones in one further bucket.

    :ivar sum_s: the sum of all durations, in seconds.
    """

    def __init__(self) -> None:
        self.sum_s = 0.0
        self._counts = [0] * (len(BOUNDS_S) + 1)

    def observe(self, duration_s: float) -> None:
        """Count a duration."""
        self.sum_s += duration_s
        self._counts[bisect_left(BOUNDS_S, duration_s)] += 1

    def cumulative(self) -> Iterator[tuple[str, int]]:
        """Return each bound as text, ``+Inf`` last, with the number of durations that are not above it."""
        labels = [str(bound) for bound in BOUNDS_S]
        labels.append("+Inf")
        return zip(labels, accumulate(self._counts), strict=True)
