"""The alerts of one receiver: which key a message gets, and which alerts are to be closed.

A pager is a receiver that keeps an alert open until a request with the same key closes it. It rings only for a new key,
so a second failure under the first key would wake nobody. Each piece of bad news therefore opens another alert, while a
retry or a reminder keeps the key. The end of the incident closes the alerts, one request each.

The end of an incident does not restore lost data, so an alert about a loss stays open for a person to resolve. A pager
may drop the text of a request for an open alert. So if the loss has grown since its alerts, the end opens one more.
"""

from collections.abc import Callable, Mapping

from vizd.diagnosis.notify.briefing import ENDED, NOTHING
from vizd.diagnosis.notify.inputs import Situation
from vizd.diagnosis.notify.notice import Knowledge, Notice
from vizd.diagnosis.notify.state import Addressee

__all__ = ["Alerts", "create_alerts"]

_MAX_OPEN_ALERTS = 10
"""One incident keeps so many alerts open in a pager. More would only fill its list, so the oldest is closed."""
_MAX_ALERTS = 100
"""If a pager fails for so long that an incident has this many keys, the newest one is used again."""


class Alerts:
    """The alerts of a receiver that closes none, such as a chat. It learns of an end from one more message.

    Its messages still have a key, because a pager whose URL sets an ``action`` is such a receiver.
    """

    def __init__(
        self, receiver: Addressee, key: str, notices: Mapping[str, Notice], on_change: Callable[[], None]
    ) -> None:
        """The arguments are those of the ``Outbox``."""
        self._receiver = receiver
        self._key = key
        self._notices = notices
        self._on_change = on_change

    def _knowledge(self, notice: Notice) -> Knowledge:
        return notice.known_by(self._key)

    def choose(self, notice: Notice, cluster_name: str | None, *, is_new: bool) -> str:
        """Return the key of the alert for a message about this notice.

        :param is_new: it has bad news that no earlier attempt has had.
        """
        if self._receiver.fixed_alert:
            return self._receiver.fixed_alert
        alerts = self._knowledge(notice).alerts
        return notice.alert_key(cluster_name, taken=alerts) if self._needs_new(notice, is_bad=is_new) else alerts[-1]

    def _needs_new(self, notice: Notice, *, is_bad: bool) -> bool:
        alerts = self._knowledge(notice).alerts
        return not alerts or (is_bad and len(alerts) < _MAX_ALERTS)

    def record_attempt(self, notice: Notice, alert: str, *, is_bad: bool) -> None:
        """Note that a message with this key describes or lists a notice."""
        knowledge = self._knowledge(notice)
        if self._needs_new(notice, is_bad=is_bad) and alert not in knowledge.alerts:
            self._add(knowledge, alert)
            self._on_change()

    def _add(self, knowledge: Knowledge, alert: str) -> None:
        knowledge.alerts = [alert]

    def takes_good_news(self, notice: Notice) -> bool:
        """Return whether the receiver gets a message when an open incident has become better."""
        return True

    def takes_end(self, notice: Notice) -> bool:
        """Return whether the end of a notice is a message like the others."""
        return True

    def needs_end(self, notice: Notice) -> bool:
        """Return whether the end of a notice is worth any request."""
        knowledge = self._knowledge(notice)
        # An incident that was over within a silence is never sent, unless its loss of data remains.
        return knowledge.attempted != NOTHING or not knowledge.is_muted or notice.has_ended_with_loss

    def has_missed_loss(self, notice: Notice) -> bool:
        """Return whether an incident has ended with lost data that no alert names, and may ring now."""
        return False

    def has_grown_loss(self, notice: Notice) -> bool:
        """Return whether an incident has ended with further losses than its alerts name, and its end is still due."""
        return False

    def mentions_open_loss(self, *, has_pager: bool) -> bool:
        """Return whether the end of an incident with lost data says that an alert stays open.

        :param has_pager: any receiver keeps such an alert open.
        """
        return has_pager

    def to_close(self, notice: Notice) -> list[str]:
        """Return the alerts of a notice that are open, and no longer needed."""
        return []

    def next_to_close(self, situation: Situation, least_severity: str) -> tuple[Notice, str] | None:
        """Return an alert that can be closed now, with its notice; or ``None``."""
        return None

    def note_closed(self, alert: str) -> None:
        """Process a request to close an alert that the receiver has accepted."""

    def release_shared(self) -> None:
        """Keep a notice from closing an alert that another notice still needs. The last one closes it.

        Notices share an alert if they were in the same message. Call it before ends are confirmed.
        """


