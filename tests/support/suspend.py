"""Simulates a suspend of the machine."""

import time

from twisted.trial.unittest import SynchronousTestCase


def simulate_suspend(test: SynchronousTestCase, duration_ms: int) -> None:
    """Advance the system's clock that counts suspends, until the end of the test. The caller moves the wall clock."""
    read_ns = time.clock_gettime_ns
    test.patch(time, "clock_gettime_ns", lambda clock: read_ns(clock) + duration_ms * 1_000_000)
