"""Measures how long the machine was suspended. The monotonic clock stands still in that time."""

import time

__all__ = ["suspended_ms"]

_CLOCK_WITH_SUSPENDS = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
"""On macOS, ``CLOCK_MONOTONIC`` counts suspends, and ``time.monotonic`` uses another clock. Windows has neither."""


def suspended_ms() -> int:
    """Return the total time of all suspends, from any start. It is too low if the call itself was interrupted."""
    if _CLOCK_WITH_SUSPENDS is None:
        return 0
    with_suspends_ns = time.clock_gettime_ns(_CLOCK_WITH_SUSPENDS)
    return (with_suspends_ns - time.monotonic_ns()) // 1_000_000
