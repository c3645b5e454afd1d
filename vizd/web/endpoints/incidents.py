"""``GET /api/incidents``, ``/api/reachability`` and ``/api/copies``: what has happened in the cluster."""

from collections.abc import Callable, Iterator

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Position
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident, Summary
from vizd.stream.encoding import JSON
from vizd.web.admission import Admission
from vizd.web.query import Query
from vizd.web.scheduling import ReadScheduler
from vizd.web.sliced_response import SlicedEndpoint

__all__ = ["CopiesEndpoint", "IncidentsEndpoint", "ReachabilityEndpoint"]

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
