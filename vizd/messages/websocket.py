"""The messages from the daemon to a WebSocket client. ``vizd.messages.fields`` explains the annotations.

An event is a map, such as ``{"ts": 1765000000123, "node": 1, "event": {"type": "Wal", "data": {...}}}``.
"""

from typing import Annotated, Any, NotRequired, TypedDict

import msgspec

from vizd.messages.fields import IF_SET, U32, Format, Ms, PositionText, Ref, sent_fields
from vizd.messages.incidents import IncidentUpdate, Summary
from vizd.messages.limits import Unrecorded

__all__ = [
    "GAP_REASONS",
    "Batch",
    "Connected",
    "Error",
    "Event",
    "Events",
    "FileInfo",
    "FindingSubject",
    "FindingUpdate",
    "FromDaemon",
    "Gap",
    "HistoryEnd",
    "LogStall",
    "Loss",
    "Pong",
    "PositionAt",
    "Windows",
]

Event = dict[str, Any]
"""One event. ``docs/reference/events.md`` has the fields of each type."""
Events = Annotated[list[Any], list[Annotated[Event, Ref("Event")]]]
"""The events in an HTTP answer. A client does not check them, to save time."""
GAP_REASONS = ("trimmed", "paused", "slow", "restart", "corrupt", "budget")
"""The values of ``Gap.reason`` in a live stream. ``docs/reference/websocket.md``, "Gaps", explains them."""
_HISTORY_GAP_REASONS = ("pending",)
"""The further values in a history."""
_InHistory = Annotated[bool, IF_SET, "part of a requested history, not of the live stream"]


class _Message(msgspec.Struct, tag_field="type", frozen=True):
    """A message whose field ``type`` has the ``tag`` of its class."""


class FileInfo(msgspec.Struct, frozen=True, kw_only=True):
    """The log is that of an incident file: it does not grow, and its end is the present."""

    from_ms: Annotated[Ms, "the start of the first window"]
    to_ms: Annotated[Ms, "the end of the last window"]
    exact: Annotated[bool, "false: the file has no verdicts of its daemon, so they are inferred from its events"]
    damage: Annotated[list[str], "what is damaged or missing in the file"]
    simulated_nodes: Annotated[list[int], IF_SET, "the nodes that are simulated at its end; missing without any"] = []
    incident: Annotated[str | None, IF_SET, "the `id` of the incident for which it was saved, if it names one"] = None

    def fields(self) -> dict[str, Any]:
        """Return the fields that clients receive."""
        return sent_fields(FileInfo, self)


class Connected(_Message, tag="connected", frozen=True, kw_only=True):
    """The first message of a connection."""

    version: Annotated[str, "the version of the daemon"]
    oldest_timestamp_ms: Annotated[Ms | None, "the start of the oldest window with events; null without any"] = None
    newest_timestamp_ms: Annotated[Ms | None, "the end of the newest window with events; null without any"] = None
    server_time_ms: Annotated[Ms, "the time of the daemon"] = 0
    coalesce_ms: Annotated[int, Format.COALESCE_MS, "the length of a window"] = 50
    position: Annotated[
        PositionText | None, IF_SET, "where the stream begins; missing if a gap or the state follows with the position"
    ] = None
    file: Annotated[FileInfo | None, IF_SET, "only if an incident file is served"] = None


class Windows(msgspec.Struct, frozen=True, kw_only=True):
    """The events of one or more consecutive windows, in the order of the log."""

    window_start: Annotated[Ms, "the start of the first window"]
    window_end: Annotated[Ms, "the end of the last window"]
    events: list[Annotated[Event, Ref("Event")]]
    summary: Annotated[
        dict[str, int], Ref("Summary"), "the number of events of each type; with a budget, also of those not sent"
    ]


class Batch(_Message, tag="batch", frozen=True, kw_only=True):
    """Events, oldest first.

    The daemon joins this message from events that are already encoded, in ``vizd/stream/encoding.py``.
    """

    data: Annotated[Windows, Ref("Batch")]
    position: Annotated[PositionText | None, IF_SET, "where a later connection can continue after this batch"] = None
    snapshot: Annotated[bool, IF_SET, "the newest event of each key, as of window_end"] = False
    history: _InHistory = False
    provisional: Annotated[
        bool, IF_SET, "only with `provisional=true`; not stored yet: the events are sent again with a position"
    ] = False
    truncated: Annotated[bool, IF_SET, "the state is not complete"] = False
    sent: Annotated[int | None, IF_SET, "with a budget: the number of events in the batch"] = None
    of: Annotated[int | None, IF_SET, "with a budget: the number of events since the previous batch"] = None


