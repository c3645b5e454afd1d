"""Plays a story in simulated time, with the daemon's own ingest, folds and dispatcher, and its default settings."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from random import Random

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock

from tests.support.notifications import FakeReceiver
from tests.support.sim.daemon import Keyframe, Simulation
from tests.support.stories.duties import find_duties
from tests.support.stories.faults import Faults
from tests.support.stories.open_alerts import close_due_s, find_open_alerts
from tests.support.stories.operators import Operators
from tests.support.stories.outcome import Arrival, Confirmation, Outcome, Stop
from tests.support.stories.receivers import CHAT, PAGER, UNRELIABLE, Receivers
from tests.support.stories.story import REMINDER_S, DaemonFault, Kind, Span, Story
from vizd.diagnosis.notify.dispatcher import Clocks, Dispatcher
from vizd.diagnosis.notify.failure_reporter import FailureReporter
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.service import TICK_S
from vizd.diagnosis.notify.sources import LogSource
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.diagnosis.notify.stores import InProcessStore
from vizd.eventlog.deliveries import NotifierRecord
from vizd.events.catalogue import EventClass
from vizd.sim.model.encoded import EncodedEvent, decode_event
from vizd.sim.scenarios.probes import report_probes_and_counters
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, SwimEvt

_TICK_MS = 250
_EVENTS_PER_SHARD = 10
"""In a second. Each replica then has some fsyncs in each second."""
_MAX_RECONNECT_S = 5
"""The longest delay of a publisher between two attempts to connect."""
_KEEPALIVE_S = 18
"""A publisher ends its connection to a daemon that is frozen for this time."""
_MAX_KEYFRAME_AGE_S = 60
_CALM_S = 20
"""A story goes on for at least this time after its last change."""
_MAX_CALM_S = 800
"""If an incident stays open, a story ends after this time."""


def play(story: Story, receivers: Sequence[FakeReceiver] = (PAGER, CHAT)) -> Outcome:
    return Player(story, receivers).play()


class Player(Simulation):
    def __init__(self, story: Story, receivers: Sequence[FakeReceiver]) -> None:
        rate = _EVENTS_PER_SHARD * story.shards
        super().__init__("healthy", rate, tick_ms=_TICK_MS, seed=story.seed, nodes=story.nodes, shards=story.shards)
        self._story = story
        self._rng = Random(story.seed)
        self._parts = self.cluster.parts
        self._outcome = Outcome()
        self._receivers = [*receivers, *map(UNRELIABLE.get, story.failing_receivers)]
        self._transport = Receivers(self._outcome, lambda: self._now_s, story.failing_receivers)
        self._store = InProcessStore()
        self._dispatcher = self._new_dispatcher()
        self._is_running = True
        self._keyframe: Keyframe | None = None
        """The newest one of a daemon that will be killed."""
        self._actions: dict[float, list[Callable[[], object]]] = defaultdict(list)
        self._stopped_since_s: dict[int, float] = {}
        self._planned_stops: set[int] = set()

        self._parts.membership.swim.has_seeds = story.has_seeds
        self._parts.membership.swim.gives_up = story.swim_gives_up
        self._parts.schedule_repeatedly(first_ms=1_000, every_ms=1_000, act=report_probes_and_counters)
        self._operators = Operators(story, self._outcome, self, self._at)
        for idle in story.idle:
            self._at(idle.from_s, self._parts.pause_clients, 1_000 * idle.length_s)
        self._schedule_downtimes()
        faults = Faults(story, self._outcome, self, self._at, self._rng)
        for fault in story.faults:
            self._at(fault.at_s, faults.strike, fault)

    @property
    def _now_s(self) -> float:
        return (self.now_ms - self.start_ms) / 1_000

    def _at(self, at_s: float, act: Callable[..., object], *arguments: object) -> None:
        """Call ``act`` at a multiple of ``TICK_S``."""
        self._actions[at_s].append(partial(act, *arguments))

    def play(self) -> Outcome:
        last_change_s = self._story.last_change_s
        self._play_until(last_change_s + _CALM_S)
        self._play_until(self._last_due_s())
        # An alert is closed a moment after the end of its incident, and at the latest by this deadline.
        closed_s = close_due_s(self._story)
        last_open_s = self._now_s
        while self._now_s < last_change_s + _MAX_CALM_S:
            if self.incidents.newest_open():
                last_open_s = self._now_s
            awaits_close = self._now_s < closed_s and any(find_open_alerts(self._outcome, self._now_s))
            is_calm = self._now_s >= last_open_s + self._last_message_s() and not awaits_close
            # The duty for a lost write can have begun meanwhile.
            if is_calm and self._now_s >= self._last_due_s():
                break
            self._step()
        self.end()
        for shard in list(self._stopped_since_s):
            self._end_stop(shard)
        self._outcome.end_s = self._now_s
        items = [item for thread in self.folds.deliveries.history.threads.values() for item in thread.items]
        self._outcome.sent_items = [
            Arrival((item["at_ms"] - self.start_ms) / 1_000, item["receiver"], item["incident"])
            for item in items
            if item["result"] == "sent"
        ]
        return self._outcome

    def _play_until(self, at_s: float) -> None:
        while self._now_s < at_s:
            self._step()

    def _last_due_s(self) -> float:
        return max((duty.due_s for duty in find_duties(self._story, self._outcome)), default=0)

    def _last_message_s(self) -> float:
        """Return how long the end of the last incident can take. It says why an alert stays open."""
        has_open_alert = any(ring.is_open(self._now_s) for ring in self._outcome.rings)
        # Frequent reminders can have used up the quota of the chat.
        return 62 if self._story.on_call and has_open_alert else 2

    def _step(self) -> None:
        actions = self._actions[self._now_s]
        while actions:
            actions.pop(0)()
        if self._is_running:
            self.run(TICK_S)
            ensureDeferred(self._dispatcher.tick())
            # A dispatcher only logs its errors.
            assert self._dispatcher.ticked_s == self._now_s, "a tick of the dispatcher has failed"
        else:
            self.stand_still(TICK_S)
        self._record_truth()
        self._operators.watch(self._now_s)

    def take_events(self) -> list[tuple[int, EncodedEvent]]:
        events = super().take_events()
        if not self._story.has_swim:
            return [(node, event) for node, event in events if _swim_of(event) is None]
        for _, event in events:
            swim = _swim_of(event)
            if swim is not None and swim.kind == SWIM_KIND_CONFIRM:
                self._outcome.confirmations.append(Confirmation(self._now_s, swim.node))
        return events

    # The truth.

    def _record_truth(self) -> None:
        leaves = [fault for fault in self._story.faults if fault.kind is Kind.LEAVE and fault.at_s <= self._now_s]
        left = {node for fault in leaves for node, back_s in fault.repairs_s.items() if self._now_s < back_s}
        for group in self._parts.groups:
            if not self.cluster.takes_writes(group.shard):
                self._stopped_since_s.setdefault(group.shard, self._now_s)
                if left.issuperset(group.replicas):
                    self._planned_stops.add(group.shard)
            elif group.shard in self._stopped_since_s:
                self._end_stop(group.shard)
        for loss in self._outcome.losses:
            if loss.node not in self._parts.groups[loss.shard].replicas:
                loss.moved_s = min(loss.moved_s, self._now_s)

    def _end_stop(self, shard: int) -> None:
        span = Span(self._stopped_since_s.pop(shard), self._now_s)
        replicas = frozenset(self._parts.groups[shard].replicas)
        self._outcome.stops.append(Stop(shard, span, is_planned=shard in self._planned_stops, replicas=replicas))
        self._planned_stops.discard(shard)

    # The daemon.

    def _new_dispatcher(self) -> Dispatcher:
        dispatcher = Dispatcher(
            settings=Settings(repeat_s=REMINDER_S if self._story.on_call else 0),
            source=LogSource(self.folds, staleness=lambda: None, alarm=StaleAlarm("host")),
            store=self._store,
            receivers=lambda: self._receivers,
            transport=self._transport,
            clocks=Clocks(Clock(), monotonic=lambda: self._now_s, wall_ms=lambda: self.now_ms),
            on_start=lambda _: None,
            offer=self._offer,
            reporter=FailureReporter(Settings(), self.folds.deliveries, self._offer, lambda: self.now_ms),
        )
        self.incidents.listen(lambda incident, _: dispatcher.observe(incident))
        return dispatcher

    def _offer(self, record: NotifierRecord) -> bool:
        self.submit(record)
        return True

    def _schedule_downtimes(self) -> None:
        started_s = 0.0
        for downtime in self._story.downtimes:
            if self._story.daemon_fault is DaemonFault.FREEZE:
                self._schedule_freeze(downtime)
                continue
            if self._story.daemon_fault is DaemonFault.KILL:
                age_s = self._rng.randint(1, _MAX_KEYFRAME_AGE_S)
                self._at(max(started_s + 1, downtime.from_s - age_s), self._store_keyframe)
            self._at(downtime.from_s, self._stop_daemon)
            self._at(downtime.to_s, self._start_daemon, downtime)
            started_s = downtime.to_s

    def _schedule_freeze(self, downtime: Span) -> None:
        self._at(downtime.from_s, setattr, self, "_is_running", False)
        self._at(downtime.to_s, setattr, self, "_is_running", True)
        if downtime.length_s > _KEEPALIVE_S:
            self._at(downtime.from_s + _KEEPALIVE_S, self.refused_nodes.update, self.names)
            self._at(downtime.to_s, self._let_nodes_reconnect, downtime)

    def _store_keyframe(self) -> None:
        self._keyframe = self.take_keyframe()

    def _stop_daemon(self) -> None:
        self.end()
        self._is_running = False
        self.refused_nodes.update(self.names)

    def _start_daemon(self, downtime: Span) -> None:
        self.start_again(self._keyframe)
        self._dispatcher = self._new_dispatcher()
        self._is_running = True
        self._let_nodes_reconnect(downtime)

    def _let_nodes_reconnect(self, downtime: Span) -> None:
        # The delay of a publisher doubles with each attempt.
        longest_ticks = round(min(downtime.length_s, _MAX_RECONNECT_S) / TICK_S)
        for node in self.names:
            self._at(self._now_s + TICK_S * self._rng.randint(0, longest_ticks), self.refused_nodes.discard, node)


def _swim_of(event: EncodedEvent) -> SwimEvt | None:
    _, event_class = event
    if event_class is not EventClass.TRANSITION:
        return None
    decoded = decode_event(event)
    return decoded.swim if decoded.HasField("swim") else None
