"""``GET /api/timeline`` and ``/api/coverage``: counts and measurements over time, and when events are missing."""

from collections.abc import Iterator
from dataclasses import replace

from vizd.events.catalogue import TYPES
from vizd.schema.openapi import Operation
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MAX_U64,
    MS,
    NUMBER,
    STRING,
    TRUNCATED,
    U32,
    Schema,
    array,
    integer,
    nullable,
    object_with,
    string_enum,
    with_description,
)
from vizd.state.coverage import COMPLETE, DISCONNECTED, LOSSY
from vizd.state.timeline.answer import REQUEST_COLUMNS, timeline_json
from vizd.state.timeline.node import LIVENESS
from vizd.web.query import FROM, NODES, OUTSIDE, STALE, TO, Query, number
from vizd.web.responses import SlicedEndpoint, json_items

__all__ = ["CoverageEndpoint", "TimelineEndpoint"]

_STEP = number("step_ms", "rounded up to a multiple of the resolution that is kept", minimum=1)
_NODES = replace(NODES, description="only these nodes; the counts include all nodes")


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
            "fsyncs": with_description(array(nullable(NUMBER)), "per second"),
            "liveness": array(nullable(string_enum(liveness))),
            "coverage": array(nullable(string_enum((COMPLETE, LOSSY, DISCONNECTED)))),
        },
        optional=dict.fromkeys(REQUEST_COLUMNS, array(nullable(NUMBER))),
    )
    return object_with(
        {
            "from": with_description(nullable(integer()), "the start of the first step; null if there is none"),
            "step_ms": COUNT,
            "counts": object_with({event_type.count_name: array(nullable(COUNT)) for event_type in TYPES}),
            "nodes": array(node),
        },
        optional=STALE | TRUNCATED | OUTSIDE,
        description="arrays with one value for each time step; null: no data",
    )


def _node_coverage_schema() -> Schema:
    return object_with(
        {
            "node": U32,
            "name": STRING,
            "connected": BOOLEAN,
            "skew_ms": nullable(integer(-MAX_U64)),
            "received": COUNT,
            "lost": array(object_with({"from_ms": MS, "to_ms": MS, "events": nullable(COUNT)})),
            "disconnected": array(object_with({"from_ms": MS, "to_ms": MS})),
        }
    )


class TimelineEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Timeline".

    Data that the log deletes while a slow client reads the answer is ``null``.
    """

    log_source = "timeline"
    operation = Operation(
        "/api/timeline",
        "timeline",
        "Event counts and measurements in equal time steps",
        (FROM, TO, _STEP, _NODES),
        {"Timeline": _timeline_schema()},
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        from_ms, to_ms = query.range_ms()
        steps = self.parts.timeline.steps(from_ms, to_ms, query[_STEP])
        return timeline_json(self.parts.timeline, steps, query[_NODES])


class CoverageEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Coverage". Each slice is a node."""

    log_source = "coverage"
    operation = Operation(
        "/api/coverage",
        "coverage",
        "When events are missing",
        (FROM, TO),
        {"Coverage": object_with({"nodes": array(_node_coverage_schema())}, STALE | TRUNCATED | OUTSIDE)},
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        from_ms, to_ms = query.range_ms()
        return self._answer_slices(from_ms, to_ms)

    def _answer_slices(self, from_ms: int | None, to_ms: int | None) -> Iterator[bytes]:
        yield b'{"nodes":['
        yield from json_items(self.parts.coverage.describe_nodes(from_ms, to_ms))
        if self.parts.coverage.truncated:
            yield b'],"truncated":true}'
        else:
            yield b"]}"
