"""Percentiles of measurements, and the memory that a daemon may use besides its log."""

import math
from collections.abc import Iterable
from dataclasses import dataclass

MIB = 1 << 20

RSS_ALLOWANCE_SHARE = 0.1
"""Share of ``--buffer-mb``: the log only estimates its memory, and the allocator cannot return all free memory."""
RSS_ALLOWANCE_MIB = 96
"""Memory that is not the log: three times 16 MiB of shared frames, incoming messages, and sockets."""


@dataclass(frozen=True, slots=True)
class Spread:
    """Percentiles and maximum of a set of numbers."""

    p50: float
    p99: float
    most: float

    def __str__(self) -> str:
        return f"p50 {self.p50:,.1f}, p99 {self.p99:,.1f}, max {self.most:,.1f}"


def spread(values: Iterable[float]) -> Spread | None:
    """Return the spread of ``values`` by the nearest-rank method; ``None`` if there are none."""
    ordered = sorted(values)
    if not ordered:
        return None

    def rank(share: float) -> float:
        return ordered[max(0, math.ceil(share * len(ordered)) - 1)]

    return Spread(rank(0.5), rank(0.99), ordered[-1])
