"""The service that sends the notifications that are due. Each message is sent in a thread of its own."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from threading import Thread
from typing import Any

from twisted.application.service import Service
from twisted.internet.defer import Deferred, DeferredList, ensureDeferred
from twisted.internet.defer import TimeoutError as TimedOut
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.config.options import Config
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident
from vizd.notify.notice import Message, compose
from vizd.notify.receivers import Receiver
from vizd.notify.schedule import GIVE_UP_S, Schedule
from vizd.notify.stores import Store, in_thread

__all__ = ["Notifier"]

_logger = Logger("vizd.notify")

TICK_S = 0.5
"""Incidents that begin within this time are one message."""
SEND_TIMEOUT_S = 30
"""Apprise waits 4 s for each step. This limit is for a receiver that sends its answer byte by byte."""
_STOP_S = 0.5
"""At the stop, answers are awaited for this time. A message without one is sent again after the restart."""
_SAVE_S = 2
"""The time for storing the state at the stop."""
_CATCH_UP_S = 10
"""A daemon that takes over has this time to read the incidents of the former sender from the log."""


class Notifier(Service):
    """Sends the notifications of one daemon.

    :ivar counts: the messages by the line of the receiver, its service, and ``sent``, ``failed`` or ``dropped``.
    """

    name = "notifier"

    def __init__(
        self,
        config: Config,
        receivers: Sequence[Receiver],
        incidents: Incidents,
        store: Store,
        reactor: Any,
        monotonic: Callable[[], float],
    ) -> None:
        self.counts: dict[tuple[str, ...], float] = {
            (str(each.line), each.service, result): 0 for each in receivers for result in ("sent", "failed", "dropped")
        }
        self._config = config
        self._receivers = receivers
        self._incidents = incidents
        self._store = store
        self._reactor = reactor
        self._monotonic = monotonic
        self._schedule: Schedule | None = None
        """``None`` while another daemon sends."""
        self._term = 0
        self._caught_up_s: float | None = None
        self._trouble = ""
        self._threads: dict[Receiver, Thread] = {}
        self._sending: set[Deferred[None]] = set()
        self._saving: Deferred[None] | None = None
        self._loop = LoopingCall(lambda: ensureDeferred(self._tick()))
        self._loop.clock = reactor
        incidents.listen(self._observe)

    def startService(self) -> None:
        """Begin to send."""
        super().startService()
        self._loop.start(TICK_S).addErrback(lambda failure: _logger.failure("notifications have stopped", failure))

    def stopService(self) -> Deferred[None]:
        """Store what has been sent. A receiver that does not answer is not awaited."""
        super().stopService()
        if self._loop.running:
            self._loop.stop()
        return ensureDeferred(self._stop())

    async def _stop(self) -> None:
        await DeferredList(self._sending, consumeErrors=True).addTimeout(_STOP_S, self._reactor)
        with suppress(Exception):  # A failure to save is logged, and the lease expires by itself.
            await ensureDeferred(self._hand_over()).addTimeout(_SAVE_S, self._reactor)

    async def _hand_over(self) -> None:
        if self._saving is not None:
            await self._saving
        await self._save()
        await self._store.release()

    def _observe(self, incident: Incident, _: str) -> None:
        if self._schedule is not None:
            self._schedule.observe(incident)

    async def _tick(self) -> None:
        try:
            term = await self._store.acquire()
            if term != self._term:
                self._schedule = None
                self._schedule, self._term = await self._load() if term else None, term
        except Exception as why:  # The errors of Redis. Only a daemon that uses it imports their class.
            self._report_trouble(f"no notifications are sent at the moment: {why}")
            return
        schedule, now_s = self._schedule, self._monotonic()
        if schedule is None or not self.running:
            return
        if self._caught_up_s is not None and now_s >= self._caught_up_s:
            schedule.end_unknown({each.id for each in self._incidents.changed_since(0)})
            self._caught_up_s = None
        for receiver in self._receivers:
            if due := schedule.take(receiver.key, now_s):
                message = compose(*due, self._config.cluster_name, self._config.public_url)
                sending = ensureDeferred(self._deliver(schedule, receiver, message))
                self._sending.add(sending)
        self._sending = {each for each in self._sending if not each.called}
        self._start_saving()

    def _start_saving(self) -> None:
        """Save without waiting for it, so that a slow disk delays no message."""
        if self.running and (self._saving is None or self._saving.called):
            self._saving = ensureDeferred(self._save())

    async def _load(self) -> Schedule:
        severity, keys = self._config.notify_severity, [each.key for each in self._receivers]
        _logger.info("sending notifications to {receivers}", receivers=", ".join(map(str, self._receivers)))
        self._caught_up_s = self._monotonic() + _CATCH_UP_S
        try:
            return Schedule(severity, keys, await self._store.load(), self._incidents.changed_since(0))
        except (OSError, ValueError) as why:
            self._report_trouble(f"the record of sent notifications can't be read, so some may be repeated: {why}")
            return Schedule(severity, keys, b"", self._incidents.changed_since(0))

    async def _save(self) -> None:
        schedule = self._schedule
        if schedule is not None and schedule.has_changed:
            try:
                await self._store.save(schedule.encode())
                self._trouble = ""
            except Exception as why:
                schedule.has_changed = True
                self._report_trouble(f"the sent notifications can't be recorded, so some may be repeated: {why}")

    def _report_trouble(self, text: str) -> None:
        if text != self._trouble:
            self._trouble = text
            _logger.warn("{text}", text=text)

    async def _deliver(self, schedule: Schedule, receiver: Receiver, message: Message) -> None:
        reason = await self._send(receiver, message)
        dropped = schedule.finish(receiver.key, self._monotonic(), is_sent=reason is None)
        self._start_saving()
        labels, name = (str(receiver.line), receiver.service), str(receiver)
        self.counts[*labels, "sent" if reason is None else "failed"] += 1
        if reason is None:
            _logger.info("sent to {receiver}: {title}", receiver=name, title=message.title)
        else:
            _logger.warn("could not send to {receiver}: {reason}", receiver=name, reason=reason, about=name)
        if dropped:
            self.counts[*labels, "dropped"] += 1
            _logger.error(
                "gave up sending {count} incidents to {receiver} after {minutes} minutes",
                count=dropped, receiver=name, minutes=GIVE_UP_S // 60, about=name,
            )  # fmt: skip

    async def _send(self, receiver: Receiver, message: Message) -> str | None:
        """Return why a message could not be sent. A receiver has at most one thread."""
        if receiver in self._threads and self._threads[receiver].is_alive():
            return "it has not finished its answer to an earlier message"
        self._threads[receiver], sent = in_thread(self._reactor, lambda: receiver.send(message))
        try:
            reason = await sent.addTimeout(SEND_TIMEOUT_S, self._reactor)
        except TimedOut:
            return f"it has not answered within {SEND_TIMEOUT_S} s"
        del self._threads[receiver]
        return reason
