"""Runs one schedule: loads it from a store, hands its messages to the receivers, and stores what they have got.

The schedule has no clock and no I/O; the dispatcher adds both. At each tick it asks the store whether this daemon is
the sender, advances the schedule, and starts a delivery to each receiver for which a message is due. Deliveries run
independently, so a slow receiver delays no other.
"""

from collections import Counter
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from twisted.internet.defer import CancelledError, Deferred, DeferredList, DeferredLock, ensureDeferred
from twisted.internet.defer import TimeoutError as TimedOut
from twisted.internet.interfaces import IReactorTime
from twisted.logger import Logger

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.notify.failure_reporter import FailureReporter
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import HAND_OVER_FAILURES, Attempt
from vizd.diagnosis.notify.recorder import Offer, Recorder, Result
from vizd.diagnosis.notify.schedules import Schedules, Subscriber
from vizd.diagnosis.notify.stores import Store, StoreUnavailable
from vizd.eventlog.deliveries import Reported

__all__ = ["Clocks", "Dispatcher", "Source", "Transport"]

_logger = Logger("vizd.notify")

_SAVE_FIRST_S = 0.5
"""A message is recorded before it is sent, so that its alert is closed even after a crash. A slow store delays it by at
most this time."""
_STOP_S = 0.5
"""At the stop, answers are awaited for this time. A message without one is sent again after the restart."""
_HAND_OVER_S = 2
"""At the stop, the store gets this further time to save the state and to release the lease."""
_CATCH_UP_S = 10
"""A daemon that takes over has this time to read the incidents of the former sender from the log."""
_REPORTS_AFTER_S = 2
"""A daemon that takes over has this time to read what the former sender has said about failing receivers."""


class Source(Protocol):
    """The incidents that a dispatcher reports."""

    def incidents(self) -> Iterable[Incident]:
        """Return the newest version of each incident. Later ones come from ``poll``, or ``Dispatcher.observe``."""

    def poll(self) -> Incident | None:
        """Return a new version of an incident; or ``None``. It is called at each tick after the schedule is loaded."""

    def situation(self) -> Situation:
        """Return what else the schedule needs at each tick."""


class Transport[R: Subscriber](Protocol):
    """Takes the messages of a dispatcher to the receivers."""

    async def send(self, receiver: R, message: Message) -> Attempt:
        """Send a message. A failure is reported in the result."""

    def report_sent(self, receiver: R) -> None:
        """Process a success after which no recipient of a receiver waits for another attempt."""

    def report_dropped(self, receiver: R, incident_ids: Sequence[str]) -> None:
        """Process the incidents that a receiver will never be told about."""


class Clocks(NamedTuple):
    """The clocks of the daemon.

    :ivar reactor: runs the timeouts.
    :ivar monotonic: returns seconds, and does not jump.
    :ivar wall_ms: returns the time since the Unix epoch.
    """

    reactor: IReactorTime
    monotonic: Callable[[], float]
    wall_ms: Callable[[], int]


@dataclass(slots=True)
class _Term:
    """A time in which this daemon is the sender without a break.

    :ivar number: the store has given it.
    :ivar offset_s: the schedule's time is the monotonic clock plus this. So it does not jump with the wall clock.
    :ivar caught_up_at_s: when this daemon counts as having read the log; ``None`` after that.
    :ivar began_s: on the monotonic clock.
    :ivar failures: the number of failures since the last success in this term, by the key of a receiver.
    """

    number: int
    schedules: Schedules
    offset_s: float
    caught_up_at_s: float | None
    began_s: float
    failures: Counter[str] = field(default_factory=Counter)


