"""What the notifier stores in ``notifications.json`` or in Redis.

The log has the incidents, but a daemon that starts also has to know what each receiver has got. Otherwise it would page
again for each open incident, and leave the earlier alerts open. So it stores the notices with that knowledge, the keys
of the alerts, and the quotas.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

import msgspec

from vizd.diagnosis.notify.briefing import ENDED, NOTHING, level_of
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.pace import Pace
from vizd.diagnosis.notify.state_v1 import OldReceiver, OldState
from vizd.diagnosis.notify.state_v2 import CountedState, add_faults

__all__ = [
    "Addressee",
    "State",
    "adapt_to_receivers",
    "adopt_alerts",
    "decode_state",
    "encode_states",
    "group_key",
    "is_joinable",
    "join_states",
    "receiver_key_of",
    "split_by_severity",
]

_FORMAT = 2
"""The format that is written. ``state_v1`` converts the first one, and ``state_v2`` earlier notices in this one."""


class Addressee(OldReceiver, Protocol):
    """What the schedule has to know about a receiver.

    :ivar key: identifies it across restarts.
    :ivar identity: of a pager, a digest that stays the same if only options in its URL change; otherwise ``None``.
    :ivar is_pager: it keeps an alert open until a request with the same key closes it.
    :ivar fixed_alert: the key that its URL sets for all alerts; or ``None``.
    :ivar takes_notes: it is a pager that can add to an alert without opening it.
    :ivar has_fixed_action: it is the service of a pager, but its URL sets what each request does.
    """

    key: str
    identity: str | None
    is_pager: bool
    fixed_alert: str | None
    takes_notes: bool
    has_fixed_action: bool


class State(msgspec.Struct):
    """All that a restart needs for the receivers of one severity.

    :ivar notices: by the id of their incident.
    :ivar ended: the ids of the incidents whose end has been processed, the oldest first. It is a set with an order,
        so the values mean nothing.
    :ivar paces: by the key of a receiver, or of a group of its recipients.
    :ivar now_s: when it was stored, in seconds since the Unix epoch.
    :ivar groups: the digests of the recipients in each further group of a receiver, by the ``group_key``.
    :ivar identities: that of each pager, by its key.
    :ivar severity: that of its receivers; ``None`` in a record of a release up to 2.0.0, which had one for all.
    :ivar others: only in the stored record, which is the state of the highest severity: the states of the others.
    :ivar generation: how often an id that had ended was open again. See ``Notice.generation``.
    """

    format: int = _FORMAT
    notices: dict[str, Notice] = {}
    ended: dict[str, None] = {}
    paces: dict[str, Pace] = {}
    now_s: float = 0
    groups: dict[str, frozenset[str]] = {}
    identities: dict[str, str] = {}
    severity: str | None = None
    others: list[State] = []
    generation: int = 0

    @property
    def informed_keys(self) -> set[str]:
        """The receivers that were sent a message about one of the notices."""
        entries = [entry for notice in self.notices.values() for entry in notice.knowledge.items()]
        return {receiver_key_of(key) for key, knowledge in entries if knowledge.attempted != NOTHING}

    def has_receiver(self, key: str) -> bool:
        """Return whether it has anything about a receiver, even about one that was removed."""
        has_knowledge = any(key in notice.knowledge for notice in self.notices.values())
        return has_knowledge or key in self.paces or key in self.identities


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
            state = _decode(stored)
        else:
            old = msgspec.json.decode(stored, type=OldState)
            state = State(notices=old.converted_notices(receivers, cluster_name, now_s), ended=old.ended)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)) from None
    for notice in state.notices.values():
        _separate_advice(notice)
    return state


def _decode(stored: bytes) -> State:
    """Return a record of the present format.

    :raises msgspec.DecodeError: it can't be read.
    """
    record = msgspec.json.decode(stored, type=State)
    counted = msgspec.json.decode(stored, type=CountedState)
    for state, counted_state in zip((record, *record.others), (counted, *counted.others), strict=True):
        for incident_id, old in counted_state.notices.items():
            if old.known is None:
                add_faults(state.notices[incident_id], old, state.now_s)
    return record


def encode_states(states: Mapping[str, State]) -> bytes:
    """Return the record for the states of some severities, of which there must be at least one."""
    severities = sorted(states, key=level_of, reverse=True)
    highest, *others = (msgspec.structs.replace(states[severity], severity=severity) for severity in severities)
    return msgspec.json.encode(msgspec.structs.replace(highest, others=others))


def split_by_severity(record: State, default_severity: str) -> dict[str, State]:
    """Return the states in a decoded record. The default is for a record that names no severity."""
    states = [msgspec.structs.replace(record, others=[]), *record.others]
    return {state.severity or default_severity: state for state in states}


def group_key(receiver_key: str, number: int) -> str:
    """Return the key of a further group of the recipients of a receiver."""
    return f"{receiver_key}.{number}"


def receiver_key_of(key: str) -> str:
    """Return the key of the receiver to which a group belongs. Its first group has this key itself."""
    return key.partition(".")[0]


def adapt_to_receivers(state: State, receivers: Sequence[Addressee]) -> None:
    """Change a stored state for the present receivers. A pager whose URL has other options keeps its alerts."""
    keys = {receiver.key for receiver in receivers}
    adopt_alerts([state], receivers)
    state.groups = {key: digests for key, digests in state.groups.items() if receiver_key_of(key) in keys}
    group_keys = [*(receiver.key for receiver in receivers), *state.groups]
    state.paces = {key: state.paces.get(key, Pace()) for key in group_keys}
    # A pager that was removed can return with other options, for as long as it has an incident.
    informed_keys = {key for notice in state.notices.values() for key in notice.knowledge}
    state.identities = {key: identity for key, identity in state.identities.items() if key in informed_keys}
    state.identities |= {receiver.key: receiver.identity for receiver in receivers if receiver.identity}


def adopt_alerts(states: Sequence[State], receivers: Sequence[Addressee]) -> None:
    """Give each new pager what a removed one knows, if only the options of their URLs differ."""
    keys = {receiver.key for receiver in receivers}
    for receiver in receivers:
        # Each removed line has at most one successor, and a line that is still there has none.
        removed = [
            (state, key)
            for state in states
            for key, identity in state.identities.items()
            if identity == receiver.identity and key not in keys
        ]
        is_new = not any(receiver.key in state.identities or receiver.key in state.paces for state in states)
        if removed and is_new:
            state, old_key = removed[0]
            _rename_receiver(state, old_key, receiver.key)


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
        _decode(stored)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return False
    return True


def join_states(first: bytes, second: bytes) -> bytes:
    """Return one stored state for two, of which the newer one began without the older one. Either can be empty.

    The newer one decides. The older one adds the notices and the open alerts that only it knows.
    """
    if not first or not second:
        return first or second
    records = [_decode(stored) for stored in (first, second)]
    older, newer = sorted(records, key=lambda record: record.now_s)
    if older.severity is None or newer.severity is None:
        _join(older, newer)
        return msgspec.json.encode(newer)
    states = split_by_severity(newer, newer.severity)
    for severity, state in split_by_severity(older, older.severity).items():
        _join(state, states.setdefault(severity, State(ended=dict(newer.ended), now_s=newer.now_s)))
    return encode_states(states)


def _join(older: State, newer: State) -> None:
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


def _separate_advice(notice: Notice) -> None:
    """Convert a notice of a release up to 1.3.0, which stored its advice among its ``lines``."""
    for index, line in enumerate(notice.lines):
        if line.startswith("What to do: "):
            notice.advice = notice.lines[index:]
            notice.lines = notice.lines[:index]
            return
