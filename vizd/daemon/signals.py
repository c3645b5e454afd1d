"""What the daemon does on SIGTERM, SIGINT and SIGHUP.

The plugin for ``twistd`` uses this module before the rest of the daemon is loaded, so it imports little.
"""

import os
import signal
from collections.abc import Callable
from types import FrameType
from typing import Any

__all__ = ["end_at_once_on", "handle_hangup", "stop_on_signals"]


def stop_on_signals(reactor: Any) -> None:
    """Drain and exit with status 0 on SIGTERM and SIGINT, where ``twistd`` would exit with the signal.

    If the same signal arrives again, it ends the process immediately.
    """

    def stop(number: int, _frame: object) -> None:
        end_at_once_on(number)
        reactor.callFromThread(reactor.stop)

    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)


def end_at_once_on(number: int) -> None:
    """Let a signal end the process without a drain, as it ends any process that has no handler for it."""
    if os.getpid() == 1:
        # In a container the daemon is PID 1, for which the kernel discards signals that have no handler.
        signal.signal(number, _exit)
    else:
        signal.signal(number, signal.SIG_DFL)


def _exit(number: int, _frame: object) -> None:
    """Exit with the status that a shell reports for a process that this signal has ended."""
    os._exit(128 + number)


def handle_hangup(stop: Callable[[], object]) -> None:
    """Handle SIGHUP, which by default would end the process without a drain.

    If the signal comes because the terminal was closed, call ``stop``, unless the process was started with ``nohup``.
    In all other cases call the handler that is already installed, if any, such as the one that reopens the log file.

    :param stop: called from the signal handler.
    """
    previous_handler = signal.getsignal(signal.SIGHUP)
    has_nohup = previous_handler is signal.SIG_IGN
    depends_on_terminal = not has_nohup and _is_at_terminal()

    def hang_up(number: int, frame: FrameType | None) -> None:
        if depends_on_terminal and not _is_at_terminal():
            stop()
        elif callable(previous_handler):
            previous_handler(number, frame)

    signal.signal(signal.SIGHUP, hang_up)


def _is_at_terminal() -> bool:
    """Return whether standard input, output or error is an open terminal."""
    return any(os.isatty(descriptor) for descriptor in (0, 1, 2))
