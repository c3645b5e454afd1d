"""SIGHUP: a terminal was closed, or logrotate has moved the log file."""

import os
import signal
from collections.abc import Callable

__all__ = ["handle_hangup"]


def handle_hangup(stop: Callable[[], object]) -> None:
    """Call ``stop`` if the terminal of this process is closed. Otherwise SIGHUP no longer ends the process.

    A handler that is already installed is still called, such as the one that reopens the log file. A process that was
    started with ``nohup`` continues without its terminal.

    :param stop: called from the signal handler.
    """
    previous = signal.getsignal(signal.SIGHUP)
    has_terminal = previous is not signal.SIG_IGN and _is_at_terminal()

    def hang_up(number: int, frame: object) -> None:
        if has_terminal and not _is_at_terminal():
            stop()
        elif callable(previous):
            previous(number, frame)  # type: ignore[arg-type]

    signal.signal(signal.SIGHUP, hang_up)


def _is_at_terminal() -> bool:
    """Return whether standard input, output or error is an open terminal."""
    return any(os.isatty(number) for number in range(3))
