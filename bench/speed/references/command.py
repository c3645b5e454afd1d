"""The command line and the payload of all reference servers.

    python -m bench.speed.references.NAME [--frame FILE] [--per-second 20]

The line ``port N`` reports that the server listens. The payload is a batch that the daemon has sent. Its ``window_end``
is replaced with the start time of the current tick, so that clients can compute the lateness.
"""

import argparse
import re
import time
from collections.abc import Callable
from pathlib import Path

__all__ = ["Stamped", "options", "stamped"]

_WINDOW_END = re.compile(rb'(?<="window_end":)\d+')
Stamped = Callable[[], bytes]


def options() -> tuple[Stamped, float]:
    """Return a function that creates the payload of a tick, and the interval between two ticks in seconds."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--frame", type=Path, required=True, help="file with a batch in JSON")
    parser.add_argument("--per-second", type=float, default=20.0)
    parsed = parser.parse_args()
    return stamped(parsed.frame), 1 / parsed.per_second


def stamped(frame: Path) -> Stamped:
    """Return a function that returns the batch in this file, with the current time as its ``window_end``."""
    head, tail = _WINDOW_END.split(frame.read_bytes(), maxsplit=1)
    return lambda: b"%b%d%b" % (head, time.time_ns() // 1_000_000, tail)
