"""Which notifications are due for each receiver.

There is no queue of messages. For each incident, the schedule keeps what a receiver should know and what it has
confirmed. The difference is due, so all that happens while a receiver waits or fails becomes one message.

Times are seconds since the Unix epoch, of a clock that does not jump.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass

import msgspec

from vizd.incidents.incident import Incident
from vizd.notify.notice import Knowledge, Message, News, Notice, compose
from vizd.notify.pace import Pace, Urgency
from vizd.notify.stake import CRITICAL, ENDED, NOTHING, level_of
from vizd.notify.state import Addressee, State, decode_state

__all__ = ["GIVE_UP_S", "Schedule", "Settings", "Situation"]

GIVE_UP_S = 24 * 3_600
"""For how long the end of an incident is tried. An open incident is tried for as long as it lasts."""
_MAX_INCIDENTS = 1_000
"""The number of notices, and of ids of ended incidents: twice the ended incidents that the daemon keeps."""
_MAX_OPEN_ALERTS = 10
"""The open alerts of one incident in one pager. More would only fill its list, so the oldest is closed."""
_MAX_ALERTS = 100
"""If a pager fails for so long that an incident has this many keys, the newest one is used again."""


@dataclass(frozen=True, slots=True)
class Settings:
    """The options of the daemon. ``repeat_s`` is the time until a reminder; 0 for none."""

    severity: str = "critical"
    repeat_s: float = 0
    cluster_name: str | None = None
    public_url: str | None = None


@dataclass(frozen=True, slots=True)
class Situation:
    """What matters besides the incidents.

    :ivar count_unseen: returns how many of some shards are neither known to take writes nor known to take none.
    :ivar is_silenced: there is a silence for the whole cluster.
    :ivar caveat: a sentence which says that the daemon's knowledge is old; empty if it is not.
    :ivar is_in_doubt: there is no evidence that all is well, so no end is a ``success``.
    :ivar open_elsewhere: the number of open incidents that another schedule has.
    """

    count_unseen: Callable[[Collection[int]], int] = lambda shards: 0
    is_silenced: bool = False
    silenced_nodes: frozenset[int] = frozenset()
    caveat: str = ""
    is_in_doubt: bool = False
    open_elsewhere: int = 0


class Schedule:
    """The incidents that receivers have to know about.

    :ivar has_changed: the result of ``encode`` has to be stored again.
    :ivar dropped: the number of incidents that each receiver will never be told about, by its key.
    :ivar now_s: the time of the last call of ``advance``. It is never before the time of the stored state.
    """

    def __init__(
        self,
        settings: Settings,
        receivers: Sequence[Addressee],
        stored: bytes,
        incidents: Iterable[Incident],
        now_s: float,
    ) -> None:
        """
        :param stored: the last result of ``encode``. If it is empty, incidents that have ended get no message.
        :param incidents: the newest version of each incident, in the order of their changes.
        :raises ValueError: ``stored`` can't be read.
        """
        self._settings = settings
        self._receivers = {each.key: each for each in receivers}
        self._state = decode_state(stored, receivers, settings.cluster_name, now_s) if stored else State()
        self._state.paces = {key: self._state.paces.get(key) or Pace() for key in self._receivers}
        self._situation = Situation()
        self._versions: dict[str, Incident] = {}
        """The newest version of each open incident that has a notice."""
        self._sending: dict[str, Message] = {}
        """The message that is on its way to each receiver."""
        self.has_changed = True
        self.dropped = Counter[str]()
        self.now_s = max(now_s, self._state.now_s)
        for notice in self._state.notices.values():
            for knowledge in notice.knowledge.values():
                knowledge.is_sending = False
        for incident in incidents:
            if not stored and not incident.open:
                self._state.ended[incident.id] = None
            self.observe(incident)

    def encode(self) -> bytes:
        """Return what a restart needs."""
        self.has_changed = False
        self._state.now_s = self.now_s
        return msgspec.json.encode(self._state)

    @property
    def open_ids(self) -> list[str]:
        """The incidents that have a notice and have not ended."""
        return [each.id for each in self._state.notices.values() if each.level != ENDED]

    @property
    def is_failing(self) -> bool:
        """Whether the last request to each receiver has failed."""
        return all(each.is_failing(self.now_s) for each in self._state.paces.values())

    # What receivers should know.

    def observe(self, incident: Incident) -> None:
        """Process a new version of an incident."""
        notices = self._state.notices
        ended = self._state.ended
        if incident.id in ended:
            return
        if incident.id in notices and notices[incident.id].is_lost:
            self._find_again(notices[incident.id])
        if incident.part_of is not None:
            self._merge(incident.id, incident.part_of)
        elif incident.id in notices or level_of(incident.severity) >= level_of(self._settings.severity):
            notice = notices.setdefault(incident.id, Notice(incident.id))
            stake = notice.stake
            notice.update(incident, self.now_s)
            self._versions[incident.id] = incident
            self.has_changed |= notice.stake != stake
        if not incident.open:
            self._versions.pop(incident.id, None)
            ended[incident.id] = None
            self.has_changed = True
        if len(ended) > _MAX_INCIDENTS:
            del ended[next(iter(ended))]
        if len(notices) > _MAX_INCIDENTS:
            oldest_ended = next((each for each in notices.values() if each.level == ENDED), None)
            self._drop(oldest_ended or next(iter(notices.values())))

    def _find_again(self, notice: Notice) -> None:
        """Open a notice again that counted as lost only because this daemon had not read the log so far."""
        notice.level = 0
        notice.is_lost = False
        for knowledge in notice.knowledge.values():
            if knowledge.attempted.level == ENDED:
                knowledge.confirmed = NOTHING
                knowledge.attempted = NOTHING

    def _merge(self, part_id: str, whole_id: str) -> None:
        """Let an incident continue as another one. A receiver that knows the stake of both gets no new message."""
        notices = self._state.notices
        part = notices.pop(part_id, None)
        if part is None:
            return
        whole = notices.get(whole_id)
        if whole is None:
            notices[whole_id] = msgspec.structs.replace(part, id=whole_id)
            return
        stake = whole.stake.merged_with(part.stake)
        whole.outage = max(whole.outage, part.outage, key=lambda each: each.shards)
        whole.outage.shards = stake.shards
        whole.outage.stops = stake.stops
        whole.level = stake.level
        whole.may_have_lost_data = stake.may_have_lost_data
        for key, knowledge in part.knowledge.items():
            whole.known_by(key).merge(knowledge)

    def end_lost(self, known_ids: Collection[str]) -> None:
        """End the open notices about incidents that the log does not have any more."""
        for notice in self._state.notices.values():
            if notice.level != ENDED and notice.id not in known_ids:
                notice.end_as_lost(self.now_s)
                self.has_changed = True

    def advance(self, now_s: float, situation: Situation) -> None:
        """Let time pass. Call it before ``take``."""
        self.now_s = now_s
        self._situation = situation
        for key, receiver in self._receivers.items():
            if receiver.is_pager:
                self._release_shared_alerts(key)
        for notice in list(self._state.notices.values()):
            if incident := self._versions.get(notice.id):
                self._advance_outage(notice, incident)
            for key in self._receivers:
                self._update_muting(notice, notice.known_by(key))
            if notice.level == ENDED:
                self._advance_end(notice)

    def _advance_outage(self, notice: Notice, incident: Incident) -> None:
        outage = notice.outage
        if not outage.shards:
            return
        unseen = self._situation.count_unseen(incident.shards)
        has_evidence = unseen <= incident.impact.at_risk_now and not self._situation.caveat
        is_worse = outage.report_if_worse(self.now_s)
        is_better = outage.report_if_better(self.now_s, has_evidence=has_evidence, is_ending=notice.is_ending)
        if is_worse or is_better:
            notice.describe(incident)
            self.has_changed = True

    def _update_muting(self, notice: Notice, knowledge: Knowledge) -> None:
        situation = self._situation
        stake = notice.stake
        known = knowledge.confirmed
        is_outage = stake.shards > 0 or known.shards > 0 or stake.stops > known.stops
        concerns_users = is_outage or stake.may_have_lost_data
        is_planned = bool(notice.nodes) and situation.silenced_nodes.issuperset(notice.nodes) and not concerns_users
        # Problems that were over when a silence ended must not wake anybody while their incident waits to end.
        was_over_in_time = knowledge.is_muted and notice.is_ending
        is_muted = situation.is_silenced or is_planned or was_over_in_time
        self.has_changed |= is_muted != knowledge.is_muted
        knowledge.is_muted = is_muted

    def _advance_end(self, notice: Notice) -> None:
        """Let those receivers count as told that need no request about an end. Remove the notice when all are."""
        for key, receiver in self._receivers.items():
            knowledge = notice.known_by(key)
            if receiver.is_pager:
                needs_request = bool(knowledge.alerts)
            else:
                needs_request = knowledge.attempted != NOTHING or not knowledge.is_muted
            if not needs_request and not knowledge.is_sending and knowledge.confirmed.level != ENDED:
                knowledge.confirmed = notice.stake
                self.has_changed = True
        is_told = all(notice.known_by(key).confirmed.level == ENDED for key in self._receivers)
        if is_told or self.now_s - notice.ended_s >= GIVE_UP_S:
            self._drop(notice)

    def _release_shared_alerts(self, receiver: str) -> None:
        """Take an alert from a notice that does not need it any more if another one does. The last one closes it."""
        notices = self._state.notices.values()
        needed = {alert for each in notices for alert in _needed_alerts(each, receiver)}
        for notice in notices:
            knowledge = notice.known_by(receiver)
            own = _needed_alerts(notice, receiver)
            knowledge.alerts = [each for each in knowledge.alerts if each in own or each not in needed]

    def _drop(self, notice: Notice) -> None:
        self.dropped.update(key for key in self._receivers if notice.known_by(key).confirmed.level != ENDED)
        del self._state.notices[notice.id]
        self._versions.pop(notice.id, None)
        self.has_changed = True

    # Messages.

    def take(self, receiver: str) -> Message | None:
        """Return what to send to a receiver now; or ``None``. Until ``finish`` is called, nothing more is due."""
        if receiver in self._sending:
            return None
        message = self._take_news(receiver) or self._take_closing(receiver)
        if message is not None:
            self._sending[receiver] = message
        return message

    def _news(self, notice: Notice, receiver: str) -> News | None:
        """Return why a receiver needs a message about a notice; ``None`` if it needs none."""
        knowledge = notice.known_by(receiver)
        known = knowledge.confirmed
        if notice.level == ENDED:
            is_closed_instead = self._receivers[receiver].is_pager and not notice.is_lost
            return None if known.level == ENDED or is_closed_instead else News.END
        if knowledge.is_muted:
            return None
        if notice.stake.is_worse_than(known):
            return News.NEW if known == NOTHING else News.WORSE
        if notice.stake != known:
            return News.BETTER
        repeat_s = self._settings.repeat_s
        is_still_critical = notice.level == CRITICAL and not notice.is_ending
        if is_still_critical and repeat_s and self.now_s - knowledge.confirmed_s >= repeat_s:
            return News.REMINDER
        return None

    def _take_news(self, receiver: str) -> Message | None:
        notices = self._state.notices
        news = {each.id: why for each in notices.values() if (why := self._news(each, receiver))}
        if not news:
            return None

        def urgency(notice: Notice) -> Urgency:
            if not news[notice.id].is_bad or notice.level != CRITICAL:
                return Urgency.ANY
            harms_users = notice.stake.harms_users_more_than(notice.known_by(receiver).confirmed)
            return Urgency.OUTAGE if harms_users else Urgency.CRITICAL

        def rank(notice: Notice) -> tuple[int, ...]:
            why = news[notice.id]
            return -urgency(notice), not why.is_bad, why is News.END, -notice.level, why

        due = sorted((notices[name] for name in news), key=rank)
        has_bad_news = any(each.stake.is_worse_than(each.known_by(receiver).attempted) for each in due)
        if not self._state.paces[receiver].start_message(self.now_s, urgency(due[0]), has_bad_news=has_bad_news):
            return None
        for notice in due:
            knowledge = notice.known_by(receiver)
            self.has_changed |= knowledge.attempted != notice.stake
            knowledge.attempted = notice.stake
            knowledge.is_sending = True
        alert = self._assign_alert(receiver, due, news)
        return self._compose(due, news)._replace(alert=alert)

    def _assign_alert(self, receiver: str, due: Sequence[Notice], news: dict[str, News]) -> str:
        """Return the key for a message. A new one is recorded now, because an alert can open without an answer."""
        known_alerts = due[0].known_by(receiver).alerts
        needs_new_key = not known_alerts or (news[due[0].id].is_bad and len(known_alerts) < _MAX_ALERTS)
        alert = due[0].alert_key(self._settings.cluster_name) if needs_new_key else known_alerts[-1]
        alert = self._receivers[receiver].fixed_alert or alert
        for notice in due:
            alerts = notice.known_by(receiver).alerts
            belongs_to_alert = not alerts or (news[notice.id].is_bad and len(alerts) < _MAX_ALERTS)
            if belongs_to_alert and alert not in alerts:
                alerts.append(alert)
                self.has_changed = True
            if not self._receivers[receiver].is_pager:
                del alerts[:-1]  # Nothing has to be closed.
        return alert

    def _take_closing(self, receiver: str) -> Message | None:
        """Return a request that closes an alert of a pager. It wakes nobody, so it uses no quota."""
        if not self._receivers[receiver].is_pager or not self._state.paces[receiver].may_request(self.now_s):
            return None
        if self._receivers[receiver].fixed_alert and self._situation.open_elsewhere:
            return None  # The other schedule uses the same key.
        for notice in self._state.notices.values():
            alerts = notice.known_by(receiver).alerts
            if len(alerts) > len(_needed_alerts(notice, receiver)):
                return self._compose([notice])._replace(alert=alerts[0], closes_alert=True)
        return None

    def _compose(self, due: Sequence[Notice], news: dict[str, News] | None = None) -> Message:
        others = set(self.open_ids) - {each.id for each in due}
        message = compose(
            due,
            still_open=len(others) + self._situation.open_elsewhere,
            cluster_name=self._settings.cluster_name,
            public_url=self._settings.public_url,
            news=news,
            caveat=self._situation.caveat,
        )
        is_unproven = message.kind == "success" and self._situation.is_in_doubt
        return message._replace(kind="info") if is_unproven else message

    def finish(self, receiver: str, *, is_sent: bool, retry_after_s: float = 0) -> None:
        """Process the result of the message of ``take``.

        :param retry_after_s: the pause that the receiver has asked for.
        """
        message = self._sending.pop(receiver)
        pace = self._state.paces[receiver]
        if is_sent:
            pace.succeed()
            self.has_changed = True
        else:
            pace.fail(self.now_s, retry_after_s)
        has_closed_alert = is_sent and message.closes_alert and self._receivers[receiver].is_pager
        for notice in self._state.notices.values():
            knowledge = notice.known_by(receiver)
            if is_sent and knowledge.is_sending:
                knowledge.confirmed = knowledge.attempted
                knowledge.confirmed_s = self.now_s
            knowledge.is_sending = False
            if has_closed_alert and message.alert in knowledge.alerts:
                knowledge.alerts.remove(message.alert)


def _needed_alerts(notice: Notice, receiver: str) -> list[str]:
    """Return the alerts of a notice that have to stay open. Nobody knows whether a lost incident is over."""
    alerts = notice.known_by(receiver).alerts
    if notice.is_lost:
        return alerts
    return [] if notice.level == ENDED else alerts[-_MAX_OPEN_ALERTS:]
