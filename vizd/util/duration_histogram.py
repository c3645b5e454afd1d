"""A histogram of durations for Prometheus."""

from bisect import bisect_left
from collections.abc import Iterator
from itertools import accumulate

__all__ = ["BOUNDS_S", "DurationHistogram"]


BOUNDS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
"""From the usual duration of a tick to more than the 5 s after which the daemon is unhealthy. Each bound belongs to its
bucket."""


class DurationHistogram:
    """Counts durations by upper bound, since the start of the daemon.

    :ivar sum_s: the sum of all durations, in seconds.
    """

    def __init__(self) -> None:
        self.sum_s = 0.0
        self._counts = [0] * (len(BOUNDS_S) + 1)

    def observe(self, duration_s: float) -> None:
        """Count a duration. Takes less than 1 us."""
        self.sum_s += duration_s
        self._counts[bisect_left(BOUNDS_S, duration_s)] += 1

    def cumulative(self) -> Iterator[tuple[str, int]]:
        """Return each bound as text, ``+Inf`` last, with the number of durations that are not above it."""
        labels = [str(bound) for bound in BOUNDS_S]
        labels.append("+Inf")
        return zip(labels, accumulate(self._counts), strict=True)
