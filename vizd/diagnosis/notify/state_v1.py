"""Reads the first format of what the notifier stores, so that an upgrade repeats no message and closes old alerts.

That format has only the highest severity that each receiver has got. Whether shards took no writes, or data may be
lost, is read from the text of the message. The key of an alert in a pager is computed again from its title.
"""

import hashlib
import re
from collections.abc import Sequence
from typing import Any, Protocol

import msgspec

from vizd.diagnosis.notify.briefing import CRITICAL, ENDED, Briefing
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.message import News, compose
from vizd.diagnosis.notify.notice import Knowledge, Notice
from vizd.diagnosis.notify.state_v2 import CountedNotice, CountedOutage, add_faults

__all__ = ["OldReceiver", "OldState", "old_alert_key"]

_STOPPED_SHARDS = re.compile(r"(?P<count>\d[\d,]*) shards? [^.]*takes? no writes")
"""Matches the sentence of the old daemon about an outage, such as "6 shards take no writes"."""
_LOST_DATA = "Writes may be lost."
_LOST_INCIDENT = "The daemon has lost this incident."


class OldReceiver(Protocol):
    """What the conversion has to know about a receiver.

    :ivar key: identifies it across restarts.
    """

    key: str

    def alert_key_v1(self, title: str) -> str | None:
        """Return the key of the alert that a message with this title has opened; ``None`` if it had none."""


class _OldNotice(msgspec.Struct):
    """An incident that has reached the severity for notifications.

    :ivar sent: the highest level that each receiver has got, by its key.
    """

    id: str
    level: int = 0
    title: str = ""
    lines: list[str] = []
    sent: dict[str, int] = {}


class OldState(msgspec.Struct):
    """The stored JSON.

    :ivar notices: by the id of their incident.
    :ivar ended: the ids of the incidents whose end has been processed, as keys.
    """

    notices: dict[str, _OldNotice] = {}
    ended: dict[str, None] = {}

    def converted_notices(
        self, receivers: Sequence[OldReceiver], cluster_name: str | None, now_s: float
    ) -> dict[str, Notice]:
        """Return the notices in the current format, by the id of their incident."""
        notices = {}
        for incident_id, old in self.notices.items():
            notice = _converted_notice(old, now_s)
            counted = _counted(old)
            for receiver in receivers:
                if old.sent.get(receiver.key):
                    notice.knowledge[receiver.key] = _knowledge_of(receiver, old, counted, cluster_name, now_s)
            add_faults(notice, counted, now_s)
            notices[incident_id] = notice
        return notices


def _converted_notice(old: _OldNotice, now_s: float) -> Notice:
    text = " ".join(old.lines)
    return Notice(
        id=old.id,
        level=old.level,
        title=old.title,
        lines=old.lines,
        is_ending=old.level == ENDED,
        is_lost=_LOST_INCIDENT in text,
        ended_s=now_s,
    )


def _counted(old: _OldNotice) -> CountedNotice:
    text = " ".join(old.lines)
    match = _STOPPED_SHARDS.search(text)
    shards = int(match["count"].replace(",", "")) if match else 0
    return CountedNotice(outage=CountedOutage(shards, stops=min(shards, 1)), may_have_lost_data=_LOST_DATA in text)


def _knowledge_of(
    receiver: OldReceiver, old: _OldNotice, counted: CountedNotice, cluster_name: str | None, now_s: float
) -> Knowledge:
    level = old.sent[receiver.key]
    briefing = Briefing(level, counted.outage.shards)
    knowledge = Knowledge(confirmed=briefing, confirmed_s=now_s, attempted=briefing)
    if level != ENDED:
        alert = receiver.alert_key_v1(_opening_title(old, level, cluster_name))
        if alert:
            knowledge.alerts.append(alert)
    return knowledge


def _opening_title(old: _OldNotice, level: int, cluster_name: str | None) -> str:
    """Return the title of the message that has opened the alert.

    It relies on ``compose`` still writing this title as 0.1.0 did. Otherwise the pagers whose key is a hash of the
    title would keep the alerts that were open during the upgrade.
    """
    opening = Notice(old.id, min(level, CRITICAL), old.title)
    message = compose([opening], Settings(cluster_name=cluster_name), news={old.id: News.NEW})
    # The old daemon replaced each ampersand, not only those that start an entity.
    return message.title.replace("&", "-")


def old_alert_key(plugin: Any, title: str, cluster_name: str) -> str | None:
    """Return the key that an alert got in a pager; ``None`` if the alert can't be found again.

    The old daemon gave only PagerDuty a key. Some other plugins of Apprise made one themselves.
    """
    match type(plugin).__name__:
        case "NotifyPagerDuty":
            return f"norikv-vizd {cluster_name}".strip()
        case "NotifySplunk":
            return str(plugin.entity_id)
        case "NotifyILert" | "NotifyIncidentIO" | "NotifySquadcast" | "NotifyFireHydrant":
            return _sha256(title)
        case "NotifyOpsiMate":
            return f"apprise-{_sha256(title.lower())[:16]}"
    return None


def _sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
