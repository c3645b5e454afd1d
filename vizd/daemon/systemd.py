"""Tells a supervisor that the daemon is ready, alive or stopping.

It uses systemd's protocol: datagrams with lines such as ``READY=1``, sent to the socket in ``NOTIFY_SOCKET``. Without
this variable nothing is sent.
"""

import os
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

__all__ = ["SupervisorNotifier"]

_logger = Logger("vizd.readiness")

MESSAGES_PER_WATCHDOG = 3
"""So many messages are sent within a timeout of the supervisor, so that a late or missing one does no harm."""
LOADING_INTERVAL_S = 10.0
"""Interval of the messages while the log is loading."""
MAX_LOADING_MESSAGES = 1_000
"""The most messages while loading blocks the reactor: almost three hours, enough to repair the largest log."""


class SupervisorNotifier:
    """Sends the messages of one process.

    :ivar watchdog_s: the supervisor ends a daemon that has sent nothing for so long; ``None``: it has no watchdog.
    """

    def __init__(self, environment: Mapping[str, str], reactor: IReactorTime) -> None:
        """
        :param environment: such as ``os.environ``: ``NOTIFY_SOCKET``, ``WATCHDOG_USEC`` and ``WATCHDOG_PID`` are read.
        """
        self._reactor = reactor
        self._address = _address(environment.get("NOTIFY_SOCKET", ""))
        self.watchdog_s = _watchdog_s(environment) if self._address else None
        self._is_healthy: Callable[[], bool] = lambda: True
        self._watchdog_timer = LoopingCall(self._report_alive)
        self._watchdog_timer.clock = reactor

    def report_ready(self, status: str, is_healthy: Callable[[], bool]) -> None:
        """Report that the ports are open.

        :param status: a line for users.
        :param is_healthy: called before each message to the watchdog, which is only sent if it returns true.
        """
        self._is_healthy = is_healthy
        self._send(f"READY=1\nSTATUS={status}")
        if self.watchdog_s is not None and not self._watchdog_timer.running:
            self._watchdog_timer.start(self.watchdog_s / MESSAGES_PER_WATCHDOG)

    def report_loading(self, every_s: float) -> Callable[[], None]:
        """Report that the daemon reads its log, which can take longer than the supervisor's timeout for the start.

        :param every_s: interval of the messages. Each extends the timeout to ``MESSAGES_PER_WATCHDOG`` intervals.
        :returns: a function that ends the messages.
        """
        # If a daemon is being replaced, the watchdog must not go on asking the old one, which has stopped.
        self._is_healthy = lambda: True
        timer = LoopingCall(self._send, _loading_message(every_s))
        timer.clock = self._reactor
        timer.start(every_s)
        return timer.stop

    @contextmanager
    def report_loading_from_thread(self) -> Iterator[None]:
        """Send the messages of ``report_loading`` during a ``with`` block that keeps the reactor from running.

        There is no message if the body needs less time than ``LOADING_INTERVAL_S``. After ``MAX_LOADING_MESSAGES``, the
        supervisor can end the process.
        """
        if not self._address:
            yield
            return
        ended = threading.Event()

        def report() -> None:
            for _ in range(MAX_LOADING_MESSAGES):
                if ended.wait(LOADING_INTERVAL_S):
                    return
                self._send(_loading_message(LOADING_INTERVAL_S))

        thread = threading.Thread(target=report, name="loading", daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def report_stopping(self) -> None:
        """Report that the drain starts. No further messages follow: the drain has its own timeout."""
        if self._watchdog_timer.running:
            self._watchdog_timer.stop()
        self._send("STOPPING=1\nSTATUS=draining")

    def _report_alive(self) -> None:
        if self._is_healthy():
            self._send("WATCHDOG=1")

    def _send(self, text: str) -> None:
        """Send a message. Never raises or blocks: the daemon continues without a supervisor."""
        if not self._address:
            return
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC) as sock:
                sock.sendto(text.encode(), self._address)
        except OSError as error:
            reason = error.strerror or error
            _logger.warn("NOTIFY_SOCKET: could not send {text!r} to the supervisor: {why}", text=text, why=reason)


def _loading_message(every_s: float) -> str:
    """Return a message that extends the timeout to several intervals."""
    timeout_us = int(every_s * MESSAGES_PER_WATCHDOG * 1_000_000)
    return f"EXTEND_TIMEOUT_USEC={timeout_us}\nSTATUS=reading the log"


def _address(text: str) -> str:
    """Return the address of the socket. A leading @ stands for Linux' abstract namespace. Empty: there is no socket."""
    if text.startswith("@"):
        return "\0" + text[1:]
    return text


def _watchdog_s(environment: Mapping[str, str]) -> float | None:
    """Return the watchdog's timeout; ``None`` if this process has no watchdog."""
    # The variables may have been inherited from a process for which they were meant.
    if environment.get("WATCHDOG_PID") not in (None, "", str(os.getpid())):
        return None
    text = environment.get("WATCHDOG_USEC", "")
    is_number = text.isascii() and text.isdigit()
    if not is_number or int(text) == 0:
        return None
    return int(text) / 1_000_000
