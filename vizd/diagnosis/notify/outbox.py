"""Chooses the next message for one receiver, and records what the receiver has confirmed.

Nothing waits in an outbox. A ``Notice`` has the stake of an incident, which is what a receiver should know, and the
stake that each receiver has confirmed. Their difference is due. So all that happens while a receiver waits or fails
becomes one message.

A pager is a receiver that keeps an alert open until a request with the same key closes it. It rings only for a new
key, so each piece of bad news opens another alert. The end of the incident closes them, one request each.
Only an alert about lost data is left to a person, because the end of its incident brings no data back.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Message, News, compose
from vizd.diagnosis.notify.notice import Knowledge, Notice
from vizd.diagnosis.notify.pace import Pace, Urgency
from vizd.diagnosis.notify.stake import CRITICAL, ENDED, NOTHING
from vizd.diagnosis.notify.state import Addressee

__all__ = ["Outbox"]

_MAX_OPEN_ALERTS = 10
"""One incident keeps so many alerts open in a pager. More would only fill its list, so the oldest is closed."""
_MAX_ALERTS = 100
"""If a pager fails for so long that an incident has this many keys, the newest one is used again."""


class _Due(NamedTuple):
    """A notice about which the receiver needs a message.

    :ivar knowledge: what the receiver knows about it so far.
    :ivar news: why it needs one.
    :ivar is_missed_loss: the news is the end, but a pager has yet to learn that data may be lost.
    """

    notice: Notice
    knowledge: Knowledge
    news: News
    is_missed_loss: bool

    @property
    def is_bad(self) -> bool:
        return self.news.is_bad or self.is_missed_loss

    @property
    def urgency(self) -> Urgency:
        if self.is_missed_loss:
            return Urgency.OUTAGE
        if not self.news.is_bad or self.notice.level != CRITICAL:
            return Urgency.ANY
        if self.notice.stake.harms_users_more_than(self.knowledge.confirmed):
            return Urgency.OUTAGE
        return Urgency.CRITICAL

    @property
    def needs_new_alert(self) -> bool:
        alerts = self.knowledge.alerts
        return not alerts or (self.is_bad and len(alerts) < _MAX_ALERTS)

    def rank(self) -> tuple[int, bool, bool, int, News]:
        """Return the sort key within a message: by urgency; then bad news first and ends last; then by level."""
        return -self.urgency, not self.is_bad, self.news is News.END, -self.notice.level, self.news


class Outbox:
    """The messages of one receiver, of which one can be on its way. Times are those of the ``Schedule``."""

    def __init__(
        self,
        receiver: Addressee,
        key: str,
        pace: Pace,
        notices: Mapping[str, Notice],
        settings: Settings,
        is_outage_counted: Callable[[Notice], bool],
        on_change: Callable[[], None],
        has_pager: bool,
    ) -> None:
        """
        :param key: that of the receiver, or of a group of its recipients.
        :param notices: by the id of their incident. The schedule keeps them up to date, and the outbox changes only
            their ``Knowledge`` of this receiver.
        :param is_outage_counted: returns whether the shards that a notice does not count are known to take writes.
        :param on_change: called after a change that has to be stored.
        :param has_pager: this or another receiver keeps an alert about lost data open.
        """
        self._receiver = receiver
        self._key = key
        self._pace = pace
        self._notices = notices
        self._settings = settings
        self._is_outage_counted = is_outage_counted
        self._on_change = on_change
        self._has_pager = has_pager

    def _knowledge(self, notice: Notice) -> Knowledge:
        return notice.known_by(self._key)

    # Silences and ends.

    def update_muting(self, notice: Notice, situation: Situation) -> None:
        """Decide whether a silence holds back the messages about a notice."""
        knowledge = self._knowledge(notice)
        stake = notice.stake
        known = knowledge.confirmed
        is_outage = stake.shards > 0 or known.shards > 0 or stake.stops > known.stops
        concerns_users = is_outage or stake.may_have_lost_data
        is_planned = situation.are_all_silenced(notice.nodes) and not concerns_users
        # Problems that were over when a silence ended must not wake anybody while their incident waits to end.
        was_over_within_silence = knowledge.is_muted and notice.is_ending
        is_muted = situation.is_silenced or is_planned or was_over_within_silence
        if is_muted != knowledge.is_muted:
            knowledge.is_muted = is_muted
            self._on_change()

    def knows_end(self, notice: Notice) -> bool:
        """Return whether the receiver has confirmed the end of a notice, or does not need to."""
        return self._knowledge(notice).confirmed.level == ENDED and not self._alerts_to_close(notice)

    def confirm_end_if_needless(self, notice: Notice) -> None:
        """Count the end of a notice as confirmed if the receiver needs no further request about it."""
        knowledge = self._knowledge(notice)
        if self._receiver.is_pager:
            awaits_unknown = notice.is_lost and bool(knowledge.alerts)
            needs_request = awaits_unknown or bool(self._alerts_to_close(notice)) or self._has_missed_loss(notice)
        else:
            # An incident that was over within a silence is never sent.
            needs_request = knowledge.attempted != NOTHING or not knowledge.is_muted
        if not needs_request and not knowledge.is_sending and not self.knows_end(notice):
            knowledge.confirmed = notice.stake
            self._on_change()

    # Sending.

    def take(self, now_s: float, situation: Situation) -> Message | None:
        """Return what to send now; or ``None``. After a message, call ``finish`` before the next ``take``."""
        return self._take_news(now_s, situation) or self._take_closing(now_s, situation)

    def finish(self, message: Message, now_s: float, *, is_sent: bool, retry_after_s: float) -> None:
        """Process the result of the message of ``take``.

        :param retry_after_s: the pause that the receiver has asked for.
        """
        if is_sent:
            self._pace.succeed()
            self._on_change()
        else:
            self._pace.fail(now_s, retry_after_s)

        has_closed_alert = is_sent and message.closes_alert and self._receiver.is_pager
        for notice in self._notices.values():
            knowledge = self._knowledge(notice)
            if is_sent and knowledge.is_sending:
                knowledge.confirmed = knowledge.attempted
                knowledge.confirmed_s = now_s
            knowledge.is_sending = False
            if has_closed_alert and message.alert in knowledge.alerts:
                knowledge.alerts.remove(message.alert)

    def _take_news(self, now_s: float, situation: Situation) -> Message | None:
        """Return one message with all that the receiver has to learn, if its pace allows one."""
        if self._receiver.is_pager:
            self._skip_improvements(now_s)
        all_due = self._find_due(now_s)
        if not all_due:
            return None
        # The message describes the first one, and only lists the others.
        first = all_due[0]
        has_bad_news = any(due.notice.stake.is_worse_than(due.knowledge.attempted) for due in all_due)
        if not self._pace.try_acquire(now_s, first.urgency, has_bad_news=has_bad_news):
            return None

        alert = self._choose_alert(first)
        for due in all_due:
            self._record_attempt(due, alert)
        notices = [due.notice for due in all_due]
        news = {due.notice.id: due.news for due in all_due}
        message = self._compose(notices, situation, news)._replace(alert=alert)
        if first.is_missed_loss:
            return message._replace(kind="failure", closes_alert=False, is_update=False)
        return message

    def _skip_improvements(self, now_s: float) -> None:
        """Count good news as known without a request, which would ring again if a person has resolved the alert."""
        for due in self._find_due(now_s):
            # Without an alert, there is nothing that a note could be added to.
            takes_note = self._receiver.takes_notes and due.knowledge.alerts
            if due.news is News.BETTER and not takes_note:
                due.knowledge.attempted = due.notice.stake
                due.knowledge.confirmed = due.notice.stake
                self._on_change()

    def _find_due(self, now_s: float) -> list[_Due]:
        """Return the notices about which the receiver needs a message, the most important first."""
        all_due = []
        for notice in self._notices.values():
            news = self._news(notice, now_s)
            if news is not None:
                all_due.append(_Due(notice, self._knowledge(notice), news, self._has_missed_loss(notice)))
        return sorted(all_due, key=_Due.rank)

    def _news(self, notice: Notice, now_s: float) -> News | None:
        """Return why the receiver needs a message about a notice; ``None`` if it needs none."""
        knowledge = self._knowledge(notice)
        known = knowledge.confirmed
        if self._has_missed_loss(notice):
            return News.END
        if notice.level == ENDED:
            # A pager learns of the end from ``_take_closing``. The alerts of a lost incident stay open.
            is_closed_instead = self._receiver.is_pager and not notice.is_lost
            if known.level == ENDED or is_closed_instead:
                return None
            return News.END
        if knowledge.is_muted or notice.held_s is not None:
            return None
        if notice.stake.is_worse_than(known):
            return News.NEW if known == NOTHING else News.WORSE
        # Good news that has waited for its quota can be outdated. The stake is then about to change again.
        if notice.stake != known and not notice.outage.has_halved and self._is_outage_counted(notice):
            return News.BETTER
        repeat_s = self._settings.repeat_s
        is_still_critical = notice.level == CRITICAL and not notice.is_ending
        if is_still_critical and repeat_s and now_s - knowledge.confirmed_s >= repeat_s:
            return News.REMINDER
        return None

    def _record_attempt(self, due: _Due, alert: str) -> None:
        """Record a message before it is sent, because it can arrive and open its alert without an answer."""
        knowledge = due.knowledge
        knowledge.is_sending = True
        if knowledge.attempted != due.notice.stake:
            knowledge.attempted = due.notice.stake
            self._on_change()
        if due.needs_new_alert and alert not in knowledge.alerts:
            knowledge.alerts.append(alert)
            self._on_change()
        reports_loss = due.notice.may_have_lost_data and not knowledge.confirmed.may_have_lost_data
        if reports_loss and self._leaves_loss_open and knowledge.loss_alerts != [alert]:
            # An earlier attempt may not have arrived, so this one counts.
            knowledge.loss_alerts = [alert]
            self._on_change()
        # Only a pager has alerts to close. Others need just the newest key.
        if not self._receiver.is_pager:
            knowledge.alerts = knowledge.alerts[-1:]

    def _compose(
        self, notices: Sequence[Notice], situation: Situation, news: Mapping[str, News] | None = None
    ) -> Message:
        open_ids = {notice.id for notice in self._notices.values() if notice.level != ENDED}
        other_open_ids = open_ids - {notice.id for notice in notices}
        first = notices[0]
        message = compose(
            notices,
            still_open=len(other_open_ids) + situation.open_elsewhere,
            cluster_name=self._settings.cluster_name,
            public_url=self._settings.public_url,
            names_ids=self._settings.names_ids,
            news=news,
            caveat=situation.caveat,
            is_loss_disproved=self._knowledge(first).confirmed.may_have_lost_data and not first.may_have_lost_data,
            leaves_loss_open=self._leaves_loss_open if self._receiver.is_pager else self._has_pager,
        )
        if message.kind == "success" and situation.is_in_doubt:
            return message._replace(kind="info")
        return message

    # Alerts.

    def _choose_alert(self, due: _Due) -> str:
        """Return the key of the alert for a message that describes this notice."""
        if self._receiver.fixed_alert:
            return self._receiver.fixed_alert
        if due.needs_new_alert:
            return due.notice.alert_key(self._settings.cluster_name)
        return due.knowledge.alerts[-1]

    @property
    def _leaves_loss_open(self) -> bool:
        """Whether the alert about lost data outlasts its incident. With a fixed key, it would mute the next outage."""
        return self._receiver.is_pager and not self._receiver.fixed_alert

    def _loss_alerts(self, notice: Notice) -> list[str]:
        """Return the alerts of a notice that only a person may resolve; none if the loss is disproved."""
        knowledge = self._knowledge(notice)
        if not (self._leaves_loss_open and notice.may_have_lost_data and knowledge.attempted.may_have_lost_data):
            return []
        # A stored notice may lack ``loss_alerts``. Its newest alert also says that writes may be lost.
        return [alert for alert in knowledge.alerts if alert in knowledge.loss_alerts] or knowledge.alerts[-1:]

    def _has_missed_loss(self, notice: Notice) -> bool:
        """Return whether an incident with lost data has ended before this pager could be told of the loss."""
        knowledge = self._knowledge(notice)
        has_ended_with_loss = notice.level == ENDED and notice.may_have_lost_data and not notice.is_lost
        is_told = knowledge.confirmed.may_have_lost_data or knowledge.is_muted
        return self._leaves_loss_open and has_ended_with_loss and not is_told

    def _needed_alerts(self, notice: Notice) -> list[str]:
        """Return the alerts of a notice that have to stay open."""
        alerts = self._knowledge(notice).alerts
        # Nobody knows whether a lost incident is over.
        if notice.is_lost:
            return alerts
        loss_alerts = self._loss_alerts(notice)
        if notice.level == ENDED:
            return loss_alerts
        others = [alert for alert in alerts if alert not in loss_alerts]
        return loss_alerts + others[len(loss_alerts) - _MAX_OPEN_ALERTS :]

    def _alerts_to_close(self, notice: Notice) -> list[str]:
        if not self._receiver.is_pager:
            return []
        needed = self._needed_alerts(notice)
        return [alert for alert in self._knowledge(notice).alerts if alert not in needed]

    def release_shared_alerts(self) -> None:
        """Keep a notice from closing an alert that another notice still needs. The last one closes it.

        Notices share an alert if they were in the same message.
        """
        if not self._receiver.is_pager:
            return
        notices = self._notices.values()
        needed_by_any = {alert for notice in notices for alert in self._needed_alerts(notice)}
        # Their notices are about to be dropped, and no other one may close them afterwards.
        left_to_person = {alert for notice in notices if notice.level == ENDED for alert in self._loss_alerts(notice)}
        for notice in notices:
            needed_only_by_others = needed_by_any.difference(self._needed_alerts(notice))
            released = needed_only_by_others | left_to_person.difference(self._loss_alerts(notice))
            knowledge = self._knowledge(notice)
            knowledge.alerts = [alert for alert in knowledge.alerts if alert not in released]

    def _take_closing(self, now_s: float, situation: Situation) -> Message | None:
        """Return a request that closes an alert of a pager. It wakes nobody, so it uses no quota."""
        if not self._receiver.is_pager or not self._pace.may_request(now_s):
            return None
        # The other schedule uses the same key, and still needs the alert.
        if self._receiver.fixed_alert and situation.open_elsewhere:
            return None
        for notice in self._notices.values():
            alerts = self._alerts_to_close(notice)
            if alerts:
                return self._compose([notice], situation)._replace(alert=alerts[0], closes_alert=True)
        return None