class Dispatcher[R: Subscriber]:
    """Sends the messages about some incidents, if this daemon is the one that does.

    :ivar is_failing: none of the receivers works, here or at the daemon that sends.
    :ivar ticked_s: when ``tick`` has last succeeded, on the monotonic clock; ``None``: never.
    """

    def __init__(
        self,
        *,
        settings: Settings,
        source: Source,
        store: Store,
        receivers: Callable[[], Sequence[R]],
        transport: Transport[R],
        clocks: Clocks,
        on_start: Callable[[Schedules], object],
        offer: Offer = lambda _: True,
        reporter: FailureReporter | None = None,
    ) -> None:
        """
        :param receivers: returns the present ones.
        :param on_start: called with the loaded schedules when this daemon becomes the sender.
        :param offer: takes the record of each message; by default, none is kept.
        :param reporter: has further messages, which only the sender may send.
        """
        self.is_failing = False
        self.ticked_s: float | None = None
        self._settings = settings
        self._source = source
        self._store = store
        self._wanted_receivers = receivers
        self._receivers = list(receivers())
        """The same, except that one which is being sent a message stays as it was until it has answered."""
        self._transport = transport
        self._clocks = clocks
        self._on_start = on_start
        self._recorder = Recorder(offer, clocks.wall_ms)
        self._reporter = reporter
        self._reports: list[Deferred[None]] = []
        """The deliveries of the reporter's messages; at most one of each receiver has not ended."""
        self._term: _Term | None = None
        self._last_warning = ""
        """The text that ``_warn_once`` has logged last. A successful save clears it."""
        self._has_tick_failed = False
        self._is_stopped = False
        self._deliveries: dict[str, Deferred[None]] = {}
        """The newest delivery to each receiver, by its key."""
        self._save_lock = DeferredLock()

    def observe(self, incident: Incident) -> None:
        """Process a new version of an incident."""
        if self._term is not None:
            self._term.schedules.observe(incident)

    async def tick(self) -> None:
        """Start to send what is due. An error is logged, so that the next tick can try again."""
        try:
            self._poll()
            await self._acquire()
            self._follow_receivers()
            self._send_due()
            await self._offer_lease_if_failing()
        except StoreUnavailable as error:
            self._warn_once(f"no notifications about incidents are sent at the moment: {error}")
        except Exception:
            # One traceback for a series of failed ticks. The heartbeat stays away while it lasts.
            if not self._has_tick_failed:
                _logger.failure("notifications are not sent because of an unexpected error")
            self._has_tick_failed = True
            await _start(self._release())
        else:
            self._has_tick_failed = False
            self.ticked_s = self._clocks.monotonic()

    def _poll(self) -> None:
        # The source waits for ``on_start``, because the loaded schedule may have an incident that it must continue.
        version = None if self._term is None else self._source.poll()
        if version is not None:
            self.observe(version)

    def _follow_receivers(self) -> None:
        """Apply a change of the receivers."""
        previous = self._receivers
        self._receivers = self._next_receivers()
        if self._receivers == previous:
            return
        keys = {receiver.key for receiver in self._receivers}
        self._deliveries = {key: delivery for key, delivery in self._deliveries.items() if key in keys}
        if self._term is None:
            return
        self._term.schedules.set_receivers(self._receivers)
        abandoned = self._term.schedules.count_abandoned_alerts()
        for receiver in previous:
            if receiver.key not in keys:
                del self._term.failures[receiver.key]
                _report_abandoned(f"the former {receiver}", abandoned[receiver.key])

    def _next_receivers(self) -> list[R]:
        """Return the wanted receivers, as far as that changes none which has yet to answer.

        Only its answer shows what it knows, which it takes along to another severity or to an edited URL.
        """
        wanted = {receiver.key: receiver for receiver in self._wanted_receivers()}
        answering = [receiver for receiver in self._receivers if self._is_sending_to(receiver.key)]
        removed = [receiver for receiver in answering if receiver.key not in wanted]
        for receiver in answering:
            if receiver.key in wanted and wanted[receiver.key].severity != receiver.severity:
                wanted[receiver.key] = receiver
        present_keys = {receiver.key for receiver in self._receivers}
        awaited_identities = {receiver.identity for receiver in removed if receiver.identity}
        ready = [
            each for each in wanted.values() if each.key in present_keys or each.identity not in awaited_identities
        ]
        return ready + removed

    def _is_sending_to(self, receiver_key: str) -> bool:
        return receiver_key in self._deliveries and not self._deliveries[receiver_key].called

    def _send_due(self) -> None:
        term = self._term
        if term is None or self._is_stopped:
            return
        situation = self._source.situation()
        self._finish_catch_up(term, situation)
        term.schedules.advance(self._clocks.monotonic() + term.offset_s, situation)
        for receiver in self._receivers:
            self._serve(term, receiver)
        self._start_saving()
        # While the log stores nothing, it can't say what has been reported.
        if self._reporter is not None and not situation.caveat:
            self._report_failures(self._reporter, term, situation)

    def _serve(self, term: _Term, receiver: R) -> None:
        """Report the incidents that were given up for a receiver, and start to send what is due for it."""
        schedule = term.schedules.of(receiver.key)
        dropped_ids = schedule.dropped.pop(receiver.key, None)
        if dropped_ids:
            self._transport.report_dropped(receiver, dropped_ids)
        message = schedule.take(receiver.key)
        if message is not None:
            delivery = self._deliver(term, receiver, message)
            self._deliveries[receiver.key] = self._start_delivery(delivery, receiver, message)
        self._recorder.record_holds(receiver, schedule.find_holds(receiver.key))

    def _start_delivery(self, delivery: Coroutine[Any, Any, None], receiver: R, message: Message) -> Deferred[None]:
        """Start a delivery. If ``stop`` cancels it, the message still gets its item in the history."""

        async def deliver() -> None:
            try:
                await delivery
            except CancelledError:
                self._recorder.record_interruption(receiver, message)

        return _start(deliver())

    def _report_failures(self, reporter: FailureReporter, term: _Term, situation: Situation) -> None:
        """Start to send what is due about failing receivers."""
        now_s = self._clocks.monotonic()
        reporter.announce(self._receivers, now_s)
        self._reports = [report for report in self._reports if not report.called]
        if now_s - term.began_s < _REPORTS_AFTER_S:
            return
        for receiver in self._receivers:
            due = None if self._is_sending_to(receiver.key) else reporter.take(receiver, now_s, situation)
            if due is not None:
                message, reported = due
                delivery = self._deliver_report(reporter, receiver, message, reported)
                self._reports.append(self._start_delivery(delivery, receiver, message))

    async def _deliver_report(
        self, reporter: FailureReporter, receiver: R, message: Message, reported: Reported
    ) -> None:
        started_ms = self._clocks.wall_ms()
        attempt = await self._attempt(receiver, message)
        if attempt.error is None:
            self._transport.report_sent(receiver)
        result = Result(attempt, started_ms, reaches_nobody=not attempt.has_arrived)
        reporter.finish(receiver, message, reported, result, self._clocks.monotonic())

    async def _offer_lease_if_failing(self) -> None:
        """Let another daemon take over until the next tick, if a receiver keeps failing here."""
        term = self._term
        if term is None or max(term.failures.values(), default=0) < HAND_OVER_FAILURES:
            return
        # The other daemon would repeat a message whose result is not stored yet.
        is_sending = not all(each.called for each in (*self._deliveries.values(), *self._reports))
        is_stored = not term.schedules.has_changed and not self._save_lock.locked
        if is_stored and not is_sending:
            await self._release()

    async def _acquire(self) -> None:
        """Become or remain the sender if possible. Load the schedule if another daemon may have changed it."""
        is_failing = self._term is not None and self._term.schedules.is_failing
        sender = await self._store.acquire(is_failing=is_failing)
        self.is_failing = sender.is_failing
        if self._term is not None and self._term.number != sender.term:
            self._term = None
        if self._term is None and sender.term is not None:
            self._follow_receivers()
            schedules = await self._load()
            now_s = self._clocks.monotonic()
            self._term = _Term(
                number=sender.term,
                schedules=schedules,
                offset_s=schedules.now_s - now_s,
                caught_up_at_s=now_s + _CATCH_UP_S,
                began_s=now_s,
            )
            self.is_failing = schedules.is_failing
            self._on_start(schedules)
            _report_abandoned("a former pager", schedules.count_abandoned_alerts().total())

    async def _load(self) -> Schedules:
        def create(stored: bytes) -> Schedules:
            now_s = self._clocks.wall_ms() / 1_000
            return Schedules(self._settings, self._receivers, stored, self._source.incidents, now_s)

        try:
            return create(await self._store.load())
        except ValueError as error:
            self._store.mark_damaged()
            self._warn_once(f"the record of sent notifications can't be read, so some may be repeated: {error}")
            return create(b"")

    def _finish_catch_up(self, term: _Term, situation: Situation) -> None:
        """Once in each term, tell the schedule that this daemon has had time to read the log."""
        if term.caught_up_at_s is None:
            return
        if situation.caveat:
            # While the log stores nothing, this daemon may be unable to read it, too. So the wait starts again.
            term.caught_up_at_s = self._clocks.monotonic() + _CATCH_UP_S
        elif self._clocks.monotonic() >= term.caught_up_at_s:
            term.schedules.finish_catch_up(list(self._source.incidents()))
            term.caught_up_at_s = None

    async def _deliver(self, term: _Term, receiver: R, message: Message) -> None:
        # More saves wait only if the store hangs. Then a further one would only delay this message, and take memory.
        if len(self._save_lock.waiting) < len(self._receivers):
            await self._wait_for(_start(self._save()), _SAVE_FIRST_S)
        started_ms = self._clocks.wall_ms()
        attempt = await self._attempt(receiver, message)
        schedule = term.schedules.of(receiver.key)
        schedule.finish(receiver.key, attempt)
        if attempt.error is None and schedule.reaches_everybody(receiver.key):
            self._transport.report_sent(receiver)
        if attempt.has_arrived:
            del term.failures[receiver.key]
        elif self._store.is_shared:
            # While another recipient works, the fault is not on this host.
            if schedule.reaches_nobody(receiver.key):
                term.failures[receiver.key] += 1
            # A daemon that takes over has to keep the pause before the next attempt.
            schedule.has_changed = True
        self._start_saving()
        result = Result(attempt, started_ms, schedule.reaches_nobody(receiver.key))
        self._recorder.record_attempt(receiver, message, result)

    async def _attempt(self, receiver: R, message: Message) -> Attempt:
        try:
            return await self._transport.send(receiver, message)
        except CancelledError:
            raise
        except Exception:
            # The caller needs a result. Until it has one, the receiver gets no further message.
            _logger.failure("a notification has failed")
            return Attempt("an unexpected error")

    async def _wait_for(self, job: Deferred[Any], timeout_s: float) -> None:
        """Wait until a job is done or a time has passed. The job is not cancelled then."""
        waiting: Deferred[None] = Deferred()

        def end_waiting(_: object) -> None:
            if not waiting.called:
                waiting.callback(None)

        job.addCallback(end_waiting)
        with suppress(TimedOut):
            await waiting.addTimeout(timeout_s, self._clocks.reactor)

    def _start_saving(self) -> None:
        """Start a save, unless one is running. The caller does not wait for it."""
        if not self._is_stopped and not self._save_lock.locked:
            _start(self._save())

    async def _save(self) -> None:
        async with self._save_lock:
            if self._term is None or not self._term.schedules.has_changed:
                return
            schedules = self._term.schedules
            try:
                await self._store.save(schedules.encode())
                self._last_warning = ""
            except (OSError, StoreUnavailable) as error:
                # ``encode`` has cleared the flag. Set it again, so that the next save is not skipped.
                schedules.has_changed = True
                self._warn_once(f"the sent notifications can't be recorded, so some may be repeated: {error}")

    def _warn_once(self, text: str) -> None:
        """Log a warning, unless it repeats the last one."""
        if text != self._last_warning:
            self._last_warning = text
            _logger.warn("{text}", text=text)

    async def stop(self) -> None:
        """Store what has been sent, and let another daemon send. Answers are awaited only for ``_STOP_S``."""
        self._is_stopped = True
        deliveries = [*self._deliveries.values(), *self._reports]
        await self._wait_for(DeferredList(deliveries), _STOP_S)
        await self._wait_for(_start(self._hand_over()), _HAND_OVER_S)
        for unanswered in deliveries:
            unanswered.cancel()

    async def _hand_over(self) -> None:
        await self._save()
        await self._release()

    async def _release(self) -> None:
        # If this fails, the lease expires by itself.
        with suppress(StoreUnavailable):
            await self._store.release()


def _report_abandoned(name: str, alert_count: int) -> None:
    if alert_count:
        _logger.warn(
            "{receiver} is no longer in --notify-file, so the daemon can't close its open alerts ({count}); resolve"
            " them yourself",
            receiver=name,
            count=alert_count,
            about=name,
        )


def _start(job: Coroutine[Any, Any, None]) -> Deferred[None]:
    """Start a job. Its errors are logged, so the result never fails."""
    return ensureDeferred(job).addErrback(lambda failure: _logger.failure("a notification has failed", failure))
