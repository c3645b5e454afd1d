"""The service that sends notifications about the incidents of the log, and about a log that stores nothing.

It tells its dispatchers what the folds know, sends their messages, and counts and logs the results.
"""

import socket
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from threading import Thread
from typing import Any, Literal, get_args

from twisted.application.service import Service
from twisted.internet.defer import Deferred, DeferredList, DeferredLock, ensureDeferred
from twisted.internet.defer import TimeoutError as TimedOut
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.folds import Folds
from vizd.notify.attempt import Attempt
from vizd.notify.dispatcher import Dispatcher
from vizd.notify.inputs import Settings, Situation
from vizd.notify.message import Message
from vizd.notify.receivers import Receiver
from vizd.notify.schedule import Schedule
from vizd.notify.stake import level_of
from vizd.notify.stale_alarm import StaleAlarm
from vizd.notify.stores import Store
from vizd.notify.thread import NoThread, in_thread
from vizd.staleness import Staleness

__all__ = ["Notifier"]

_logger = Logger("vizd.notify")

TICK_S = 0.5
"""The dispatchers look this often for what is due. Incidents that start between two ticks are one message."""
SEND_TIMEOUT_S = 30
"""Apprise limits each step. This limit is for a receiver that sends its answer byte by byte."""
_MAX_TICK_AGE_S = 10
"""Notifications count as stopped if the store has not been reached for this time."""

_Result = Literal["sent", "failed", "dropped"]


