"""Tells the working receivers that another one fails, and keeps the list of the receivers in the log up to date.

The log knows who fails and who has been told, so this keeps nothing that a restart or another daemon would need.
"""

import math
import re
import secrets
from collections.abc import Callable, Sequence

from vizd.diagnosis.deliveries.failures import DueReport, Failure
from vizd.diagnosis.deliveries.fold import Deliveries
from vizd.diagnosis.notify.briefing import ENDED, level_of
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Hold, Message, compose
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.recorder import Offer, Recorder, Result
from vizd.diagnosis.notify.schedules import Subscriber
from vizd.eventlog.deliveries import ListedReceiver, Reported, Roster
from vizd.messages.notifications import PAGE, is_below_critical

__all__ = ["FailureReporter"]

_PAUSE_S = 10
"""Between two messages to a receiver, and between two lists. The log has this time to store the record of the first."""


class FailureReporter:
    """Decides what to send. The dispatcher of the log's incidents asks it while this daemon is the sender."""

    def __init__(self, settings: Settings, deliveries: Deliveries, offer: Offer, wall_ms: Callable[[], int]) -> None:
        self._settings = settings.without_incidents
        self._deliveries = deliveries
        self._offer = offer
        self._wall_ms = wall_ms
        self._recorder = Recorder(offer, wall_ms)
        self._new_salt = secrets.token_hex(16)
        """For a log that has none yet."""
        self._offered: tuple[Roster | None, float] = (None, 0)
        """The last list that was offered to the log, and when."""
        self._next_s: dict[str, float] = {}
        """When a receiver may get its next message, by its key; infinite while one is on its way."""

    def announce(self, receivers: Sequence[Subscriber], now_s: float) -> None:
        """Store the receivers in the log if it has other ones."""
        roster = Roster(tuple(map(self._listed, receivers)), salt=self._deliveries.history.salt or self._new_salt)
        offered, offered_s = self._offered
        is_on_its_way = roster == offered and now_s - offered_s < _PAUSE_S
        if roster != self._deliveries.failures.roster and not is_on_its_way:
            self._offered = (roster, now_s)
            self._offer(roster)

    def _listed(self, receiver: Subscriber) -> ListedReceiver:
        severity = receiver.severity or self._settings.severity
        return ListedReceiver(receiver.key, str(receiver), severity, receiver.is_pager or receiver.has_fixed_action)

    def take(self, receiver: Subscriber, now_s: float, situation: Situation) -> tuple[Message, Reported] | None:
        """Return what to send to a receiver now; or ``None``. Until ``finish`` is called, nothing more is due."""
        failures = self._deliveries.failures
        now_ms = self._wall_ms()
        own_failure = failures.by_key.get(receiver.key)
        has_asked_for_pause = own_failure is not None and own_failure.lasts(now_ms) and now_ms < own_failure.until_ms
        if now_s < self._next_s.get(receiver.key, 0) or has_asked_for_pause:
            return None
        self._next_s.pop(receiver.key, None)
        all_due = failures.due_reports(self._listed(receiver), now_ms)
        held = [due for due in all_due if situation.silenced.is_cluster and not due.reported.is_over]
        subjects = [self._compose(due, now_ms).subjects[0] for due in held]
        self._recorder.record_holds(receiver, [Hold(each, situation.name_silences(())) for each in subjects])
        for due in all_due:
            if due not in held:
                self._next_s[receiver.key] = math.inf
                return self._compose(due, now_ms), due.reported
        return None

    def finish(self, receiver: Subscriber, message: Message, reported: Reported, result: Result, now_s: float) -> None:
        """Process the result of the message of ``take``."""
        self._next_s[receiver.key] = now_s + _PAUSE_S
        self._recorder.record_attempt(receiver, message, result, reported)

    def _compose(self, due: DueReport, now_ms: int) -> Message:
        reported = due.reported
        words = "-".join(re.findall(r"[^\W_]+", reported.name))
        notice = Notice(f"receiver.{words}.{reported.since_ms}", severity="warning", from_ms=reported.since_ms)
        if due.failure is not None and not reported.is_over:
            notice.level = level_of("warning")
            notice.title = f"Notifications to {reported.name} fail."
            notice.lines = _warning_lines(due.failure)
            notice.advice = ["What to do: Check the service, and its line in --notify-file."]
        else:
            notice.level = ENDED
            notice.to_ms = now_ms
            notice.title, line = _end_text(reported.name, due.failure)
            notice.lines = [line]
        message = compose([notice], self._settings)
        # The end says nothing about the cluster, so it is never a ``success``.
        return message._replace(kind="info" if reported.is_over else "warning")


def _warning_lines(failure: Failure) -> list[str]:
    lines = [f"The reason: {failure.reason}."]
    missed = failure.missed
    if missed is not None:
        what = "the page" if missed.kind == PAGE and not is_below_critical(missed.title) else "a message"
        lines.append(f"It has missed {what} about the incident {missed.incident}: {missed.title}")
    return lines


def _end_text(name: str, failure: Failure | None) -> tuple[str, str]:
    """Return the title and the line for the end of a warning."""
    if failure is None:
        return f"The failing URL of {name} is no longer in use.", "It was changed or removed."
    if failure.is_over:
        return f"Notifications to {name} work again.", "It has accepted a request."
    return f"Nothing was sent to {name} for a day.", "It may still fail. Check it with vizctl notify-test."
