"""Plays a story in simulated time, with the daemon's own ingest, folds and dispatcher, and its default settings."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from random import Random

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock

from tests.support.notifications import FakeReceiver
from tests.support.sim.daemon import Simulation
from tests.support.sim.node_process import MANY_EVENTS
from tests.support.stories.operators import Operators
from tests.support.stories.outcome import Outcome, Stop
from tests.support.stories.receivers import CHAT, PAGER, Receivers
from tests.support.stories.story import (
    FLUSHES_APART_S,
    REMINDER_S,
    SLOW_FLUSH_S,
    TAKEOVER_S,
    Fault,
    Kind,
    Span,
    Story,
)
from vizd.diagnosis.notify.dispatcher import Clocks, Dispatcher
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.service import TICK_S
from vizd.diagnosis.notify.sources import LogSource
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.diagnosis.notify.stores import MemoryStore
from vizd.eventlog.marks import FORGOTTEN, PublisherId, PublisherMark
from vizd.events.catalogue import EventClass
from vizd.sim.model.encoded import EncodedEvent, decode_event
from vizd.sim.model.replica import SLOWDOWN_MS
from vizd.sim.scenarios.probes import report_probes_and_counters

_TICK_MS = 250
_EVENTS_PER_SHARD = 10
"""In a second. Each replica then has some fsyncs in each second."""
_MAX_RECONNECT_S = 5
"""The longest delay of a publisher between two attempts to connect."""
_MAX_STALLED_ENGINES = 2
_SLOWNESS = 40
_CALM_S = 20
"""A story goes on for at least this time after its last change."""
_MAX_CALM_S = 800
"""If an incident stays open, a story ends after this time."""


def play(story: Story, receivers: Sequence[FakeReceiver] = (PAGER, CHAT)) -> Outcome:
    return _Player(story, receivers).play()


class _Player(Simulation):
    def __init__(self, story: Story, receivers: Sequence[FakeReceiver]) -> None:
        rate = _EVENTS_PER_SHARD * story.shards
        super().__init__("healthy", rate, tick_ms=_TICK_MS, seed=story.seed, nodes=story.nodes, shards=story.shards)
        self._story = story
        self._rng = Random(story.seed)
        self._parts = self.cluster.parts
        self._outcome = Outcome()
        self._receivers = receivers
        self._transport = Receivers(self._outcome, lambda: self._now_s)
        self._store = MemoryStore()
        self._dispatcher: Dispatcher | None = self._new_dispatcher()
        """``None`` while the daemon is down."""
        self._actions: dict[float, list[Callable[[], object]]] = defaultdict(list)
        self._stopped_since_s: dict[int, float] = {}
        self._planned_stops: set[int] = set()

        self._parts.membership.swim.has_seeds = story.has_seeds
        self._parts.schedule_repeatedly(first_ms=1_000, every_ms=1_000, act=report_probes_and_counters)
        self._operators = Operators(story, self._outcome, self, self._at)
        for idle in story.idle:
            self._at(idle.from_s, self._parts.pause_clients, 1_000 * idle.length_s)
        for downtime in story.downtimes:
            self._at(downtime.from_s, self._stop_daemon)
            self._at(downtime.to_s, self._start_daemon, downtime)
        for fault in story.faults:
            self._at(fault.at_s, self._strike, fault)

    @property
    def _now_s(self) -> float:
        return (self.now_ms - self.start_ms) / 1_000

    def _at(self, at_s: float, act: Callable[..., object], *arguments: object) -> None:
        """Call ``act`` at a multiple of ``TICK_S``."""
        self._actions[at_s].append(partial(act, *arguments))

    def play(self) -> Outcome:
        last_change_s = self._story.last_change_s
        last_open_s = last_change_s + _CALM_S
        while self._now_s < min(last_open_s + self._last_message_s(), last_change_s + _MAX_CALM_S):
            self._step()
            if self.incidents.newest_open():
                last_open_s = max(last_open_s, self._now_s)
        self.end()
        for shard in list(self._stopped_since_s):
            self._end_stop(shard)
        self._outcome.end_s = self._now_s
        return self._outcome

    def _last_message_s(self) -> float:
        """Return how long the end of the last incident can take. It says why an alert stays open."""
        has_open_alert = any(ring.is_open(self._now_s) for ring in self._outcome.rings)
        # Frequent reminders can have used up the quota of the chat.
        return 62 if self._story.on_call and has_open_alert else 2

    def _step(self) -> None:
        actions = self._actions[self._now_s]
        while actions:
            actions.pop(0)()
        if self._dispatcher is None:
            self.now_ms += round(1_000 * TICK_S)
            self.publish()
        else:
            self.run(TICK_S)
            ensureDeferred(self._dispatcher.tick())
            # A dispatcher only logs its errors.
            assert self._dispatcher.ticked_s == self._now_s, "a tick of the dispatcher has failed"
        self._record_truth()
        self._operators.watch(self._now_s)

    def take_events(self) -> list[tuple[int, EncodedEvent]]:
        events = super().take_events()
        if self._story.has_swim:
            return events
        return [(node, event) for node, event in events if not _is_swim(event)]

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

    def _end_stop(self, shard: int) -> None:
        span = Span(self._stopped_since_s.pop(shard), self._now_s)
        self._outcome.stops.append(Stop(shard, span, is_planned=shard in self._planned_stops))
        self._planned_stops.discard(shard)

    # The daemon and its operators.

    def _new_dispatcher(self) -> Dispatcher:
        dispatcher = Dispatcher(
            settings=Settings(repeat_s=REMINDER_S if self._story.on_call else 0),
            source=LogSource(self.folds, staleness=lambda: None, alarm=StaleAlarm("host")),
            store=self._store,
            receivers=lambda: self._receivers,
            transport=self._transport,
            clocks=Clocks(Clock(), monotonic=lambda: self._now_s, wall_ms=lambda: self.now_ms),
            on_start=lambda _: None,
        )
        self.incidents.listen(lambda incident, _: dispatcher.observe(incident))
        return dispatcher

    def _stop_daemon(self) -> None:
        self.end()
        self._dispatcher = None
        self.refused_nodes.update(self.names)

    def _start_daemon(self, downtime: Span) -> None:
        self.start_again()
        self._dispatcher = self._new_dispatcher()
        # The delay of a publisher doubles with each attempt.
        longest_ticks = round(min(downtime.length_s, _MAX_RECONNECT_S) / TICK_S)
        for node in self.names:
            self._at(self._now_s + TICK_S * self._rng.randint(0, longest_ticks), self.refused_nodes.discard, node)

    def _forget(self, node: int, name: str) -> None:
        publisher = PublisherId(node, name, incarnation=1)
        self.append_mark(PublisherMark(publisher, first_seq=1, last_seq=0, connected=False, end=FORGOTTEN))

    # Faults.

    def _strike(self, fault: Fault) -> None:
        if fault.kind is Kind.PARTITION:
            self._parts.membership.partition_network(fault.nodes, 1_000 * fault.span.length_s)
            return
        for node, repair_s in fault.repairs_s.items():
            self._strike_node(fault, node, for_ms=1_000 * (repair_s - fault.at_s))

    def _strike_node(self, fault: Fault, node: int, for_ms: float) -> None:
        membership = self._parts.membership
        # The engines that lead their shards come first.
        engines = sorted(self._parts.engines_of(node), key=lambda each: self._parts.groups[each.shard].leader != node)
        match fault.kind:
            case Kind.CRASH:
                membership.crash(node, for_ms)
            case Kind.FREEZE:
                membership.freeze(node, for_ms)
            case Kind.LEAVE:
                membership.leave(node, for_ms)
            case Kind.RESTART_LOOP:
                for down in fault.spans_without_process(node):
                    self._at(down.from_s, membership.crash, node, 1_000 * down.length_s)
            case Kind.REPLACEMENT:
                self.names[node] += "b"
                membership.crash(node, for_ms)
            case Kind.TAKEOVER:
                self._take_over(fault, node)
            case Kind.HANGING_DISK:
                membership.hang_disk(node, for_ms)
            case Kind.SLOW_DISK:
                slowest_ms = max(0, for_ms - 2 * SLOWDOWN_MS)
                self._parts.disks[node].slow_down(self._parts.context.scheduler, _SLOWNESS, slowest_ms)
            case Kind.SLOW_FLUSHES:
                count = 1 + int((fault.span.length_s - SLOW_FLUSH_S) // FLUSHES_APART_S)
                for index, engine in enumerate(engines[:count]):
                    self._at(fault.at_s + index * FLUSHES_APART_S, engine.flush_slowly, 1_000 * SLOW_FLUSH_S)
            case Kind.STALL:
                for engine in engines[: self._rng.randint(1, _MAX_STALLED_ENGINES)]:
                    engine.stall(for_ms, max_writes=fault.amount)
            case Kind.LOST_WRITE:
                for engine in engines[:1]:
                    engine.write_counter.lose_write()

    def _take_over(self, fault: Fault, node: int) -> None:
        if fault.is_forgotten:
            self._at(fault.span.to_s, self._forget, node, self.names[node])
        self.names[node] += "b"
        if self._dispatcher is not None:
            self._process(node, MANY_EVENTS).speak(self.now_ms)
        [(ended_s, _)] = fault.spans_without_process(node)
        self._at(ended_s, self._parts.membership.crash, node, 1_000 * (fault.at_s + TAKEOVER_S - ended_s))


def _is_swim(event: EncodedEvent) -> bool:
    _, event_class = event
    return event_class is EventClass.TRANSITION and decode_event(event).HasField("swim")
