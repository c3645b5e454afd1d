"""Puts what has become of each message into the log. It waits for nothing, so it can't delay a page."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec

from vizd.diagnosis.notify.message import Hold, Message
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.state import Addressee
from vizd.eventlog.deliveries import Delivery, NotifierRecord, Reported
from vizd.messages.notifications import FAILED, HELD, SENT

__all__ = ["Offer", "Recorder", "Result"]

type Offer = Callable[[NotifierRecord], bool]
"""Queues a record for the next window of the log. It returns false if too many wait already."""

_INTERRUPTED = "the daemon stopped before it got an answer, so the message may have arrived"


class Result(NamedTuple):
    """What has become of one request.

    :ivar reaches_nobody: the last request to each recipient of the receiver has failed.
    """

    attempt: Attempt
    started_ms: int
    reaches_nobody: bool


class Recorder:
    """Makes the records of one sender of messages."""

    def __init__(self, offer: Offer, wall_ms: Callable[[], int]) -> None:
        self._offer = offer
        self._wall_ms = wall_ms
        self._has_lost = False
        self._held: dict[str, set[tuple[str | None, str, str]]] = {}
        """What waits for each receiver, by its key: the incident, the kind and the reason."""

    def record_attempt(
        self, receiver: Addressee, message: Message, result: Result, reported: Reported | None = None
    ) -> None:
        """Record a request that has just ended.

        :param reported: the failing receiver that the message is about.
        """
        now_ms = self._wall_ms()
        attempt = result.attempt
        failing_ms = None
        if result.reaches_nobody and not attempt.has_arrived:
            failing_ms = (result.started_ms, now_ms + round(1_000 * attempt.pause_s))
        reason = attempt.error
        if reason is not None and failing_ms is None:
            reason = f"not all recipients have got it: {reason}"
        delivery = Delivery(
            at_ms=now_ms,
            key=receiver.key,
            receiver=str(receiver),
            subjects=message.subjects,
            result=SENT if attempt.has_arrived else FAILED,
            reason=reason or message.remark,
            failing_ms=failing_ms,
            reported=reported,
            is_copy=message.is_copy,
        )
        self._store(delivery)

    def record_interruption(self, receiver: Addressee, message: Message) -> None:
        """Record a request whose answer the daemon does not wait for. That does not count against the receiver."""
        delivery = Delivery(
            at_ms=self._wall_ms(),
            key=receiver.key,
            receiver=str(receiver),
            subjects=message.subjects,
            result=FAILED,
            reason=_INTERRUPTED,
            is_copy=message.is_copy,
        )
        self._store(delivery)

    def record_holds(self, receiver: Addressee, holds: Sequence[Hold]) -> None:
        """Take all messages that wait for a receiver now, and record those that did not at the last call."""
        earlier = self._held.pop(receiver.key, set())
        by_identity = {(hold.subject.incident, hold.subject.kind, hold.reason): hold for hold in holds}
        if by_identity:
            self._held[receiver.key] = set(by_identity)
        for identity, hold in by_identity.items():
            if identity not in earlier:
                self._store(Delivery(self._wall_ms(), receiver.key, str(receiver), (hold.subject,), HELD, hold.reason))

    def _store(self, delivery: Delivery) -> None:
        self._has_lost = not self._offer(msgspec.structs.replace(delivery, follows_loss=self._has_lost))
