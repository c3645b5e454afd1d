"""``GET /api/timeline`` and ``/api/coverage``: counts and measurements over time, and when events are missing.

``vizd.state`` computes both answers. This module declares their parameters and schemas.
"""

from collections.abc import Iterator
from dataclasses import replace

from vizd.events.catalogue import TYPES
from vizd.schema.openapi import Operation
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MAX_U64,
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
    timestamp,
    with_description,
)
from vizd.state.coverage import COMPLETE, DISCONNECTED, LOSSY, Coverage
from vizd.state.timeline.answer import REPORT_COLUMNS, REQUEST_COLUMNS, timeline_json
from vizd.state.timeline.node import LIVENESS
from vizd.web.parts import STALE
from vizd.web.query import FROM, NODES, TO, InvalidParameter, Query, number
from vizd.web.responses import json_items
from vizd.web.sliced_endpoint import SlicedEndpoint
from vizd.web.stream_parts import OUTSIDE, UNRECORDED

__all__ = ["CoverageEndpoint", "TimelineEndpoint"]

_STEP = number("step_ms", "the length of a step; rounded up to a multiple of the resolution that is kept", minimum=1)
_NODES = replace(NODES, description="only these nodes; the counts include all nodes")
_NODE_NUMBER = with_description(U32, "the number of the node")


def _column(value: Schema, description: str) -> Schema:
    """Return the schema of an array with a value or null for each step."""
    return with_description(array(nullable(value)), description)


def _node_timeline_schema() -> Schema:
    required = {
        "node": _NODE_NUMBER,
        "name": with_description(nullable(STRING), "its name; null if it is not known"),
        "fsync_p50": _column(NUMBER, "the median duration of its fsyncs, in milliseconds"),
        "fsync_p99": _column(NUMBER, "the 99th percentile of these durations"),
        "fsync_max": _column(NUMBER, "the longest of these durations"),
        "pressure": _column(NUMBER, "the highest write pressure ratio"),
        "fsyncs": _column(NUMBER, "fsyncs per second; null in a step that is partial or not over"),
        "liveness": _column(
            string_enum((*LIVENESS, "connected", "unknown")),
            "what Swim reports at the end of the step; without a report, `connected` or `unknown`",
        ),
        "coverage": _column(
            string_enum((COMPLETE, LOSSY, DISCONNECTED)),
            "whether the daemon has all events of the node; `lossy`: some were lost",
        ),
    }
    # Only a node that reports its requests has these columns.
    optional = {name: _column(NUMBER, "requests of this kind per second") for name in REQUEST_COLUMNS}
    optional["request_mean_ms"] = _column(NUMBER, "the mean duration of the answered requests, in milliseconds")
    optional |= {name: _column(NUMBER, description) for name, description in REPORT_COLUMNS.items()}
    return object_with(required, optional)


def _timeline_schema() -> Schema:
    counts = {event_type.count_name: _column(COUNT, f"`{event_type.name}` events") for event_type in TYPES}
    return object_with(
        {
            "from": nullable(timestamp("the start of the first step")),
            "step_ms": with_description(COUNT, "the length of each step, in milliseconds"),
            "counts": object_with(counts, description="the events of all nodes, by type"),
            "nodes": array(_node_timeline_schema()),
        },
        optional=STALE | TRUNCATED | OUTSIDE | UNRECORDED,
        description="arrays with one value for each time step; null: no data",
    )


def _coverage_schema() -> Schema:
    span = {"from_ms": timestamp("the start"), "to_ms": timestamp("the end")}
    loss = span | {"events": with_description(nullable(COUNT), "how many were lost; null if that is not known")}
    node = {
        "node": _NODE_NUMBER,
        # Unlike the timeline, this answer lists only nodes that have connected, and so have sent a name.
        "name": with_description(STRING, "the name that it has sent"),
        "connected": with_description(BOOLEAN, "whether its stream was open at the end of the range"),
        "skew_ms": with_description(nullable(integer(-MAX_U64)), "its clock minus the daemon's, in milliseconds"),
        "received": with_description(COUNT, "its events in the range, which is first widened to multiples of 10 s"),
        "lost": with_description(array(object_with(loss)), "the seconds in which the daemon learned of lost events"),
        "disconnected": with_description(array(object_with(span)), "the times without an open stream"),
        "late": with_description(array(object_with(span)), "the times whose measurements arrived late"),
    }
    return object_with({"nodes": array(object_with(node))}, optional=STALE | TRUNCATED | OUTSIDE | UNRECORDED)


class TimelineEndpoint(SlicedEndpoint):
    """Sends the numbers for plots: an array for each count and measurement, with one value for each time step.

    Data that the daemon deletes while a slow client reads the answer is ``null``.
    """

    is_costly = False
    log_source = "timeline"
    operation = Operation(
        path="/api/timeline",
        name="timeline",
        summary="Event counts and measurements in equal time steps",
        parameters=(FROM, TO, _STEP, _NODES),
        schemas={"Timeline": _timeline_schema()},
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        from_ms, to_ms = query.range_ms()
        step_ms = query[_STEP]
        try:
            steps = self.parts.timeline.steps(from_ms, to_ms, step_ms)
        except ValueError as why:
            raise InvalidParameter(str(why)) from None
        return timeline_json(self.parts.timeline, steps, query[_NODES])


class CoverageEndpoint(SlicedEndpoint):
    """Sends for each node when it was disconnected, and when its events were lost."""

    is_costly = False
    log_source = "coverage"
    operation = Operation(
        path="/api/coverage",
        name="coverage",
        summary="When events are missing",
        parameters=(FROM, TO),
        schemas={"Coverage": _coverage_schema()},
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        # The query is read here, and not in the generator, so that an invalid one is refused before the answer starts.
        from_ms, to_ms = query.range_ms()
        return _coverage_json(self.parts.coverage, from_ms, to_ms)


def _coverage_json(coverage: Coverage, from_ms: int | None, to_ms: int | None) -> Iterator[bytes]:
    """Yield the answer, with one node in each slice."""
    yield b'{"nodes":['
    yield from json_items(coverage.describe_nodes(from_ms, to_ms))
    if coverage.truncated:
        yield b'],"truncated":true}'
    else:
        yield b"]}"
