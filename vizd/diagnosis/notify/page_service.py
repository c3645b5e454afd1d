"""The service that gives Prometheus the daemon's decision to page. Each daemon has it, also one without receivers.

It runs a ``Dispatcher`` of its own, whose only receiver is a pager that never fails. The pages are stored in one record
with its schedule. Of the daemons of one Redis, the one with the lease writes that record and the others read it, so all
have the same series.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

import msgspec
from twisted.application.service import Service
from twisted.internet.defer import Deferred, ensureDeferred
from twisted.internet.task import LoopingCall

from vizd.diagnosis.notify.dispatcher import Clocks, Dispatcher
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.pages import Page, Pages
from vizd.diagnosis.notify.schedules import Schedules
from vizd.diagnosis.notify.sources import LogSource, ReportedFolds
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.diagnosis.notify.stores import Sender, Store, StoreUnavailable
from vizd.staleness import Staleness

__all__ = ["PageService"]

_TICK_S = 0.5
"""That of the notifier, so that both put the same incidents into one page."""


@dataclass
class _Prometheus:
    """The receiver, as a ``Subscriber`` of the schedule."""

    key: str = "prometheus"
    is_pager: bool = True
    identity: str | None = None
    fixed_alert: str | None = None
    takes_notes: bool = False
    has_fixed_action: bool = False
    severity: str | None = None

    def alert_key_v1(self, title: str) -> None:
        """Return nothing, because no record of the first format has this receiver."""


_PROMETHEUS = _Prometheus()


class _Record(msgspec.Struct):
    """What is stored. Two files that ``FileStore`` has joined lack both fields, so the open incidents page again."""

    schedules: msgspec.Raw = msgspec.field(default_factory=msgspec.Raw)
    pages: Pages = msgspec.field(default_factory=Pages)


def _decode(stored: bytes) -> _Record:
    """:raises ValueError: it can't be read."""
    try:
        return msgspec.json.decode(stored or b"{}", type=_Record)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)) from None


class _PageStore(Store):
    """Keeps the pages beside their schedule, in another store.

    :ivar is_read: ``pages`` has those of the record.
    """

    def __init__(self, store: Store, wall_ms: Callable[[], int]) -> None:
        self.pages = Pages()
        self.is_read = False
        self.is_shared = store.is_shared
        self._store = store
        self._wall_ms = wall_ms
        self._schedules: Schedules | None = None

    def begin_term(self, schedules: Schedules) -> None:
        """Take the schedules that the dispatcher has loaded."""
        self._schedules = schedules
        self.is_read = True
        # A daemon that has had no incident needs no file. But other daemons wait for the record in Redis.
        schedules.has_changed = self.is_shared or bool(schedules.open_ids or self.pages.by_alert)

    async def acquire(self, *, is_failing: bool) -> Sender:
        try:
            sender = await self._store.acquire(is_failing=is_failing)
            if sender.term is None:
                await self._read_from_sender()
        except StoreUnavailable:
            # The last pages stay. The daemon is stale without Redis, and reports that.
            return Sender(term=None, is_failing=False)
        return sender

    async def _read_from_sender(self) -> None:
        stored = await self._store.load()
        # The sender is about to write the first record.
        if not stored:
            return
        try:
            self.pages = _decode(stored).pages
        except ValueError:
            # The sender reports the damage, and replaces the record.
            return
        self.is_read = True

    async def load(self) -> bytes:
        record = _decode(await self._store.load())
        self.pages = record.pages
        return bytes(record.schedules)

    async def save(self, state: bytes) -> None:
        self.pages.expire(self._followed_alerts(), self._wall_ms())
        await self._store.save(msgspec.json.encode(_Record(msgspec.Raw(state), self.pages)))

    def _followed_alerts(self) -> set[str]:
        """Return the alerts that the schedule is going to close."""
        if self._schedules is None:
            return set()
        notices = self._schedules.of(_PROMETHEUS.key).snapshot().notices.values()
        return {alert for notice in notices for alert in notice.known_by(_PROMETHEUS.key).alerts}

    def mark_damaged(self) -> None:
        self._store.mark_damaged()

    async def release(self) -> None:
        await self._store.release()


class PageService(Service):
    """Keeps the pages about the incidents of the log. It is the ``Transport`` of its dispatcher."""

    name = "pages"

    def __init__(
        self,
        settings: Settings,
        folds: ReportedFolds,
        *,
        staleness: Callable[[], Staleness | None],
        store: Store,
        clocks: Clocks,
    ) -> None:
        self._cluster_name = settings.cluster_name
        self._clocks = clocks
        self._store = _PageStore(store, clocks.wall_ms)
        # This alarm never opens. Prometheus has a rule of its own for a log that stores nothing.
        self._source = LogSource(folds, staleness, StaleAlarm(""))
        self._dispatcher = Dispatcher[_Prometheus](
            # The cluster is a label, and Alertmanager sends the reminders.
            settings=replace(settings, cluster_name=None, repeat_s=0),
            source=self._source,
            store=self._store,
            receivers=lambda: [_PROMETHEUS],
            transport=self,
            clocks=clocks,
            on_start=self._store.begin_term,
        )
        self._loop = LoopingCall(lambda: ensureDeferred(self._dispatcher.tick()))
        self._loop.clock = clocks.reactor
        folds.incidents.listen(lambda incident, _: self._dispatcher.observe(incident))

    def startService(self) -> None:
        """Start to follow the incidents."""
        super().startService()
        self._loop.start(_TICK_S)

    def stopService(self) -> Deferred[Any]:
        """Store the pages, and let another daemon continue."""
        super().stopService()
        if self._loop.running:
            self._loop.stop()
        return ensureDeferred(self._dispatcher.stop())

    def current(self) -> dict[str, Page] | None:
        """Return the pages that have not ended, by the key of their alert; ``None`` until the record has been read."""
        return self._store.pages.current(self._clocks.wall_ms()) if self._store.is_read else None

    async def send(self, receiver: _Prometheus, message: Message) -> Attempt:
        """Open or close a page. A message that only adds to an alert changes nothing."""
        now_ms = self._clocks.wall_ms()
        if message.closes_alert:
            self._store.pages.close(message.alert, now_ms)
        elif not message.is_update:
            causes = (each.cause for each in self._source.incidents() if each.id == message.incident_id)
            page = Page.of(message, cluster_name=self._cluster_name, cause=next(causes, ""), now_ms=now_ms)
            self._store.pages.open(message.alert, page)
        return Attempt()

    def report_sent(self, receiver: _Prometheus) -> None:
        """Do nothing: the page is the report."""

    def report_dropped(self, receiver: _Prometheus, incident_ids: Sequence[str]) -> None:
        """Do nothing: the pages of these incidents expire."""
