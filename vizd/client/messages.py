"""The messages from the daemon to a WebSocket client, see ``docs/reference/websocket.md``, "Messages from the daemon".

Times are milliseconds since the Unix epoch. An event is a map, such as
``{"ts": 1765000000123, "node": 1, "event": {"type": "Wal", "data": {...}}}``.
"""

from typing import Any, get_args

import msgspec

from vizd.client.incidents import Change, Effect, Impact, Step

__all__ = [
    "Batch",
    "Connected",
    "Disconnected",
    "Error",
    "Event",
    "FindingUpdate",
    "FromDaemon",
    "Gap",
    "HistoryEnd",
    "IncidentUpdate",
    "Message",
    "Pong",
    "PositionAt",
    "Summary",
    "Windows",
    "message_from_json",
    "message_from_messagepack",
]

Event = dict[str, Any]


class Connected(msgspec.Struct, tag_field="type", tag="connected", frozen=True, kw_only=True):
    """The first message of a connection.

    :ivar position: where the stream begins; ``None`` if a gap or the state follows with the position.
    """

    version: str
    oldest_timestamp_ms: int | None = None
    newest_timestamp_ms: int | None = None
    server_time_ms: int = 0
    coalesce_ms: int = 50
    position: str | None = None


class Windows(msgspec.Struct, frozen=True, kw_only=True):
    """The events of one or more windows.

    :ivar summary: the number of events of each type, such as ``{"wal_count": 3, ...}``. With a budget, it also counts
        the events that were not sent.
    """

    window_start: int
    window_end: int
    events: list[Event]
    summary: dict[str, int]


class Batch(msgspec.Struct, tag_field="type", tag="batch", frozen=True, kw_only=True):
    """Events, oldest first.

    :ivar snapshot: the events are state, not new events. :ivar truncated: the state is not complete.
    :ivar history: the batch is part of a requested history. :ivar provisional: the events are not stored yet, and are
        sent again when they are.
    :ivar sent: with a budget, the number of events in the batch. :ivar of: with a budget, the number of events that
        passed the filter.
    """

    data: Windows
    position: str | None = None
    snapshot: bool = False
    history: bool = False
    provisional: bool = False
    truncated: bool = False
    sent: int | None = None
    of: int | None = None


class Gap(msgspec.Struct, tag_field="type", tag="gap", frozen=True, kw_only=True):
    """A part of the log that the client does not receive.

    :ivar windows: the number of missing windows of the whole log, whatever the filter; ``None`` if it is not known.
    :ivar events: the same for events.
    :ivar reason: ``trimmed``, ``paused``, ``slow``, ``restart``, ``corrupt`` or ``budget``.
    """

    reason: str
    from_ms: int | None = None
    to_ms: int | None = None
    windows: int | None = None
    events: int | None = None
    position: str | None = None
    history: bool = False


class PositionAt(msgspec.Struct, tag_field="type", tag="position", frozen=True, kw_only=True):
    """The current position of the stream, if no event has passed the filter for some time."""

    position: str


class Pong(msgspec.Struct, tag_field="type", tag="pong", frozen=True, kw_only=True):
    """The answer to ``ping``, with the time of the daemon."""

    timestamp_ms: int


class Error(msgspec.Struct, tag_field="type", tag="error", frozen=True, kw_only=True):
    """The daemon could not process a message of the client. The stream continues."""

    message: str
    code: str = ""


class HistoryEnd(msgspec.Struct, tag_field="type", tag="history_end", frozen=True, kw_only=True):
    """The end of a requested history."""

    from_ms: int
    to_ms: int
    batches: int
    events: int
    cancelled: bool = False


class FindingUpdate(msgspec.Struct, tag_field="type", tag="finding", frozen=True, kw_only=True):
    """A problem that the daemon has detected. A later message with the same ``id`` replaces it."""

    id: str
    rule: str
    severity: str
    subject: dict[str, Any]
    first_ms: int
    last_ms: int
    open: bool
    conclusive: bool
    detail: str
    positions: list[str] = []


