"""The notifications that a receiver gets from a simulated daemon."""

from dataclasses import dataclass

from tests.support.notifications import record_of
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.schedule import Schedule
from vizd.diagnosis.notify.sources import LogSource
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.folds import Folds


@dataclass
class _Receiver:
    key: str = "chat"
    is_pager: bool = False
    fixed_alert: str | None = None
    takes_notes: bool = False
    identity: str | None = None
    has_fixed_action: bool = False


class Messages:
    """One receiver that always works.

    :ivar received: each message, with its time in milliseconds since the start.
    """

    def __init__(self, folds: Folds, stored: bytes = b"", settings: Settings | None = None) -> None:
        self.received: list[tuple[int, Message]] = []
        self._source = LogSource(folds, staleness=lambda: None, alarm=StaleAlarm("host"))
        self._receiver = _Receiver()
        self._schedule = Schedule(
            settings or Settings(), [self._receiver], stored, folds.incidents.changed_since(0) if stored else (), 0
        )
        folds.incidents.listen(lambda incident, _: self._schedule.observe(incident))

    def stored(self) -> bytes:
        """Return what the next daemon needs to continue."""
        return record_of(self._schedule)

    def deliver(self, at_ms: int) -> None:
        """Send what is due. The daemon does this twice a second."""
        self._schedule.advance(at_ms / 1_000, self._source.situation())
        if message := self._schedule.take(self._receiver.key):
            self.received.append((at_ms, message))
            self._schedule.finish(self._receiver.key, Attempt())

    @property
    def alarms_ms(self) -> list[int]:
        """When a message of the type ``failure`` arrived."""
        return [at_ms for at_ms, message in self.received if message.kind == "failure"]

    def tells_of_outage(self, at_ms: int) -> bool:
        """Return whether the last message before an instant is an alarm about shards without writes."""
        earlier = [message for received_ms, message in self.received if received_ms <= at_ms]
        return bool(earlier) and earlier[-1].kind == "failure" and "no writes" in earlier[-1].body
