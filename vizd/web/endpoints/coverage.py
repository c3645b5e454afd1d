"""``GET /api/coverage``: when events of a node are missing."""

import json
from collections.abc import Iterator

from vizd.state.coverage import Coverage
from vizd.web.admission import Admission
from vizd.web.query import Query
from vizd.web.scheduling import ReadScheduler
from vizd.web.sliced_response import SlicedEndpoint

__all__ = ["CoverageEndpoint"]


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
