"""``python -m tests.support.eventlog.killed_store DIRECTORY LINES``: open a data directory, and end without cleanup.

The process ends after ``LINES`` lines of the modules that replace a database. It is a program because a fork of the
test process is not safe: earlier tests leave threads of gRPC in it.
"""

import os
import sys
from pathlib import Path
from types import FrameType
from typing import Any

from vizd.eventlog.disk.store import Store

KILLED = 9
"""The exit status if the process has ended before the directory was open."""


def open_until_killed(directory: Path, lines: int) -> None:
    """See the module docstring."""

    def trace(frame: FrameType, event: str, _: object) -> Any:
        nonlocal lines
        if Path(frame.f_code.co_filename).name not in ("store.py", "repair.py"):
            return None
        lines -= event == "line"
        if lines < 0:
            os._exit(KILLED)
        return trace

    sys.settrace(trace)
    Store(directory)
    os._exit(0)


if __name__ == "__main__":
    open_until_killed(Path(sys.argv[1]), int(sys.argv[2]))