class Gap(_Message, tag="gap", frozen=True, kw_only=True):
    """A part of the log that the client does not receive. The stream continues at `position`."""

    from_ms: Annotated[Ms | None, "the end of the last window before the gap; null if this is not known"] = None
    to_ms: Annotated[Ms | None, "the end of the gap; null if this is not known"] = None
    windows: Annotated[int | None, "the number of missing windows, whatever the filter; null if not known"] = None
    events: Annotated[int | None, "the number of events in these windows; null if not known"] = None
    reason: Annotated[
        str,
        GAP_REASONS + _HISTORY_GAP_REASONS,
        "why the client does not receive them; `pending`: this end of a history is not final, so ask for it again",
    ]
    position: Annotated[PositionText | None, IF_SET, "where the stream continues"] = None
    history: _InHistory = False


class PositionAt(_Message, tag="position", frozen=True, kw_only=True):
    """The current position of the stream, if no event has passed the filter for some time."""

    position: PositionText


class LogStall(_Message, tag="log_stall", frozen=True, kw_only=True):
    """The daemon cannot store events, so no new ones arrive; or it can again. Not with `provisional=true`."""

    open: Annotated[bool, "false: the stall has ended, and the events that have waited follow"]
    reason: Annotated[str | None, IF_SET, "its cause, for people"] = None


class Pong(_Message, tag="pong", frozen=True, kw_only=True):
    """The answer to `ping`, with the time of the daemon."""

    timestamp_ms: Ms


class Error(_Message, tag="error", frozen=True, kw_only=True):
    """The daemon could not process a message of the client. The stream continues."""

    message: Annotated[str, "what is wrong, for people"]
    code: Annotated[str, ("malformed", "unknown_type", "invalid", "busy"), "what is wrong, for programs"] = ""


class Loss(TypedDict):
    """Events that a node has dropped, or that never arrived. Their types and shards are not known."""

    node: U32
    events: Annotated[int, Format.U64, "their number"]
    from_ms: Annotated[Ms, "the start of the first second in which the daemon learned of them"]
    to_ms: Annotated[Ms, "the end of the last such second"]


class HistoryEnd(_Message, tag="history_end", frozen=True, kw_only=True):
    """The end of a requested history, complete or cancelled."""

    from_ms: Annotated[Ms, "the start of the requested range"]
    to_ms: Annotated[Ms, "the end of the requested range"]
    batches: Annotated[int, "the number of batches that were sent, without those of the state"]
    events: Annotated[int, "the number of events in these batches"]
    cancelled: Annotated[bool, "whether the client or a stop of the daemon has ended the history early"] = False
    log_from_ms: Annotated[Ms, "where the log begins: it knows nothing before this time"] = 0
    lost: Annotated[list[Loss], IF_SET, "the selected nodes that have lost events in the range"] = []
    truncated: Annotated[bool, IF_SET, "`lost` may be too low, because the daemon has reached a limit"] = False
    unrecorded: Annotated[list[Unrecorded], IF_SET, "the times within the log of which the daemon has no record"] = []


class FindingSubject(TypedDict):
    """The keys that this daemon sends in ``FindingUpdate.subject``. A client accepts any."""

    node: NotRequired[U32]
    name: NotRequired[str | None]
    shard: NotRequired[U32]
    term: NotRequired[Annotated[int, Format.U64]]
    level: NotRequired[Annotated[int, Format.U8]]
    address: NotRequired[Annotated[U32, "the CRC-32 of an address that can't be watched"]]


class FindingUpdate(_Message, tag="finding", frozen=True, kw_only=True):
    """A problem in the cluster has opened, changed or closed. A later message with the same `id` replaces it."""

    id: Annotated[str, Format.FINDING_ID, "identifies the finding from its opening to its closing"]
    rule: Annotated[str, Format.RULE, "the rule that has detected the problem"]
    severity: Annotated[str, Format.SEVERITY]
    subject: Annotated[dict[str, Any], FindingSubject, "the affected shard or node"]
    first_ms: Annotated[Ms, "when the problem began"]
    last_ms: Annotated[Ms, "open: the time of this version; closed: when the problem ended"]
    open: Annotated[bool, "false: the problem has ended"]
    conclusive: Annotated[bool, "false if the log lacks data that could contradict the finding"]
    detail: Annotated[str, "the problem in one sentence"]
    positions: Annotated[list[PositionText], "after the first and the last windows that show the problem"] = []


FromDaemon = (
    Connected
    | Batch
    | Gap
    | PositionAt
    | LogStall
    | Pong
    | Error
    | HistoryEnd
    | FindingUpdate
    | IncidentUpdate
    | Summary
)
"""Any message of the daemon. msgspec tells them apart by their field ``type``."""
