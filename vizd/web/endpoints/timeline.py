"""``GET /api/timeline`` and ``/api/coverage``: counts and measurements over time, and when events are missing.

``vizd.state`` computes both answers. This module declares their parameters.
"""

from collections.abc import Iterator
from dataclasses import replace

from vizd.messages import timeline as declared
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation
from vizd.state.coverage import Coverage
from vizd.state.timeline.answer import timeline_json
from vizd.web.query import FROM, NODES, TO, InvalidParameter, Query, number
from vizd.web.responses import json_items
from vizd.web.sliced_endpoint import SlicedEndpoint

__all__ = ["CoverageEndpoint", "TimelineEndpoint"]

_STEP = number("step_ms", "the length of a step; rounded up to a multiple of the resolution that is kept", minimum=1)
_NODES = replace(NODES, description="only these nodes; the counts include all nodes")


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
        schemas=named_schemas(declared.Timeline),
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
        schemas=named_schemas(declared.Coverage),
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
