"""What the notifier stores in ``notifications.json`` or in Redis, and the migration of its first format."""

import re
from collections.abc import Iterable
from typing import Protocol

import msgspec

from vizd.notify.notice import Knowledge, News, Notice, compose
from vizd.notify.pace import Pace
from vizd.notify.stake import CRITICAL, ENDED, Outage, Stake

__all__ = ["Addressee", "State", "decode_state"]

_FORMAT = 2
_STOPPED_V1 = re.compile(r"(\d[\d,]*) shards? [^.]*takes? no writes")
_LOST_DATA_V1 = "Writes may be lost."
_LOST_INCIDENT_V1 = "The daemon has lost this incident."


class Addressee(Protocol):
    """What the schedule has to know about a receiver.

    :ivar key: identifies it across restarts.
    :ivar is_pager: it keeps an alert open until a request with the same key closes it.
    :ivar fixed_alert: the key that its URL sets for all alerts; or ``None``.
    """

    key: str
    is_pager: bool
    fixed_alert: str | None

    def alert_key_v1(self, title: str) -> str | None:
        """Return the key of the alert that a message had opened in the first format; ``None`` if it had none."""


class State(msgspec.Struct):
    """All that a restart needs.

    :ivar ended: the ids of the incidents whose end has been processed, the oldest first.
    :ivar paces: by the key of a receiver.
    :ivar now_s: when it was stored.
    """

    format: int = _FORMAT
    notices: dict[str, Notice] = {}
    ended: dict[str, None] = {}
    paces: dict[str, Pace] = {}
    now_s: float = 0


class _Header(msgspec.Struct):
    format: int = 1


class _NoticeV1(msgspec.Struct):
    """:ivar sent: the highest level that each receiver has got, by its key."""

    id: str
    level: int = 0
    title: str = ""
    lines: list[str] = []
    sent: dict[str, int] = {}


class _StateV1(msgspec.Struct):
    notices: dict[str, _NoticeV1] = {}
    ended: dict[str, None] = {}


def decode_state(stored: bytes, receivers: Iterable[Addressee], cluster_name: str | None, now_s: float) -> State:
    """Return a stored state of any format.

    :raises ValueError: it can't be read.
    """
    try:
        if msgspec.json.decode(stored, type=_Header).format > 1:
            return msgspec.json.decode(stored, type=State)
        old = msgspec.json.decode(stored, type=_StateV1)
    except msgspec.DecodeError as why:
        raise ValueError(str(why)) from None
    notices = {name: _migrate(each, receivers, cluster_name, now_s) for name, each in old.notices.items()}
    return State(notices=notices, ended=old.ended)


def _migrate(old: _NoticeV1, receivers: Iterable[Addressee], cluster_name: str | None, now_s: float) -> Notice:
    """Return a notice of the first format. That has only levels, so the rest of the stake is read from its text."""
    text = " ".join(old.lines)
    stopped = _STOPPED_V1.search(text)
    shards = int(stopped[1].replace(",", "")) if stopped else 0
    outage = Outage(shards=shards, stops=min(shards, 1), current=shards, began_s=now_s, reported_s=now_s)
    notice = Notice(
        id=old.id,
        level=old.level,
        title=old.title,
        lines=old.lines,
        outage=outage,
        may_have_lost_data=_LOST_DATA_V1 in text,
        is_ending=old.level == ENDED,
        is_lost=_LOST_INCIDENT_V1 in text,
        ended_s=now_s,
    )
    for receiver in receivers:
        if level := old.sent.get(receiver.key):
            stake = Stake(level, outage.shards, outage.stops, notice.may_have_lost_data)
            knowledge = Knowledge(confirmed=stake, confirmed_s=now_s, attempted=stake)
            opening = Notice(old.id, min(level, CRITICAL), old.title)
            title = compose([opening], 0, cluster_name, None, {old.id: News.NEW}).title
            title = title.replace("&", "-")  # As that version did.
            if level != ENDED and (alert := receiver.alert_key_v1(title)):
                knowledge.alerts.append(alert)
            notice.knowledge[receiver.key] = knowledge
    return notice
