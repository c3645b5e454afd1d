"""Sends each message in a thread of its own, and counts and logs the results."""

from collections.abc import Sequence
from threading import Thread
from typing import Any, Literal, get_args

from twisted.internet.defer import DeferredLock
from twisted.internet.defer import TimeoutError as TimedOut
from twisted.logger import Logger

from vizd.diagnosis.notify.attempt import Attempt
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.receivers import Receiver
from vizd.util.thread import NoThread, in_thread

__all__ = ["ThreadTransport"]

_logger = Logger("vizd.notify")

SEND_TIMEOUT_S = 30
"""Apprise limits each step. This limit is for a receiver that sends its answer byte by byte."""

_Result = Literal["sent", "failed", "dropped"]


class ThreadTransport:
    """The ``Transport`` that the dispatchers of a daemon share.

    :ivar counts: for the metrics, by the line of the receiver, its service, and the result. ``sent`` and ``failed``
        count attempts, and ``dropped`` counts incidents that were given up.
    """

    def __init__(self, receivers: Sequence[Receiver], reactor: Any) -> None:
        self.counts: dict[tuple[str, ...], float] = {}
        for receiver in receivers:
            for result in get_args(_Result):
                self.counts[_count_key(receiver, result)] = 0
        self._reactor = reactor
        self._threads: dict[Receiver, Thread] = {}
        """The thread of each message that is being sent, or that has timed out and may still be running."""
        self._locks = {receiver: DeferredLock() for receiver in receivers}

    def report_dropped(self, receiver: Receiver, count: int) -> None:
        """Count and log incidents that a receiver will never be told about."""
        self.counts[_count_key(receiver, "dropped")] += count
        name = str(receiver)
        # With ``about``, the rate of these lines is limited for each receiver separately.
        _logger.error("gave up sending {count} incidents to {receiver}", count=count, receiver=name, about=name)

    async def send(self, receiver: Receiver, message: Message) -> Attempt:
        """Send a message, and return what has happened."""
        # Several dispatchers can have a message for the receiver, and it sends one at a time.
        async with self._locks[receiver]:
            attempt = await self._attempt_in_thread(receiver, message)
        name = str(receiver)
        if attempt.has_arrived:
            self.counts[_count_key(receiver, "sent")] += 1
            _logger.info("sent to {receiver}: {title}", receiver=name, title=message.title)
        if attempt.error is not None:
            self.counts[_count_key(receiver, "failed")] += 1
            recipients = f"all recipients of {name}" if attempt.is_partly_sent else name
            _logger.warn(
                "could not send to {receiver}: {reason}", receiver=recipients, reason=attempt.error, about=name
            )
        return attempt

    async def _attempt_in_thread(self, receiver: Receiver, message: Message) -> Attempt:
        # A receiver has at most one thread, even if that never ends.
        if receiver in self._threads and self._threads[receiver].is_alive():
            return Attempt("it has not finished its answer to an earlier message")
        try:
            job = in_thread(self._reactor, lambda: receiver.attempt(message))
        except NoThread as error:
            return Attempt(str(error))
        self._threads[receiver] = job.thread
        try:
            attempt = await job.result.addTimeout(SEND_TIMEOUT_S, self._reactor)
        except TimedOut:
            return Attempt(f"it has not answered within {SEND_TIMEOUT_S} s")
        del self._threads[receiver]
        return attempt


def _count_key(receiver: Receiver, result: _Result) -> tuple[str, str, str]:
    return receiver.place, receiver.service, result
