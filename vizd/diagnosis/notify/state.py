"""What the notifier stores in ``notifications.json`` or in Redis, so that a restart repeats and loses no message."""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.pace import Pace
from vizd.diagnosis.notify.stake import ENDED
from vizd.diagnosis.notify.state_v1 import OldReceiver, OldState

__all__ = ["Addressee", "State", "decode_state", "is_joinable", "join_states"]

_FORMAT = 2
"""The format that is written. ``state_v1`` converts the first one."""


class Addressee(OldReceiver, Protocol):
    """What the schedule has to know about a receiver.

    :ivar key: identifies it across restarts.
    :ivar is_pager: it keeps an alert open until a request with the same key closes it.
    :ivar fixed_alert: the key that its URL sets for all alerts; or ``None``.
    :ivar takes_notes: it is a pager that can add to an alert without opening it.
    """

    key: str
    is_pager: bool
    fixed_alert: str | None
    takes_notes: bool


class State(msgspec.Struct):
    """All that a restart needs.

    :ivar notices: by the id of their incident.
    :ivar ended: the ids of the incidents whose end has been processed, the oldest first. It is a set with an order,
        so the values mean nothing.
    :ivar paces: by the key of a receiver.
    :ivar now_s: when it was stored, in seconds since the Unix epoch.
    """

    format: int = _FORMAT
    notices: dict[str, Notice] = {}
    ended: dict[str, None] = {}
    paces: dict[str, Pace] = {}
    now_s: float = 0


class _Header(msgspec.Struct):
    """The number of the format. The first one did not store it."""

    format: int = 1


def decode_state(stored: bytes, receivers: Sequence[Addressee], cluster_name: str | None, now_s: float) -> State:
    """Return a stored state. All arguments but the first are needed only to convert the first format.

    :raises ValueError: it can't be read.
    """
    try:
        header = msgspec.json.decode(stored, type=_Header)
        if header.format > 1:
            state = msgspec.json.decode(stored, type=State)
        else:
            old = msgspec.json.decode(stored, type=OldState)
            state = State(notices=old.converted_notices(receivers, cluster_name, now_s), ended=old.ended)
    except msgspec.DecodeError as error:
        raise ValueError(str(error)) from None
    for notice in state.notices.values():
        _separate_advice(notice)
    return state


def is_joinable(stored: bytes) -> bool:
    """Return whether ``join_states`` can read a stored state."""
    try:
        msgspec.json.decode(stored, type=State)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return False
    return True


def join_states(first: bytes, second: bytes) -> bytes:
    """Return one stored state for two, of which the newer one began without the older one. Either can be empty.

    The newer one decides. The older one adds the notices and the open alerts that only it knows.
    """
    if not first or not second:
        return first or second
    states = [msgspec.json.decode(stored, type=State) for stored in (first, second)]
    older, newer = sorted(states, key=lambda state: state.now_s)
    for notice in older.notices.values():
        has_ended_since = notice.level != ENDED and notice.id in newer.ended
        if notice.id in newer.notices:
            for key, earlier in notice.knowledge.items():
                knowledge = newer.notices[notice.id].known_by(key)
                only_earlier = [alert for alert in earlier.alerts if alert not in knowledge.alerts]
                knowledge.alerts = only_earlier + knowledge.alerts
        elif not has_ended_since:
            newer.notices[notice.id] = notice
    return msgspec.json.encode(newer)


def _separate_advice(notice: Notice) -> None:
    """Convert a notice of a release up to 1.3.0, which stored its advice among its ``lines``."""
    for index, line in enumerate(notice.lines):
        if line.startswith("What to do: "):
            notice.advice = notice.lines[index:]
            notice.lines = notice.lines[:index]
            return
