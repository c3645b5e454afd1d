"""Two daemons with random incidents, failing receivers, silences and restarts, in simulated time.

The receivers know only what they can read in their messages.
"""

import random
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from twisted.internet.defer import Deferred, ensureDeferred
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import SynchronousTestCase

from tests.support.notifications import FakeReceiver, ended, opened, recovered
from tests.support.search import SEARCH
from vizd.diagnosis.incidents.incident import Headline, Incident, Stop
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.notify.attempt import Attempt
from vizd.diagnosis.notify.dispatcher import Clocks, Dispatcher
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.redis_store import LEASE_MS
from vizd.diagnosis.notify.stores import Sender, Store

RUNS = round(8 * SEARCH)
TROUBLE_S = 1_200
CALM_S = 300
MINUTE_S = 60
SLACK_S = 5
"""For the tick, the store and the answer."""
RECOVERY_S = 45
RECEIVERS = (
    FakeReceiver("chat"),
    FakeReceiver("pager", is_pager=True, takes_notes=True),
    FakeReceiver("keyed", is_pager=True, fixed_alert="one key", takes_notes=True),
    FakeReceiver("without notes", is_pager=True),
)
HEADLINE = re.compile(r"^(CRITICAL|BETTER|ENDED): (x\d+)(?: stops (\d+))?\.(?: \(\2\))?$", re.MULTILINE)


def most_messages(seconds: float) -> float:
    """The bound that docs/reference/notifications.md states."""
    return 10 + 7 * seconds / 300


@dataclass
class Inbox:
    """What one receiver has got.

    :ivar fault: ``down``: it gets nothing. ``mute``: it gets messages, and its answers are lost.
    :ivar beliefs: the shards without writes of each open incident; ``None`` if a long list has left them out.
    :ivar times_s: of the messages that it has confirmed, without the requests that close an alert.
    """

    fault: str | None = None
    works_since_s: float = 0
    beliefs: dict[str, int | None] = field(default_factory=dict)
    alerts: set[str] = field(default_factory=set)
    times_s: list[float] = field(default_factory=list)


@dataclass
class Lease:
    """What Redis keeps."""

    state: bytes = b""
    holder: object = None
    until_s: float = 0
    term: int = 0


class LeasedStore(Store):
    """One daemon's access to the lease, on the simulated clock. It answers after a delay, and never after a crash."""

    is_shared = True

    def __init__(self, lease: Lease, clock: Clock) -> None:
        self.has_crashed = False
        self._lease = lease
        self._clock = clock

    async def acquire(self, *, is_failing: bool) -> Sender:
        lease = self._lease
        if lease.holder is not self:
            if self._clock.seconds() < lease.until_s:
                return Sender(term=None, is_failing=False)
            lease.holder = self
            lease.term += 1
        lease.until_s = self._clock.seconds() + LEASE_MS / 1_000
        return Sender(lease.term, is_failing)

    async def load(self) -> bytes:
        return self._lease.state

    async def save(self, state: bytes) -> None:
        await deferLater(self._clock, 0.2)
        if self._lease.holder is self and not self.has_crashed:
            self._lease.state = state

    async def release(self) -> None:
        if self._lease.holder is self:
            self._lease.until_s = 0


@dataclass
class Surroundings:
    """The source and the transport of one daemon."""

    night: Night
    store: LeasedStore

    def incidents(self) -> Iterable[Incident]:
        return self.night.incidents.values()

    def poll(self) -> None:
        pass

    def situation(self) -> Situation:
        return self.night.situation

    async def send(self, receiver: FakeReceiver, message: Message) -> Attempt:
        if self.store.has_crashed:
            await Deferred()
        attempt = self.night.receive(receiver, message)
        await deferLater(self.night.clock, self.night.random.choice([0.1, 0.1, 2]))
        return attempt

    def report_sent(self, receiver: FakeReceiver) -> None:
        pass

    def report_dropped(self, receiver: FakeReceiver, count: int) -> None:
        pass


