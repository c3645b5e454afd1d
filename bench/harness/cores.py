"""Assigns CPU cores: the measured server has a core that no other process of the run uses."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

__all__ = ["CLIENTS", "SERVER", "on"]

_CORES = sorted(os.sched_getaffinity(0))
SERVER = {_CORES[0]}
CLIENTS = set(_CORES[1:]) or SERVER
"""With one core, clients and server share it. CPU times are then still useful, but lateness and rates are not."""


@contextmanager
def on(cores: set[int]) -> Iterator[None]:
    """Run processes that are started in this context, with all of their threads, on these cores."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)
