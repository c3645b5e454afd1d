"""Records how long steps of tests take, for ``python -m bench --durations``. In a run of the tests it does nothing."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

__all__ = ["FILE_VARIABLE", "is_recording", "record_duration", "timed"]


FILE_VARIABLE = "BENCH_DURATIONS_FILE"


def is_recording() -> bool:
    """Return whether this process runs tests for ``check_durations``."""
    return FILE_VARIABLE in os.environ


def record_duration(name: str, seconds: float) -> None:
    """Record a duration for the limit with this name."""
    if is_recording():
        with Path(os.environ[FILE_VARIABLE]).open("a") as file:
            file.write(f"{name} {seconds}\n")


@contextmanager
def timed(name: str, clock: Callable[[], float] = time.monotonic) -> Iterator[None]:
    """Record the duration of the block for the limit with this name."""
    began_s = clock()
    yield
    record_duration(name, clock() - began_s)
