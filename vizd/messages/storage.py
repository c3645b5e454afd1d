"""The answers of ``/api/storage`` and the paths below it. ``vizd.messages.fields`` explains the annotations."""

from typing import Annotated, NotRequired, TypedDict, final

from vizd.messages.fields import U32, Format, Ms
from vizd.messages.limits import MayBeIncomplete, MayBeOutside, MayBeStale, MayBeUnrecorded
from vizd.messages.timeline import FirstStep

__all__ = ["Mark", "Span", "Storage", "StorageFsyncs", "StorageHeat"]

_Node = Annotated[U32, "the number of the node"]
_Shard = Annotated[U32 | None, "null if the events name no shard"]
_Level = Annotated[int | None, Format.U8, "null except for compactions"]
_StepMs = Annotated[int, "the length of each step, in milliseconds"]


class _Answer(MayBeStale, MayBeOutside, MayBeUnrecorded, MayBeIncomplete):
    pass


@final
class Span(TypedDict):
    """A flush, a compaction or a stall."""

    kind: Annotated[str, Format.SPAN_KIND]
    node: _Node
    shard: _Shard
    level: _Level
    from_ms: Annotated[Ms, "the start"]
    to_ms: Annotated[Ms | None, "the end, or the last report of a stall; null if none is known"]
    end: Annotated[str, Format.SPAN_END, "`done`, or why no end is known"]
    until_ms: Annotated[Ms, "`to_ms`, or else the time until which it is taken to have run"]
    start_unknown: NotRequired[
        Annotated[bool, Format.BOOLEAN, "its start was not reported; `from_ms` is its first event"]
    ]
    reason: NotRequired[Annotated[str, "of a flush: as in `FlushTriggered`; of a stall: `L0Files` or `Memory`"]]
    in_bytes: NotRequired[Annotated[int, "the size of the memtable, or of the compacted files"]]
    out_bytes: NotRequired[Annotated[int, "the size of what was written"]]
    entries: NotRequired[Annotated[int, "the entries that a flush has written"]]
    file_count: NotRequired[Annotated[int, "the files in level 0 at the start of a stall"]]
    max_file_count: NotRequired[Annotated[int, "the most files in level 0 during a stall"]]
    threshold: NotRequired[Annotated[int, "how many files level 0 may have"]]


@final
class Mark(TypedDict):
    """A roll of the WAL, or an election."""

    kind: Annotated[str, Format.MARK_KIND]
    node: _Node
    shard: _Shard
    at_ms: Annotated[Ms, "when it happened"]
    bytes: NotRequired[Annotated[int, "the size of the WAL segment"]]
    term: NotRequired[Annotated[int, "the term of the election"]]


class _Group(TypedDict):
    kind: Annotated[str, Format.LANE_KIND]
    node: _Node
    level: _Level
    count: Annotated[int, "the number of spans or marks"]
    unfinished: Annotated[int, "those whose `end` is not `done`"]


class _Merged(_Group):
    from_ms: Annotated[Ms, "the first start"]
    until_ms: Annotated[Ms, "the last `until_ms`"]
    longest: NotRequired[Span]


class _Total(_Group):
    failed: Annotated[int, "those whose `end` is `failed`"]
    in_bytes: Annotated[int, "the sum of those that are `done`"]
    out_bytes: Annotated[int, "the sum of those that are `done`"]
    total_ms: Annotated[int, "the sum of the durations of those that are `done`"]
    longest_ms: Annotated[int, "the longest of these durations"]


class Storage(_Answer):
    """The spans and marks of a time range."""

    from_ms: Annotated[Ms, "the start of the range, within the log"]
    to_ms: Annotated[Ms, "its end"]
    spans: Annotated[list[Span], "the spans that overlap the range, by their start"]
    marks: Annotated[list[Mark], "rolls of the WAL, and elections with the new leader as `node`"]
    merged: Annotated[list[_Merged], "the spans and marks beyond `limit`, by node, kind, level and time step"]
    totals: Annotated[list[_Total], "by node, kind and level, including the merged ones"]
    omitted: Annotated[int, "the spans and marks that are in none of these, because `totals` is full"]


class _NodeFsyncs(TypedDict):
    node: _Node
    counts: Annotated[list[list[int]], "for each step, the fsyncs in each bucket, without the last zeros"]
    count: Annotated[int, "the fsyncs in all steps"]
    p50_ms: Annotated[int, "their median duration"]
    p99_ms: Annotated[int, "the 99th percentile"]
    max_ms: Annotated[int, "the longest duration"]


class StorageFsyncs(FirstStep, _Answer):
    """Histograms of the fsync durations in equal time steps."""

    step_ms: _StepMs
    steps: Annotated[int, "the number of steps"]
    bounds_ms: Annotated[list[int], "the shortest duration in each bucket"]
    nodes: Annotated[list[_NodeFsyncs], "the nodes that have fsyncs"]
    omitted_nodes: Annotated[int, "the nodes beyond the limit"]


class _ShardHeat(TypedDict):
    shard: Annotated[U32, "the number of the shard"]
    counts: Annotated[list[int], "for each step, the sum of its replicas"]
    no_writes: Annotated[list[list[Ms]], "the start and the end of each time in which it took no writes"]
    at_risk: Annotated[list[list[Ms]], "the same for the times in which it probably took none"]


_From = TypedDict("_From", {"from": Annotated[Ms, "the start of the first step, in milliseconds since the Unix epoch"]})


class StorageHeat(_From, _Answer):
    """A count for each shard and time step."""

    step_ms: _StepMs
    metric: Annotated[str, Format.HEAT_METRIC, "what is counted"]
    covered_ms: Annotated[list[int], "for each step, the time that was counted; 0: no data"]
    shards: Annotated[list[_ShardHeat], "by number"]
    uncounted_nodes: Annotated[list[U32], "with `operations`: the nodes that have fsyncs, but report no operations"]
    omitted_shards: Annotated[int, "the shards beyond the limit"]
