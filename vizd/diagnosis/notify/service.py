"""The service that sends notifications about the incidents of the log, and about problems of the daemon itself."""

import socket
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from twisted.application.service import Service
from twisted.internet.defer import Deferred, DeferredList, ensureDeferred, succeed
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.diagnosis.notify.certificate_alarm import CertificateAlarm
from vizd.diagnosis.notify.dispatcher import Clocks, Dispatcher
from vizd.diagnosis.notify.failure_reporter import FailureReporter
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.receivers import Receiver
from vizd.diagnosis.notify.recorder import Offer
from vizd.diagnosis.notify.sources import CertificateSource, LogSource, ReportedFolds, StalenessSource, resume_alarm
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.diagnosis.notify.stores import Store
from vizd.diagnosis.notify.transport import ThreadTransport
from vizd.staleness import Staleness
from vizd.util.certificate_expiry import Expiry
from vizd.util.reactor_interfaces import IThreadedReactor

__all__ = ["Notifier"]

_logger = Logger("vizd.notify")

TICK_S = 0.5
"""The dispatchers look this often for what is due. Incidents that start between two ticks are one message."""
_MAX_TICK_AGE_S = 10
"""Notifications count as stopped if no tick of a dispatcher has succeeded for this time."""


class Notifier(Service):
    """Sends the notifications of one daemon.

    The dispatcher of the incidents needs the lease in Redis, if daemons share a log. Two others work without Redis.
    They report that the log of this daemon stores nothing, and that its certificate expires.

    :ivar counts: those of ``ThreadTransport``, for the metrics.
    """

    name = "notifier"

    def __init__(
        self,
        settings: Settings,
        receivers: Callable[[], Sequence[Receiver]],
        folds: ReportedFolds,
        *,
        staleness: Callable[[], Staleness | None],
        store: Store,
        stale_store: Store,
        expiries: Callable[[], Sequence[Expiry]],
        certificate_store: Store,
        offer: Offer,
        reactor: IThreadedReactor,
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
    ) -> None:
        """
        :param receivers: returns the present ones.
        :param stale_store: for the messages about the staleness. It must not depend on the log.
        :param offer: takes the record of each message.
        """
        self._read_receivers = receivers
        self._receivers = receivers()
        self._transport = ThreadTransport(self._receivers, reactor)
        alarm = StaleAlarm(socket.gethostname())
        self.counts = self._transport.counts
        self._clocks = Clocks(reactor, monotonic, wall_ms)
        create_dispatcher = partial(Dispatcher[Receiver], transport=self._transport, clocks=self._clocks, offer=offer)
        log_dispatcher = create_dispatcher(
            settings=settings,
            source=LogSource(folds, staleness, alarm),
            store=store,
            receivers=self._current_receivers,
            on_start=lambda _: _report_start(self._receivers),
            reporter=FailureReporter(settings, folds.deliveries, offer, wall_ms),
        )
        stale_dispatcher = create_dispatcher(
            settings=settings.without_incidents,
            source=StalenessSource(folds, staleness, alarm, wall_ms=wall_ms),
            store=stale_store,
            receivers=self._current_receivers,
            on_start=partial(resume_alarm, alarm),
        )
        certificate_alarm = CertificateAlarm(socket.gethostname())
        certificate_dispatcher = create_dispatcher(
            # The warning is always sent, because the critical message comes too late to prevent anything.
            settings=replace(settings.without_incidents, severity="warning", is_severity_fixed=True),
            source=CertificateSource(folds, staleness, certificate_alarm, expiries=expiries, wall_ms=wall_ms),
            store=certificate_store,
            # These receivers use one alert for all incidents. If this warning kept it open, an outage would not page.
            receivers=lambda: [receiver for receiver in self._current_receivers() if not receiver.fixed_alert],
            on_start=partial(resume_alarm, certificate_alarm),
        )
        self._outage_dispatchers = (log_dispatcher, stale_dispatcher)
        self._dispatchers = (*self._outage_dispatchers, certificate_dispatcher)
        # Each has its own loop, because a tick of the first waits for Redis.
        self._loops = [LoopingCall(_tick, dispatcher) for dispatcher in self._dispatchers]
        folds.incidents.listen(lambda incident, _: log_dispatcher.observe(incident))

    def _current_receivers(self) -> Sequence[Receiver]:
        """Return the present receivers. The transport learns of a change before any dispatcher does."""
        receivers = self._read_receivers()
        if receivers != self._receivers:
            self._receivers = receivers
            self._transport.set_receivers(receivers)
        return receivers

    def startService(self) -> None:
        """Start to send."""
        super().startService()
        for loop in self._loops:
            loop.clock = self._clocks.reactor
            # A tick logs its errors and raises none, so only ``stopService`` ends the loop.
            loop.start(TICK_S)

    def stopService(self) -> Deferred[Any]:
        """Store what has been sent. A receiver that does not answer delays this only for a moment."""
        # A drain stops this service before the others.
        if not self.running:
            return succeed(None)
        super().stopService()
        for loop in self._loops:
            if loop.running:
                loop.stop()
        return DeferredList([ensureDeferred(dispatcher.stop()) for dispatcher in self._dispatchers])

    def problem(self) -> str | None:
        """Return why nobody would be told about an incident, as a clause; ``None`` if somebody would."""
        now_s = self._clocks.monotonic()
        for dispatcher in self._outage_dispatchers:
            if dispatcher.ticked_s is None or now_s - dispatcher.ticked_s > _MAX_TICK_AGE_S:
                return "notifications are not being sent"
        if any(dispatcher.is_failing for dispatcher in self._outage_dispatchers):
            return "no receiver accepts notifications"
        return None


def _tick(dispatcher: Dispatcher[Receiver]) -> Deferred[None]:
    return ensureDeferred(dispatcher.tick())


def _report_start(receivers: Sequence[Receiver]) -> None:
    _logger.info("sending notifications to {receivers}", receivers=", ".join(map(str, receivers)))
