"""Which notifications are due for each receiver, and when.

There is no queue of messages. A receiver is due whatever it has not got of the incidents as they are now, so all that
happens while it waits becomes one message. Times are seconds of a monotonic clock.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

import msgspec

from vizd.incidents.incident import Incident
from vizd.notify.notice import CRITICAL, ENDED, Notice, level_of

__all__ = ["BURST", "GIVE_UP_S", "REFILL_S", "Schedule"]

BURST, REFILL_S = 5, 60
"""A receiver gets this many messages without a delay, and then one in this time. The last one of a burst is reserved
for a new critical incident, so that warnings and ends do not delay it."""
_FIRST_RETRY_S, _MAX_RETRY_S, GIVE_UP_S = 1, 60, 900
"""The delay after a failure doubles between the first two. A message that has failed for the third is dropped."""
_MAX_INCIDENTS = 1_000
"""The number of notices, and of ids of ended incidents: twice the ended incidents that the daemon keeps."""


class _State(msgspec.Struct):
    """What is stored.

    :ivar ended: the ids of the incidents whose end has been processed, the oldest first.
    """

    notices: dict[str, Notice] = {}
    ended: dict[str, None] = {}


@dataclass(slots=True)
class _Pace:
    """When a receiver may get its next message.

    :ivar full_s: when it may get a whole burst again.
    :ivar sending: the levels in the message that is being sent, by incident.
    :ivar tried_s: when the first attempt was made, by incident and level, until one succeeds.
    """

    full_s: float = float("-inf")
    retry_s: float = float("-inf")
    delay_s: float = 0
    sending: dict[str, int] = field(default_factory=dict)
    tried_s: dict[tuple[str, int], float] = field(default_factory=dict)


class Schedule:
    """The incidents that receivers have to know about.

    :ivar has_changed: the result of ``encode`` has to be stored again.
    """

    def __init__(self, severity: str, receivers: Iterable[str], stored: bytes, incidents: Iterable[Incident]) -> None:
        """
        :param receivers: their keys.
        :param stored: the last result of ``encode``. If it is empty, incidents that have ended get no message.
        :param incidents: the newest version of each incident, in the order of their changes.
        :raises ValueError: ``stored`` can't be read.
        """
        self.has_changed = not stored
        self._least_level = level_of(severity)
        self._paces = {key: _Pace() for key in receivers}
        try:
            self._state = msgspec.json.decode(stored, type=_State) if stored else _State()
        except msgspec.DecodeError as why:
            raise ValueError(str(why)) from None
        for incident in incidents:
            if not stored and not incident.open:
                self._state.ended[incident.id] = None
            self.observe(incident)

    def encode(self) -> bytes:
        """Return what a restart needs."""
        self.has_changed = False
        return msgspec.json.encode(self._state)

    def observe(self, incident: Incident) -> None:
        """Process a new version of an incident."""
        notices, ended = self._state.notices, self._state.ended
        if incident.id in ended:
            return
        if incident.part_of is not None:
            self._merge(incident.id, incident.part_of)
        elif incident.id in notices or level_of(incident.severity) >= self._least_level:
            notice = notices.setdefault(incident.id, Notice(incident.id))
            level = notice.level
            notice.update(incident)
            self.has_changed |= notice.level != level
        if not incident.open:
            ended[incident.id], self.has_changed = None, True
        for kept in (notices, ended):
            if len(kept) > _MAX_INCIDENTS:
                del kept[next(iter(kept))]

    def _merge(self, part_id: str, whole_id: str) -> None:
        """Let an incident continue as another one. A receiver that has got one of them gets no new message."""
        part = self._state.notices.pop(part_id, None)
        if part is None:
            return
        whole = self._state.notices.setdefault(whole_id, msgspec.structs.replace(part, id=whole_id))
        whole.level = max(whole.level, part.level)
        whole.sent = {key: max(whole.sent.get(key, 0), part.sent.get(key, 0)) for key in self._paces}
        for sending in (each.sending for each in self._paces.values() if part_id in each.sending):
            sending[whole_id] = max(sending.get(whole_id, 0), sending.pop(part_id))

    def end_unknown(self, known_ids: Collection[str]) -> None:
        """End the open notices about incidents that the log does not have any more."""
        for notice in self._state.notices.values():
            if notice.level != ENDED and notice.id not in known_ids:
                notice.end_as_unknown()
                self.has_changed = True

    def take(self, receiver: str, now_s: float) -> tuple[list[Notice], int] | None:
        """Return what to send to a receiver now, and the number of other open incidents; ``None``: nothing.

        Until ``finish`` is called, nothing more is due for it.
        """
        pace, notices = self._paces[receiver], self._state.notices.values()
        due = [each for each in notices if each.sent.get(receiver, 0) < each.level]
        if pace.sending or not due:
            return None
        new = [each.level for each in due if (each.id, each.level) not in pace.tried_s]
        left = BURST - max(0.0, pace.full_s - now_s) / REFILL_S
        if new and left >= (1 if CRITICAL in new else 2):
            pace.full_s = max(pace.full_s, now_s) + REFILL_S
        elif len(new) == len(due) or now_s < pace.retry_s:
            return None
        pace.sending = {each.id: each.level for each in due}
        pace.tried_s = {key: pace.tried_s.get(key, now_s) for key in pace.sending.items()}
        return due, sum(each.level != ENDED and each.id not in pace.sending for each in notices)

    def finish(self, receiver: str, now_s: float, *, is_sent: bool) -> int:
        """Process the result of the message of ``take``. Return the number of incidents that are not tried again."""
        pace, notices = self._paces[receiver], self._state.notices
        done = [key for key in pace.sending.items() if is_sent or now_s - pace.tried_s.get(key, now_s) >= GIVE_UP_S]
        pace.sending = {}
        pace.delay_s = 0 if is_sent else min(max(2 * pace.delay_s, _FIRST_RETRY_S), _MAX_RETRY_S)
        pace.retry_s = now_s + pace.delay_s
        for incident_id, level in done:
            if notice := notices.get(incident_id):
                notice.sent[receiver], self.has_changed = level, True
                if all(notice.sent.get(key) == ENDED for key in self._paces):
                    del notices[incident_id]
        return 0 if is_sent else len(done)
