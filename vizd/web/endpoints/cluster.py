"""``GET /api/cluster``: the status of each node and the leader of each shard, now or over time."""

import json
from collections.abc import Iterator, Sequence

from vizd.verdicts.status import Statuses, SubjectStatus, status_fields
from vizd.web.admission import Admission
from vizd.web.query import Query
from vizd.web.scheduling import ReadScheduler
from vizd.web.sliced_response import SlicedEndpoint

__all__ = ["ClusterEndpoint", "json_items"]

_STATUSES_PER_SLICE = 200
"""One slice takes less than 1 ms."""


class ClusterEndpoint(SlicedEndpoint):
    """See ``docs/reference/http.md``, "Nodes and leaders"."""

    log_source = "cluster"

    def __init__(self, admission: Admission, statuses: Statuses, read_scheduler: ReadScheduler) -> None:
        super().__init__(admission, read_scheduler)
        self._statuses = statuses

    def slices(self, query: Query) -> Iterator[bytes]:
        """See ``SlicedEndpoint``."""
        (from_ms, to_ms), after = query.range_ms(), query.number("after")
        return self._answer_slices(self._statuses.change_count, self._select_statuses(from_ms, to_ms, after))

    def _select_statuses(self, from_ms: int | None, to_ms: int | None, after: int | None) -> Sequence[SubjectStatus]:
        statuses = self._statuses
        if after is not None:
            return statuses.changed_since(after)
        if from_ms is None:
            return statuses.newest() if to_ms is None else statuses.at(to_ms)
        known, changes = statuses.between(from_ms, 2**64 if to_ms is None else to_ms)
        return known + changes

    @staticmethod
    def _answer_slices(change: int, statuses: Sequence[SubjectStatus]) -> Iterator[bytes]:
        yield b'{"change":%d,"statuses":[' % change
        yield from json_items(statuses)
        yield b"]}"


def json_items(statuses: Sequence[SubjectStatus]) -> Iterator[bytes]:
    """Yield the items of a JSON array, in slices."""
    for begin in range(0, len(statuses), _STATUSES_PER_SLICE):
        some = statuses[begin : begin + _STATUSES_PER_SLICE]
        items = ",".join(json.dumps(status_fields(each), ensure_ascii=False, separators=(",", ":")) for each in some)
        yield (("," if begin else "") + items).encode()