class IncidentUpdate(msgspec.Struct, tag_field="type", tag="incident", frozen=True, kw_only=True):
    """One or more findings that belong together. A later message with the same ``id`` replaces it.

    :ivar severity: that of the worst problem that lasts; after the end, the worst of all.
    :ivar title: what happened, in one sentence. :ivar rest: the second sentence; can be empty.
    :ivar cause: the rule of the finding that explains the others.
    :ivar from_ms: when the first problem began. :ivar to_ms: when the last one ended; ``None`` if ``open``.
    :ivar steps: what happened, in the order of time. :ivar effects: what is affected now.
    :ivar changes: the measurements that have changed most. :ivar findings: the ids of its findings.
    :ivar nodes: the nodes, and ``shards``: the shards that it is about.
    :ivar sides: if the cluster is partitioned, the nodes of each side.
    :ivar omitted: the number of items that the daemon has left out, by field, such as ``{"steps": 12}``.
    :ivar part_of: the id of the incident that now includes this one.
    :ivar impact: what users of the database have noticed; ``None`` if an older daemon does not report it.
    """

    id: str
    severity: str
    title: str
    rest: str
    cause: str
    open: bool
    from_ms: int
    to_ms: int | None
    steps: list[Step]
    effects: list[Effect]
    changes: list[Change]
    findings: list[str]
    nodes: list[int] = []
    shards: list[int] = []
    sides: list[list[int]] = []
    omitted: dict[str, int] = {}
    part_of: str | None = None
    impact: Impact | None = None


class Summary(msgspec.Struct, tag_field="type", tag="summary", frozen=True, kw_only=True):
    """The whole cluster in one or two sentences. A later message replaces it.

    :ivar severity: that of the worst open problem; ``None`` if there is none.
    :ivar title: the first sentence. :ivar rest: the second one; can be empty.
    :ivar also: when the problem began and other open incidents, or the last one that has ended; can be empty.
    :ivar short: the title without the full stop, for example for the title of a window.
    :ivar nodes: ``total`` and ``up``.
    :ivar shards: ``total``, ``led``, ``with_writes`` and ``without_writes``. Older daemons send only the first two.
    """

    severity: str | None
    title: str
    rest: str
    also: str
    short: str
    nodes: dict[str, int]
    shards: dict[str, int]


class Disconnected(msgspec.Struct, frozen=True, kw_only=True):
    """The connection is lost, and the client will reconnect. This message is not from the daemon.

    :ivar retry_s: the time until the next attempt, in seconds.
    """

    reason: str
    retry_s: float


FromDaemon = Connected | Batch | Gap | PositionAt | Pong | Error | HistoryEnd | FindingUpdate | IncidentUpdate | Summary
Message = FromDaemon | Disconnected


class _Type(msgspec.Struct):
    type: str


_KNOWN_TYPES = {each.__struct_config__.tag for each in get_args(FromDaemon)}
_from_json = msgspec.json.Decoder(FromDaemon).decode
_from_messagepack = msgspec.msgpack.Decoder(FromDaemon).decode
_type_from_json = msgspec.json.Decoder(_Type).decode
_type_from_messagepack = msgspec.msgpack.Decoder(_Type).decode


def message_from_json(frame: str | bytes) -> FromDaemon | None:
    """Return the message of a text frame; ``None`` if only a newer daemon knows its type.

    :raises ValueError: the frame is not a valid message.
    """
    try:
        return _from_json(frame)
    except msgspec.ValidationError:
        if _type_from_json(frame).type in _KNOWN_TYPES:
            raise
        return None


def message_from_messagepack(frame: bytes) -> FromDaemon | None:
    """The same as ``message_from_json``, for a binary frame."""
    try:
        return _from_messagepack(frame)
    except msgspec.ValidationError:
        if _type_from_messagepack(frame).type in _KNOWN_TYPES:
            raise
        return None
