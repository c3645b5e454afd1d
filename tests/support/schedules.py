"""A test case that drives the ``Schedule`` of notifications in simulated time."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.notifications import FakeReceiver, opened, record_of
from vizd.diagnosis.incidents.incident import Headline, Incident, Stop
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.schedule import Schedule

TICK_S = 0.5
HOUR_S = 3_600
SETTINGS = Settings(repeat_s=4 * HOUR_S, cluster_name="prod-eu", public_url="https://viz.example")
RECEIVERS = (FakeReceiver("chat"), FakeReceiver("other"), FakeReceiver("pager", is_pager=True))


class ScheduleCase(SynchronousTestCase):
    """:ivar receiver: the one whose messages the methods return."""

    receiver = "chat"

    def setUp(self) -> None:
        self.now_s = 1_000.0
        self.situation = Situation()
        self.start()

    def start(self, *incidents: Incident, stored: bytes = b"", settings: Settings = SETTINGS) -> None:
        self.schedule = Schedule(settings, RECEIVERS, stored, incidents, self.now_s)

    def restart(self, *incidents: Incident) -> None:
        self.start(*incidents, stored=record_of(self.schedule))

    def tick(self, *versions: Incident, is_sent: bool = True, retry_after_s: float = 0) -> Message | None:
        """Return the message that is due half a second later."""
        self.now_s += TICK_S
        for each in versions:
            self.schedule.observe(each)
        self.schedule.advance(self.now_s, self.situation)
        message = self.schedule.take(self.receiver)
        if message is not None:
            self.schedule.finish(self.receiver, Attempt(None if is_sent else "refused", retry_after_s=retry_after_s))
        return message

    def during(self, seconds: float, *versions: Incident, is_sent: bool = True) -> list[Message]:
        """Return the messages of some time that begins with these versions."""
        messages = [self.tick(*versions, is_sent=is_sent)]
        messages += [self.tick(is_sent=is_sent) for _ in range(round(seconds / TICK_S) - 1)]
        return [each for each in messages if each is not None]

    def kinds(self, seconds: float, *versions: Incident) -> list[str]:
        return [each.kind for each in self.during(seconds, *versions)]

    def message(self, *versions: Incident) -> Message:
        [message] = self.during(TICK_S, *versions)
        return message

    def outage(self, shards: int, from_s: float | None = None) -> Incident:
        """Return the incident ``x``, in which the first shards have stopped at some time, or else now."""
        stop = Stop(round(1_000 * (from_s or self.now_s)), tuple(range(shards)))
        return replace(opened("x", stopped=shards), headline=Headline(problems=(), stops=(stop,)))

    def title(self, *versions: Incident) -> str | None:
        message = self.tick(*versions)
        return message and message.title.removeprefix("prod-eu: ")


def with_loss(incident: Incident) -> Incident:
    return replace(incident, impact=replace(incident.impact, may_have_lost_data=True))
