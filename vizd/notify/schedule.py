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
    """The options of the daemon that notifications depend on.

    :ivar severity: an incident is sent when it reaches this one.
    :ivar repeat_s: the time until a reminder; 0 for none.
    :ivar public_url: the address of the page, for a link to the incident.
    """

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

    Pass it each version of an incident with ``observe``. At each tick, call ``advance``, and then ``take`` for each
    receiver; report the result of a message with ``finish``. A receiver is named by its key.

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
        self._receivers = {receiver.key: receiver for receiver in receivers}
        self._state = State()
        if stored:
            self._state = decode_state(stored, receivers, settings.cluster_name, now_s)
        # The receivers may have changed since the state was stored.
        self._state.paces = {key: self._state.paces.get(key) or Pace() for key in self._receivers}
        self._situation = Situation()
        self._versions: dict[str, Incident] = {}
        """The newest version of each open incident that has a notice."""
        self._sending: dict[str, Message] = {}
        """The message that is on its way to each receiver."""
        self.has_changed = True
        self.dropped = Counter[str]()
        self.now_s = max(now_s, self._state.now_s)
        # The answer to a message that was on its way will not arrive here.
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
        return [notice.id for notice in self._state.notices.values() if notice.level != ENDED]

    @property
    def is_failing(self) -> bool:
        """Whether the last request to each receiver has failed."""
        return all(pace.is_failing(self.now_s) for pace in self._state.paces.values())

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
            self._update_notice(incident)
        if not incident.open:
            self._versions.pop(incident.id, None)
            ended[incident.id] = None
            self.has_changed = True
        self._drop_excess()

    def _update_notice(self, incident: Incident) -> None:
        notice = self._state.notices.setdefault(incident.id, Notice(incident.id))
        stake_before = notice.stake
        notice.update(incident, self.now_s)
        self._versions[incident.id] = incident
        if notice.stake != stake_before:
            self.has_changed = True

    def _drop_excess(self) -> None:
        """Keep within ``_MAX_INCIDENTS``. A notice about an open incident is dropped only if none has ended."""
        ended = self._state.ended
        if len(ended) > _MAX_INCIDENTS:
            del ended[next(iter(ended))]
        if len(self._state.notices) > _MAX_INCIDENTS:
            notices = list(self._state.notices.values())
            oldest = next((notice for notice in notices if notice.level == ENDED), notices[0])
            self._drop(oldest)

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
        if part.outage.shards > whole.outage.shards:
            whole.outage = part.outage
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
            if notice.id in self._versions:
                self._advance_outage(notice, self._versions[notice.id])
            for key in self._receivers:
                self._update_muting(notice, notice.known_by(key))
            if notice.level == ENDED:
                self._advance_end(notice)

    def _advance_outage(self, notice: Notice, incident: Incident) -> None:
        """Change the stake of an outage that has waited long enough for it."""
        outage = notice.outage
        if not outage.shards:
            return
        # Shards at risk are unseen too, and still count. Any other unseen shard may take no writes either.
        unseen_count = self._situation.count_unseen(incident.shards)
        has_evidence = unseen_count <= incident.impact.at_risk_now and not self._situation.caveat
        is_worse = outage.report_if_worse(self.now_s)
        is_better = outage.report_if_better(self.now_s, has_evidence=has_evidence, is_ending=notice.is_ending)
        if is_worse or is_better:
            notice.describe(incident)
            self.has_changed = True

    def _update_muting(self, notice: Notice, knowledge: Knowledge) -> None:
        """Decide whether a silence holds back the messages about a notice."""
        situation = self._situation
        stake = notice.stake
        known = knowledge.confirmed
        is_outage = stake.shards > 0 or known.shards > 0 or stake.stops > known.stops
        concerns_users = is_outage or stake.may_have_lost_data
        is_planned = bool(notice.nodes) and situation.silenced_nodes.issuperset(notice.nodes) and not concerns_users
        # Problems that were over when a silence ended must not wake anybody while their incident waits to end.
        was_over_in_time = knowledge.is_muted and notice.is_ending
        is_muted = situation.is_silenced or is_planned or was_over_in_time
        if is_muted != knowledge.is_muted:
            knowledge.is_muted = is_muted
            self.has_changed = True

    def _advance_end(self, notice: Notice) -> None:
        """Confirm the end for the receivers that need no request about it. Remove the notice when all know its end."""
        for key, receiver in self._receivers.items():
            knowledge = notice.known_by(key)
            if receiver.is_pager:
                needs_request = bool(knowledge.alerts)
            else:
                # An incident that was over within a silence is never sent.
                needs_request = knowledge.attempted != NOTHING or not knowledge.is_muted
            if not needs_request and not knowledge.is_sending and knowledge.confirmed.level != ENDED:
                knowledge.confirmed = notice.stake
                self.has_changed = True
        is_confirmed = all(notice.known_by(key).confirmed.level == ENDED for key in self._receivers)
        if is_confirmed or self.now_s - notice.ended_s >= GIVE_UP_S:
            self._drop(notice)

    def _release_shared_alerts(self, receiver: str) -> None:
        """Keep a notice from closing an alert that another notice still needs. The last one closes it."""
        notices = self._state.notices.values()
        needed_by_any = {alert for notice in notices for alert in _needed_alerts(notice, receiver)}
        for notice in notices:
            knowledge = notice.known_by(receiver)
            needed_here = _needed_alerts(notice, receiver)
            knowledge.alerts = [
                alert for alert in knowledge.alerts if alert in needed_here or alert not in needed_by_any
            ]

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
            if known.level == ENDED or is_closed_instead:
                return None
            return News.END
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
        """Return one message with all that a receiver has to learn, if its pace allows one."""
        news: dict[str, News] = {}
        for notice in self._state.notices.values():
            reason = self._news(notice, receiver)
            if reason is not None:
                news[notice.id] = reason
        if not news:
            return None

        due = [self._state.notices[incident_id] for incident_id in news]
        due.sort(key=lambda notice: _rank(notice, news[notice.id], receiver))
        urgency = _urgency(due[0], news[due[0].id], receiver)
        has_bad_news = any(notice.stake.is_worse_than(notice.known_by(receiver).attempted) for notice in due)
        if not self._state.paces[receiver].start_message(self.now_s, urgency, has_bad_news=has_bad_news):
            return None

        for notice in due:
            knowledge = notice.known_by(receiver)
            if knowledge.attempted != notice.stake:
                knowledge.attempted = notice.stake
                self.has_changed = True
            knowledge.is_sending = True
        alert = self._choose_alert(receiver, due[0], news[due[0].id])
        self._record_alert(receiver, alert, due, news)
        return self._compose(due, news)._replace(alert=alert)

    def _choose_alert(self, receiver: str, notice: Notice, news: News) -> str:
        """Return the key of the alert for a message that describes this notice."""
        fixed_alert = self._receivers[receiver].fixed_alert
        if fixed_alert:
            return fixed_alert
        alerts = notice.known_by(receiver).alerts
        if _needs_new_alert(alerts, news):
            return notice.alert_key(self._settings.cluster_name)
        return alerts[-1]

    def _record_alert(self, receiver: str, alert: str, due: Sequence[Notice], news: dict[str, News]) -> None:
        """Record an alert before its message is sent, because it can open without an answer."""
        for notice in due:
            alerts = notice.known_by(receiver).alerts
            if _needs_new_alert(alerts, news[notice.id]) and alert not in alerts:
                alerts.append(alert)
                self.has_changed = True
            # Only a pager has alerts to close. Others need just the newest key.
            if not self._receivers[receiver].is_pager:
                del alerts[:-1]

    def _take_closing(self, receiver: str) -> Message | None:
        """Return a request that closes an alert of a pager. It wakes nobody, so it uses no quota."""
        if not self._receivers[receiver].is_pager or not self._state.paces[receiver].may_request(self.now_s):
            return None
        # The other schedule uses the same key, and still needs the alert.
        if self._receivers[receiver].fixed_alert and self._situation.open_elsewhere:
            return None
        for notice in self._state.notices.values():
            alerts = notice.known_by(receiver).alerts
            if len(alerts) > len(_needed_alerts(notice, receiver)):
                return self._compose([notice])._replace(alert=alerts[0], closes_alert=True)
        return None

    def _compose(self, due: Sequence[Notice], news: dict[str, News] | None = None) -> Message:
        others = set(self.open_ids) - {notice.id for notice in due}
        message = compose(
            due,
            still_open=len(others) + self._situation.open_elsewhere,
            cluster_name=self._settings.cluster_name,
            public_url=self._settings.public_url,
            news=news,
            caveat=self._situation.caveat,
        )
        if message.kind == "success" and self._situation.is_in_doubt:
            return message._replace(kind="info")
        return message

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


def _urgency(notice: Notice, news: News, receiver: str) -> Urgency:
    if not news.is_bad or notice.level != CRITICAL:
        return Urgency.ANY
    if notice.stake.harms_users_more_than(notice.known_by(receiver).confirmed):
        return Urgency.OUTAGE
    return Urgency.CRITICAL


def _rank(notice: Notice, news: News, receiver: str) -> tuple[int, bool, bool, int, News]:
    """Return the sort key within a message: by urgency; then bad news first and ends last; then by level."""
    return -_urgency(notice, news, receiver), not news.is_bad, news is News.END, -notice.level, news


def _needs_new_alert(alerts: Sequence[str], news: News) -> bool:
    """Return whether a message opens an alert for an incident that has these. Only a new one makes a pager ring."""
    return not alerts or (news.is_bad and len(alerts) < _MAX_ALERTS)


def _needed_alerts(notice: Notice, receiver: str) -> list[str]:
    """Return the alerts of a notice that have to stay open."""
    alerts = notice.known_by(receiver).alerts
    # Nobody knows whether a lost incident is over.
    if notice.is_lost:
        return alerts
    if notice.level == ENDED:
        return []
    return alerts[-_MAX_OPEN_ALERTS:]
