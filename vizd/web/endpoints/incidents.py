"""``GET /api/insight``, ``/api/incidents``, ``/api/reachability`` and ``/api/copies``: problems of the cluster."""

import json
from collections.abc import Callable, Iterator

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Position
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident, Summary
from vizd.insight.fold import Insight
from vizd.stream.encoding import JSON
from vizd.web.admission import Admission
from vizd.web.query import Query
from vizd.web.responses import SlicedEndpoint
from vizd.web.scheduling import ReadScheduler

__all__ = ["CopiesEndpoint", "IncidentsEndpoint", "ReachabilityEndpoint", "InsightEndpoint"]

_SHARDS_PER_SLICE = 500
"""One slice takes less than 1 ms."""


class IncidentsEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Incidents". Each slice is an incident."""

    log_source = "incidents"

    def __init__(
        self,
        admission: Admission,
        incidents: Incidents,
        log: ILog,
        position_text: Callable[[Position], str],
        read_scheduler: ReadScheduler,
    ) -> None:
        """
        :param position_text: returns a position as the text that clients use.
        """
        super().__init__(admission, read_scheduler)
        self._incidents = incidents
        self._history_log = log
        self._position_text = position_text

    def slices(self, query: Query) -> Iterator[bytes]:
        """See ``SlicedEndpoint``."""
        (from_ms, to_ms), only_open = query.range_ms(), query.flag("open")
        at_ms = _past_ms(self._history_log, query.milliseconds("at"))
        if at_ms is None:
            found = self._incidents.between(from_ms, to_ms, only_open=only_open)
        else:
            found = [
                each
                for each in self._incidents.at(at_ms)
                if (each.open or not only_open) and each.overlaps(from_ms, to_ms)
            ]
        return self._answer_slices(self._incidents.summary(at_ms), found)

    def _answer_slices(self, summary: Summary, incidents: list[Incident]) -> Iterator[bytes]:
        yield b'{"summary":' + JSON.message(summary.fields()) + b',"incidents":['
        for number, each in enumerate(incidents):
            yield (b"," if number else b"") + JSON.message(each.fields(self._position_text))
        yield b"]}"


class ReachabilityEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Reachability"."""

    log_source = "incidents"

    def __init__(self, admission: Admission, incidents: Incidents, log: ILog, read_scheduler: ReadScheduler) -> None:
        super().__init__(admission, read_scheduler)
        self._incidents = incidents
        self._history_log = log

    def slices(self, query: Query) -> Iterator[bytes]:
        """See ``SlicedEndpoint``."""
        at_ms = _past_ms(self._history_log, query.milliseconds("at"))
        return iter((JSON.message(self._incidents.reachability(at_ms).fields()),))


class CopiesEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Copies of shards"."""

    log_source = "incidents"

    def __init__(self, admission: Admission, incidents: Incidents, read_scheduler: ReadScheduler) -> None:
        super().__init__(admission, read_scheduler)
        self._incidents = incidents

    def slices(self, query: Query) -> Iterator[bytes]:
        """See ``SlicedEndpoint``."""
        copies = [{"shard": shard, "nodes": nodes} for shard, nodes in self._incidents.shard_copies().items()]
        yield b'{"copies":['
        for begin in range(0, len(copies), _SHARDS_PER_SLICE):
            yield (b"," if begin else b"") + b",".join(map(JSON.message, copies[begin : begin + _SHARDS_PER_SLICE]))
        yield b"]}"


def _past_ms(log: ILog, at_ms: int | None) -> int | None:
    """Return an instant; ``None`` if it is not before the end of the log, which means now."""
    return None if at_ms is None or at_ms >= (log.head.end_ms or 0) else at_ms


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
