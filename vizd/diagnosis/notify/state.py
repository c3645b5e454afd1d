"""What the notifier stores in ``notifications.json`` or in Redis, so that a restart repeats and loses no message."""

from collections.abc import Sequence
from typing import Any, Protocol

import msgspec

from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.pace import Pace
from vizd.diagnosis.notify.stake import ENDED
from vizd.diagnosis.notify.state_v1 import OldReceiver, OldState

__all__ = [
    "Addressee",
    "State",
    "adapt_to_receivers",
    "decode_state",
    "group_key",
    "is_joinable",
    "join_states",
    "receiver_key_of",
]

_FORMAT = 2
"""The format that is written. ``state_v1`` converts the first one."""


class Addressee(OldReceiver, Protocol):
    """What the schedule has to know about a receiver.

    :ivar key: identifies it across restarts.
    :ivar identity: of a pager, a digest that stays the same if only options in its URL change; otherwise ``None``.
    :ivar is_pager: it keeps an alert open until a request with the same key closes it.
    :ivar fixed_alert: the key that its URL sets for all alerts; or ``None``.
    :ivar takes_notes: it is a pager that can add to an alert without opening it.
    """

    key: str
    identity: str | None
    is_pager: bool
    fixed_alert: str | None
    takes_notes: bool


class State(msgspec.Struct):
    """All that a restart needs.

    :ivar notices: by the id of their incident.
    :ivar ended: the ids of the incidents whose end has been processed, the oldest first. It is a set with an order,
        so the values mean nothing.
    :ivar paces: by the key of a receiver, or of a group of its recipients.
    :ivar now_s: when it was stored, in seconds since the Unix epoch.
    :ivar groups: the digests of the recipients in each further group of a receiver, by the ``group_key``.
    :ivar identities: that of each pager, by its key.
    """

    format: int = _FORMAT
    notices: dict[str, Notice] = {}
    ended: dict[str, None] = {}
    paces: dict[str, Pace] = {}
    now_s: float = 0
    groups: dict[str, frozenset[str]] = {}
    identities: dict[str, str] = {}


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


def group_key(receiver_key: str, number: int) -> str:
    """Return the key of a further group of the recipients of a receiver."""
    return f"{receiver_key}.{number}"


def receiver_key_of(key: str) -> str:
    """Return the key of the receiver to which a group belongs. Its first group has this key itself."""
    return key.partition(".")[0]


def adapt_to_receivers(state: State, receivers: Sequence[Addressee]) -> None:
    """Change a stored state for the present receivers. A pager whose URL has other options keeps its alerts."""
    keys = {receiver.key for receiver in receivers}
    for receiver in receivers:
        # Each removed line has at most one successor, and a line that is still there has none.
        removed = [
            key for key, identity in state.identities.items() if identity == receiver.identity and key not in keys
        ]
        if removed and receiver.key not in state.identities and receiver.key not in state.paces:
            _rename_receiver(state, removed[0], receiver.key)
    state.groups = {key: digests for key, digests in state.groups.items() if receiver_key_of(key) in keys}
    group_keys = [*(receiver.key for receiver in receivers), *state.groups]
    state.paces = {key: state.paces.get(key, Pace()) for key in group_keys}
    # A pager that was removed can return with other options, for as long as it has an incident.
    informed_keys = {key for notice in state.notices.values() for key in notice.knowledge}
    state.identities = {key: identity for key, identity in state.identities.items() if key in informed_keys}
    state.identities |= {receiver.key: receiver.identity for receiver in receivers if receiver.identity}


def _rename_receiver(state: State, old_key: str, new_key: str) -> None:
    tables: list[dict[str, Any]] = [
        state.identities,
        state.groups,
        *(each.knowledge for each in state.notices.values()),
    ]
    for table in tables:
        for key in [key for key in table if receiver_key_of(key) == old_key]:
            table[new_key + key.removeprefix(old_key)] = table.pop(key)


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
    newer.identities = older.identities | newer.identities
    return msgspec.json.encode(newer)


def _separate_advice(notice: Notice) -> None:
    """Convert a notice of a release up to 1.3.0, which stored its advice among its ``lines``."""
    for index, line in enumerate(notice.lines):
        if line.startswith("What to do: "):
            notice.advice = notice.lines[index:]
            notice.lines = notice.lines[:index]
            return
