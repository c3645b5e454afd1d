"""``GET /api/timeline``: event counts and measurements in equal time steps."""

from collections.abc import Iterator

from vizd.state.timeline.answer import timeline_json
from vizd.state.timeline.fold import Timeline
from vizd.stream.filter import ids_from_text
from vizd.web.admission import Admission
from vizd.web.query import Query
from vizd.web.scheduling import ReadScheduler
from vizd.web.sliced_response import SlicedEndpoint

__all__ = ["TimelineEndpoint"]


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
