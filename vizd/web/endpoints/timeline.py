"""``GET /api/timeline`` and ``/api/coverage``: counts and measurements over time, and when events are missing."""

import json
from collections.abc import Iterator

from vizd.state.coverage import Coverage
from vizd.state.timeline.answer import timeline_json
from vizd.state.timeline.fold import Timeline
from vizd.stream.filter import ids_from_text
from vizd.web.admission import Admission
from vizd.web.query import Query
from vizd.web.responses import SlicedEndpoint
from vizd.web.scheduling import ReadScheduler

__all__ = ["TimelineEndpoint", "CoverageEndpoint"]


class TimelineEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Timeline".

    Data that the log deletes while a slow client reads the answer is ``null``.
    """

    log_source = "timeline"

    def __init__(self, admission: Admission, timeline: Timeline, read_scheduler: ReadScheduler) -> None:
        super().__init__(admission, read_scheduler)
        self._timeline = timeline

    def slices(self, query: Query) -> Iterator[bytes]:
        """See ``SlicedEndpoint``."""
        steps = self._timeline.steps(*query.range_ms(), query.count("step_ms"))
        return timeline_json(self._timeline, steps, ids_from_text("nodes", query.text("nodes") or ""))


class CoverageEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Coverage". Each slice is a node."""

    log_source = "coverage"

    def __init__(self, admission: Admission, coverage: Coverage, read_scheduler: ReadScheduler) -> None:
        super().__init__(admission, read_scheduler)
        self._coverage = coverage

    def slices(self, query: Query) -> Iterator[bytes]:
        """See ``SlicedEndpoint``."""
        return self._answer_slices(*query.range_ms())

    def _answer_slices(self, from_ms: int | None, to_ms: int | None) -> Iterator[bytes]:
        before = '{"nodes":['
        for node in self._coverage.describe_nodes(from_ms, to_ms):
            yield (before + json.dumps(node, ensure_ascii=False, separators=(",", ":"))).encode()
            before = ","
        end = '],"truncated":true}' if self._coverage.truncated else "]}"
        yield (end if before == "," else before + end).encode()
