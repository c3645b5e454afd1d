"""Ends the process in time, whatever its threads wait for.

At its normal end, Twisted waits for its pool of threads, and Python for all threads that are not daemon threads. A
look-up in DNS or a file that hangs would keep the process alive.
"""

import os
import threading
from collections.abc import Callable

__all__ = ["STOP_LIMIT_S", "exit_after"]

STOP_LIMIT_S = 20.0
"""The process ends at most this long after its stop has begun. Supervisors are configured to wait longer."""


def exit_after(seconds: float, status: int, before: Callable[[], object] = tuple) -> None:
    """Exit after this time, unless the process has ended by then.

    :param before: is called just before, in another thread.
    """

    def exit_now() -> None:
        before()
        os._exit(status)

    timer = threading.Timer(seconds, exit_now)
    timer.daemon = True
    try:
        timer.start()
    except RuntimeError:
        # The process is at its limit of threads. The stop must go on nevertheless.
        return