class _PagerAlerts(Alerts):
    """The alerts of a pager. They stay in the knowledge of their notice until the pager has confirmed their closing."""

    @property
    def _leaves_loss_open(self) -> bool:
        """Whether the alert about lost data outlasts its incident. With a fixed key, it would mute the next outage."""
        return not self._receiver.fixed_alert

    def choose(self, notice: Notice, cluster_name: str | None, *, is_new: bool) -> str:
        if self.has_grown_loss(notice):
            knowledge = self._knowledge(notice)
            return knowledge.end_alert or notice.alert_key(cluster_name, taken=knowledge.alerts)
        return super().choose(notice, cluster_name, is_new=is_new)

    def record_attempt(self, notice: Notice, alert: str, *, is_bad: bool) -> None:
        knowledge = self._knowledge(notice)
        if self.has_grown_loss(notice):
            self._record_end_alert(notice, alert)
            return
        super().record_attempt(notice, alert, is_bad=is_bad)
        losses = notice.briefing.losses
        new_losses = losses - knowledge.confirmed.reports
        if new_losses and self._leaves_loss_open:
            # An earlier attempt may not have arrived, so this one counts.
            earlier = {key: (each & losses) - new_losses for key, each in knowledge.losses_by_alert.items()}
            earlier[alert] = new_losses | earlier.get(alert, frozenset())
            knowledge.losses_by_alert = {key: each for key, each in earlier.items() if each}
            places = knowledge.places_by_alert | {alert: notice.loss_places}
            knowledge.places_by_alert = {key: places[key] for key in knowledge.losses_by_alert if key in places}
            self._on_change()

    def _record_end_alert(self, notice: Notice, alert: str) -> None:
        knowledge = self._knowledge(notice)
        if alert not in knowledge.alerts:
            self._add(knowledge, alert)
            knowledge.end_alert = alert
            knowledge.losses_by_alert[alert] = notice.briefing.losses
            # It may not arrive. So it names nothing, and is tried again until the end is confirmed.
            knowledge.places_by_alert[alert] = frozenset()
            self._on_change()

    def _add(self, knowledge: Knowledge, alert: str) -> None:
        knowledge.alerts.append(alert)

    def takes_good_news(self, notice: Notice) -> bool:
        # Any request but a note would ring again if a person has resolved the alert. And a note needs an alert.
        return self._receiver.takes_notes and bool(self._knowledge(notice).alerts)

    def takes_end(self, notice: Notice) -> bool:
        # The alerts of a lost incident stay open. Those of any other are closed instead.
        return notice.is_lost

    def needs_end(self, notice: Notice) -> bool:
        awaits_unknown = notice.is_lost and bool(self._knowledge(notice).alerts)
        return awaits_unknown or bool(self.to_close(notice)) or self._lacks_loss(notice)

    def has_missed_loss(self, notice: Notice) -> bool:
        return self._lacks_loss(notice) and not self._knowledge(notice).is_muted

    def _lacks_loss(self, notice: Notice) -> bool:
        return self._has_unknown_loss(notice) or self.has_grown_loss(notice)

    def _has_unknown_loss(self, notice: Notice) -> bool:
        return notice.has_ended_with_loss and notice.briefing.has_loss_beyond(self._knowledge(notice).confirmed)

    def has_grown_loss(self, notice: Notice) -> bool:
        knowledge = self._knowledge(notice)
        is_end_due = notice.has_ended_with_loss and not notice.is_lost and knowledge.confirmed.level != ENDED
        if not is_end_due or self._has_unknown_loss(notice):
            return False
        # An alert whose text is not known counts as complete.
        told = [knowledge.places_by_alert.get(alert, notice.loss_places) for alert in self._about_loss(notice)]
        return bool(told) and bool(notice.loss_places.difference(*told))

    def mentions_open_loss(self, *, has_pager: bool) -> bool:
        return self._leaves_loss_open

    def to_close(self, notice: Notice) -> list[str]:
        needed = self._needed(notice)
        return [alert for alert in self._knowledge(notice).alerts if alert not in needed]

    def next_to_close(self, situation: Situation, least_severity: str) -> tuple[Notice, str] | None:
        # The other schedule uses the same key, and still needs the alert.
        if self._receiver.fixed_alert and situation.count_open_elsewhere(least_severity):
            return None
        for notice in self._notices.values():
            alerts = self.to_close(notice)
            if alerts:
                return notice, alerts[0]
        return None

    def note_closed(self, alert: str) -> None:
        for notice in self._notices.values():
            alerts = self._knowledge(notice).alerts
            if alert in alerts:
                alerts.remove(alert)

    def release_shared(self) -> None:
        notices = self._notices.values()
        needed_by_any = {alert for notice in notices for alert in self._needed(notice)}
        # Their notices are about to be dropped, and no other one may close them afterwards.
        left_to_person = {alert for notice in notices if notice.level == ENDED for alert in self._about_loss(notice)}
        for notice in notices:
            needed_only_by_others = needed_by_any.difference(self._needed(notice))
            released = needed_only_by_others | left_to_person.difference(self._about_loss(notice))
            knowledge = self._knowledge(notice)
            knowledge.alerts = [alert for alert in knowledge.alerts if alert not in released]

    def _needed(self, notice: Notice) -> list[str]:
        """Return the alerts of a notice that have to stay open."""
        alerts = self._knowledge(notice).alerts
        # Nobody knows whether a lost incident is over.
        if notice.is_lost:
            return alerts
        loss_alerts = self._about_loss(notice)
        if notice.level == ENDED:
            return loss_alerts
        others = [alert for alert in alerts if alert not in loss_alerts]
        return loss_alerts + others[len(loss_alerts) - _MAX_OPEN_ALERTS :]

    def _about_loss(self, notice: Notice) -> list[str]:
        """Return the alerts of a notice that only a person may resolve; none if the loss is disproved."""
        knowledge = self._knowledge(notice)
        losses = notice.briefing.losses
        return [alert for alert in knowledge.alerts if losses & knowledge.losses_by_alert.get(alert, frozenset())]


def create_alerts(
    receiver: Addressee, key: str, notices: Mapping[str, Notice], on_change: Callable[[], None]
) -> Alerts:
    """Return the alerts of a receiver, or of the group of its recipients that has this key."""
    kind = _PagerAlerts if receiver.is_pager else Alerts
    return kind(receiver, key, notices, on_change)
