"""``GET /api/state`` and ``/api/cluster``: the newest events, and the verdicts, now or at an earlier time."""

import json
from collections.abc import Callable, Iterator, Sequence
from itertools import compress, islice

from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Position
from vizd.state.newest.view import View
from vizd.stream.encoding import JSON
from vizd.stream.filter import Filter
from vizd.stream.position import position_to_text
from vizd.verdicts.status import NodeStatus, ShardStatus, Statuses, SubjectStatus, status_fields
from vizd.web.admission import Admission, Refused
from vizd.web.past_states import PastStates
from vizd.web.query import Query
from vizd.web.responses import PacedEndpoint, PacedResponse, SlicedEndpoint, write_slices
from vizd.web.scheduling import ReadScheduler

__all__ = ["StateEndpoint", "ClusterEndpoint"]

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


MAX_PENDING_STATES = 8
"""Requests for past states, of all clients together. Further ones are answered with 503."""
RETRY_AFTER_S = 1
SLICES_PER_ITERATION = 8
"""Of up to 512 entries each, written in one reactor iteration: about 0.5 ms."""


class StateEndpoint(PacedEndpoint):
    """See ``docs/reference/http.md``, "State at a time"."""

    log_source = "state"

    def __init__(
        self,
        admission: Admission,
        log: ILog,
        past_states: PastStates,
        statuses: Statuses,
        read_scheduler: ReadScheduler,
        wall_ms: Callable[[], int],
    ) -> None:
        super().__init__(admission, read_scheduler)
        self._history_log = log
        self._past_states = past_states
        self._statuses = statuses
        self._wall_ms = wall_ms

    def get(self, request: Request) -> int:
        """See ``Endpoint``."""
        query = Query(request.args or {})
        asked_ms, by = query.milliseconds("at"), query.filter()
        # The time of the log can be ahead of the clock, after the clock was set back.
        now_ms = max(self._wall_ms(), self._history_log.head.end_ms or 0)
        at_ms = now_ms if asked_ms is None else min(asked_ms, now_ms)
        position = self._history_log.head if at_ms == now_ms else self._position_at(at_ms)
        if position != self._history_log.head and self._past_states.pending_count >= MAX_PENDING_STATES:
            raise Refused(
                503, "busy", f"{MAX_PENDING_STATES} requests for past states are waiting: try again", RETRY_AFTER_S
            )
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, at_ms, position, by))
        return NOT_DONE_YET

    def _position_at(self, at_ms: int) -> Position:
        """Return the position after the last window that had ended at ``at_ms``."""
        oldest_ms = self._history_log.oldest_start_ms
        if oldest_ms is None:
            return self._history_log.head
        if at_ms < oldest_ms and not self._history_log.oldest.seq:
            raise self._expired_error()
        try:
            return self._history_log.position_ended_by(at_ms)
        except LookupError:
            raise self._expired_error() from None

    def _expired_error(self) -> Refused:
        log = self._history_log
        # A window may begin shortly before the previous one has ended.
        oldest_ms = max(log.oldest_start_ms or 0, log.oldest.end_ms or 0)
        return Refused(410, "gone", f"at: the log no longer contains this time: the oldest is {oldest_ms}")

    async def _write_answer(self, request: Request, at_ms: int, position: Position, event_filter: Filter) -> None:
        try:
            view = await self._past_states.view_at(position)
        except LookupError:  # Deleted from the log meanwhile.
            request.write(self._send_refusal(request, self._expired_error()))
            request.finish()
            return
        text = position_to_text(self._history_log.epoch, view.position)
        is_newest = view.position.seq == self._history_log.head.seq
        statuses = self._statuses.newest() if is_newest else self._statuses.at(view.as_of_ms or 0)
        await write_slices(
            PacedResponse(request, self._read_scheduler), _slices(view, at_ms, text, event_filter, statuses)
        )


def _slices(
    view: View, at_ms: int, position: str, event_filter: Filter, statuses: Sequence[SubjectStatus]
) -> Iterator[bytes]:
    yield b'{"at":%d,"position":"%s","events":[' % (at_ms, position.encode())
    parts = view.slices()
    separator = b""
    while some := list(islice(parts, SLICES_PER_ITERATION)):
        fragments: list[bytes] = []
        for part in some:
            fragments += compress(part.fragments, map(event_filter.matches.__getitem__, part.facets))
        if fragments:
            yield separator + b",".join(fragments)
            separator = b","
        else:
            yield b""
    yield b'],"nodes":['
    yield from json_items(
        [
            each
            for each in statuses
            if isinstance(each, NodeStatus) and (not event_filter.nodes or each.node in event_filter.nodes)
        ]
    )
    yield b'],"shards":['
    yield from json_items(
        [
            each
            for each in statuses
            if isinstance(each, ShardStatus) and (not event_filter.shards or each.shard in event_filter.shards)
        ]
    )
    unknown = sorted(number for number, node in view.nodes.items() if not node.connected)
    yield b"]," + JSON.message({"unknown": unknown, "truncated": view.truncated})[1:]
