"""The service that sends notifications about the incidents of the log, and about a log that stores nothing."""

import socket
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from twisted.application.service import Service
from twisted.internet.defer import Deferred, DeferredList, ensureDeferred
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd.folds import Folds
from vizd.notify.dispatcher import Clocks, Dispatcher
from vizd.notify.inputs import Settings
from vizd.notify.receivers import Receiver
from vizd.notify.sources import LogSource, StalenessSource
from vizd.notify.stale_alarm import StaleAlarm
from vizd.notify.stores import Store
from vizd.notify.transport import ThreadTransport
from vizd.staleness import Staleness

__all__ = ["Notifier"]

_logger = Logger("vizd.notify")

TICK_S = 0.5
"""The dispatchers look this often for what is due. Incidents that start between two ticks are one message."""
_MAX_TICK_AGE_S = 10
"""Notifications count as stopped if the store has not been reached for this time."""


class Notifier(Service):
    """Sends the notifications of one daemon.

    It has two dispatchers. That of the incidents needs the lease in Redis, if daemons share a log. The other reports
    that this daemon is stale, which means that its log stores nothing. So it works without Redis.

    :ivar counts: those of ``ThreadTransport``, for the metrics.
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
        transport = ThreadTransport(receivers, reactor)
        alarm = StaleAlarm(socket.gethostname())
        self._stale_source = StalenessSource(folds, staleness, alarm, severity=settings.severity, wall_ms=wall_ms)
        self.counts = transport.counts
        self._clocks = Clocks(reactor, monotonic, wall_ms)
        self._incident_dispatcher = Dispatcher(
            settings=settings,
            source=LogSource(folds, staleness, alarm),
            store=store,
            transport=transport,
            clocks=self._clocks,
            on_start=lambda _: _report_start(receivers),
        )
        self._stale_dispatcher = Dispatcher(
            # These messages have no link, because the page has no such incident.
            settings=replace(settings, public_url=None),
            source=self._stale_source,
            store=stale_store,
            transport=transport,
            clocks=self._clocks,
            on_start=self._stale_source.resume,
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
            loop.clock = self._clocks.reactor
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
        if ticked_s is None or self._clocks.monotonic() - ticked_s > _MAX_TICK_AGE_S:
            return "notifications are not being sent"
        if self._incident_dispatcher.is_failing or self._stale_dispatcher.is_failing:
            return "no receiver accepts notifications"
        return None

    async def _tick_staleness(self) -> None:
        # The alarm waits until the first tick has loaded the schedule, which may have one to resume.
        if self._stale_dispatcher.is_sender:
            version = self._stale_source.poll()
            if version is not None:
                self._stale_dispatcher.observe(version)
        await self._stale_dispatcher.tick()


def _report_start(receivers: Sequence[Receiver]) -> None:
    _logger.info("sending notifications to {receivers}", receivers=", ".join(map(str, receivers)))
