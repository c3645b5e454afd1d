"""What the daemon does on SIGTERM, SIGINT, SIGHUP and SIGUSR1.

The plugin for ``twistd`` uses this module before the rest of the daemon is loaded, so it imports little.
"""

import atexit
import os
import signal
import threading
import time
from collections.abc import Callable
from types import FrameType
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from vizd.util.reactor_interfaces import IDaemonReactor

__all__ = ["Signals", "handle_signals_during_start"]

SAME_SIGNAL_S = 1.0
"""A signal that arrives again within this time counts once. A wrapper such as ``npm run`` forwards the Ctrl-C that the
terminal has already sent to its child."""
_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)


def handle_signals_during_start() -> None:
    """Install the handlers for the time in which the daemon is still being loaded."""
    if os.getpid() == 1:
        # In a container the daemon is PID 1, for which the kernel discards signals that have no handler.
        signal.signal(signal.SIGTERM, _exit)
    _ignore_unless_handled(signal.SIGUSR1)
    # At a terminal, the signal means that this was closed. There is nothing to drain yet.
    if not _is_at_terminal():
        _ignore_unless_handled(signal.SIGHUP)


class Signals:
    """The handlers of a running daemon.

    Python calls a handler only in the main thread, and not while that waits in C code, as for a file that hangs. So a
    thread also reads the signals, from the descriptor to which Python writes their numbers at once.
    """

    def __init__(self, reactor: IDaemonReactor, on_stop: Callable[[], object]) -> None:
        """Create it before the log output installs its handlers.

        :param on_stop: is called once, in any thread, when a signal starts the drain.
        """
        self._reactor = reactor
        self._on_stop = on_stop
        self._has_nohup = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
        self._stopping = threading.Lock()
        """Is taken by the first signal that stops the daemon, and never released."""
        self._wakeup_descriptor: int | None = None
        # The first to register runs last. So a signal can still end the wait for the log output.
        atexit.register(self._ignore_repetitions)

    def handle_log_signals(self) -> None:
        """Keep SIGHUP and SIGUSR1 from ending the process. The handlers of a log file, if any, are still called.

        If SIGHUP comes because the terminal was closed, it starts the drain, unless the process has ``nohup``.
        """
        _ignore_unless_handled(signal.SIGUSR1)
        previous_handler = signal.getsignal(signal.SIGHUP)
        depends_on_terminal = not self._has_nohup and _is_at_terminal()

        def hang_up(number: int, frame: FrameType | None) -> None:
            if depends_on_terminal and not _is_at_terminal():
                self._stop()
            elif callable(previous_handler):
                previous_handler(number, frame)

        signal.signal(signal.SIGHUP, hang_up)

    def handle_stop_signals(self) -> None:
        """Drain and exit with status 0 on SIGTERM and SIGINT, where ``twistd`` would exit with the signal.

        If the same signal arrives again after ``SAME_SIGNAL_S``, it ends the process immediately. Call this after the
        fork, and again when the reactor has installed its own handlers.
        """
        if self._wakeup_descriptor is None:
            reading, self._wakeup_descriptor = os.pipe()
            os.set_blocking(self._wakeup_descriptor, False)
            threading.Thread(target=self._read_signals, args=[reading], name="signals", daemon=True).start()
        signal.set_wakeup_fd(self._wakeup_descriptor, warn_on_full_buffer=False)
        for number in _STOP_SIGNALS:
            signal.signal(number, lambda *_: self._stop())

    def _read_signals(self, descriptor: int) -> None:
        from twisted.internet.process import reapAllProcesses

        first_arrivals_s: dict[int, float] = {}
        while True:
            [number] = os.read(descriptor, 1)
            if number not in _STOP_SIGNALS:
                # Twisted does this with its own descriptor. It also wakes the main thread, which runs the handlers.
                self._reactor.callFromThread(reapAllProcesses)
                continue
            now_s = time.monotonic()
            first_s = first_arrivals_s.setdefault(number, now_s)
            if now_s - first_s >= SAME_SIGNAL_S:
                _exit(number)
            self._stop()

    def _ignore_repetitions(self) -> None:
        """Keep the exit status of a complete drain. Python removes its handlers some time before the process ends."""
        if self._stopping.locked():
            for number in _STOP_SIGNALS:
                signal.signal(number, signal.SIG_IGN)

    def _stop(self) -> None:
        is_first = self._stopping.acquire(blocking=False)
        if is_first:
            self._on_stop()
            self._reactor.callFromThread(self._reactor.stop)


def _ignore_unless_handled(number: int) -> None:
    # Not ``SIG_IGN``, which would look like ``nohup``.
    if signal.getsignal(number) is signal.SIG_DFL:
        signal.signal(number, lambda *_: None)


def _exit(number: int, _frame: object = None) -> None:
    """Exit with the status that a shell reports for a process that this signal has ended."""
    os._exit(128 + number)


def _is_at_terminal() -> bool:
    """Return whether standard input, output or error is an open terminal."""
    return any(os.isatty(descriptor) for descriptor in (0, 1, 2))
