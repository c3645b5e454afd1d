"""Sends each message in a thread of its own, and counts and logs the results.

Apprise blocks while it sends, and a thread can't be stopped. So a delivery that takes too long counts as failed, and
continues. If it succeeds after all, the retry of the same message sends no second copy.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal, get_args

from twisted.internet.defer import Deferred, DeferredLock
from twisted.internet.defer import TimeoutError as TimedOut
from twisted.logger import Logger

from vizd.diagnosis.notify.attempt import Attempt
from vizd.diagnosis.notify.audience import EVERYONE
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.pace import MAX_RETRY_S
from vizd.diagnosis.notify.receivers import Receiver
from vizd.eventlog.deliveries import Subject
from vizd.util.reactor_interfaces import IThreadedReactor
from vizd.util.thread import NoThread, in_thread

__all__ = ["ThreadTransport"]

_logger = Logger("vizd.notify")

SEND_TIMEOUT_S = 30
"""Apprise limits each step. This limit is for a receiver that sends its answer byte by byte."""
_LATE_SUCCESS_S = 2 * MAX_RETRY_S
"""A delivery that succeeds after its timeout counts for a retry within this time. Later, an equal message is new."""
_MAX_LOGGED_INCIDENTS = 20
"""A log line names at most so many incidents of one message."""

_Result = Literal["sent", "failed", "dropped"]


@dataclass(slots=True)
class _Delivery:
    """The work of one thread.

    :ivar attempt: ``None`` while the thread runs, and if it has raised an error.
    :ivar ended_s: by the clock of the reactor; ``None`` while the thread runs.
    """

    message: Message
    attempt: Attempt | None = None
    ended_s: float | None = None


class ThreadTransport:
    """The ``Transport`` that the dispatchers of a daemon share.

    :ivar counts: for the metrics, by the line of the receiver, its service, the result, and its name if it has one.
        ``failed`` counts attempts, ``sent`` those that left no recipient behind, and ``dropped`` incidents that were
        given up.
    """

    def __init__(self, receivers: Sequence[Receiver], reactor: IThreadedReactor) -> None:
        self.counts: dict[tuple[str, ...], float] = {}
        self._reactor = reactor
        self._overdue: dict[str, _Delivery] = {}
        """The last delivery to a receiver, by its key, if it has timed out. Its thread can't be stopped."""
        self._locks: dict[str, DeferredLock] = {}
        """By the key of each present receiver."""
        self.set_receivers(receivers)

    def set_receivers(self, receivers: Sequence[Receiver]) -> None:
        """Send only to these receivers from now on. A line keeps its counts while its service and name stay."""
        keys = [_count_key(receiver, result) for receiver in receivers for result in get_args(_Result)]
        counts: dict[tuple[str, ...], float] = {key: self.counts.get(key, 0) for key in keys}
        # The metrics keep this dictionary.
        self.counts.clear()
        self.counts.update(counts)
        self._locks = {receiver.key: self._locks.get(receiver.key) or DeferredLock() for receiver in receivers}
        self._overdue = {key: each for key, each in self._overdue.items() if key in self._locks or each.ended_s is None}

    def _count(self, receiver: Receiver, result: _Result, count: int = 1) -> None:
        key = _count_key(receiver, result)
        # The file may have changed since the message was started.
        if key in self.counts:
            self.counts[key] += count

    def report_sent(self, receiver: Receiver) -> None:
        """Count a success after which no recipient waits for another attempt."""
        self._count(receiver, "sent")

    def report_dropped(self, receiver: Receiver, incident_ids: Sequence[str]) -> None:
        """Count and log incidents that a receiver will never be told about."""
        count = len(incident_ids)
        self._count(receiver, "dropped", count)
        name = str(receiver)
        described = name + _about([Subject(incident_id, "", "end") for incident_id in incident_ids])
        # With ``about``, the rate of these lines is limited for each receiver separately.
        _logger.error("gave up sending {count} incidents to {receiver}", count=count, receiver=described, about=name)

    async def send(self, receiver: Receiver, message: Message) -> Attempt:
        """Send a message, and return what has happened."""
        # Several dispatchers can have a message for the receiver, and it sends one at a time.
        async with self._locks.get(receiver.key) or DeferredLock():
            if receiver.key not in self._locks:
                return Attempt("it has been removed")
            attempt = self._result_of_overdue(receiver, message) or await self._attempt_in_thread(receiver, message)
        name = str(receiver)
        about = _about(message.subjects)
        if attempt.has_arrived:
            _logger.info("sent to {receiver}: {title}", receiver=name, title=message.title + about)
        if attempt.error is not None:
            self._count(receiver, "failed")
            recipients = f"all recipients of {name}" if attempt.is_partly_sent or message.audience != EVERYONE else name
            reason = attempt.error + about
            _logger.warn("could not send to {receiver}: {reason}", receiver=recipients, reason=reason, about=name)
        return attempt

    def _result_of_overdue(self, receiver: Receiver, message: Message) -> Attempt | None:
        """Return the result for a message if an overdue delivery decides it; ``None`` if it has to be sent."""
        delivery = self._overdue.get(receiver.key)
        if delivery is None:
            return None
        # A receiver has at most one thread, even if that never ends.
        if delivery.ended_s is None:
            return Attempt("it has not finished its answer to an earlier message")
        del self._overdue[receiver.key]
        # Several slow steps can add up to more than the timeout. Each retry would then deliver another copy.
        is_retry = message == delivery.message and self._reactor.seconds() - delivery.ended_s <= _LATE_SUCCESS_S
        if is_retry and delivery.attempt is not None and delivery.attempt.has_arrived:
            return delivery.attempt
        return None

    async def _attempt_in_thread(self, receiver: Receiver, message: Message) -> Attempt:
        try:
            job = in_thread(self._reactor, lambda: receiver.attempt(message))
        except NoThread as error:
            return Attempt(str(error))
        delivery = _Delivery(message)

        def note_end(outcome: Any) -> Any:
            delivery.ended_s = self._reactor.seconds()
            if isinstance(outcome, Attempt):
                delivery.attempt = outcome
            return outcome

        # The timeout cancels only this Deferred, so that a late end is still noted.
        waiting: Deferred[Attempt] = Deferred()
        job.addBoth(note_end).addCallbacks(waiting.callback, waiting.errback)
        try:
            return await waiting.addTimeout(SEND_TIMEOUT_S, self._reactor)
        except TimedOut:
            self._overdue[receiver.key] = delivery
            return Attempt(f"it has not answered within {SEND_TIMEOUT_S} s")


def _about(subjects: Sequence[Subject]) -> str:
    """Return the end of a log line, such as `` (page, incident node-dead.node-2.7)``."""
    named = [
        f"{subject.kind}, " + (f"incident {subject.incident}" if subject.incident else "about the daemon")
        for subject in subjects[:_MAX_LOGGED_INCIDENTS]
    ]
    if len(subjects) > len(named):
        named.append(f"{len(subjects) - len(named)} more")
    return f" ({'; '.join(named)})"


def _count_key(receiver: Receiver, result: _Result) -> tuple[str, ...]:
    key = (receiver.place, receiver.service, result)
    # With ``honor_labels``, an empty label would remove one of the same name that the target has in Prometheus.
    return key if receiver.given_name is None else (*key, receiver.given_name)
