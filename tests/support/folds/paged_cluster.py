"""A served cluster whose notifier sends to scripted receivers, and stores its records in the log."""

from dataclasses import dataclass

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock, deferLater

from tests.support.folds.served_cluster import ServedCluster
from tests.support.notifications import FakeReceiver
from vizd.diagnosis.notify.audience import EVERYONE
from vizd.diagnosis.notify.dispatcher import Clocks, Dispatcher
from vizd.diagnosis.notify.failure_reporter import FailureReporter
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.sources import LogSource
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.diagnosis.notify.stores import InProcessStore
from vizd.eventlog.deliveries import NotifierRecord


@dataclass(frozen=True)
class Named(FakeReceiver):
    def __str__(self) -> str:
        return self.key


PAGER = Named("pager", is_pager=True)
SECOND_PAGER = Named("second pager", is_pager=True)
CHAT = Named("chat")
MAIL = Named("mail")
REFUSED = "it answered with HTTP status 401"
UNAVAILABLE = "it answered with HTTP status 503"
ONE_REFUSED = "the second recipient is refused"
SILENT = "it has not answered within 30 s"


class PagedCluster(ServedCluster):
    """
    :ivar errors: why the requests to a receiver fail.
    :ivar requests: all of them, and ``arrived`` those that have succeeded.
    """

    def __init__(self, *receivers: Named, settings: Settings | None = None) -> None:
        super().__init__(shards=3)
        self.receivers = list(receivers)
        self.errors: dict[Named, str] = {}
        self.requests: list[tuple[Named, Message]] = []
        self.arrived: list[tuple[Named, Message]] = []
        self._records: list[NotifierRecord] = []
        self._clock = Clock()
        self._store = InProcessStore()
        self._notify_settings = settings or Settings()
        self._start_dispatcher()
        self.run(5)

    def _start_dispatcher(self) -> None:
        settings = self._notify_settings
        dispatcher = self._dispatcher = Dispatcher(
            settings=settings,
            source=LogSource(self.folds, staleness=lambda: None, alarm=StaleAlarm("host")),
            store=self._store,
            receivers=lambda: self.receivers,
            transport=_Transport(self, self._clock),
            clocks=Clocks(self._clock, monotonic=lambda: self.now_ms / 1_000, wall_ms=lambda: self.now_ms),
            on_start=lambda _: None,
            offer=self._offer,
            reporter=FailureReporter(settings, self.folds.deliveries, self._offer, lambda: self.now_ms),
        )
        self.incidents.listen(lambda incident, _: dispatcher.observe(incident))

    def _offer(self, record: NotifierRecord) -> bool:
        self._records.append(record)
        return True

    def run(self, seconds: int, step_s: int = 1) -> None:
        for _ in range(seconds // step_s):
            self.wait(step_s)
            self._clock.advance(step_s)
            ensureDeferred(self._dispatcher.tick())
            assert self._dispatcher.ticked_s == self.now_ms / 1_000, "a tick of the dispatcher has failed"
            records, self._records = self._records, []
            if records:
                self.request(*records)

    def restart(self) -> None:
        """Continue with a daemon that has restored a keyframe."""
        talking = self.talking()
        self.restart_daemon(has_log=True)
        self.reconnect(*talking)
        self._start_dispatcher()

    def lose(self, node: int) -> None:
        self.kill(node)
        self.replace_leader(node, 1)

    def revive(self, node: int) -> None:
        self.start(node)
        self.open_shards(node)
        self.report("Alive", [node], by=[1])

    def warnings(self) -> list[str]:
        return self.folds.deliveries.failures.warnings(self.now_ms)

    def is_heartbeat_withheld(self) -> bool:
        return self.folds.deliveries.failures.has_no_pager_rung(self.now_ms, self.incidents.open_id_of)

    def reports(self, receiver: Named) -> list[Message]:
        """Return the messages about other receivers that one has got."""
        return [message for each, message in self.arrived if each == receiver and message.incident_id is None]


class _Transport:
    def __init__(self, cluster: PagedCluster, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock

    async def send(self, receiver: Named, message: Message) -> Attempt:
        self._cluster.requests.append((receiver, message))
        error = self._cluster.errors.get(receiver)
        if error == ONE_REFUSED:
            accepted = frozenset({"first recipient"}) if message.audience == EVERYONE else frozenset()
            return Attempt(
                error if message.audience.is_rest else None, is_partly_sent=bool(accepted), accepted=accepted
            )
        if error is None:
            self._cluster.arrived.append((receiver, message))
        elif error == SILENT:
            await deferLater(self._clock, 30)
        return Attempt(error)

    def report_sent(self, receiver: Named) -> None:
        pass

    def report_dropped(self, receiver: Named, incident_ids: list[str]) -> None:
        pass
