"""``GET /api/insight``: the findings, and the thresholds of their rules."""

import json
from collections.abc import Callable, Iterator

from vizd.eventlog.window import Position
from vizd.insight.fold import Insight
from vizd.web.admission import Admission
from vizd.web.query import Query
from vizd.web.scheduling import ReadScheduler
from vizd.web.sliced_response import SlicedEndpoint

__all__ = ["InsightEndpoint"]

_FINDINGS_PER_SLICE = 20
"""One slice takes less than 1 ms."""


class InsightEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Insight". The answer has the findings as of the time of the request."""

    log_source = "insight"

    def __init__(
        self,
        admission: Admission,
        insight: Insight,
        position_text: Callable[[Position], str],
        read_scheduler: ReadScheduler,
    ) -> None:
        """
        :param position_text: returns a position as the text that clients use.
        """
        super().__init__(admission, read_scheduler)
        self._insight = insight
        self._position_text = position_text

    def slices(self, query: Query) -> Iterator[bytes]:
        """See ``SlicedEndpoint``."""
        findings = self._insight.findings()
        thresholds = {rule.name: dict(rule.threshold_values) for rule in self._insight.rules}
        end = {"no_data": self._insight.no_data, "thresholds": thresholds} | (
            {"truncated": True} if self._insight.truncated else {}
        )
        yield b'{"findings":['
        for begin in range(0, len(findings), _FINDINGS_PER_SLICE):
            part = findings[begin : begin + _FINDINGS_PER_SLICE]
            texts = [_to_json(each.fields(self._position_text)) for each in part]
            yield (("," if begin else "") + ",".join(texts)).encode()
        yield f"],{_to_json(end)[1:]}".encode()


def _to_json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
