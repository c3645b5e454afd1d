"""A pager and a chat that always work, and write what they get into an ``Outcome``."""

from collections.abc import Callable, Mapping

from tests.support.notifications import FakeReceiver
from tests.support.sim.daemon import START_MS
from tests.support.stories.outcome import Outcome, Ring, Told
from vizd.diagnosis.notify.attempt import Attempt
from vizd.diagnosis.notify.message import Message

PAGER = FakeReceiver("pager", is_pager=True)
CHAT = FakeReceiver("chat")


class Receivers:
    """The transport of a dispatcher. The pager rings for each key that is not open."""

    def __init__(self, outcome: Outcome, now_s: Callable[[], float]) -> None:
        self._outcome = outcome
        self._now_s = now_s
        self._open: dict[str, Ring] = {}

    async def send(self, receiver: FakeReceiver, message: Message) -> Attempt:
        incidents = tuple(map(_in_story_time, (message.routing, *message.routing["others"])))
        told = Told(self._now_s(), message.title, message.body, incidents)
        assert not (receiver.is_pager and "ACKNOWLEDGED" in told.title), "the pager gets an acknowledgement"
        if not receiver.is_pager:
            self._outcome.chat.append(told)
        elif message.closes_alert:
            self._open.pop(message.alert).closed_s = told.at_s
        elif message.alert not in self._open:
            self._open[message.alert] = Ring(told)
            self._outcome.rings.append(self._open[message.alert])
        return Attempt()

    def report_sent(self, receiver: FakeReceiver) -> None:
        pass

    def report_dropped(self, receiver: FakeReceiver, count: int) -> None:
        raise AssertionError(f"{count} incidents were never sent to the {receiver.key}")


def _in_story_time(incident: Mapping) -> dict:
    """Return the JSON of an incident with ``from_s`` and, after its end, ``to_s``."""
    times_ms = {"from_s": incident["from_ms"], "to_s": incident["to_ms"]}
    return {**incident, **{name: (at_ms - START_MS) / 1_000 for name, at_ms in times_ms.items() if at_ms is not None}}
