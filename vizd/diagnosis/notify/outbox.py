"""Chooses the next message for one receiver, and records what the receiver has confirmed.

Nothing waits in an outbox. A ``Notice`` has the briefing of an incident, which is what a receiver should know, and the
briefing that each receiver has confirmed. Their difference is due. So all that happens while a receiver waits or fails
becomes one message.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from vizd.diagnosis.incidents.response.faults import GROWTH, Fault
from vizd.diagnosis.notify.alerts import create_alerts
from vizd.diagnosis.notify.briefing import CRITICAL, ENDED, NOTHING, level_of
from vizd.diagnosis.notify.focus import focused
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Hold, Message, News, compose, subject_of
from vizd.diagnosis.notify.notice import Knowledge, Notice
from vizd.diagnosis.notify.pace import Pace, Urgency
from vizd.diagnosis.notify.state import Addressee
from vizd.messages.notifications import PAGE

__all__ = ["Outbox", "has_reached"]

_OVER_QUOTA = "the quota of messages to this receiver"
_SURPLUS_ALERT = "it closes only the oldest alert of an incident that goes on"


def has_reached(notice: Notice, severity: str) -> bool:
    """Return whether an incident has had this severity or a higher one, or may have."""
    least_level = level_of(severity)
    if notice.severity is None or level_of(notice.severity) >= least_level:
        return True
    return least_level <= notice.level < ENDED


class _Due(NamedTuple):
    """A notice about which the receiver needs a message.

    :ivar knowledge: what the receiver knows about it so far.
    :ivar news: why it needs one.
    :ivar is_missed_loss: the news is the end, but a pager has yet to learn that data may be lost.
    :ivar is_grown_loss: that pager knows a part of the loss.
    """

    notice: Notice
    knowledge: Knowledge
    news: News
    is_missed_loss: bool
    is_grown_loss: bool

    @property
    def is_bad(self) -> bool:
        return self.news.is_bad or self.is_missed_loss

    @property
    def has_unknown_loss(self) -> bool:
        return self.notice.briefing.has_loss_beyond(self.knowledge.confirmed)

    @property
    def is_new(self) -> bool:
        """Whether it is bad news that no earlier attempt has had."""
        briefing = self.notice.briefing
        attempted = self.knowledge.attempted
        return self.is_bad and (briefing.is_beyond(attempted) or briefing.has_loss_beyond(attempted))

    @property
    def urgency(self) -> Urgency:
        if self.has_unknown_loss:
            return Urgency.OUTAGE
        briefing = self.notice.briefing
        faults = briefing.faults_beyond(self.knowledge.confirmed)
        # Shards that stop one by one must leave the reserves to new faults.
        if not self.news.is_bad or briefing.level != CRITICAL or faults == {GROWTH}:
            return Urgency.ANY
        return Urgency.OUTAGE if briefing.shards else Urgency.CRITICAL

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
        has_pager: Callable[[], bool],
    ) -> None:
        """
        :param key: that of the receiver, or of a group of its recipients.
        :param notices: by the id of their incident. The schedule keeps them up to date, and the outbox records
            its messages in them.
        :param is_outage_counted: returns whether the shards that a notice does not count are known to take writes.
        :param on_change: called after a change that has to be stored.
        :param has_pager: returns whether this or another receiver keeps an alert about lost data open.
        """
        self.alerts = create_alerts(receiver, key, notices, on_change)
        self._takes_acknowledgements = not (receiver.is_pager or receiver.has_fixed_action)
        self._key = key
        self._pace = pace
        self._notices = notices
        self._settings = settings
        self._is_outage_counted = is_outage_counted
        self._on_change = on_change
        self._has_pager = has_pager
        self._over_quota: list[tuple[Notice, News]] = []
        """What the last ``take`` has found due, and could not send for lack of quota."""

    def _knowledge(self, notice: Notice) -> Knowledge:
        return notice.known_by(self._key)

    def _concerns(self, notice: Notice) -> bool:
        """Return false for a notice below the severity, which is only kept for a receiver that had a lower one."""
        return has_reached(notice, self._settings.severity) or self._knowledge(notice).attempted != NOTHING

    # Silences and ends.

    def update_muting(self, notice: Notice, situation: Situation) -> None:
        """Decide whether a silence holds back the messages about a notice."""
        knowledge = self._knowledge(notice)
        briefing = notice.briefing
        known = knowledge.confirmed
        is_muted = notice.planned_work.mutes(
            notice.nodes,
            situation.silenced,
            was_muted=knowledge.is_muted,
            is_ending=notice.is_ending,
            concerns_users=bool(
                briefing.shards or known.shards or briefing.has_outage_beyond(known) or briefing.losses
            ),
        )
        if is_muted != knowledge.is_muted:
            knowledge.is_muted = is_muted
            self._on_change()

    def knows_end(self, notice: Notice) -> bool:
        """Return whether the receiver has confirmed the end of a notice, or does not need to."""
        return self._knowledge(notice).confirmed.level == ENDED and not self.alerts.to_close(notice)

    def confirm_end_if_needless(self, notice: Notice) -> None:
        """Count the end of a notice as confirmed if the receiver needs no further request about it."""
        knowledge = self._knowledge(notice)
        needs_request = self._concerns(notice) and self.alerts.needs_end(notice)
        if not needs_request and not knowledge.is_sending and not self.knows_end(notice):
            knowledge.confirmed = notice.briefing
            self._on_change()

    # Sending.

    def take(self, now_s: float, situation: Situation) -> Message | None:
        """Return what to send now; or ``None``. After a message, call ``finish`` before the next ``take``."""
        self._over_quota = []
        message = self._take_news(now_s, situation) or self._take_closing(now_s, situation)
        return message or self._take_acknowledgement(now_s, situation)

    def find_holds(self, now_s: float, situation: Situation, silenced_faults: Mapping[str, set[Fault]]) -> list[Hold]:
        """Return the messages that wait for a silence or a quota. Call it after ``take``.

        :param silenced_faults: what would page without the silences, by the id of each open incident.
        """
        waiting = [(notice, news, _OVER_QUOTA) for notice, news in self._over_quota]
        for notice_id, faults in silenced_faults.items():
            notice = self._notices.get(notice_id)
            if notice is None or notice.level == ENDED or not self._concerns(notice):
                continue
            knowledge = self._knowledge(notice)
            news = self._news_of_open(notice, now_s, situation)
            if faults and not notice.briefing.is_beyond(knowledge.confirmed):
                # A further fault does not get into the briefing while its silence lasts.
                nodes = [fault.node for fault in faults if fault.node is not None]
                waiting.append((notice, News.WORSE, situation.name_silences(nodes)))
            elif news is not None and knowledge.is_muted and not knowledge.is_sending and self._takes(notice, news):
                waiting.append((notice, news, situation.name_silences(notice.nodes)))
        return [Hold(subject_of(notice, news, self._settings), why) for notice, news, why in waiting if why]

    def _takes(self, notice: Notice, news: News) -> bool:
        return news is not News.BETTER or self.alerts.takes_good_news(notice)

    def finish(self, message: Message, now_s: float, *, is_sent: bool, retry_after_s: float) -> None:
        """Process the result of the message of ``take``.

        :param retry_after_s: the pause that the receiver has asked for.
        """
        if is_sent:
            self._pace.succeed()
            self._on_change()
        else:
            self._pace.fail(now_s, retry_after_s)

        if is_sent and message.closes_alert:
            self.alerts.note_closed(message.alert)
        for notice in self._notices.values():
            knowledge = self._knowledge(notice)
            if is_sent and knowledge.is_sending:
                knowledge.confirmed = knowledge.attempted
                knowledge.confirmed_s = now_s
            knowledge.is_sending = False
            if is_sent:
                knowledge.acknowledged_ms = max(knowledge.acknowledged_ms, knowledge.acknowledging_ms)
            knowledge.acknowledging_ms = 0

    def _take_news(self, now_s: float, situation: Situation) -> Message | None:
        """Return one message with all that the receiver has to learn, if its pace allows one."""
        all_due = self._skip_improvements(self._find_due(now_s, situation))
        if not all_due:
            return None
        # The message describes the first one, and only lists the others.
        first = all_due[0]
        # A line in that list would hide a loss. And the alert about it stays open, so no other incident may share it.
        all_due = [due for due in all_due if due.has_unknown_loss == first.has_unknown_loss]
        # The title has to name a loss that has grown.
        all_due = [first] if first.is_grown_loss else [due for due in all_due if not due.is_grown_loss]
        has_bad_news = any(due.notice.briefing.is_beyond(due.knowledge.attempted) for due in all_due)
        if not self._pace.try_acquire(now_s, first.urgency, has_bad_news=has_bad_news):
            if self._pace.may_request(now_s):
                self._over_quota = [(due.notice, due.news) for due in all_due]
            return None

        # A retry keeps its key, unless it has gained news: the first attempt may have arrived.
        newest = next((due for due in all_due if due.is_new), first)
        alert = self.alerts.choose(newest.notice, self._settings.cluster_name, is_new=newest.is_new)
        notices = [self._as_worded(due, situation) for due in all_due]
        for due in all_due:
            self._record_attempt(due, alert)
        news = {due.notice.id: due.news for due in all_due}
        message = self._compose(notices, situation, news)._replace(alert=alert)
        if first.is_missed_loss:
            subjects = tuple(replace(subject, kind=PAGE) for subject in message.subjects)
            return message._replace(kind="failure", closes_alert=False, is_update=False, subjects=subjects)
        return message

    def _as_worded(self, due: _Due, situation: Situation) -> Notice:
        """Return a notice whose text names the faults that the receiver does not know."""
        if due.is_grown_loss:
            return replace(due.notice, title=due.notice.loss_title or due.notice.title)
        faults = due.notice.briefing.faults_beyond(due.knowledge.confirmed)
        if not (due.news.is_bad and faults):
            return due.notice
        return focused(due.notice, situation.describe_faults(due.notice.id, faults), is_known=due.news is News.WORSE)

    def _skip_improvements(self, all_due: Sequence[_Due]) -> list[_Due]:
        """Count the good news that the receiver does not take as known, and return the other news."""
        remaining = []
        for due in all_due:
            if self._takes(due.notice, due.news):
                remaining.append(due)
            else:
                due.knowledge.attempted = due.notice.briefing
                due.knowledge.confirmed = due.notice.briefing
                self._on_change()
        return remaining

    def _find_due(self, now_s: float, situation: Situation) -> list[_Due]:
        """Return the notices about which the receiver needs a message, the most important first."""
        all_due = []
        for notice in self._notices.values():
            news = self._news(notice, now_s, situation)
            if news is not None:
                is_missed_loss = self.alerts.has_missed_loss(notice)
                is_grown_loss = self.alerts.has_grown_loss(notice)
                all_due.append(_Due(notice, self._knowledge(notice), news, is_missed_loss, is_grown_loss))
        return sorted(all_due, key=_Due.rank)

    def _news(self, notice: Notice, now_s: float, situation: Situation) -> News | None:
        """Return why the receiver needs a message about a notice; ``None`` if it needs none."""
        knowledge = self._knowledge(notice)
        if not self._concerns(notice):
            return None
        if self.alerts.has_missed_loss(notice):
            return News.END
        if notice.level == ENDED:
            awaits_end_of_silence = knowledge.is_muted and knowledge.attempted == NOTHING
            is_end_due = knowledge.confirmed.level != ENDED and self.alerts.takes_end(notice)
            return News.END if is_end_due and not awaits_end_of_silence else None
        if knowledge.is_muted or notice.held_s is not None:
            return None
        return self._news_of_open(notice, now_s, situation)

    def _news_of_open(self, notice: Notice, now_s: float, situation: Situation) -> News | None:
        """Return the news about an open incident, even if it has to wait."""
        knowledge = self._knowledge(notice)
        known = knowledge.confirmed
        if notice.briefing.is_beyond(known):
            return News.NEW if known == NOTHING else News.WORSE
        # Until the nodes have reconnected, the text describes the time before the start. A caveat says so.
        if situation.has_just_resumed and not situation.caveat:
            return None
        # Good news that has waited for its quota can be outdated. The briefing is then about to change again.
        has_halved = notice.known.outage.has_halved(notice.shards_now)
        if notice.briefing.is_better_than(known) and not has_halved and self._is_outage_counted(notice):
            return News.BETTER
        repeat_s = self._settings.repeat_s
        is_still_critical = notice.level == CRITICAL and not notice.is_ending
        is_unattended = is_still_critical and notice.acknowledgement is None
        if is_unattended and repeat_s and now_s - knowledge.confirmed_s >= repeat_s:
            return News.REMINDER
        return None

    def _record_attempt(self, due: _Due, alert: str) -> None:
        """Record a message before it is sent, because it can arrive and open its alert without an answer."""
        knowledge = due.knowledge
        knowledge.is_sending = True
        due.notice.note_message()
        if knowledge.attempted != due.notice.briefing:
            knowledge.attempted = due.notice.briefing
            self._on_change()
        self.alerts.record_attempt(due.notice, alert, is_bad=due.is_bad)

    def _compose(
        self, notices: Sequence[Notice], situation: Situation, news: Mapping[str, News] | None = None
    ) -> Message:
        open_ids = {notice.id for notice in self._notices.values() if notice.level != ENDED and self._concerns(notice)}
        other_open_ids = open_ids - {notice.id for notice in notices}
        first = notices[0]
        message = compose(
            notices,
            self._settings,
            still_open=len(other_open_ids) + situation.count_open_elsewhere(self._settings.severity),
            news=news,
            caveat=situation.caveat,
            is_loss_disproved=bool(self._knowledge(first).confirmed.losses) and not first.briefing.losses,
            leaves_loss_open=self.alerts.mentions_open_loss(has_pager=self._has_pager()),
        )
        if message.kind == "success" and situation.is_in_doubt:
            return message._replace(kind="info")
        return message

    def _take_acknowledgement(self, now_s: float, situation: Situation) -> Message | None:
        """Return a message that says who works on an incident. It does not postpone the next reminder."""
        # A request to a pager could open an alert, or open it again.
        if not self._takes_acknowledgements:
            return None
        for notice in self._notices.values():
            knowledge = self._knowledge(notice)
            acknowledgement = notice.acknowledgement
            if acknowledgement is None or acknowledgement.at_ms <= knowledge.acknowledged_ms:
                continue
            if knowledge.confirmed == NOTHING or knowledge.is_muted or notice.level == ENDED:
                continue
            if not self._pace.try_acquire_acknowledgement(now_s):
                if self._pace.may_request(now_s):
                    self._over_quota.append((notice, News.ACKNOWLEDGED))
                return None
            knowledge.acknowledging_ms = acknowledgement.at_ms
            return self._compose([notice], situation, {notice.id: News.ACKNOWLEDGED})
        return None

    def _take_closing(self, now_s: float, situation: Situation) -> Message | None:
        """Return a request that closes an alert of a pager. It wakes nobody, so it uses no quota."""
        if not self._pace.may_request(now_s):
            return None
        found = self.alerts.next_to_close(situation, self._settings.severity)
        if found is None:
            return None
        notice, alert = found
        message = self._compose([notice], situation)._replace(alert=alert, closes_alert=True)
        if notice.level == ENDED:
            return message
        return message._replace(subjects=(replace(message.subjects[0], kind="end"),), remark=_SURPLUS_ALERT)
