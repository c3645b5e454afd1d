"""SIGTERM and SIGINT for a daemon that is PID 1, as in a container.

The kernel discards a signal to PID 1 that has no handler, instead of ending the process. This module is imported before
the rest of the daemon, so it imports little.
"""

import os
import signal

__all__ = ["end_at_once_on"]


def end_at_once_on(number: int) -> None:
    """Let a signal end the process without a drain, as it ends any process that has no handler for it."""
    signal.signal(number, _exit if os.getpid() == 1 else signal.SIG_DFL)


def _exit(number: int, _frame: object) -> None:
    os._exit(128 + number)  # The status that a shell reports for a process that the signal has ended.
