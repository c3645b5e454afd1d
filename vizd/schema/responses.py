"""The schemas of the bodies of HTTP answers."""

from vizd.events.catalogue import TYPES
from vizd.insight.rules import RULES
from vizd.schema.events import gap_fields
from vizd.schema.incidents import COPIES, INCIDENT, REACHABILITY, SUMMARY
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MAX_U64,
    MS,
    NUMBER,
    POSITION,
    STRING,
    U32,
    Schema,
    array,
    integer,
    nullable,
    object_with,
    ref,
    string_enum,
    with_description,
)
from vizd.schema.stats import CLIENT_SCHEMA, PUBLISHER_FIELDS, STATS, fields_schema
from vizd.state.coverage import COMPLETE, DISCONNECTED, LOSSY
from vizd.state.timeline.fold import LIVENESS
from vizd.verdicts.status import NODE_STATES, SHARD_REASONS, SHARD_STATES, STREAMS, VERDICTS, WRITES, WRITES_REASONS

__all__ = ["response_schemas"]

_SIGNED: Schema = {"type": "integer", "minimum": -MAX_U64, "maximum": MAX_U64}
_TRUNCATED = {"truncated": with_description(BOOLEAN, "true: there was more data than the daemon keeps")}


def response_schemas() -> dict[str, Schema]:
    """Return schemas for ``components``, by name."""
    return {
        "Error": object_with(
            {
                "error": object_with(
                    {
                        "code": with_description(STRING, "identifies the kind of error"),
                        "message": with_description(STRING, "the error, and how to correct it"),
                    }
                )
            },
            description="the answer to a refused request",
        ),
        "Health": object_with(
            {"status": string_enum(("ok", "degraded", "unhealthy")), "version": STRING}, {"reasons": array(STRING)}
        ),
        "Ready": object_with({"status": string_enum(("ready", "not ready"))}, {"reasons": array(STRING)}),
        "Stats": fields_schema(STATS),
        "StatsClient": CLIENT_SCHEMA,
        "StatsPublisher": fields_schema(PUBLISHER_FIELDS),
        "History": object_with(
            {
                "batches": array(ref("Batch")),
                "gaps": array(ref("Gap")),
                "total_events": COUNT,
                "next_from": ref("NextFrom"),
            }
        ),
        "HistoryItem": {
            "oneOf": [
                ref("Batch"),
                object_with({"gap": object_with(gap_fields())}),
                object_with({"total_events": COUNT, "next_from": ref("NextFrom")}),
            ],
            "description": "a batch, a gap, or the totals at the end",
        },
        "NextFrom": with_description(
            nullable(integer()), "the `from` of the next request; null: the answer is complete"
        ),
        "State": object_with(
            {
                "at": MS,
                "position": POSITION,
                "events": array(ref("Event")),
                "nodes": with_description(array(ref("NodeStatus")), "the status of each node"),
                "shards": with_description(array(ref("ShardStatus")), "the leader of each shard"),
                "unknown": with_description(array(U32), "nodes that had no open stream at that time"),
                "truncated": BOOLEAN,
            },
            description="the newest event of each key",
        ),
        "Cluster": object_with(
            {
                "change": with_description(COUNT, "the number of the newest change, for `after`"),
                "statuses": with_description(
                    array({"oneOf": [ref("NodeStatus"), ref("ShardStatus")]}),
                    "in order: a later item replaces earlier items of the same node or shard",
                ),
            }
        ),
        "NodeStatus": object_with(
            {
                "node": U32,
                "name": nullable(STRING),
                "state": with_description(string_enum(NODE_STATES), "follows from `verdict` and the reports of Swim"),
                "since_ms": with_description(MS, "when the state began"),
                "verdict": string_enum(VERDICTS),
                "stream": string_enum(STREAMS),
                "label": with_description(STRING, "the short name in sentences; no other member has the same"),
                "changed_ms": with_description(MS, "when the daemon came to this status"),
            }
        ),
        "ShardStatus": object_with(
            {
                "shard": U32,
                "state": with_description(
                    string_enum(SHARD_STATES),
                    "`none`: there is evidence that no node leads the shard; `unknown`: there is no evidence",
                ),
                "reason": string_enum(SHARD_REASONS),
                "since_ms": MS,
                "leader": with_description(nullable(U32), "null unless `state` is `led`"),
                "last_leader": with_description(nullable(U32), "the previous leader, or the last one if there is none"),
                "term": nullable(integer()),
                "candidates": with_description(COUNT, "nodes that requested or granted votes since the last leader"),
                "writes": with_description(string_enum(WRITES), "whether the shard takes writes"),
                "writes_reason": string_enum(tuple(WRITES_REASONS)),
                "writes_detail": with_description(STRING, "the reason as a sentence; empty if the shard takes writes"),
                "replicas": with_description(array(U32), "the nodes that report its storage, in order"),
                "changed_ms": with_description(MS, "when the daemon came to this status"),
            }
        ),
        "Timeline": _timeline_schema(),
        "Coverage": object_with({"nodes": array(_node_coverage_schema())}, _TRUNCATED),
        "Insight": object_with(
            {
                "findings": array(ref("Finding")),
                "no_data": with_description(
                    array(string_enum([rule.name for rule in RULES])), "rules that have not received any input yet"
                ),
                "thresholds": with_description(
                    {"type": "object", "additionalProperties": {"type": "object", "additionalProperties": integer()}},
                    "the values in use, by enabled rule and by name",
                ),
            },
            _TRUNCATED,
        ),
        "Incidents": object_with({"summary": ref("ClusterSummary"), "incidents": array(ref("Incident"))}),
        "Incident": object_with(INCIDENT, description="findings that belong together"),
        "ClusterSummary": object_with(SUMMARY, description="the cluster in one or two sentences"),
        "Copies": object_with(COPIES, description="which nodes have a copy of each shard"),
        "Reachability": object_with(REACHABILITY, description="which nodes can't reach which others"),
    }


def _timeline_schema() -> Schema:
    liveness = (*LIVENESS, "connected", "unknown")
    node = object_with(
        {
            "node": U32,
            "name": with_description(nullable(STRING), "null if it is not known"),
            "fsync_p50": array(nullable(NUMBER)),
            "fsync_p99": array(nullable(NUMBER)),
            "fsync_max": array(nullable(NUMBER)),
            "pressure": array(nullable(NUMBER)),
            "liveness": array(nullable(string_enum(liveness))),
            "coverage": array(nullable(string_enum((COMPLETE, LOSSY, DISCONNECTED)))),
        }
    )
    return object_with(
        {
            "from": with_description(nullable(integer()), "the start of the first step; null if there is none"),
            "step_ms": COUNT,
            "counts": object_with({each.count_name: array(nullable(COUNT)) for each in TYPES}),
            "nodes": array(node),
        },
        _TRUNCATED,
        "arrays with one value for each time step; null: no data",
    )


def _node_coverage_schema() -> Schema:
    return object_with(
        {
            "node": U32,
            "name": STRING,
            "connected": BOOLEAN,
            "skew_ms": nullable(_SIGNED),
            "received": COUNT,
            "lost": array(object_with({"from_ms": MS, "to_ms": MS, "events": nullable(COUNT)})),
            "disconnected": array(object_with({"from_ms": MS, "to_ms": MS})),
        }
    )