class Notifier(Service):
    """Sends the notifications of one daemon. Each message is sent in a thread of its own.

    It has two dispatchers. That of the incidents needs the lease in Redis, if daemons share a log. The other reports
    that this daemon is stale, which means that its log stores nothing. So it works without Redis.

    :ivar counts: for the metrics, by the line of the receiver, its service, and the result. ``sent`` and ``failed``
        count attempts, and ``dropped`` counts incidents that were given up.
    """

    name = "notifier"

    def __init__(
        self,
        settings: Settings,
        receivers: Sequence[Receiver],
        folds: Folds,
        *,
        staleness: Callable[[], Staleness | None],
        store: Store,
        stale_store: Store,
        reactor: Any,
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
    ) -> None:
        """:param stale_store: for the messages about the staleness. It must not depend on the log."""
        self.counts: dict[tuple[str, ...], float] = {}
        for receiver in receivers:
            for result in get_args(_Result):
                self.counts[_count_key(receiver, result)] = 0
        self._receivers = receivers
        self._severity = settings.severity
        self._folds = folds
        self._staleness = staleness
        self._reactor = reactor
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self._threads: dict[Receiver, Thread] = {}
        """The thread of each message that is being sent, or that has timed out and may still be running."""
        self._locks = {receiver: DeferredLock() for receiver in receivers}
        self._stale_alarm = StaleAlarm(socket.gethostname())
        create_dispatcher = partial(
            Dispatcher[Receiver],
            receivers=receivers,
            send=self._send,
            on_drop=self._report_dropped,
            reactor=reactor,
            monotonic=monotonic,
            wall_ms=wall_ms,
        )
        self._incident_dispatcher = create_dispatcher(
            settings=settings,
            store=store,
            incidents=lambda: folds.incidents.changed_since(0),
            situation=self._situation_of_incidents,
            on_start=lambda _: self._report_start(),
        )
        self._stale_dispatcher = create_dispatcher(
            # These messages have no link, because the page has no such incident.
            settings=replace(settings, public_url=None),
            store=stale_store,
            incidents=lambda: self._stale_alarm.incidents,
            situation=self._situation_of_staleness,
            on_start=self._resume_stale_alarm,
        )
        # Two loops, because a tick of the first waits for Redis.
        self._loops = [
            LoopingCall(lambda: ensureDeferred(self._incident_dispatcher.tick())),
            LoopingCall(lambda: ensureDeferred(self._tick_staleness())),
        ]
        folds.incidents.listen(lambda incident, _: self._incident_dispatcher.observe(incident))

    def startService(self) -> None:
        """Start to send."""
        super().startService()
        for loop in self._loops:
            loop.clock = self._reactor
            loop.start(TICK_S).addErrback(lambda failure: _logger.failure("notifications have stopped", failure))

    def stopService(self) -> Deferred[Any]:
        """Store what has been sent. A receiver that does not answer delays this only for a moment."""
        super().stopService()
        for loop in self._loops:
            if loop.running:
                loop.stop()
        dispatchers = (self._incident_dispatcher, self._stale_dispatcher)
        return DeferredList([ensureDeferred(dispatcher.stop()) for dispatcher in dispatchers])

    def problem(self) -> str | None:
        """Return why nobody would be told about an incident, as a clause; ``None`` if somebody would."""
        ticked_s = self._incident_dispatcher.ticked_s
        if ticked_s is None or self._monotonic() - ticked_s > _MAX_TICK_AGE_S:
            return "notifications are not being sent"
        if self._incident_dispatcher.is_failing or self._stale_dispatcher.is_failing:
            return "no receiver accepts notifications"
        return None

    # What the dispatchers need to know.

    def _situation_of_incidents(self) -> Situation:
        staleness = self._staleness()
        silences = self._folds.silences.current
        caveat = ""
        if staleness is not None:
            # The time of the log stands still, and a silence must end nevertheless.
            silences = self._folds.silences.holding_at(self._folds.cluster.time.now_ms + staleness.duration_ms)
            caveat = f"{staleness.sentence} What follows may be out of date."
        return Situation(
            count_unseen=self._folds.cluster.statuses.count_unknown,
            is_silenced=any(not silence.nodes for silence in silences),
            silenced_nodes=frozenset(node for silence in silences for node in silence.nodes),
            caveat=caveat,
            open_elsewhere=len(self._stale_alarm.incidents),
        )

    def _situation_of_staleness(self) -> Situation:
        incidents = self._folds.incidents
        summary = incidents.newest_summary()
        # That the daemon stores again says nothing about the cluster. Its nodes may not even be connected.
        shard_count = summary.shards["total"]
        is_all_well = summary.severity is None and shard_count > 0 and summary.shards["with_writes"] == shard_count
        least_level = level_of(self._severity)
        notified = [incident for incident in incidents.newest_open() if level_of(incident.severity) >= least_level]
        return Situation(
            is_silenced=self._situation_of_incidents().is_silenced,
            is_in_doubt=not is_all_well,
            open_elsewhere=len(notified),
        )

    def _resume_stale_alarm(self, schedule: Schedule) -> None:
        """Continue an alarm that was open when the last daemon stopped, so that its end is sent."""
        # A daemon that was never stale needs no file.
        schedule.has_changed = False
        for incident_id in schedule.open_ids:
            self._stale_alarm.resume(incident_id)

    async def _tick_staleness(self) -> None:
        # The alarm waits until the first tick has loaded the schedule, which may have one to resume.
        if self._stale_dispatcher.is_sender:
            version = self._stale_alarm.check(self._staleness(), self._wall_ms())
            if version is not None:
                self._stale_dispatcher.observe(version)
        await self._stale_dispatcher.tick()

    # Sending.

    def _report_start(self) -> None:
        _logger.info("sending notifications to {receivers}", receivers=", ".join(map(str, self._receivers)))

    def _report_dropped(self, receiver: Receiver, count: int) -> None:
        self.counts[_count_key(receiver, "dropped")] += count
        name = str(receiver)
        # With ``about``, the rate of these lines is limited for each receiver separately.
        _logger.error("gave up sending {count} incidents to {receiver}", count=count, receiver=name, about=name)

    async def _send(self, receiver: Receiver, message: Message) -> Attempt:
        # Both dispatchers can have a message for the receiver, and it sends one at a time.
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
    return str(receiver.line), receiver.service, result
