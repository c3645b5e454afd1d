"""The schemas of the answers of ``/api/storage``, as the fields of their objects."""

from vizd.diagnosis.engines.heat import FSYNCS, OPERATIONS
from vizd.diagnosis.engines.lanes import KINDS, MARKS
from vizd.diagnosis.verdicts.storage.span import COMPACTION, ENDS, FLUSH, STALL
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MS,
    STRING,
    U32,
    Schema,
    array,
    integer,
    nullable,
    object_with,
    string_enum,
    timestamp,
    with_description,
)

__all__ = ["FSYNCS_FIELDS", "HEAT_FIELDS", "LANES_FIELDS"]

_SPAN_KINDS = (FLUSH, COMPACTION, STALL)


def _count(description: str) -> Schema:
    return with_description(COUNT, description)


def _rows(row: Schema, description: str) -> Schema:
    return with_description(array(row), description)


_NODE = with_description(U32, "the number of the node")
_SHARD = with_description(nullable(U32), "null if the events name no shard")
_LEVEL = with_description(nullable(integer(maximum=255)), "null except for compactions")
_LANE = {"kind": string_enum(KINDS), "node": _NODE, "level": _LEVEL}
_COUNTS = {"count": _count("the number of spans or marks"), "unfinished": _count("those whose `end` is not `done`")}
_STEP_MS = _count("the length of each step, in milliseconds")

_SPAN = object_with(
    {
        "kind": string_enum(_SPAN_KINDS),
        "node": _NODE,
        "shard": _SHARD,
        "level": _LEVEL,
        "from_ms": timestamp("the start"),
        "to_ms": nullable(timestamp("the end, or the last report of a stall; null if none is known")),
        "end": with_description(string_enum(ENDS), "`done`, or why no end is known"),
        "until_ms": timestamp("`to_ms`, or else the time until which it is taken to have run"),
    },
    {
        "start_unknown": with_description(BOOLEAN, "its start was not reported; `from_ms` is its first event"),
        "reason": with_description(STRING, "of a flush: as in `FlushTriggered`; of a stall: `L0Files` or `Memory`"),
        "in_bytes": _count("the size of the memtable, or of the compacted files"),
        "out_bytes": _count("the size of what was written"),
        "entries": _count("the entries that a flush has written"),
        "file_count": _count("the files in level 0 at the start of a stall"),
        "max_file_count": _count("the most files in level 0 during a stall"),
        "threshold": _count("how many files level 0 may have"),
    },
)
_MARK = object_with(
    {"kind": string_enum(MARKS), "node": _NODE, "shard": _SHARD, "at_ms": timestamp("when it happened")},
    {"bytes": _count("the size of the WAL segment"), "term": _count("the term of the election")},
)
_MERGED = object_with(
    _LANE | _COUNTS | {"from_ms": timestamp("the first start"), "until_ms": timestamp("the last `until_ms`")},
    {"longest": _SPAN},
)
_TOTAL = object_with(
    {
        **_LANE,
        **_COUNTS,
        "failed": _count("those whose `end` is `failed`"),
        "in_bytes": _count("the sum of those that are `done`"),
        "out_bytes": _count("the sum of those that are `done`"),
        "total_ms": _count("the sum of the durations of those that are `done`"),
        "longest_ms": _count("the longest of these durations"),
    }
)
LANES_FIELDS = {
    "from_ms": timestamp("the start of the range, within the log"),
    "to_ms": timestamp("its end"),
    "spans": _rows(_SPAN, "the spans that overlap the range, by their start"),
    "marks": _rows(_MARK, "rolls of the WAL, and elections with the new leader as `node`"),
    "merged": _rows(_MERGED, "the spans and marks beyond `limit`, by node, kind, level and time step"),
    "totals": _rows(_TOTAL, "by node, kind and level, including the merged ones"),
    "omitted": _count("the spans and marks that are in none of these, because `totals` is full"),
}

_NODE_FSYNCS = object_with(
    {
        "node": _NODE,
        "counts": _rows(array(COUNT), "for each step, the fsyncs in each bucket, without the last zeros"),
        "count": _count("the fsyncs in all steps"),
        "p50_ms": _count("their median duration"),
        "p99_ms": _count("the 99th percentile"),
        "max_ms": _count("the longest duration"),
    }
)
FSYNCS_FIELDS = {
    "from": nullable(timestamp("the start of the first step")),
    "step_ms": _STEP_MS,
    "steps": _count("the number of steps"),
    "bounds_ms": _rows(COUNT, "the shortest duration in each bucket"),
    "nodes": _rows(_NODE_FSYNCS, "the nodes that have fsyncs"),
    "omitted_nodes": _count("the nodes beyond the limit"),
}

_SHARD_HEAT = object_with(
    {
        "shard": with_description(U32, "the number of the shard"),
        "counts": _rows(COUNT, "for each step, the sum of its replicas"),
        "no_writes": _rows(array(MS), "the start and the end of each time in which it took no writes"),
        "at_risk": _rows(array(MS), "the same for the times in which it probably took none"),
    }
)
HEAT_FIELDS = {
    "from": timestamp("the start of the first step"),
    "step_ms": _STEP_MS,
    "metric": with_description(string_enum((OPERATIONS, FSYNCS)), "what is counted"),
    "covered_ms": _rows(COUNT, "for each step, the time that was counted; 0: no data"),
    "shards": _rows(_SHARD_HEAT, "by number"),
    "uncounted_nodes": _rows(U32, "with `operations`: the nodes that have fsyncs, but report no operations"),
    "omitted_shards": _count("the shards beyond the limit"),
}
