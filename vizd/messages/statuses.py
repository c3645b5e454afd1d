"""The answers of ``/api/cluster``, ``/api/state`` and ``/api/shards``: the statuses of nodes and shards.

``vizd.messages.fields`` explains the annotations.
"""

from typing import TYPE_CHECKING, Annotated, Any, NotRequired, TypedDict, final

from vizd.messages.fields import U32, Format, Ms, PositionText, Ref
from vizd.messages.limits import MayBeIncomplete, MayBeOutside, MayBeStale, MayBeUnrecorded
from vizd.messages.websocket import Events

__all__ = ["Cluster", "MeasuredReplica", "MeasuredShard", "NodeStatus", "ShardStatus", "Shards", "State", "Status"]

_ChangedMs = Annotated[Ms, "when the daemon came to this status"]


@final
class NodeStatus(TypedDict):
    """The status of a node."""

    node: U32
    name: Annotated[str | None, "null if the node has never published, and no watched node lists it"]
    state: Annotated[str, Format.NODE_STATE, "follows from `verdict` and the reports of Swim"]
    since_ms: Annotated[Ms, "when the state began"]
    verdict: Annotated[str, Format.VERDICT]
    stream: Annotated[str, Format.STREAM]
    label: Annotated[str, "the short name in sentences; no other member has the same"]
    changed_ms: _ChangedMs
    watched: Annotated[bool, "a watcher publishes for the node, so nothing is known about its storage"]


class _ShardVerdict(TypedDict):
    shard: U32
    state: Annotated[
        str,
        Format.SHARD_STATE,
        "`none`: there is evidence that no node leads the shard; `unknown`: there is no evidence",
    ]
    reason: Annotated[str, Format.SHARD_REASON]
    since_ms: Annotated[Ms, "when the state began, with this leader"]
    leader: Annotated[U32 | None, "null unless `state` is `led`"]
    last_leader: Annotated[U32 | None, "the previous leader, or the last one if there is none"]
    term: Annotated[int | None, Format.U64, "that of the newest election or StepDown; null if it is not known"]
    candidates: Annotated[int, "nodes that requested or granted votes since the last leader, up to a limit"]
    writes: Annotated[str, Format.WRITES, "whether the shard takes writes"]
    writes_reason: Annotated[str, Format.WRITES_REASON]
    writes_detail: Annotated[str, "the reason as a sentence; empty if the shard takes writes"]
    changed_ms: _ChangedMs
    at_risk: Annotated[bool, "`writes` is `unknown`, and the shard probably takes no writes"]


@final
class ShardStatus(_ShardVerdict):
    """The status of a shard."""

    replicas: Annotated[list[U32], "the nodes that report its storage or have it open, in order"]


# msgspec can't tell two kinds of maps apart, so ``Api.cluster`` checks each status itself.
if TYPE_CHECKING:
    Status = NodeStatus | ShardStatus
else:
    Status = Annotated[Any, Format.STATUS]


class _Omitted(TypedDict):
    index: Annotated[int, "the number of items of `statuses` before the omission"]
    from_ms: Annotated[Ms, "the time of the first omitted change"]
    to_ms: Annotated[Ms, "the time of the last one"]
    write_counts: Annotated[
        list[list[int]], "each a time, and the number of shards without writes, at risk, and not known"
    ]


class Cluster(MayBeStale, MayBeOutside, MayBeUnrecorded, MayBeIncomplete):
    """The statuses at one time, or their changes."""

    change: Annotated[int, Format.U64, "identifies the newest change, for `after`"]
    statuses: Annotated[list[Status], "in order: a later item replaces earlier items of the same node or shard"]
    at_ms: NotRequired[Annotated[Ms, "only with `to`: that time, or the end of the log if that is earlier"]]
    omitted: NotRequired[Annotated[list[_Omitted], "only with `around`"]]


class State(MayBeStale, MayBeUnrecorded):
    """The newest event of each key."""

    at: Annotated[Ms, "the time of the state, in milliseconds since the Unix epoch"]
    position: PositionText
    events: Annotated[Events, "first transitions, then phases, then gauges"]
    nodes: Annotated[list[Annotated[NodeStatus, Ref("NodeStatus")]], "the status of each node"]
    shards: Annotated[list[Annotated[ShardStatus, Ref("ShardStatus")]], "the status of each shard"]
    unknown: Annotated[list[U32], "nodes that had no open stream at that time"]
    truncated: Annotated[bool, "true: there were more keys or statuses than the daemon keeps"]


class _Measurements(TypedDict):
    fsync_p99_ms: Annotated[int | None, "p99 of the fsyncs, in milliseconds; null: none in the span"]
    stalls: Annotated[int | None, "`L0Stall` events; null: nothing is known about the storage"]
    heat: Annotated[float | None, "the highest `SlotHeat`; null: none in the span"]
    reads_per_s: Annotated[float | None, "of a shard: that of all replicas; null: not counted, or down"]
    writes_per_s: Annotated[float | None, "of a shard: its highest replica; null: not counted, or down"]


class MeasuredReplica(_Measurements):
    """The measurements of one replica."""

    node: U32
    pressure: Annotated[float | None, "the highest write pressure; null: none in the span"]


@final
class MeasuredShard(_ShardVerdict, _Measurements):
    """The status of a shard, with its measurements."""

    elections: Annotated[int, "elections since `elections_from_ms`, without the shard's first one"]
    replicas: list[MeasuredReplica]


class Shards(MayBeStale, MayBeIncomplete, MayBeUnrecorded):
    """Each shard with its elections and the measurements of its replicas."""

    from_ms: Annotated[Ms, "the start of the span that the measurements cover"]
    to_ms: Annotated[Ms, "the end of that span"]
    elections_from_ms: Annotated[Ms, "since when elections are counted"]
    shards: list[MeasuredShard]
