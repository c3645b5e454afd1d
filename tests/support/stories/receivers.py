"""A pager and a chat that always work, and further receivers that can fail. They write into an ``Outcome``."""

from collections.abc import Callable, Mapping

from tests.support.notifications import FakeReceiver
from tests.support.sim.daemon import START_MS
from tests.support.stories.outcome import Arrival, Outcome, Ring, Told
from tests.support.stories.story import Span
from vizd.diagnosis.notify.attempt import Attempt
from vizd.diagnosis.notify.message import Message

PAGER = FakeReceiver("pager", is_pager=True)
CHAT = FakeReceiver("chat")
UNRELIABLE = {each.key: each for each in (FakeReceiver("second pager", is_pager=True), FakeReceiver("second chat"))}


class Receivers:
    """The transport of a dispatcher. The pager rings for each key that is not open."""

    def __init__(
        self, outcome: Outcome, now_s: Callable[[], float], failing: Mapping[str, Span] = frozendict()
    ) -> None:
        self._outcome = outcome
        self._now_s = now_s
        self._failing = failing
        self._open: dict[str, Ring] = {}

    async def send(self, receiver: FakeReceiver, message: Message) -> Attempt:
        incidents = tuple(map(_in_story_time, (message.routing, *message.routing["others"])))
        told = Told(self._now_s(), message.title, message.body, incidents)
        assert not (receiver.is_pager and "ACKNOWLEDGED" in told.title), "the pager gets an acknowledgement"
        if receiver.key in self._failing and self._failing[receiver.key].has(told.at_s):
            self._outcome.refusals_s.setdefault(receiver.key, []).append(told.at_s)
            return Attempt("it answered with HTTP status 503")
        is_report = incidents[0]["id"].startswith("receiver.")
        assert not (receiver.is_pager and is_report), "a pager is told that a receiver fails"
        for incident in incidents:
            self._outcome.arrivals.append(Arrival(told.at_s, str(receiver), None if is_report else incident["id"]))
        if receiver.key not in UNRELIABLE:
            self._receive(receiver, message, told, is_report=is_report)
        return Attempt()

    def _receive(self, receiver: FakeReceiver, message: Message, told: Told, *, is_report: bool) -> None:
        if is_report:
            self._outcome.reports.append(told)
        elif not receiver.is_pager:
            self._outcome.chat.append(told)
        elif message.closes_alert:
            self._open.pop(message.alert).closed_s = told.at_s
        elif message.alert not in self._open:
            self._open[message.alert] = Ring(told)
            self._outcome.rings.append(self._open[message.alert])

    def report_sent(self, receiver: FakeReceiver) -> None:
        pass

    def report_dropped(self, receiver: FakeReceiver, incident_ids: list[str]) -> None:
        raise AssertionError(f"{incident_ids} were never sent to the {receiver.key}")


def _in_story_time(incident: Mapping) -> dict:
    """Return the JSON of an incident with ``from_s`` and, after its end, ``to_s``."""
    times_ms = {"from_s": incident["from_ms"], "to_s": incident["to_ms"]}
    return {**incident, **{name: (at_ms - START_MS) / 1_000 for name, at_ms in times_ms.items() if at_ms is not None}}
