"""The fields of the answers about incidents, reachability and copies. A field is one line in one of these tables.

The OpenAPI and AsyncAPI documents use the schemas, and ``python docs/generate.py`` writes the tables of
``docs/reference/http.md``.
"""

from vizd.insight.finding import SEVERITIES
from vizd.insight.rules import RULES
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MS,
    NUMBER,
    POSITION,
    STRING,
    U32,
    Schema,
    array,
    nullable,
    object_with,
    string_enum,
    with_description,
)

__all__ = ["COPIES", "INCIDENT", "INCIDENT_ID", "REACHABILITY", "SUMMARY", "markdown"]

_NODES, _SHARDS = array(U32), array(U32)
INCIDENT_ID = STRING | {"pattern": "^[A-Za-z0-9_.-]{1,128}$"}

_STEP = object_with(
    {
        "at_ms": with_description(MS, "when it happened"),
        "text": with_description(STRING, "one sentence"),
        "position": with_description(
            nullable(POSITION), "the position after the window that shows it; `null` if it is not known"
        ),
        "subject": with_description(
            object_with({}, {"node": U32, "nodes": _NODES, "shard": U32, "shards": _SHARDS}),
            "what it is about: `node`, `shard`, or up to 100 `nodes` or `shards`",
        ),
        "over": with_description(BOOLEAN, "`false`: a problem that still lasts"),
    }
)
_EFFECT = object_with(
    {"text": with_description(STRING, "such as `2 shards have 1 of 3 replicas and take no writes.`")},
    {
        "nodes": with_description(_NODES, "the affected nodes, if there are any"),
        "shards": with_description(_SHARDS, "the affected shards, if there are any"),
    },
)
_CHANGE = object_with(
    {
        "measure": with_description(
            STRING, "`fsync_p99_ms`, `write_pressure_percent`, `shards_led` or `elections_per_minute`"
        ),
        "node": with_description(nullable(U32), "`null`: the value is that of the whole cluster"),
        "before": with_description(NUMBER, "the median of the minute before the incident"),
        "now": with_description(NUMBER, "the newest value"),
        "text": with_description(STRING, "the same for people, such as `fsync p99 of node 4: 7 → 197 ms`"),
    }
)
_IMPACT = object_with(
    {
        "shards": with_description(COUNT, "the number of shards that are known to have taken no writes"),
        "no_writes_ms": with_description(COUNT, "for how long at least one of them took none"),
        "may_have_lost_data": with_description(BOOLEAN, "whether acknowledged writes may be lost"),
    }
)

INCIDENT: dict[str, Schema] = {
    "id": with_description(INCIDENT_ID, "identifies the incident from its beginning to its end"),
    "severity": with_description(
        string_enum(SEVERITIES), "that of the worst problem that lasts; after the end, the worst of all"
    ),
    "title": with_description(STRING, "the first sentence"),
    "rest": with_description(STRING, "the second sentence; can be empty"),
    "cause": with_description(
        string_enum([rule.name for rule in RULES]), "the rule of the finding that explains the others"
    ),
    "open": with_description(BOOLEAN, "`false`: the incident has ended"),
    "from_ms": with_description(MS, "when the first problem began"),
    "to_ms": with_description(nullable(MS), "when the last problem ended; `null` while the incident is open"),
    "steps": with_description(array(_STEP), "what happened, in the order of time"),
    "effects": with_description(array(_EFFECT), "what is affected now"),
    "changes": with_description(array(_CHANGE), "up to three measurements that differ most from the minute before"),
    "findings": with_description(array(STRING), "the `id` of its findings"),
    "nodes": with_description(_NODES, "the nodes that it is about"),
    "shards": with_description(_SHARDS, "the shards that it is about"),
    "sides": with_description(array(_NODES), "the nodes of each side, if the cluster is partitioned; else empty"),
    "omitted": with_description(
        {"type": "object", "additionalProperties": COUNT},
        "how many items the lists leave out, such as `{\"steps\":12}`",
    ),
    "part_of": with_description(
        nullable(INCIDENT_ID), "the `id` of the incident into which this one was merged"
    ),
    "impact": with_description(_IMPACT, "what users of the database have noticed; it stays after the end"),
}  # fmt: skip

SUMMARY: dict[str, Schema] = {
    "severity": with_description(
        nullable(string_enum(SEVERITIES)), "that of the worst open problem; `null` if there is none"
    ),
    "title": with_description(STRING, "the first sentence"),
    "rest": with_description(STRING, "the second sentence; can be empty"),
    "also": with_description(
        STRING, "when the problem began, and other open incidents; or the last one that has ended; can be empty"
    ),
    "short": with_description(STRING, "a short form of the title, for the title of a window"),
    "nodes": with_description(
        object_with({"total": COUNT, "up": COUNT}),
        "`total`: the members that have not left; `up`: those that are talking, or known only from Swim as alive",
    ),
    "shards": with_description(
        object_with({"total": COUNT, "led": COUNT, "with_writes": COUNT, "without_writes": COUNT}),
        "`total`: the shards; `led`: those that have a leader; `with_writes` and `without_writes`: those whose `writes`"
        " is `yes` and `no`",
    ),
}

_REACHABLE_NODE = object_with(
    {
        "node": with_description(U32, "the number of the node"),
        "name": with_description(nullable(STRING), "its name; `null` if it is not known"),
        "connected": with_description(BOOLEAN, "whether its stream is open"),
    }
)
_REPORT = object_with(
    {
        "from": with_description(U32, "the node that reports"),
        "to": with_description(U32, "the node that it can't reach"),
        "state": with_description(string_enum(("suspect", "dead")), "`suspect` or `dead`"),
        "since_ms": with_description(MS, "when this was first reported"),
    }
)
REACHABILITY: dict[str, Schema] = {
    "nodes": with_description(array(_REACHABLE_NODE), "the nodes that have not left"),
    "reports": with_description(array(_REPORT), "which node reports which other one as unreachable"),
    "sides": with_description(array(_NODES), "the nodes of each side, if the cluster is partitioned; else empty"),
}

_SHARD_COPIES = object_with(
    {
        "shard": with_description(U32, "the number of the shard"),
        "nodes": with_description(_NODES, "the nodes that have a replica, in order"),
    }
)
COPIES: dict[str, Schema] = {
    "copies": with_description(array(_SHARD_COPIES), "the shards of which a replica is known, in order"),
}


def markdown() -> str:
    """Return a table for each object in Markdown."""
    tables = []
    for fields in (SUMMARY, INCIDENT, REACHABILITY, COPIES):
        lines = ["| field | meaning |", "|---|---|"]
        for name, schema in fields.items():
            lines.append(f"| `{name}` | {schema['description']} |")
            inner = schema.get("items", {}).get("properties", {})
            lines += [f"| `{name}[].{each}` | {described['description']} |" for each, described in inner.items()]
            members = schema.get("properties", {}).items()
            lines += [f"| `{name}.{each}` | {one['description']} |" for each, one in members if "description" in one]
        tables.append("\n".join(lines) + "\n")
    return "\n".join(tables)


if __name__ == "__main__":
    print(markdown(), end="")  # noqa: T201
