"""Keeps one ``Schedule`` for each severity that a receiver has.

Notices wait for each other, merge, and share messages. If a warning had a notice beside those of a pager, it would
change when the pager rings. So receivers share their notices only if they have the same severity.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from typing import Protocol

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.moves import move_receivers
from vizd.diagnosis.notify.schedule import Schedule
from vizd.diagnosis.notify.state import (
    Addressee,
    State,
    decode_state,
    encode_states,
    receiver_key_of,
    split_by_severity,
)

__all__ = ["Schedules", "Subscriber"]


class Subscriber(Addressee, Protocol):
    """A receiver with its severity.

    :ivar severity: it gets an incident that reaches this one; ``None``: that of the ``Settings``.
    """

    severity: str | None


class Schedules:
    """The schedules of all receivers. It is used like one ``Schedule``, whose methods have the details.

    :ivar now_s: the time of the last call of ``advance``. It starts no earlier than the time of the stored state.
    """

    def __init__(
        self,
        settings: Settings,
        receivers: Sequence[Subscriber],
        stored: bytes,
        incidents: Callable[[], Iterable[Incident]],
        now_s: float,
    ) -> None:
        """
        :param stored: the last result of ``encode``; or empty.
        :param incidents: returns the newest version of each incident, in the order of their changes.
        :raises ValueError: ``stored`` can't be read.
        """
        states = {}
        if stored:
            record = decode_state(stored, receivers, settings.cluster_name, now_s)
            states = split_by_severity(record, settings.severity)
        self.now_s = max([now_s, *(state.now_s for state in states.values())])
        self._settings = settings
        self._incidents = incidents
        self._has_caught_up = False
        self._schedules: dict[str, Schedule] = {}
        """By their severity."""
        self._by_receiver: dict[str, Schedule] = {}
        self._arrange(states, receivers)

    def set_receivers(self, receivers: Sequence[Subscriber]) -> None:
        """Continue with other receivers. Only one that keeps its key and its severity may have a message on its way."""
        states = {severity: schedule.snapshot() for severity, schedule in self._schedules.items()}
        self._arrange(states, receivers)

    def _arrange(self, states: dict[str, State], receivers: Sequence[Subscriber]) -> None:
        """Give each receiver the schedule of its severity, with all that it knows."""
        members: dict[str, list[Subscriber]] = {}
        for receiver in receivers:
            members.setdefault(self._severity_of(receiver), []).append(receiver)
        move_receivers(states, members)

        # A receiver that was removed can return, as when daemons with different files take turns.
        remembering = [severity for severity, state in states.items() if state.informed_keys]
        # Without any schedule, nothing would note which incidents have ended.
        severities = dict.fromkeys([*members, *remembering] or [self._settings.severity])
        self._schedules = {
            severity: self._continue(severity, members.get(severity, []), states.get(severity))
            for severity in severities
        }
        self._by_receiver = {receiver.key: self._schedules[self._severity_of(receiver)] for receiver in receivers}
        has_pager = any(schedule.has_pager for schedule in self._schedules.values())
        for schedule in self._schedules.values():
            schedule.has_pager = has_pager

    def _severity_of(self, receiver: Subscriber) -> str:
        if self._settings.is_severity_fixed:
            return self._settings.severity
        return receiver.severity or self._settings.severity

    def _continue(self, severity: str, receivers: Sequence[Subscriber], state: State | None) -> Schedule:
        """Return the schedule of a severity for these receivers. A running one already has the state."""
        schedule = self._schedules.get(severity)
        if schedule is not None:
            schedule.set_receivers(receivers, self._incidents())
            return schedule
        stored = b"" if state is None else encode_states({severity: state})
        settings = replace(self._settings, severity=severity)
        schedule = Schedule(settings, receivers, stored, self._incidents(), self.now_s)
        if self._has_caught_up:
            schedule.skip_catch_up()
        return schedule

    @property
    def has_changed(self) -> bool:
        """Whether there is something new to store since the last call of ``encode``."""
        return any(schedule.has_changed for schedule in self._schedules.values())

    @has_changed.setter
    def has_changed(self, value: bool) -> None:
        for schedule in self._schedules.values():
            schedule.has_changed = value

    def encode(self) -> bytes:
        """Return what a restart needs, and reset ``has_changed``."""
        self.has_changed = False
        return encode_states({severity: schedule.snapshot() for severity, schedule in self._schedules.items()})

    @property
    def open_ids(self) -> list[str]:
        """The incidents that have a notice and have not ended."""
        return list(dict.fromkeys(each for schedule in self._schedules.values() for each in schedule.open_ids))

    @property
    def is_failing(self) -> bool:
        """Whether the last request to each receiver has failed."""
        return all(schedule.is_failing for schedule in self._schedules.values())

    def count_abandoned_alerts(self) -> Counter[str]:
        """Return how many alerts may be open in each pager that is no receiver any more, by its key."""
        states = [schedule.snapshot() for schedule in self._schedules.values()]
        removed = {key for state in states for key in state.identities if key not in self._by_receiver}
        entries = [entry for state in states for notice in state.notices.values() for entry in notice.knowledge.items()]
        alerts = {(receiver_key_of(key), alert) for key, knowledge in entries for alert in knowledge.alerts}
        return Counter(key for key, _ in alerts if key in removed)

    def of(self, receiver_key: str) -> Schedule:
        """Return the schedule of a receiver. It can be another one after ``set_receivers``."""
        return self._by_receiver[receiver_key]

    def observe(self, incident: Incident) -> None:
        """Process a new version of an incident."""
        for schedule in self._schedules.values():
            schedule.observe(incident)

    def finish_catch_up(self, incidents: Collection[Incident]) -> None:
        """Let the log decide from now on where the stored state differs from it."""
        self._has_caught_up = True
        for schedule in self._schedules.values():
            schedule.finish_catch_up(incidents)

    def advance(self, now_s: float, situation: Situation) -> None:
        """Let time pass. Call it before ``take``."""
        self.now_s = now_s
        for schedule in self._schedules.values():
            schedule.advance(now_s, situation)