class Night:
    """One run. Its checks raise ``AssertionError``."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.change_rate = self.random.choice([0.003, 0.02, 0.3])
        self.clock = Clock()
        self.lease = Lease()
        self.incidents: dict[str, Incident] = {}
        self.changed_s: dict[str, float] = {}
        self.situation = Situation()
        self.undisturbed_since_s = 0.0
        """When a silence or a daemon last began or ended."""
        self.restarts_s: list[float] = []
        self.inboxes = {each.key: Inbox() for each in RECEIVERS}
        self.daemons = [self.start_daemon(), self.start_daemon()]
        self.checked_beliefs = 0

    @property
    def open(self) -> list[Incident]:
        return [each for each in self.incidents.values() if each.open]

    def start_daemon(self) -> tuple[Dispatcher[FakeReceiver], LeasedStore]:
        store = LeasedStore(self.lease, self.clock)
        surroundings = Surroundings(self, store)
        dispatcher = Dispatcher(
            settings=Settings(repeat_s=600),
            source=surroundings,
            store=store,
            receivers=lambda: RECEIVERS,
            transport=surroundings,
            clocks=Clocks(self.clock, self.clock.seconds, lambda: round(self.clock.seconds() * 1_000)),
            on_start=lambda schedule: None,
        )
        return dispatcher, store

    def receive(self, receiver: FakeReceiver, message: Message) -> Attempt:
        inbox = self.inboxes[receiver.key]
        if inbox.fault == "down":
            return Attempt("it is down")
        if receiver.is_pager and message.closes_alert:
            inbox.alerts.discard(message.alert)
        else:
            self.read(inbox, message)
            if receiver.is_pager:
                inbox.alerts.add(message.alert)
            if inbox.fault is None:
                inbox.times_s.append(self.clock.seconds())
        if inbox.fault:
            return Attempt("its answer is lost")
        return Attempt()

    def read(self, inbox: Inbox, message: Message) -> None:
        if "\n..." in message.body:
            inbox.beliefs = {each.id: None for each in self.open}
        for label, name, shards in HEADLINE.findall(f"{message.title}\n{message.body}"):
            if label == "ENDED":
                inbox.beliefs.pop(name, None)
            else:
                inbox.beliefs[name] = int(shards or 0)

    # What happens.

    def publish(self, incident: Incident) -> None:
        self.incidents[incident.id] = incident
        self.changed_s[incident.id] = self.clock.seconds()
        for dispatcher, _ in self.daemons:
            dispatcher.observe(incident)

    def publish_open(self, name: str, shards: int) -> None:
        node = int(name[1:]) % 3
        first_shard = 10 * int(name[1:])
        stop = Stop(round(1_000 * self.clock.seconds()), tuple(range(first_shard, first_shard + shards)))
        incident = replace(opened(name, stopped=shards), headline=Headline(stops=(stop,) if shards else ()))
        self.publish(replace(incident, title=f"{name} stops {shards}.", nodes=(node,)))

    def change_incidents(self) -> None:
        shards = self.random.choice([0, 0, 2, 4, 8])
        if not self.open or (len(self.open) < 8 and self.random.random() < 0.25):
            self.publish_open(f"x{len(self.incidents)}", shards)
            return
        incident = self.random.choice(self.open)
        if incident.headline.ended_ms is not None and self.random.random() < 0.8:
            self.publish(ended(incident.id))
        elif self.random.random() < 0.3:
            self.publish(recovered(incident.id))
        else:
            self.publish_open(incident.id, shards)

    def set_fault(self, inbox: Inbox, fault: str | None) -> None:
        if inbox.fault is not None:
            inbox.works_since_s = self.clock.seconds()
        inbox.fault = fault

    def set_situation(self, situation: Situation) -> None:
        self.situation = situation
        self.undisturbed_since_s = self.clock.seconds()

    def restart_daemon(self) -> None:
        dispatcher, store = self.daemons.pop(self.random.randrange(2))
        if self.random.random() < 0.5:
            store.has_crashed = True
        else:
            ensureDeferred(dispatcher.stop())
        self.daemons.append(self.start_daemon())
        self.restarts_s.append(self.clock.seconds())
        self.undisturbed_since_s = self.clock.seconds() + LEASE_MS / 1_000

    def make_trouble(self) -> None:
        chance = self.random.random
        if chance() < self.change_rate:
            self.change_incidents()
        if chance() < 0.01:
            inbox = self.random.choice(list(self.inboxes.values()))
            self.set_fault(inbox, self.random.choice([None, None, "down", "mute"]))
        if chance() < 0.003:
            silences = [
                Situation(silenced=Silenced(is_cluster=True)),
                Situation(silenced=Silenced(nodes=frozenset({1}))),
            ]
            self.set_situation(self.random.choice([Situation(), Situation(), *silences]))
        if chance() < 0.004:
            self.restart_daemon()

    def tick(self) -> None:
        for dispatcher, _ in self.daemons:
            ensureDeferred(dispatcher.tick())
        self.clock.pump([0.25, 0.25, 0.5])

    def run(self) -> None:
        self.tick()
        for _ in range(TROUBLE_S):
            self.make_trouble()
            self.tick()
            self.check_beliefs()
        for incident in self.open:
            self.publish(ended(incident.id))
        for inbox in self.inboxes.values():
            self.set_fault(inbox, None)
        for _ in range(CALM_S):
            self.tick()
        for key, inbox in self.inboxes.items():
            assert not inbox.alerts, f"{key} has open alerts"
            self.check_number(key, inbox.times_s)
        assert set(self.inboxes["chat"].beliefs.values()) <= {None}, "the chat has not got each end"

    # What must hold.

    def check_beliefs(self) -> None:
        if self.situation.silenced.is_cluster:
            return
        for incident in self.open:
            shards = incident.impact.stopped_now
            is_planned = set(incident.nodes) <= self.situation.silenced.nodes and not shards
            if is_planned or incident.headline.ended_ms is not None:
                continue
            known_s = max(self.changed_s[incident.id], self.undisturbed_since_s)
            for key, inbox in self.inboxes.items():
                # Good news has to last before it is sent.
                due_s = known_s if shards else known_s + RECOVERY_S
                since_s = max(inbox.works_since_s, due_s)
                if inbox.fault is None and self.clock.seconds() - since_s >= MINUTE_S + SLACK_S:
                    self.check_belief(key, inbox, incident.id, shards)

    def check_belief(self, key: str, inbox: Inbox, name: str, shards: int) -> None:
        where = f"{key} about {name} at {self.clock.seconds()} s"
        assert name in inbox.beliefs, f"{where}: it knows nothing"
        assert key == "chat" or inbox.alerts, f"{where}: it has no open alert"
        believed = inbox.beliefs[name]
        if key == "without notes":
            # It gets no good news.
            assert believed is None or believed >= shards, f"{where}: {believed} and not {shards}"
        elif believed is not None:
            self.checked_beliefs += 1
            assert believed >= shards and bool(believed) == bool(shards), f"{where}: {believed} and not {shards}"

    def check_number(self, key: str, times_s: list[float]) -> None:
        for first, from_s in enumerate(times_s):
            for count, to_s in enumerate(times_s[first:], 1):
                # A restart can repeat a message, and so can a failure that ends within the time.
                repeated = 1 + sum(from_s - MINUTE_S <= each <= to_s for each in self.restarts_s)
                assert count <= most_messages(to_s - from_s) + repeated, f"{key}: {count} from {from_s} to {to_s} s"


class PropertyTests(SynchronousTestCase):
    def test_receivers_know_the_briefing_get_few_messages_and_keep_no_alert(self) -> None:
        checked_beliefs = 0
        for seed in range(RUNS):
            night = Night(seed)
            try:
                night.run()
            except AssertionError as why:
                self.fail(f"seed {seed}: {why}")
            checked_beliefs += night.checked_beliefs
        self.assertGreater(checked_beliefs, 100 * RUNS)
